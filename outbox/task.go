package outbox

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// Task delivers the events of the outbox while this node leads. Its methods may be called from any goroutine; only one
// may call Run at a time.
type Task struct {
	cfg    Config
	parts  Parts
	jitter jitter

	mu      sync.Mutex
	tallies map[string]*tally // by mapping, since the process started
	current *run              // nil if none is running

	endedAt  time.Time            // of the last run
	writes   map[string]uint64    // by target: see Writes
	unlisted map[string]time.Time // by target: see NoteUnlistedWrite
}

// New returns a task. It starts nothing.
func New(cfg Config, parts Parts) *Task {
	return &Task{cfg: cfg, parts: parts, jitter: rand.Uint64N, tallies: map[string]*tally{},
		writes: map[string]uint64{}, unlisted: map[string]time.Time{}}
}

// Name is the task's name in logs.
func (t *Task) Name() string { return "outbox" }

// Run delivers until ctx ends, and then returns nil.
func (t *Task) Run(ctx context.Context) error {
	r := newRun(t)
	t.become(r)
	defer t.become(nil)
	return r.loop(ctx)
}

func (t *Task) become(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = r
	if r == nil {
		t.endedAt = time.Now()
	}
}

// Recent reports whether the row's key may have been written by a delivery that was running at the given revision of
// the state or settled after it. If covered is false, touched may be false although there was such a delivery. See the
// package documentation for when to call it.
func (t *Task) Recent(row fsm.RowRef, sinceRevision uint64) (touched, covered bool) {
	t.mu.Lock()
	r := t.current
	t.mu.Unlock()
	if r == nil {
		return false, false
	}
	return r.ledger.recent(row, sinceRevision)
}
