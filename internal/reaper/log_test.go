package reaper

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// testLog is a log with the changes of instances that tests need.
type testLog struct{ *solo.Log }

func newTestLog() testLog { return testLog{solo.New("n1")} }

// member is an instance in the log.
type member struct {
	id, session string
	incarnation uint64
}

func (l testLog) register(t testing.TB, name string) member {
	t.Helper()
	var n uint64 // instances may have the same name
	l.View(func(s *fsm.State) { n = s.Revision() })
	m := member{id: fmt.Sprintf("i-%s-%d", name, n), session: fmt.Sprintf("s-%s-%d", name, n)}
	r := l.Must(t, fsm.RegisterInstance{ID: m.id, Session: m.session, Service: "orders", Name: name, TTLMs: 10_000, GraceMs: 25_000,
		Phases: []fsm.PhaseLimit{{Phase: "transactions", LimitMs: 3_000}}})
	m.id, m.incarnation = r.Instance.ID, r.Instance.Incarnation
	return m
}

func (l testLog) report(t testing.TB, m member, source string, ids ...uint64) {
	t.Helper()
	l.Must(t, fsm.ReportConnections{ID: m.id, Incarnation: m.incarnation, Connections: []fsm.Connections{{Source: source, IDs: ids}}})
}

// lose ends the member's lease.
func (l testLog) lose(t testing.TB, m member) {
	t.Helper()
	var generation uint64
	l.View(func(s *fsm.State) {
		v, _ := s.Session(m.session)
		generation = v.Generation
	})
	l.Must(t, fsm.ExpireSession{ID: m.session, Generation: generation})
	if state := l.instance(m).State; state != fsm.InstanceLost {
		t.Fatalf("the instance is %s", state)
	}
}

func (l testLog) instance(m member) (v fsm.Instance) {
	l.View(func(s *fsm.State) { v, _ = s.Instance(m.id) })
	return v
}

// steps returns the steps that the reaper did for a member, without those that the state did itself.
func (l testLog) steps(m member) (steps []fsm.ReapingStep) {
	for _, step := range l.instance(m).Reaping {
		if step.Step != fsm.ReapLocks {
			steps = append(steps, step)
		}
	}
	return steps
}

func (l testLog) cleanup(id uint64) (c fsm.Cleanup) {
	l.View(func(s *fsm.State) { c, _ = s.Cleanup(id) })
	return c
}
