package releases

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// rolloutsWithStops has rollouts that remember which instances they have stopped, by their first service. A node of 529e82a8 ran them
// on services with the instances a and b. The restarts have a canary and waves of one instance.
var rolloutsWithStops = map[string]struct {
	state fsm.RolloutState
	fact  string // a part of its JSON, or of that of its service's record, that sets it apart from the others
}{
	"stopped":  {fsm.RolloutRunning, `"StoppedNames":["a"]`},           // a has not come back yet
	"crashed":  {fsm.RolloutFailed, `"Stopped":["a"],"StoppedSince":`}, // the new a crashed
	"returned": {fsm.RolloutFailed, `"KeepsNames":true`},               // the same, and then a started with the former release
	"short":    {fsm.RolloutFailed, `"FailedStep":1`},                  // it lacks a third instance, and has restarted the next service
	"down":     {fsm.RolloutSucceeded, `"IsShutDown":true`},
}

// settingsOfLevel11 has a part of the stored specification of some caches, by name.
var settingsOfLevel11 = map[string]string{
	"kept":   `_kept:next_id"]`, // under keep, in a write-through cache
	"direct": `"way":"direct"`,
	"logins": `"accept_spellings":true`,
	"posts":  `_posts:{id}"],"parents":[`, // under compare
}

func TestFolder_StopsAndWaitingCachesOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "529e82a8", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasDataOfLevel11(t, stateOf(t, c), prefixInSnapshot, prefixInLog)
		})
	}
}

func TestBackup_StopsAndWaitingCachesOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "529e82a8")

	servesRecordedState(t, c)
	hasDataOfLevel11(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_RestartThatAReleaseHasBegunGoesOnAfterItsCanary(t *testing.T) {
	t.Parallel()
	c, _ := onFolder(t, "529e82a8", "wal")
	c.Nodes[0].Start()
	c.AwaitReady()

	for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
		s := recordedService{t: t, c: c, name: prefix + "stopped"}
		s.start("a")
		s.report("a", "keepalive")
		s.replace("b")
		s.report("b", "keepalive")
		harness.Until(t, "the rollout of "+s.name+" has succeeded", func() bool {
			return lastRolloutOf(stateOf(t, c), s.name).State == fsm.RolloutSucceeded
		})
	}
}

// The price of late_waiting went from DOUBLE to DECIMAL. Then row 1 was changed and row 2 deleted, and the release kept both keys.
func TestFolder_CacheThatWaitedInAReleaseIsFilledAfterTheRollback(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "529e82a8", pair.MySQLDSN, cache)
	startOnServers(t, "529e82a8", pair.MySQLDSN, cache)

	services.Exec(t, db, "ALTER TABLE late_waiting MODIFY price DOUBLE")
	want := []any{`{"id":1,"price":8}`, nil, `{"id":3,"price":7}`}
	harness.Until(t, "the keys are equal to the rows", func() bool {
		return slices.Equal(services.GoRedis(cache).MGet(t.Context(), "late_waiting:1", "late_waiting:2", "late_waiting:3").Val(), want)
	})
}

func hasDataOfLevel11(t *testing.T, state *fsm.State, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		for name, want := range rolloutsWithStops {
			r := lastRolloutOf(state, prefix+name)
			record, _ := state.Record(prefix + name)
			facts, err := json.Marshal([]any{r, record})
			must(t, err)
			if !r.RemembersStops || r.State != want.state || !strings.Contains(string(facts), want.fact) {
				t.Errorf("%s%s: got %s, want a rollout that remembers its stops, and %+v", prefix, name, facts, want)
			}
		}
		hasCachesOfLevel11(t, state, prefix)
	}
}

func hasCachesOfLevel11(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	named := func(name string) fsm.Mapping {
		m, _ := state.Mapping(prefix + name)
		return m
	}
	for name, want := range settingsOfLevel11 {
		if got := string(named(name).Spec); !strings.Contains(got, want) {
			t.Errorf("%s%s: got the specification %s, want %s in it", prefix, name, got, want)
		}
	}

	// Both were adopted with a value that cannot be compared. Only that of the first had an expiry.
	expiring, lasting := named("opaque").OldKeysUntil, named("logins").OldKeysUntil
	if expiring == 0 || expiring == fsm.TokenMax || lasting != fsm.TokenMax {
		t.Errorf("%sopaque and %[1]slogins: got old keys until %d and %d, want a time and no end", prefix, expiring, lasting)
	}

	if m := named("reported"); m.OutboxID == "" {
		t.Errorf("%sreported: got %+v, want a cache with the id of the outbox table", prefix, m)
	}

	// This cache was paused, and then got a column and a TTL.
	if r := named("widened").Residue; r == nil || !slices.Equal(r.Lacks, []string{"title"}) || !r.OtherExpiry {
		t.Errorf("%swidened: got the residue %+v, want values that lack the title and have another expiry", prefix, r)
	}

	m := named("waiting")
	if pending := state.Pending(m.Name); !strings.Contains(m.Changed.Detail(), "price") || pending != 2 {
		t.Errorf("%swaiting: got the change %q and %d pending events, want a change of the price and 2", prefix, m.Changed, pending)
	}
}
