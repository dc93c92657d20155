package outbox

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Task delivers the events of the outbox while this node leads. Its methods may be called from any goroutine; only one
// may call Run at a time.
type Task struct {
	cfg      Config
	log      Log
	servers  Servers
	logger   *slog.Logger
	jitter   jitter
	tables   TableLook
	tap      func([]fsm.Event) // called with events whose delivery begins; may be nil
	progress chan<- struct{}   // may be nil

	mu      sync.Mutex
	tallies map[string]*tally // by mapping, since the process started
	current *run              // nil if none is running

	unlisted map[string]time.Time // by target: see NoteUnlistedWrite
}

// New returns a task. It checks the configuration; the error wraps [ErrConfig].
func New(cfg Config, log Log, servers Servers, logger *slog.Logger) (*Task, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if servers.Mappings == nil {
		servers.Mappings = &mapping.Cache{}
	}
	return &Task{cfg: cfg, log: log, servers: withLegacyFeatures(servers, log), logger: logger, jitter: rand.Uint64N, tallies: map[string]*tally{},
		unlisted: map[string]time.Time{}}, nil
}

// Tap makes the task call f with the events whose delivery begins. Call Tap before Run. f must be quick, and must not
// keep the slice.
func (t *Task) Tap(f func([]fsm.Event)) { t.tap = f }

// SignalProgress makes the task signal a channel, if that has room, whenever a delivery of events has ended. Call it before Run.
func (t *Task) SignalProgress(progress chan<- struct{}) { t.progress = progress }

// TableLook compares the table of a mapping with its record now, and reports whether the record has changed.
type TableLook func(ctx context.Context, mapping string) (moved bool)

// LookAtTables sets a function that is called when a table differs from what its mapping expects. Call LookAtTables
// before Run.
func (t *Task) LookAtTables(f TableLook) { t.tables = f }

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
