package relay

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// States of a relay.
const (
	StateRunning = "running"
	StatePaused  = "paused"
	StateFull    = "full"    // the outbox is full: rows wait in MySQL
	StateFailing = "failing" // see Detail
)

// Status is the state of one relay. Its numbers count since the process started, and include the present run.
type Status struct {
	Source  string
	Running bool // the task is running
	State   string
	Detail  string

	Relayed, RelayedTotal uint64 // rows
	Refused, RefusedTotal uint64 // rows that were moved to quiesce_refused

	Oldest  time.Duration // age of the first row in the last reading; 0: there was none
	Drained time.Duration // time since a reading last reached the end of the table; negative: not in this run
	Open    int           // open transactions in the last round of probes
}

// sourceState is the part of a source's state that outlives a run.
type sourceState struct {
	name    string
	nudged  chan struct{}
	begun   atomic.Uint64 // number of readings of the table that have begun
	drained atomic.Uint64 // the last of them that reached the end and whose rows were logged
	absent  atomic.Uint64 // the last of them that found no table
	failed  atomic.Uint64 // the last attempt that has failed

	mu        sync.Mutex
	status    Status
	before    Status // totals at the beginning of the run
	drainedAt time.Time
	readAsOf  time.Time // when the reading began that was drained then
	probeErr  error     // of a probe in the last round; nil if none has failed

	// For [Task.Notices].
	unknown  unknownName
	unpurged *mysql.TableError
}

func newSourceState(name string) *sourceState {
	return &sourceState{name: name, nudged: make(chan struct{}, 1), status: Status{Source: name, State: StateRunning}}
}

func (p *sourceState) nudge() {
	select {
	case p.nudged <- struct{}{}:
	default:
	}
}

func (p *sourceState) begin() {
	p.update(func(s *Status) {
		p.before, p.drainedAt = *s, time.Time{}
		p.probeErr = nil
		p.unpurged = nil
		*s = Status{Source: p.name, Running: true, State: StateRunning, RelayedTotal: s.RelayedTotal, RefusedTotal: s.RefusedTotal}
	})
}

func (p *sourceState) end() { p.update(func(s *Status) { s.Running = false }) }

func (p *sourceState) update(f func(*Status)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.status)
}

// reached records that a reading reached the end of the table and that its rows were logged.
func (p *sourceState) reached(reading uint64, began time.Time) {
	p.drained.Store(reading)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drainedAt = time.Now()
	p.readAsOf = began
}

func (p *sourceState) setProbeErr(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probeErr = err
}

func (p *sourceState) show() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.status
	s.Relayed, s.Refused = s.RelayedTotal-p.before.RelayedTotal, s.RefusedTotal-p.before.RefusedTotal
	s.Drained = -1
	if !p.drainedAt.IsZero() {
		s.Drained = time.Since(p.drainedAt)
	}
	return s
}

// Status returns the state of each relay, sorted by name.
func (t *Task) Status() []Status {
	out := make([]Status, 0, len(t.states))
	for _, name := range slices.Sorted(maps.Keys(t.states)) {
		out = append(out, t.states[name].show())
	}
	return out
}

// FenceFault returns why the fences of a source cannot be probed, and the command that fixes that if there is one. Both are
// empty while no probe fails. It may be called within Log.View.
func (t *Task) FenceFault(source string) (why, next string) {
	state, served := t.states[source]
	if !served {
		return "", ""
	}

	state.mu.Lock()
	defer state.mu.Unlock()
	if state.probeErr == nil {
		return "", ""
	}

	if unusable, ok := errors.AsType[*mysql.TableError](state.probeErr); ok {
		return unusable.Problem + " (" + incident.Quote(unusable) + ")", unusable.Command
	}
	return "the table quiesce_fence cannot be checked (" + state.probeErr.Error() + ")", ""
}
