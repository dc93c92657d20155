package overload

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// WaitTolerated is the longest wait for a turn that is no sign of overload.
	WaitTolerated = time.Second

	// A wait of waitStrained shows that processor time is scarce, as when a container has used up its quota.
	waitStrained = 50 * time.Millisecond
	strainedFor  = 10 * time.Second

	overloadedFor = 10 * time.Second // after the last sign
	rememberedFor = time.Minute      // so that a person who looks a little later still learns of it
	logEvery      = time.Minute

	advice = "if this lasts or comes back, give the node more processor time, or lengthen the leases"
)

// Work is what a client asks of a node.
type Work int

// The kinds of work.
const (
	Handshake Work = iota
	Request
	works
)

// Monitor knows whether a node is overloaded, and counts the work that the node has left out.
type Monitor struct {
	log      *slog.Logger
	shed     [works]atomic.Uint64
	strained atomic.Pointer[time.Time] // when that was last seen

	mu       sync.Mutex
	lastSign time.Time
	logged   time.Time
}

// NewMonitor returns the monitor of a node that is not overloaded.
func NewMonitor(log *slog.Logger) *Monitor { return &Monitor{log: log} }

// Waited records how long some work has waited for its turn.
func (m *Monitor) Waited(d time.Duration) {
	if d > waitStrained {
		m.strained.Store(new(time.Now()))
	}
	if d > WaitTolerated {
		m.noteSign()
	}
}

// Shed records work that was refused for lack of time.
func (m *Monitor) Shed(w Work) {
	m.shed[w].Add(1)
	m.noteSign()
}

// Skipped records work whose client had gone. That alone is no sign of overload.
func (m *Monitor) Skipped(w Work) { m.shed[w].Add(1) }

// Count returns how much work of a kind was shed or skipped.
func (m *Monitor) Count(w Work) uint64 { return m.shed[w].Load() }

// Strained reports whether processor time has lately been scarce, so that even a few dozen requests at once could delay Raft.
func (m *Monitor) Strained() bool {
	seen := m.strained.Load()
	return seen != nil && time.Since(*seen) < strainedFor
}

// Overloaded reports whether work has lately waited for too long.
func (m *Monitor) Overloaded() bool { return m.sinceSign() < overloadedFor }

// Warning returns a sentence about a present or recent overload of the named node, or "".
func (m *Monitor) Warning(node string) string {
	switch since := m.sinceSign(); {
	case since < overloadedFor:
		return fmt.Sprintf("node %s is overloaded, and makes new clients wait; %s", node, advice)
	case since < rememberedFor:
		return fmt.Sprintf("node %s was overloaded until %s ago; %s", node, since.Round(time.Second), advice)
	}
	return ""
}

func (m *Monitor) sinceSign() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.lastSign)
}

func (m *Monitor) noteSign() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastSign = time.Now()
	if m.lastSign.Sub(m.logged) < logEvery {
		return
	}
	m.logged = m.lastSign
	m.log.Warn("this node is overloaded, and makes new clients wait; "+advice,
		"handshakes_shed", m.Count(Handshake), "requests_shed", m.Count(Request))
}
