package releases

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// trackedCache has the data of level 5 that a node of 7249c6a6 stored about a cache.
type trackedCache struct {
	zone       string
	ignored    []string
	parents    int
	cursor     string // of the fan-out of a changed parent
	formerKeys int
	residue    fsm.Residue
	excluded   fsm.Exclusions
	newShard   bool // a shard looks like a copy, and nobody has accepted it
	dropped    bool // its database was dropped
	stopped    bool // another cluster has taken its keys over
}

// The node got the same caches twice, with these prefixes in their names. The backup and the snapshots have the first set, and the
// logs after the snapshots add the second.
const (
	prefixInSnapshot = "early_"
	prefixInLog      = "late_"
)

// trackedCaches returns one set of caches. The deliveries of posts, cards, badges and guests are paused, so their work is unfinished.
func trackedCaches(prefix string) map[string]trackedCache {
	return map[string]trackedCache{
		prefix + "talks":  {zone: "Asia/Shanghai", parents: 1, formerKeys: 1},
		prefix + "posts":  {ignored: []string{"views"}, parents: 1, cursor: `["999"]`},
		prefix + "cards":  {residue: fsm.Residue{Fields: []string{"phone"}}, excluded: fsm.Exclusions{Columns: []string{"phone"}}},
		prefix + "badges": {residue: fsm.Residue{Types: []string{"string"}}},
		prefix + "bills": {excluded: fsm.Exclusions{Columns: []string{"remark"}, Absent: []string{"remark"},
			Tables: []string{prefix + "bills_9"}, Renamed: []string{"amount=total"}}},
		prefix + "seats":   {newShard: true},
		prefix + "guests":  {dropped: true},
		prefix + "rates":   {stopped: true},
		prefix + "queries": {},
	}
}

func TestFolder_ParentsAndFormerKeysOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "7249c6a6", store)
			c.Nodes[0].Start()
			c.AwaitReady()
			servesRecordedState(t, c, "only-in-the-log")
			state := stateOf(t, c)
			hasTrackedCaches(t, state, prefixInSnapshot)
			hasTrackedCaches(t, state, prefixInLog)
			if notes, _ := state.Mapping("notes"); notes.Claim.Origin == "" || notes.Claim.Holds() {
				t.Errorf("the cache from the backup of another cluster has the claim %+v", notes.Claim)
			}
		})
	}
}

func TestBackup_ParentsAndFormerKeysOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "7249c6a6")
	servesRecordedState(t, c)
	hasTrackedCaches(t, stateOf(t, c), prefixInSnapshot)
}

func hasTrackedCaches(t *testing.T, state *fsm.State, prefix string) {
	t.Helper()
	// Both of these caches were removed, and a cleanup then removed the keys of the second.
	if gone, swept := len(state.FormerKeys(prefix+"gone")), len(state.FormerKeys(prefix+"swept")); gone != 1 || swept != 0 {
		t.Errorf("the removed caches %s* have %d and %d records of former keys, want 1 and 0", prefix, gone, swept)
	}
	var compiled mapping.Cache
	for name, want := range trackedCaches(prefix) {
		m, _ := state.Mapping(name)
		rule, err := compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns)
		must(t, err)
		spec := rule.Spec()
		fanOut, _ := state.FanOutUpTo(name, math.MaxUint64)
		need, _ := state.NeedOf(name)
		got := trackedCache{
			zone:       spec.Zone,
			ignored:    spec.IgnoreChanges,
			parents:    len(spec.Parents),
			cursor:     fanOut.Cursor,
			formerKeys: len(state.FormerKeys(name)),
			residue:    *cmp.Or(m.Residue, &fsm.Residue{}),
			excluded:   *cmp.Or(m.Excluded, &fsm.Exclusions{}),
			newShard:   slices.ContainsFunc(state.Shards(name), func(s fsm.Shard) bool { return s.New }),
			dropped:    need.Dropped,
			stopped:    m.Claim.Rival != "",
		}
		if !reflect.DeepEqual(got, want) || !m.Tracked {
			t.Errorf("%s is %+v (tracked: %t), want %+v", name, got, m.Tracked, want)
		}
	}
}

func TestFolder_NodeFinishesTheFanOutsAndRemovesTheResidueOfARelease(t *testing.T) {
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "7249c6a6", pair.MySQLDSN, cache)
	get := func(key string) string { return cache.Get(key) }
	awaitValue := func(key, want string) {
		harness.Until(t, key+" holds "+want, func() bool { return get(key) == want })
	}
	released := get("late_talk:1")
	if cache.Do("DEL", "late_talk:1") != int64(1) {
		t.Fatal("the release has not left the key late_talk:1")
	}

	c := startOnServers(t, "7249c6a6", pair.MySQLDSN, cache)
	shell := c.Shell()
	shell.Must(t, "for name in posts cards badges; do quiesce outbox resume --mapping late_$name; done")
	awaitValue("late_talk:1", released)
	harness.Until(t, "the fan-out has ended", func() bool {
		_, remains := stateOf(t, c).FanOutUpTo("late_posts", math.MaxUint64)
		return !remains
	})
	awaitValue("late_post:1099", "") // the last child of the changed parent
	for _, key := range []string{"late_cards:1", "late_badges:1"} {
		harness.Until(t, key+" is a hash without residue", func() bool {
			return reflect.DeepEqual(services.GoRedis(cache).HGetAll(t.Context(), key).Val(), map[string]string{"id": "1", "name": "Al"})
		})
	}

	services.Exec(t, db, "UPDATE late_rates SET rate = 7")
	services.Exec(t, db, "UPDATE late_users SET name = 'Ed' WHERE id = 1")
	services.Exec(t, db, "UPDATE late_bills_1 SET total = 11")
	services.Exec(t, db, "UPDATE notes SET body = 'Second'")
	awaitValue("late_talk:1", `{"id":1,"begins":"2024-07-01T12:00:00+08:00","free":true,"user_id":1,"speaker":{"id":1,"name":"Ed"}}`)
	awaitValue("late_bill:1", `{"id":1,"amount":11}`)
	awaitValue("notes:1", `{"id":1,"body":"Second"}`)

	shell.Must(t, "quiesce cleanup new --target cache --pattern 'late_gone:*' --mapping late_gone --template 'late_gone:{id}' --yes")
	awaitValue("late_gone:1", "")
	if value := get("late_rates:1"); value != `{"id":1,"rate":5}` {
		t.Errorf("the key that another cluster has taken over holds %s", value)
	}
}
