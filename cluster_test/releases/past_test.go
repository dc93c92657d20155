package releases

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// restartsWithPast has rollouts that know the past of their services, by their first service. A node of a12df790 ran them with a canary
// and waves of one instance, on services whose instances a and b reported the release v1.
var restartsWithPast = map[string]struct {
	state fsm.RolloutState
	fact  string // a part of the JSON of its steps, or of its service's suspicion, that sets it apart from the others
}{
	"absent":    {fsm.RolloutRunning, `"Declared":3,"Absent":1`},
	"awaited":   {fsm.RolloutRunning, `"Absent":1,"AbsentAt":`}, // b had just left in order to restart
	"first":     {fsm.RolloutRunning, `"Lacked":1`},             // the service of its second step lacks an instance
	"short":     {fsm.RolloutFailed, `"LacksOnlyAbsent":true`},
	"stuck":     {fsm.RolloutRunning, `"Stuck":[`}, // it retries a release with which a has never become ready
	"cancelled": {fsm.RolloutCancelled, `"Reached":1,"Expected":3,"Absent":1,"Former":"v1"`},
	"passed":    {fsm.RolloutCancelled, `"GotThrough":true`}, // in its second step
}

func TestFolder_RestartsWithAPastOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "a12df790", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasDataOfLevel10(t, stateOf(t, c), prefixInSnapshot, prefixInLog)
		})
	}
}

func TestBackup_RestartsWithAPastOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "a12df790")

	servesRecordedState(t, c)
	hasDataOfLevel10(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_RestartsWithAPastOfAReleaseGoOnByTheirRules(t *testing.T) {
	t.Parallel()
	c, _ := onFolder(t, "a12df790", "wal")
	c.Nodes[0].Start()
	c.AwaitReady()

	// The absent instance does not fill the canary, so the rollout restarts both others. It succeeds when the third is back.
	for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
		s := recordedService{t: t, c: c, name: prefix + "absent"}
		s.replace("a")
		s.replace("b")
		s.start("c")
		harness.Until(t, "the rollout of "+s.name+" has succeeded", func() bool {
			return lastRolloutOf(stateOf(t, c), s.name).State == fsm.RolloutSucceeded
		})
	}
}

// The cache late_users got the column password_hash by default.
func TestFolder_CacheOfAReleaseKeepsAColumnThatLooksSecret(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "a12df790", pair.MySQLDSN, cache)
	startOnServers(t, "a12df790", pair.MySQLDSN, cache)

	services.Exec(t, db, "UPDATE late_users SET title = 'Third' WHERE id = 2")
	harness.Until(t, "the changed row is in Redis with all its columns", func() bool {
		return cache.Get("late_users:2") == `{"id":2,"title":"Third","password_hash":"hash-2"}`
	})
}

func hasDataOfLevel10(t *testing.T, state *fsm.State, prefixes ...string) {
	t.Helper()
	for _, prefix := range prefixes {
		for name, want := range restartsWithPast {
			r := lastRolloutOf(state, prefix+name)
			record, _ := state.Record(prefix + name)
			facts, err := json.Marshal([]any{r.Steps, record.Suspicion})
			must(t, err)
			if !r.KnowsPast || r.State != want.state || !strings.Contains(string(facts), want.fact) {
				t.Errorf("%s%s: got a rollout that is %s, with KnowsPast %t and %s; want %+v", prefix, name, r.State, r.KnowsPast, facts, want)
			}
		}

		// An operator has asked for the drain of this pod, as a preStop hook does.
		if v, _ := state.Named(prefix+"hooked", "a"); !v.MayPrecedeSignal {
			t.Errorf("%shooked/a: got %+v, want a drain that may precede a signal", prefix, v)
		}
		hasCachesOfLevel10(t, state, prefix)
	}
}

func hasCachesOfLevel10(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	if m, _ := state.Mapping(prefix + "reported"); !m.HadOutbox {
		t.Errorf("%sreported: got %+v, want a cache that has had the outbox table", prefix, m)
	}

	// This cache is paused, and the row's key has 2,800 bytes.
	if pending := state.Pending(prefix + "slugs"); pending != 1 {
		t.Errorf("%sslugs: got %d pending events, want 1", prefix, pending)
	}

	// Nobody declared this ownership. The release assumed it, because Redis had no such key yet. The counter next_id came later.
	m, _ := state.Mapping(prefix + "guessed")
	if spec := mapping.SpecOf(m.Spec); spec.Mode != mapping.Invalidate || !strings.Contains(string(m.Spec), `"owns_prefix":true`) {
		t.Errorf("%sguessed: got %s, want an adopted cache that was stored with owns_prefix", prefix, m.Spec)
	}
}
