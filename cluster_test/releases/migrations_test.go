package releases

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// migratedCache is what a node of 78b3b0cc stored about a cache after a migration or a finding.
type migratedCache struct {
	adopted  bool
	inactive bool   // it no longer follows one of its templates
	asks     bool   // a repair awaits approval for keys without a row
	kept     uint64 // keys without a row that its last comparison has left alone
	recheck  bool   // its last comparison is one that the leader began to check a finding
	missed   string // why it has missed changes
}

// migratedCaches has one set of caches, by name. The file tables.sql has their migrations.
var migratedCaches = map[string]migratedCache{
	"inactive":  {adopted: true, inactive: true}, // a column of a template was dropped
	"rekeyed":   {adopted: true},                 // it got another primary key
	"converted": {adopted: true, kept: 1},        // its key column became a text
	"asking":    {adopted: true, asks: true},     // it was truncated
	"answered":  {adopted: true},                 // it was truncated too, but the keys in question went away
	"truncated": {},
	"rechecked": {recheck: true}, // a dry run had found a stale key, which was then corrected
	"missed":    {missed: "dead letters were discarded"},
}

func hasMigratedCaches(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	for name, want := range migratedCaches {
		m, exists := state.Mapping(prefix + name)
		if !exists || m.Changed != "" {
			t.Errorf("%s%s: got %+v, want a cache that goes on", prefix, name, m)
		}
		if got := migratedCacheOf(state, m); got != want {
			t.Errorf("%s%s: got the cache %+v, want %+v", prefix, name, got, want)
		}
		if _, isNeeded := state.NeedOf(m.Name); isNeeded != want.asks {
			t.Errorf("%s%s: got %t for whether it needs a repair, want %t", prefix, name, isNeeded, want.asks)
		}
	}
}

func migratedCacheOf(state *fsm.State, m fsm.Mapping) migratedCache {
	found := migratedCache{adopted: m.Adopted, inactive: strings.Contains(m.Inactive, "_login:{login}")}
	waiting, isUnfinished := state.Unfinished(m.Name)
	if isUnfinished {
		found.asks = waiting.State == fsm.ReconciliationAwaitingApproval && waiting.ApprovalFor == fsm.ApproveOrphans
	}
	if m.Compared != nil {
		last, isKept := state.Reconciliation(m.Compared.Reconciliation)
		found.kept = last.Decided.Kept

		// At some times of the day, the node catches up with the cache's schedule. That deletes the record of a recheck, and no other.
		found.recheck = last.Recheck || (!isKept && isUnfinished)
	}
	if m.Miss != nil {
		found.missed = string(m.Miss.Cause)
	}
	return found
}

// The MySQL is another one than that of the recording, so the node cannot continue at its position, and repairs each cache.
func TestFolder_NodeTakesOverTheMigratedCachesOfARelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "78b3b0cc", pair.MySQLDSN, cache)
	cache.Do("MSET", "late_inactive:2", "what a reader stored", "late_rekeyed:2", "what a reader stored")
	c := startOnServers(t, "78b3b0cc", pair.MySQLDSN, cache)

	for _, table := range []string{"late_inactive", "late_rekeyed", "late_rechecked"} {
		services.Exec(t, db, "UPDATE "+table+" SET title = 'Third' WHERE id = 2")
	}
	harness.Until(t, "the changes have reached Redis", func() bool {
		isWritten := strings.Contains(cache.Get("late_rechecked:2"), "Third")
		return isWritten && cache.Do("EXISTS", "late_inactive:2", "late_rekeyed:2") == int64(0)
	})

	// Nothing has changed that could end the question or bring the dropped column back.
	state := stateOf(t, c)
	if m, _ := state.Mapping("late_inactive"); m.Inactive == "" {
		t.Error("late_inactive: got no inactive template, want that of the dropped column")
	}
	if _, isNeeded := state.NeedOf("late_asking"); !isNeeded || cache.Do("EXISTS", "late_asking:77") != int64(1) {
		t.Error("late_asking: its question has ended or its key is gone, although nobody has answered")
	}
}
