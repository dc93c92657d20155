package releases

import (
	"maps"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// declaredCache has the data that a node of ef3ac436 stored about a cache that a file declared.
type declaredCache struct {
	file, database   string
	shards, prefixes int
	misfits          bool // a shard has lost a cached column
}

// The backup and the snapshots have the first caches. The logs after the snapshots add the others, and truncate a shard of members.
var (
	declaredInSnapshot = map[string]declaredCache{"sales": {file: "store", shards: 2}, "visits": {file: "store", shards: 3, misfits: true},
		"tags": {file: "store", prefixes: 1}}
	declaredInLog = map[string]declaredCache{"members": {file: "tenants", database: "tenant_*", shards: 2},
		"letters": {file: "tenants", database: "archive"}}
)

func TestFolder_ShardsAndFilesOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "ef3ac436", store)
			c.Nodes[0].Start()
			c.AwaitReady()
			servesRecordedState(t, c, "only-in-the-log")
			all := maps.Clone(declaredInSnapshot)
			maps.Copy(all, declaredInLog)
			state := stateOf(t, c)
			hasDeclaredCaches(t, state, all)
			if p, _ := state.Unfinished("members"); p.State != fsm.ReconciliationAwaitingApproval || p.Shards != "main:tenant_b.members" {
				t.Errorf("the reconciliation of the truncated shard is %+v", p)
			}
		})
	}
}

func TestBackup_ShardsAndFilesOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "ef3ac436")
	servesRecordedState(t, c)
	hasDeclaredCaches(t, stateOf(t, c), declaredInSnapshot)
}

func hasDeclaredCaches(t *testing.T, state *fsm.State, caches map[string]declaredCache) {
	t.Helper()
	if till, _ := state.Service("till"); till.File != "store" {
		t.Errorf("the declared service is %+v", till)
	}
	var compiled mapping.Cache
	for name, want := range caches {
		m, _ := state.Mapping(name)
		rule, err := compiled.Compile(m.Name, m.Revision, m.Spec, m.Columns)
		must(t, err)
		spec := rule.Spec()
		got := declaredCache{file: m.File, database: spec.Database, shards: m.ShardCount, prefixes: len(spec.Prefixes), misfits: len(m.Misfits) > 0}
		if got != want {
			t.Errorf("%s is %+v, want %+v", name, got, want)
		}
	}
}

func TestFolder_NodeTakesOverTheShardsAndTheClaimsOfARelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "ef3ac436", pair.MySQLDSN, cache)
	get := func(key string) string { return cache.Get(key) }
	released := get("sale:2")
	if cache.Do("DEL", "sale:2") != int64(1) {
		t.Fatal("the release has not left the key sale:2")
	}
	cache.Do("SET", "query:tags:all", "what a reader stored")

	c := startOnServers(t, "ef3ac436", pair.MySQLDSN, cache)
	services.Exec(t, db, "UPDATE tenant_a.members SET name = 'Ed'")
	services.Exec(t, db, "UPDATE archive.letters SET title = 'Second'")
	services.Exec(t, db, "UPDATE tags SET name = 'newer'")
	for key, want := range map[string]string{"sale:2": released, "t:a:member:1": `{"id":1,"name":"Ed"}`, "letters:1": `{"id":1,"title":"Second"}`,
		"query:tags:all": ""} {
		harness.Until(t, key+" holds "+want, func() bool { return get(key) == want })
	}
	c.Shell().Run(t, "! quiesce export | quiesce diff -f - 2>&1 | grep -E '^ +changes |^quiesce: .*line'").Want(t, 0)
}
