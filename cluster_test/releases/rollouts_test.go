package releases

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
)

// recordedRollout is a restart that a node of 2d8b1220 ran on a service with the instances a and b. The canary is a.
type recordedRollout struct {
	state   fsm.RolloutState
	failure string // after the service's name
	exits   uint8  // of the canary's replacements
	crashes uint64
}

// recordedRollouts has one set of rollouts, by service.
var recordedRollouts = map[string]recordedRollout{
	"succeeded": {state: fsm.RolloutSucceeded},
	"crashed":   {state: fsm.RolloutFailed, failure: "/a crashed with exit code 1", crashes: 1},
	"flapping":  {state: fsm.RolloutFailed, failure: "/a does not stay up, and has exited 3 times", exits: 3},
	"observed":  {state: fsm.RolloutRunning, exits: 1}, // it observes its canary for a day
}

func TestFolder_RolloutsRevocationsAndRemovalsOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "2d8b1220", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasDataOfLevel7(t, stateOf(t, c), prefixInSnapshot, prefixInLog)
		})
	}
}

func TestBackup_RolloutsRevocationsAndRemovalsOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "2d8b1220")

	servesRecordedState(t, c)
	hasDataOfLevel7(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_NodeTakesOverTheRolloutAndTheRemovalsOfARelease(t *testing.T) {
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	fillAsRecorded(t, "2d8b1220", pair.MySQLDSN, cache)
	c := startOnServers(t, "2d8b1220", pair.MySQLDSN, cache)
	state := stateOf(t, c)

	canary, _ := state.Named("late_observed", "a")
	crash := api.Incarnation{Incarnation: canary.Incarnation, Crash: "exit code 2"}
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + canary.ID + "/left", Body: crash}, nil)
	if got := rolloutOf(stateOf(t, c), "late_observed"); got.state != fsm.RolloutFailed {
		t.Errorf("got the rollout %+v after the crash of its canary, want a failed one", got)
	}

	// The removals wait only for prepared events.
	state.AllPrepared(0, func(p fsm.Prepared) bool {
		if strings.HasSuffix(p.Events[0].Mapping, "removing") {
			c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepared/" + fsm.PreparedID(p.ID) + "/cancel"}, nil)
		}
		return true
	})
	harness.Until(t, "both caches are removed", func() bool {
		now := stateOf(t, c)
		_, hasEarly := now.Mapping("early_removing")
		_, hasLate := now.Mapping("late_removing")
		return !hasEarly && !hasLate
	})
}

func hasDataOfLevel7(t *testing.T, state *fsm.State, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		for name, want := range recordedRollouts {
			if got := rolloutOf(state, prefix+name); got != want {
				t.Errorf("%s%s: got the rollout %+v, want %+v", prefix, name, got, want)
			}
		}

		hasDrains(t, state, prefix+"draining")
		hasRevocations(t, state, prefix)
		hasRemovals(t, state, prefix)
		hasKeptOrphan(t, state, prefix+"users")
		hasLongKey(t, state, prefix+"slugs")
	}
}

func rolloutOf(state *fsm.State, service string) (found recordedRollout) {
	state.Rollouts(0, func(r fsm.Rollout) bool {
		step := r.Steps[0]
		if step.Service != service {
			return true
		}

		found.state = r.State
		found.failure = strings.TrimPrefix(r.Failure, service)
		if len(step.Exits) > 0 {
			found.exits = step.Exits[0]
		}
		return false
	})

	record, _ := state.Record(service)
	found.crashes = record.Crashes
	return found
}

func hasDrains(t *testing.T, state *fsm.State, service string) {
	t.Helper()
	if a, _ := state.Named(service, "a"); a.State != fsm.InstanceDraining || a.Crash != "a panic" {
		t.Errorf("%s: got %+v, want an instance that drains after a panic", service, a)
	}
	if b, _ := state.Named(service, "b"); b.State != fsm.InstanceQueued {
		t.Errorf("%s: got %+v, want an instance that waits for its drain", service, b)
	}
}

func hasRevocations(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range map[string][]string{
		"revoked": {"first, revoked by operator for maintenance"}, // its deadline is an hour away
		"taken":   {"second"},                                     // the first holder missed its deadline
		"yielded": nil,                                            // the holder released it in time
	} {
		var got []string
		state.Grants(prefix+name, func(g fsm.Grant) bool {
			session, _ := state.Session(g.Session)
			holder := strings.TrimPrefix(session.Name, prefix)
			if g.RevokeAt != 0 {
				holder += ", revoked by " + g.RevokedBy + " for " + g.RevokeReason
			}
			got = append(got, holder)
			return true
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s%s: got the holders %q, want %q", prefix, name, got, want)
		}
	}
}

func hasRemovals(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	if _, exists := state.Mapping(prefix + "removed"); exists {
		t.Errorf("got the cache %sremoved, want it gone", prefix)
	}
	if m, _ := state.Mapping(prefix + "removing"); !m.IsBeingRemoved() || len(m.Removal.Former) != 1 {
		t.Errorf("%sremoving: got the removal %+v, want an unfinished one with former keys", prefix, m.Removal)
	}
	if m, _ := state.Mapping(prefix + "spared"); m.Removal == nil || !strings.Contains(m.Removal.Failure, "cancelled") {
		t.Errorf("%sspared: got the removal %+v, want a cancelled one", prefix, m.Removal)
	}
}

func hasKeptOrphan(t *testing.T, state *fsm.State, cache string) {
	t.Helper()
	var kept uint64
	state.Reconciliations(0, func(r fsm.Reconciliation) bool {
		if r.Mapping == cache {
			kept = max(kept, r.Decided.Kept)
		}
		return true
	})
	if kept != 1 {
		t.Errorf("%s: got %d kept keys without a row, want 1", cache, kept)
	}
}

// hasLongKey checks the pending event of a paused cache.
func hasLongKey(t *testing.T, state *fsm.State, cache string) {
	t.Helper()
	row := fsm.RowRef{Mapping: cache, PK: `["` + strings.Repeat("語", 250) + `"]`}
	if _, pending := state.Event(row); !pending {
		t.Errorf("%s: got no event with a key of %d bytes, want one", cache, len(row.PK))
	}
}
