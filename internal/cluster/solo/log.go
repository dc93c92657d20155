package solo

import (
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

const (
	term       = 1
	beginsAtMs = 1_000_000 // not 0, which means never in some places
)

// Log is the replicated log of one process. See [New].
type Log struct {
	began time.Time // zero if time stands still

	mu        sync.RWMutex
	state     *fsm.State
	ahead     time.Duration // added by Advance
	intercept Intercept

	watching sync.Mutex
	watches  map[*watch]struct{}
}

type watch struct {
	table, key string
	wake       chan struct{}
}

// New returns a log with an empty state, which is led by the named node.
func New(node string) *Log { return begin(node, time.Now()) }

// NewStill returns a log in which cluster time changes only by Advance.
func NewStill(node string) *Log { return begin(node, time.Time{}) }

func begin(node string, at time.Time) *Log {
	l := &Log{began: at, state: fsm.New(), watches: map[*watch]struct{}{}}
	l.apply(fsm.Op{Command: fsm.TermStart{Node: node}})
	l.apply(fsm.Op{Command: fsm.JoinCauses{}}) // as a leader does for its first cache
	return l
}

// ClusterID returns the same id for every Log.
func (l *Log) ClusterID() string { return "solo" }

// Level returns the newest level, because there is no other node.
func (l *Log) Level() int { return fsm.Level }

// Now returns cluster time in milliseconds.
func (l *Log) Now() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.now()
}

func (l *Log) now() uint64 {
	passed := l.ahead
	if !l.began.IsZero() {
		passed += time.Since(l.began)
	}
	return beginsAtMs + uint64(passed.Milliseconds())
}

// Propose applies operations as one entry. It returns an error only if ctx has ended, or from the Intercept.
func (l *Log) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	l.mu.RLock()
	intercept := l.intercept
	l.mu.RUnlock()
	if intercept != nil {
		return intercept(ops, l.apply)
	}
	return l.apply(ops...), nil
}

// Intercept sets a function that is called for each Propose; nil removes it.
func (l *Log) Intercept(f Intercept) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.intercept = f
}

// Do applies one command. It does not call the Intercept.
func (l *Log) Do(command fsm.Command) fsm.Result { return l.apply(fsm.Op{Command: command})[0] }

// DoAs applies one command for a caller.
func (l *Log) DoAs(by fsm.Caller, command fsm.Command) fsm.Result {
	return l.apply(fsm.Op{Command: command, By: by})[0]
}

// T has the methods of testing.TB that Must uses. Programs use this package, too, and must not import testing.
type T interface {
	Helper()
	Fatalf(format string, arguments ...any)
}

// Must is Do for tests: if the command is refused, the test fails.
func (l *Log) Must(t T, command fsm.Command) fsm.Result {
	t.Helper()
	result := l.Do(command)
	if result.Refused() {
		t.Fatalf("%T refused: %s: %s", command, result.Code, result.Detail)
	}
	return result
}

func (l *Log) apply(ops ...fsm.Op) []fsm.Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	entry, err := fsm.DecodeEntry(fsm.EncodeEntry(fsm.Entry{Now: l.now(), Ops: ops}))
	if err != nil {
		panic("solo: a command of this program cannot be read back: " + err.Error())
	}
	results, changes := l.state.Apply(term, entry)
	l.tell(changes) // while the lock is held, because the state reuses the list for its next entry
	return results
}

func (l *Log) tell(changes []fsm.Change) {
	l.watching.Lock()
	defer l.watching.Unlock()
	for w := range l.watches {
		for _, c := range changes {
			if c.Table == w.table && (w.key == "" || w.key == c.Key) {
				w.signal()
				break
			}
		}
	}
}

func (w *watch) signal() {
	select {
	case w.wake <- struct{}{}:
	default: // a wake-up is already waiting
	}
}

// View runs f over the state under a read lock. f must not call the Log.
func (l *Log) View(f func(*fsm.State)) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	f(l.state)
}

// Watch returns a channel that receives after the table has changed or, if key is not "", after the row with that key
// has changed. Several changes may cause one wake-up. The caller must call stop to end the watch.
func (l *Log) Watch(table, key string) (wake <-chan struct{}, stop func()) {
	w := &watch{table: table, key: key, wake: make(chan struct{}, 1)}
	l.watching.Lock()
	defer l.watching.Unlock()
	l.watches[w] = struct{}{}
	return w.wake, func() {
		l.watching.Lock()
		defer l.watching.Unlock()
		delete(l.watches, w)
	}
}

// Advance moves cluster time forward and applies what is due by then. It wakes all watches, because a deadline may have
// passed without changing a table.
func (l *Log) Advance(d time.Duration) {
	l.mu.Lock()
	l.ahead += d
	l.mu.Unlock()
	l.Do(fsm.Tick{})
	l.watching.Lock()
	defer l.watching.Unlock()
	for w := range l.watches {
		w.signal()
	}
}
