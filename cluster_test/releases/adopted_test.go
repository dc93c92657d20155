package releases

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// followedCache has the data that a node of e30e4970 stored about a cache that it followed by the binary log of a MySQL with GTIDs. An
// open transaction held the repeats back.
type followedCache struct {
	adopted bool
	repeats int
}

// The backup and the snapshots have the first caches. The logs after the snapshots add the others.
var (
	followedInSnapshot = map[string]followedCache{"books": {}, "authors": {adopted: true, repeats: 1}}
	followedInLog      = map[string]followedCache{"shelves": {}, "reviews": {adopted: true, repeats: 2}}
)

func TestFolder_AdoptedCachesOfAReleaseOpenWhole(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"wal", "boltdb"} {
		t.Run(store, func(t *testing.T) {
			c, _ := onFolder(t, "e30e4970", store)
			c.Nodes[0].Start()
			c.AwaitReady()
			servesRecordedState(t, c, "only-in-the-log")
			all := maps.Clone(followedInSnapshot)
			maps.Copy(all, followedInLog)
			hasFollowedCaches(t, c, all)
		})
	}
}

func TestBackup_AdoptedCachesOfAReleaseAreRestoredWhole(t *testing.T) {
	t.Parallel()
	c := restored(t, "e30e4970")
	servesRecordedState(t, c)
	hasFollowedCaches(t, c, followedInSnapshot)
}

func stateOf(t *testing.T, c *harness.Cluster) *fsm.State {
	t.Helper()
	state, _, err := fsm.ReadBackup(bytes.NewReader(c.Backup(c.Leader())))
	must(t, err)
	return state
}

func hasFollowedCaches(t *testing.T, c *harness.Cluster, caches map[string]followedCache) {
	t.Helper()
	state := stateOf(t, c)
	if position := state.LogPosition("main"); !strings.HasPrefix(position, "gtid ") || !strings.Contains(position, `"binlog.0`) {
		t.Errorf("the position in the binary log is %q", position)
	}
	for name, want := range caches {
		m, _ := state.Mapping(name)
		repeats, _ := state.Repeats(name)
		if got := (followedCache{adopted: m.Adopted && m.Matched, repeats: repeats}); got != want || m.Captured == "" {
			t.Errorf("%s is %+v and captured as %q, want %+v", name, got, m.Captured, want)
		}
	}
}

// The MySQL is another one than that of the recording, so the node cannot continue at its position.
func TestFolder_NodeTakesOverTheEpochAndTheRepeatsOfARelease(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair, cache := services.Require(t), services.OwnRedis(t)
	db := fillAsRecorded(t, "e30e4970", pair.MySQLDSN, cache)
	epochKeys := cache.Keys("qg:marker:epoch:*")
	if len(epochKeys) != 1 {
		t.Fatalf("the release has left the epochs %q", epochKeys)
	}
	epoch := cache.Do("HGET", epochKeys[0], "e")
	cache.Do("SET", ":1:author:1", "what a slow reader stored")

	c := startOnServers(t, "e30e4970", pair.MySQLDSN, cache)
	_, err := db.Exec("UPDATE books SET title = 'Fourth' WHERE id = 1")
	must(t, err)
	harness.Until(t, "the change has reached Redis, and the repeats are delivered", func() bool {
		repeats, _ := stateOf(t, c).Repeats("authors")
		return repeats == 0 && strings.Contains(cache.Get("books:1"), "Fourth")
	})
	if cache.Do("EXISTS", ":1:author:1") != int64(0) {
		t.Error("the key of the slow reader has stayed")
	}
	if now := cache.Keys("qg:marker:epoch:*"); len(now) != 1 || cache.Do("HGET", now[0], "e") == epoch {
		t.Errorf("the epoch %v of the release has not ended; the keys are %q", epoch, now)
	}
}

// fillAsRecorded gives the servers the tables and the keys that the node of a release had.
func fillAsRecorded(t *testing.T, commit, dsn string, cache *services.RedisServer) *sql.DB {
	db, err := sql.Open("mysql", dsn)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	for statement := range strings.Lines(services.MarkerTable + "\n" + string(read(t, "testdata", commit, "tables.sql"))) {
		_, err := db.Exec(statement)
		must(t, err)
	}
	fillRedisAsRecorded(t, commit, cache)
	return db
}

func fillRedisAsRecorded(t *testing.T, commit string, cache *services.RedisServer) {
	for line := range bytes.Lines(read(t, "testdata", commit, "redis.jsonl")) {
		var command []any
		must(t, json.Unmarshal(line, &command))
		cache.Do(command...)
	}
}

// startOnServers starts a node on the data folder of a release, with a source and a target.
func startOnServers(t *testing.T, commit, dsn string, cache *services.RedisServer) *harness.Cluster {
	c, _ := onFolder(t, commit, "wal")
	startWithServers(c, dsn, cache)
	return c
}

func startWithServers(c *harness.Cluster, dsn string, cache *services.RedisServer) {
	n := c.Nodes[0]
	n.Settings["sources"] = fmt.Sprintf("{main: {dsn: %q, binlog: {dsn: %[1]q}}}", dsn)
	n.Settings["targets"] = fmt.Sprintf("{cache: {addr: %q}}", cache.Addr)
	n.Start()
	c.AwaitReady()
}
