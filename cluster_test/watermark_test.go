package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/counting"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// counterReader is a service with a typed cache of the table counts.
type counterReader struct {
	t      *testing.T
	cache  *redisquiesce.Cache
	counts *redisquiesce.Typed[int, int]
	loads  atomic.Int64
}

func newCounterReader(t *testing.T, c *harness.Cluster, dsn string, rdb redis.UniversalClient, options ...redisquiesce.TypedOption) *counterReader {
	t.Cleanup(func() { _ = rdb.Close() })
	app, err := client.Join("shop", client.With(c.Config()), client.Signals(nil), client.Logger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.Close)
	r, db := &counterReader{t: t}, services.Open(t, dsn)
	if err = redisquiesce.Attach(app, rdb); err == nil {
		r.cache, err = redisquiesce.NewCache(rdb, redisquiesce.AnswerWithin(time.Minute))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.cache.Close)
	r.counts, err = redisquiesce.NewTyped(r.cache, "count:{id}", time.Hour, func(ctx context.Context, id int) (n int, err error) {
		r.loads.Add(1)
		err = db.QueryRowContext(ctx, "SELECT n FROM counts WHERE id = ?", id).Scan(&n)
		return n, err
	}, append(options, redisquiesce.CheckShare(0))...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// get returns the counter. It asks again if the cache admits that a busy machine has not loaded it in time.
func (r *counterReader) get() (n int) {
	r.t.Helper()
	harness.Until(r.t, "a read within the bound", func() bool {
		stale := r.cache.Stats().Stale
		var err error
		if n, err = r.counts.Get(r.t.Context(), 1); err != nil {
			r.t.Fatal(err)
		}
		return r.cache.Stats().Stale == stale
	})
	return n
}

func (r *counterReader) hits() bool {
	loads := r.loads.Load()
	r.get()
	return r.loads.Load() == loads
}

// ageByTheManual runs the printed command, and returns the age of a cache's watermark.
func ageByTheManual(w *counting.World, t *testing.T, cache string) time.Duration {
	status, err := w.Cluster.Status()
	w.Check(err)
	command := strings.NewReplacer("redis-cli", services.RedisClient(t)+" -u redis://"+w.Redis.Addr, "CLUSTER", status.ID, "articles", cache).
		Replace(checks.Printed(t, "docs/freshness.md", "redis-cli EVAL"))
	ms, err := strconv.Atoi(strings.TrimSpace(w.Cluster.Shell().Must(t, command)))
	w.Check(err)
	return time.Duration(ms) * time.Millisecond
}

// G11. The node keeps running, but delivers nothing.
func TestWatermark_BoundsTheAgeWhileNothingIsDelivered(t *testing.T) {
	t.Parallel()
	const bound = 5 * time.Second
	w := counting.Start(t, harness.Options{Nodes: 1}, func(*harness.Cluster) {})
	w.Counters("counts", "written")
	w.Run("cache add written")
	w.Run("cache adopt counts --key count:{id}")
	harness.Until(t, "young watermarks", func() bool { return max(ageByTheManual(w, t, "counts"), ageByTheManual(w, t, "written")) < bound })
	reader := newCounterReader(t, w.Cluster, w.DSN, redis.NewClient(&redis.Options{Addr: w.Redis.Addr}))
	harness.Until(t, "a hit", reader.hits)

	w.Run("outbox pause --mapping counts --reason test")
	w.Exec("UPDATE counts SET n = 1")
	time.Sleep(bound)
	if n, age := reader.get(), ageByTheManual(w, t, "counts"); n != 1 || age < bound {
		t.Errorf("%v after the commit, the reader gets %d, and the watermark is %v old", bound, n, age)
	}

	w.Run("cache rm written --yes")
	harness.Until(t, "the end of one watermark", func() bool { return ageByTheManual(w, t, "written") > time.Hour })
	w.Run("uninstall --yes")
	if left := services.GoRedis(w.Redis).HGetAll(t.Context(), api.WatermarksKey).Val(); len(left) > 0 {
		t.Errorf("Redis still has %v", left)
	}
}

func TestWatermark_OfARedisClusterIsThatOfItsOldestPrimary(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	dsn, servers := services.Own(t).MySQLDSN, services.OwnCluster(t)
	db := services.Open(t, dsn)
	services.ExecAll(t, db, "CREATE TABLE counts (id INT PRIMARY KEY, n INT NOT NULL)", "INSERT INTO counts VALUES (1, 0)")
	targets := fmt.Sprintf("{cache: {kind: cluster, addrs: [%q]}}", servers.Addrs[0])
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: dsn, Binlog: dsn, Settings: map[string]string{"targets": targets}})
	c.Shell().Must(t, "quiesce cache adopt counts --key any:counts --key 'count:{id}:any'")
	reader := newCounterReader(t, c, dsn, redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers.Addrs}),
		redisquiesce.DependsOn("any:counts", "count:{id}:any"), redisquiesce.Strict(), redisquiesce.MaxStale(time.Hour))
	harness.Until(t, "a hit", reader.hits)
	services.Exec(t, db, "UPDATE counts SET n = 1")
	c.Shell().Must(t, "quiesce cache wait counts")
	if n := reader.get(); n != 1 {
		t.Errorf("the reader gets %d after the change", n)
	}

	c.Nodes[0].Kill()
	harness.Until(t, "a hit", reader.hits)
	other := servers.Primaries[(servers.Owner(api.WatermarksKey)+1)%len(servers.Primaries)]
	other.Do("DEL", other.Keys("*watermarks")[0]) // as after a dump from before the cache
	harness.Until(t, "a load", func() bool { return !reader.hits() })
}
