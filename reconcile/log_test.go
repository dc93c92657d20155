package reconcile

import (
	"sync"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// testLog is a log with the queries that tests need.
type testLog struct{ *solo.Log }

func newTestLog() testLog { return testLog{solo.New("n1")} }

func (l testLog) reconciliation(id uint64) (p fsm.Reconciliation) {
	l.View(func(s *fsm.State) { p, _ = s.Reconciliation(id) })
	return p
}

func (l testLog) pending() (n int) {
	l.View(func(s *fsm.State) { n = s.PendingCount() })
	return n
}

func (l testLog) due(mapping string, limit int) (out []fsm.Event) {
	l.View(func(s *fsm.State) {
		s.DueEvents(mapping, s.Now(), func(e fsm.Event) bool {
			out = append(out, e)
			return len(out) < limit
		})
	})
	return out
}

// memory has the events that an outbox remembers. Like the real one, it is ordered by revision, but it forgets nothing.
type memory struct {
	mu      sync.Mutex
	claimed map[fsm.RowRef]int
	settled map[fsm.RowRef]uint64
	floor   uint64
}

func newMemory() *memory {
	return &memory{claimed: map[fsm.RowRef]int{}, settled: map[fsm.RowRef]uint64{}}
}

func (m *memory) Recent(row fsm.RowRef, since uint64) (touched, covered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.claimed[row] > 0 || m.settled[row] > since, since >= m.floor
}

func (m *memory) claim(row fsm.RowRef) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claimed[row]++
}

func (m *memory) release(row fsm.RowRef, revision uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claimed[row]--
	m.settled[row] = revision
}
