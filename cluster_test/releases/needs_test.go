package releases

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// recordedNeed is the code of the cause for which a cache needs a reconciliation, and a part of its sentence.
type recordedNeed struct{ code, words string }

var needForStatement = recordedNeed{"described", "logged as a statement"}

// needsOfLevel12 has the needs of the caches of d5a4366d by name. Most have a paused comparison, so that no repair has ended their needs.
// The digests of the data folders cover what the API does not show, such as the deleted parents, and a miss beside a need.
var needsOfLevel12 = map[string]recordedNeed{
	"current":   {},
	"asking":    {}, // a person's repair awaits the approval of two keys without a row
	"returned":  {}, // it has waited after a migration, and was filled after the rollback
	"discarded": {},
	"mistyped":  {},
	"statement": needForStatement,
	"merged":    needForStatement,                   // a cascade and a TRUNCATE have followed
	"cascaded":  {"described", "may have cascaded"}, // a parent was deleted while no node ran
	"truncated": {"described", "TRUNCATE"},
	"waiting":   {"described", "ALTER"}, // it has invalidated two rows since its price became a DECIMAL
	"triggered": {"described", "only 2 of its 3 triggers"},
	"flushed":   {"flushed", "Redis was flushed"},
	"reported":  {"outbox_back", "the outbox table was missing"},
}

// missesOfLevel12 has a part of the sentence that says why a cache has missed changes, by name.
var missesOfLevel12 = map[string]string{
	"discarded": "dead letters were discarded",
	"mistyped":  "a key of another type",
}

// rolloutsOfLevel12 has restarts that halt early, by their first service.
var rolloutsOfLevel12 = map[string]struct {
	state        fsm.RolloutState
	judgesErrors bool
	fact         string // a part of its JSON that sets it apart from the others
}{
	"erring":  {fsm.RolloutFailed, true, "requests, and the former release 0 of"}, // its canary failed half of its requests
	"ignored": {fsm.RolloutRunning, false, `"Wave":1`},
	"halted":  {fsm.RolloutFailed, true, "the later services were left alone"}, // one of its two instances was missing
	"blocked": {fsm.RolloutRunning, true, `"RoomDueAt":`},                      // a tolerated crash has used up the budget
}

func TestFolder_NeedsAndVerdictsOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "d5a4366d", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			hasCachesInDoubt(t, c, prefixInLog, needsOfLevel12)

			// The statement in the log has also struck the caches of the snapshot, where it replaces the causes that are ordinary writes.
			struck := maps.Clone(needsOfLevel12)
			struck["cascaded"], struck["truncated"] = needForStatement, needForStatement
			hasCachesInDoubt(t, c, prefixInSnapshot, struck)

			state := stateOf(t, c)
			for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
				hasMisses(t, c, prefix)
				hasServicesAndLocksOfLevel12(t, state, prefix)
			}
		})
	}
}

func TestBackup_NeedsAndVerdictsOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "d5a4366d")

	servesRecordedState(t, c)

	// Only the binary log can be read again, so the caches of the way direct get a need.
	wanted := maps.Clone(needsOfLevel12)
	for _, name := range []string{"asking", "discarded", "mistyped"} {
		wanted[name] = recordedNeed{"restored", "restored to an earlier state"}
	}
	hasCachesInDoubt(t, c, prefixInSnapshot, wanted)
	hasServicesAndLocksOfLevel12(t, stateOf(t, c), prefixInSnapshot)
}

// The release has invalidated the keys of the rows 1 and 2 of late_waiting, of which the second is deleted.
func TestFolder_FillThatAReleaseHasRequestedFollowsTheRollback(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "d5a4366d", pair.MySQLDSN, cache)
	startOnServers(t, "d5a4366d", pair.MySQLDSN, cache)

	services.Exec(t, db, "ALTER TABLE late_waiting MODIFY price DOUBLE")
	want := []any{`{"id":1,"price":8}`, nil, `{"id":3,"price":7}`}
	harness.Until(t, "the keys are equal to the rows", func() bool {
		got, _ := cache.Do("MGET", "late_waiting:1", "late_waiting:2", "late_waiting:3").([]any)
		return slices.Equal(got, want)
	})
}

func hasCachesInDoubt(t *testing.T, c *harness.Cluster, prefix string, wanted map[string]recordedNeed) {
	t.Helper()
	var stats api.OutboxStats
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats)
	needs := map[string]recordedNeed{}
	for _, m := range stats.Mappings {
		needs[m.Mapping] = recordedNeed{}
		if need := m.NeedsReconciliation; need != nil {
			needs[m.Mapping] = recordedNeed{need.CauseCode, need.Cause}
		}
	}
	for name, want := range wanted {
		if got, exists := needs[prefix+name]; !exists || got.code != want.code || !strings.Contains(got.words, want.words) {
			t.Errorf("%s%s: got the need %q, want %q; the cache exists: %t", prefix, name, got, want, exists)
		}
	}

	var repairs api.Reconciliations
	c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations?mapping=" + prefix + "asking"}, &repairs)
	asksAboutTwoKeys := func(r api.Reconciliation) bool {
		return r.State == "awaiting_approval" && r.ApprovalFor == "orphans" && r.Keys != nil && r.Keys.Orphan == 2
	}
	if !slices.ContainsFunc(repairs.Reconciliations, asksAboutTwoKeys) {
		t.Errorf("%sasking: got %+v, want a question about two keys without a row", prefix, repairs.Reconciliations)
	}
}

func hasMisses(t *testing.T, c *harness.Cluster, prefix string) {
	t.Helper()
	for name, want := range missesOfLevel12 {
		var got api.Cache
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/caches/" + prefix + name}, &got)
		if got.Reason != api.CacheChangesMissed || !strings.Contains(got.Why, want) {
			t.Errorf("%s%s: got the reason %s and %q, want missed changes and %q", prefix, name, got.Reason, got.Why, want)
		}
	}
}

func hasServicesAndLocksOfLevel12(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range rolloutsOfLevel12 {
		r := lastRolloutOf(state, prefix+name)
		facts, err := json.Marshal(r)
		must(t, err)
		if !r.HaltsEarly || r.State != want.state || r.JudgesErrors != want.judgesErrors || !strings.Contains(string(facts), want.fact) {
			t.Errorf("%s%s: got %s, want a rollout that halts early, and %+v", prefix, name, facts, want)
		}
	}

	if record, _ := state.Record(prefix + "looping"); record.CrashLoop == nil || record.CrashLoop.Count != 3 {
		t.Errorf("%slooping: got the crash loop %+v, want three deaths", prefix, record.CrashLoop)
	}

	// Both locks have lost their holder, and a forced release has ended the delay of the second.
	if delayed, freed := state.DelayedUntil(prefix+"delayed"), state.DelayedUntil(prefix+"freed"); delayed == 0 || freed != 0 {
		t.Errorf("%sdelayed and %[1]sfreed: got delays until %d and %d, want only the first", prefix, delayed, freed)
	}
}
