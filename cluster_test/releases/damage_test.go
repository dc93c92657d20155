package releases

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// damageOfLevel13 has the damage of the needs of 630e1642, by cache. Each of these caches has a paused comparison, so that no repair
// has ended its need.
//
// The logs also have events whose repeats were packed. For that, the cache early_ballast had many repeats, and was removed afterwards.
var damageOfLevel13 = map[string]fsm.Damage{
	"truncated": fsm.OfTruncation,
	"sharded":   fsm.OfTruncation,                        // of one shard
	"joined":    fsm.OfTruncation | fsm.OfUnknownChanges, // its table was truncated, renamed, and renamed back
	"triggered": fsm.OfUnknownChanges,                    // it has lost a trigger
}

// cachesOfLevel13 has the other caches of 630e1642 by name, each with a function that reports whether it has what sets it apart.
var cachesOfLevel13 = map[string]func(fsm.Mapping) bool{
	"gained": func(m fsm.Mapping) bool { return slices.Equal(m.Gained, []string{"banned"}) },
	"excluded": func(m fsm.Mapping) bool {
		return m.Excluded != nil && slices.Equal(m.Excluded.Columns, []string{"salary"})
	},
	"shared":     func(m fsm.Mapping) bool { return m.SharesKeys },
	"misspelled": func(m fsm.Mapping) bool { return m.Misspelled == m.Name+":LAMP" },
	"mistyped":   func(m fsm.Mapping) bool { return m.Miss != nil && m.Miss.Joined == fsm.DamageMissed },
	"reformatted": func(m fsm.Mapping) bool {
		return m.Residue != nil && slices.Equal(m.Residue.Reformatted, []fsm.FormerType{{Field: "price", Type: "double"}})
	},
}

// differencesOfLevel13 has the two values of row 1 that a finished comparison has stored, by cache. The column salary was excluded later.
var differencesOfLevel13 = map[string]struct{ table, cache string }{
	"compared": {`{"id":1,"title":"First"}`, `{"id":1,"title":"Stale"}`},
	"excluded": {`{"id":1,"title":"First","salary":70001}`, `{"id":1,"title":"First","salary":60001}`},
}

func TestFolder_DamageAndDoubtsOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "630e1642", store)
			c.Nodes[0].Start()
			c.AwaitReady()

			servesRecordedState(t, c, "only-in-the-log")
			state := stateOf(t, c)
			for _, prefix := range []string{prefixInSnapshot, prefixInLog} {
				hasDamage(t, state, prefix)
				hasDataOfLevel13(t, state, prefix)
			}
		})
	}
}

func TestBackup_DamageAndDoubtsOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "630e1642")

	servesRecordedState(t, c)
	hasDataOfLevel13(t, stateOf(t, c), prefixInSnapshot)
}

func TestFolder_LosesTheValuesOfItsDifferencesWhenTheUpgradeIsFinished(t *testing.T) {
	t.Parallel()
	c, _ := onFolder(t, "630e1642", "wal")
	c.Nodes[0].Start()
	c.AwaitReady()
	hasDifferences(t, stateOf(t, c), prefixInSnapshot, true)

	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/upgrade/finish"}, nil)
	harness.Until(t, "the backup has no values", func() bool { return !bytes.Contains(c.Backup(c.Nodes[0]), []byte("70001")) })
	hasDifferences(t, stateOf(t, c), prefixInSnapshot, false)
	hasDataOfLevel13(t, stateOf(t, c), prefixInSnapshot)
}

// No node runs here, because a restore adds damage, and a hold ends after some seconds.
func TestBackup_OfAReleaseHasItsDamageAndItsHold(t *testing.T) {
	t.Parallel()
	backup, err := gzip.NewReader(bytes.NewReader(read(t, "testdata/630e1642/backup.gz")))
	must(t, err)
	state, _, err := fsm.ReadBackup(backup)
	must(t, err)

	hasDamage(t, state, prefixInSnapshot)
	hasDifferences(t, state, prefixInSnapshot, true)
	held := lastRolloutOf(state, prefixInSnapshot+"held").Steps[0].Progress
	if held.HeldUntil == 0 || !strings.Contains(held.Doubt, "GET /checkout") {
		t.Errorf("got a hold until %d for %q, want one for the errors of GET /checkout", held.HeldUntil, held.Doubt)
	}
}

func TestFolder_ColumnsThatAReleaseHasLeftOutStayOutOfRedis(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "630e1642", pair.MySQLDSN, cache)
	startOnServers(t, "630e1642", pair.MySQLDSN, cache)

	for _, name := range []string{"late_excluded", "late_gained"} {
		services.Exec(t, db, "UPDATE "+name+" SET title = 'Third' WHERE id = 2")
		harness.UntilExplained(t, "the changed row of "+name+" has only its cached columns", func() (bool, string) {
			got := cache.Get(name + ":2")
			return got == `{"id":2,"title":"Third"}`, got
		})
	}
}

func hasDamage(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range damageOfLevel13 {
		if need, _ := state.NeedOf(prefix + name); need.Joined != want {
			t.Errorf("%s%s: got the damage %b for %q, want %b", prefix, name, need.Joined, need.Cause, want)
		}
	}
}

func hasDataOfLevel13(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, isAsRecorded := range cachesOfLevel13 {
		if m, _ := state.Mapping(prefix + name); !isAsRecorded(m) {
			t.Errorf("%s%s: got %+v, which lacks what was recorded", prefix, name, m)
		}
	}

	// The cache has got another key template.
	if former := state.FormerKeys(prefix + "moved"); len(former) != 1 || former[0].Cleanup == 0 {
		t.Errorf("%smoved: got the former keys %+v, want one set with a cleanup", prefix, former)
	}

	// The release v2 failed all requests of its first instance.
	r := lastRolloutOf(state, prefix+"condemned")
	record, _ := state.Record(prefix + "condemned")
	if r.State != fsm.RolloutFailed || !r.HoldsInDoubt || record.Suspicion == nil || record.Suspicion.Condemned != "v2" {
		t.Errorf("%scondemned: got %+v and the suspicion %+v, want a rollout that has condemned v2", prefix, r, record.Suspicion)
	}
}

func hasDifferences(t *testing.T, state *fsm.State, prefix string, hasValues bool) {
	t.Helper()
	for name, want := range differencesOfLevel13 {
		if !hasValues {
			want.table, want.cache = "", ""
		}
		var stored []fsm.Difference
		state.Reconciliations(0, func(r fsm.Reconciliation) bool {
			if r.Mapping == prefix+name && r.State == fsm.ReconciliationDone {
				stored = append(stored, r.Samples...)
			}
			return true
		})

		hasBothValues := func(d fsm.Difference) bool { return d.Expected == want.table && d.Actual == want.cache }
		if !slices.ContainsFunc(stored, hasBothValues) {
			t.Errorf("%s%s: got the differences %+v, want one with %+v", prefix, name, stored, want)
		}
	}
}
