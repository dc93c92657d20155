package outbox

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"
)

// errSkipped means that the circuit was not used, so that the breaker counts nothing.
var errSkipped = errors.New("not asked")

// circuitName identifies what a breaker protects: a target, or one table of a source, because its other tables may
// work.
type circuitName struct {
	kind  string // kindTarget or kindSource
	name  string
	table string // of a source
}

const (
	kindTarget = "target"
	kindSource = "source"
)

// circuit is a target or a source's table with its breaker. Only the run's deciding goroutine uses it; Stats reads it.
type circuit struct {
	name     circuitName
	breaker  *gobreaker.TwoStepCircuitBreaker[struct{}]
	pause    time.Duration
	probe    int
	rowsMax  int
	logger   *slog.Logger
	mu       sync.Mutex
	since    time.Time // of the present state
	class    string    // of the last fault
	cause    error     // of the last fault, for the log
	rowsNext int       // size of the next batch, which grows again after an outage
	probing  bool      // the one batch that a half-open breaker allows is running
}

func newCircuit(cfg Config, name circuitName, logger *slog.Logger) *circuit {
	c := &circuit{name: name, pause: cfg.BreakerOpen, probe: cfg.ProbeRows, rowsMax: cfg.BatchRowsMax, rowsNext: cfg.BatchRowsMax,
		since: time.Now(), logger: logger.With("kind", name.kind, "name", name.name, "table", name.table)}
	c.breaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		MaxRequests:   1,
		Timeout:       cfg.BreakerOpen,
		ReadyToTrip:   func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= cfg.BreakerFailures },
		IsExcluded:    func(err error) bool { return errors.Is(err, errSkipped) },
		OnStateChange: c.changed,
	})
	return c
}

// changed is called while the breaker holds its lock, and must not call it.
func (c *circuit) changed(_ string, from, to gobreaker.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since = time.Now()
	switch to {
	case gobreaker.StateOpen:
		c.rowsNext = c.probe
		if from == gobreaker.StateClosed {
			c.logger.Warn("circuit breaker opened: deliveries wait for the "+c.name.kind, "class", c.class, "error", c.cause)
		}
	case gobreaker.StateClosed:
		c.logger.Info("circuit breaker closed: the " + c.name.kind + " answers again")
	}
}

// room returns how many rows the circuit may get at once. While the breaker is open or a probe is running, that is 0.
// If the breaker is open, wait is the time until the next probe.
func (c *circuit) room() (rows int, wait time.Duration) {
	state := c.breaker.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case state == gobreaker.StateOpen:
		// The breaker allows a probe only after its pause, not exactly at its end.
		return 0, max(c.pause-time.Since(c.since), 0) + time.Millisecond
	case state == gobreaker.StateHalfOpen && c.probing:
		return 0, 0
	}
	return c.rowsNext, 0
}

// well reports whether the breaker is closed.
func (c *circuit) well() bool { return c.breaker.State() == gobreaker.StateClosed }

// ticket is the permission for one batch. It must be returned exactly once. The zero ticket is for a circuit that is
// not needed.
type ticket struct {
	circuit *circuit
	done    func(error)
	probe   bool
}

// admit returns a ticket. It returns false while the breaker is open or a probe is running.
func (c *circuit) admit() (ticket, bool) {
	done, err := c.breaker.Allow()
	if err != nil {
		return ticket{}, false
	}
	t := ticket{circuit: c, done: done, probe: c.breaker.State() == gobreaker.StateHalfOpen}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probing = t.probe
	return t, true
}

// skip returns a ticket that was not used.
func (t ticket) skip() { t.giveBack(errSkipped, func() {}) }

// succeed reports a success, after which the next batches may be larger.
func (t ticket) succeed() {
	t.giveBack(nil, func() { t.circuit.rowsNext = min(t.circuit.rowsNext*2, t.circuit.rowsMax) })
}

func (t ticket) fail(f *fault) {
	t.giveBack(f.cause, func() { t.circuit.class, t.circuit.cause = f.class, f.cause })
}

// giveBack calls note before it informs the breaker, because the breaker may then change its state and publish what was
// noted.
func (t ticket) giveBack(verdict error, note func()) {
	if t.circuit == nil {
		return
	}
	t.circuit.mu.Lock()
	note()
	if t.probe {
		t.circuit.probing = false
	}
	t.circuit.mu.Unlock()
	t.done(verdict)
}

// BreakerStats describes one breaker.
type BreakerStats struct {
	Kind      string    // "target" or "source"
	Name      string    // of the target or source
	Table     string    // of a source, otherwise empty
	State     string    // "closed", "half-open" or "open"
	Since     time.Time // wall clock, for display
	LastClass string    // class of the last fault, kept after recovery; empty if there was none
}

func (c *circuit) stats() BreakerStats {
	state := c.breaker.State() // before our lock, because reading it may change the state, which takes that lock
	c.mu.Lock()
	defer c.mu.Unlock()
	return BreakerStats{Kind: c.name.kind, Name: c.name.name, Table: c.name.table, State: state.String(), Since: c.since, LastClass: c.class}
}
