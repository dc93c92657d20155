package fsm

import "testing"

// A second instance becomes available after the last keepalive of the first, which then drains and is lost. Both have served together
// only if the first one has taken part in its drain.
func TestExpected_FallsOnlyIfALostInstanceIgnoredItsDrain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		killInMs uint64
		phase    string
		expected int
	}{
		"it never responds":  {expected: 1},
		"it reports SIGTERM": {killInMs: 60_000, expected: 2},
		"it reports a phase": {phase: "lameduck", expected: 2},
	} {
		s := fleet(t, PutService{MaxUnavailable: 1}, 0)
		must(t, s, RegisterInstance{ID: "first", Session: "lease", Service: "svc", Name: "first", TTLMs: 10_000, ProvesLife: true})
		first, _ := s.Instance("first")
		must(t, s, SetInstanceReady{ID: first.ID, Incarnation: first.Incarnation})
		tick(t, s, 100)
		join(t, s, 1)

		must(t, s, DrainInstance{ID: first.ID, Intent: IntentRestart, KillInMs: c.killInMs})
		if c.phase != "" {
			must(t, s, ReportPhase{ID: first.ID, Incarnation: first.Incarnation, Seq: 1, Phase: c.phase})
		}
		tick(t, s, 9_900)
		session, _ := s.Session(first.Session)
		must(t, s, ExpireSession{ID: first.Session, Generation: session.Generation})

		if got := s.Occupancy("svc").Expected; got != c.expected {
			t.Errorf("%s: %d instances are expected, want %d", name, got, c.expected)
		}
	}
}
