package frameworks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	busyPages      = 100
	readsPerSecond = 20
	busyReads      = 40 * readsPerSecond
)

// applyCaches applies a file with some caches, and waits until their status is good.
func (w *world) applyCaches(caches string) {
	w.Write(w.t, "caches.yaml", "source: main\ntarget: cache\ncaches:"+caches+"\n")
	w.want("quiesce apply -f caches.yaml --yes && quiesce diff -f caches.yaml", 0)
	w.awaitFollowing("")
}

// awaitCurrent waits until the status of a cache says that all changes from before a moment have reached Redis.
func (w *world) awaitCurrent(name string, moment time.Time) {
	w.awaitAge(name, "current", moment, func(c api.Cache) *uint64 { return c.CurrentAgeMs })
}

// readPage reads the name of a product through a query cache, and reports whether that was a hit.
func (w *world) readPage(prefix string, page int) (hit bool) {
	key := fmt.Sprint(prefix, page)
	if w.has(key) == 1 {
		return true
	}
	var name string
	must(w.t, w.primary.QueryRow("SELECT name FROM shop.products WHERE id = ?", 1+page%rows).Scan(&name))
	w.set(key, name)
	return false
}

// hitPercents fills some query caches, and then asks each for the same random pages, while a version changes once a second.
func (w *world) hitPercents(prefixes ...string) map[string]float64 {
	for _, prefix := range prefixes {
		for page := range busyPages {
			w.readPage(prefix, page)
		}
	}
	seed := tier.Seed()
	w.t.Logf("the seed is %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	hits := map[string]int{}
	pace := time.Tick(time.Second / readsPerSecond)
	for read := range busyReads {
		<-pace
		if read%readsPerSecond == 0 {
			w.change(1)
		}
		page := random.IntN(busyPages)
		for _, prefix := range prefixes {
			if w.readPage(prefix, page) {
				hits[prefix]++
			}
		}
	}
	percents := map[string]float64{}
	for prefix, n := range hits {
		percents[prefix] = float64(1000*n/busyReads) / 10
	}
	return percents
}

// Two query caches of one table see the same reads and writes. Only one ignores the column that no page shows.
func TestLong_BusyRowDoesNotEmptyAQueryCache(t *testing.T) {
	tier.Long(t)
	w := newWorld(t, 1, false)
	w.applyCaches(`
  plain: {table: products, prefixes: ['plain:']}
  ignoring: {table: products, prefixes: ['ignoring:'], ignore_changes: [version]}`)
	long.Case(t, "the hit rate stays high only with ignore_changes", func(t *testing.T) {
		percents := w.hitPercents("plain:", "ignoring:")
		total.BusyHitPercent = percents["plain:"]
		total.BusyHitPercentIfIgnored = percents["ignoring:"]
		if total.BusyHitPercentIfIgnored <= 95 || total.BusyHitPercent > 95 {
			t.Errorf("the hit rates are %v", percents)
		}
	})
	long.Case(t, "the status shows the cost", func(*testing.T) {
		w.want("quiesce cache status plain", 0, "has emptied the prefix plain:", "ignore_changes")
		w.want("quiesce cache status ignoring", 0, "!has emptied")
	})
	long.Case(t, "a change of a shown column empties the cache", func(*testing.T) {
		var keys []string
		for page := range busyPages {
			keys = append(keys, fmt.Sprint("ignoring:", page))
		}
		w.wantKept(keys...)
		w.exec("UPDATE shop.products SET name = 'Another name', version = version + 1 WHERE id = 1")
		w.awaitGone(keys...)
	})
}

func TestAdopt_IgnoredColumnSparesOnlyItsOwnCacheInEachShard(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`USE shop; CREATE TABLE posts_0 (id INT PRIMARY KEY, views INT, stars INT); INSERT INTO posts_0 VALUES (10, 0, 0);
		CREATE TABLE posts_1 (id INT PRIMARY KEY, stars INT, views INT); INSERT INTO posts_1 VALUES (11, 0, 0)`)
	w.applyCaches(`
  plain: {table: 'posts_*', prefixes: ['plain:']}
  ignoring: {table: 'posts_*', adopt: ['post:{id}'], may_be_absent: ['post:{id}'], prefixes: ['list:'], ignore_changes: [views]}`)
	keys := []string{"post:10", "post:11", "list:all"}
	for _, key := range append(keys, "plain:all") {
		w.set(key, "x")
	}
	w.exec("UPDATE shop.posts_0 SET views = 1; UPDATE shop.posts_1 SET views = 1")
	w.awaitCurrent("ignoring", time.Now())
	w.awaitGone("plain:all")
	w.wantKept(keys...)
	w.exec("UPDATE shop.posts_0 SET stars = 1; UPDATE shop.posts_1 SET stars = 1")
	w.awaitGone(keys...)

	w.exec("ALTER TABLE shop.posts_0 DROP views; ALTER TABLE shop.posts_1 DROP views")
	w.await("quiesce cache status ignoring", 0, "!the table changed")
	w.set("post:12", "missing")
	w.exec("INSERT INTO shop.posts_0 VALUES (12, 0)")
	w.awaitGone("post:12")
}

// A scan takes a second here, so that each has newer changes behind it when it ends.
func TestAdopt_PrefixWithoutTrackingKeepsUpWithWrites(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.redis.Do("ACL", "SETUSER", "default", "-client|tracking")
	w.redis.Do("EVAL", "for i = 1, 20000 do redis.call('SET', 'other:' .. i, 'x') end return 1", 0)
	w.applyCaches(`
  lists: {table: products, prefixes: ['list:', 'search:']}
  both: {table: products, adopt: ['product:{id}'], may_be_absent: ['product:{id}'], prefixes: ['page:']}`)
	w.awaitCurrent("lists", w.change(1)) // it leaves a repeat, which must not hold the cache back either

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for n := 0; pause.For(ctx, 50*time.Millisecond) == nil; n++ {
			if _, err := w.primary.Exec("UPDATE shop.products SET version = version + 1 WHERE id IN (1, ?)", 1+n%rows); err != nil {
				t.Error(err)
			}
		}
	})
	began := time.Now()
	for range 2 {
		keys := []string{"list:1", "search:1", "page:1", "product:1"}
		for _, key := range keys {
			w.set(key, "old")
		}
		changed := w.change(1)
		w.awaitCurrent("lists", changed)
		w.awaitCurrent("both", changed)
		if left := w.has(keys...); left > 0 {
			t.Fatalf("the caches count as current, but %d of %q are left", left, keys)
		}
	}
	w.awaitSettled("lists", began)
	w.want("quiesce cache status", 0, "refuses CLIENT TRACKING")
}
