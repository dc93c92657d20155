package ordinary

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestRepair_OfAFewKeysReadsOnlyTheirRows(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := adoptItems(t, 30_000)

	keys := []string{"items:1", "items:15000", "items:30000"}
	w.store(keys...)
	w.exec("ALTER TABLE items MODIFY price DECIMAL(9,1)")
	w.awaitCurrent("items")

	w.expectGone(keys...)
	all := w.reconciliations()
	if rows := all[len(all)-1].Counts.Rows; rows != 3 {
		t.Errorf("the repair has read %d rows, want 3", rows)
	}
}

func TestOddKeys_AreInvalidatedByARepairAndByAParent(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	long := strings.Repeat("語", 180)
	w.createTable("authors", 1, "")
	w.exec("CREATE TABLE pages (id INT PRIMARY KEY, slug VARCHAR(255) COLLATE utf8mb4_bin, author INT, FOREIGN KEY (author) REFERENCES authors (id))")
	w.exec("INSERT INTO pages VALUES (1, 'home', 1), (2, 'about-us', 1), (3, '%s', 1)", long)
	keys := []string{"page:home-1", "page:about-us-2", "page:about%2Dus-2", "page:" + long + "-3"}
	w.store(keys...)
	w.declare("pages: {adopt: ['page:{slug}-{id}'], escape: percent, parents: [authors]}")

	w.quiesce("cache repair --yes pages")
	w.awaitCurrent("pages")
	w.expectGone(keys...)

	w.store(keys...)
	w.exec("UPDATE authors SET n = 1")
	w.awaitCurrent("pages")
	w.expectGone(keys...)
}

func TestRepair_NeedsNoPersonForKeysWithATabOrWithoutAccents(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE people (id INT PRIMARY KEY, name VARCHAR(50) CHARACTER SET utf8mb4 UNIQUE, debt DECIMAL(9,2))")
	w.exec("INSERT INTO people VALUES (1, 'ann', 1.25), (2, 'bob\t', 1.25), (3, 'Zoë', 1.25)")
	w.store("person:1", "name:ann")
	w.declare("people: {adopt: ['person:{id}', 'name:{name}']}")

	keys := []string{"person:2", "name:bob\t", "name:zoe"}
	w.store(keys...)
	w.exec("ALTER TABLE people MODIFY debt DECIMAL(9,1)")
	w.awaitCurrent("people")
	w.expectGone(keys...)
}

// cacheItems returns one node with a write-through cache.
func cacheItems(t *testing.T) *world {
	w := newWorld(t, size{nodes: 1})
	w.createTable("items", 9, "")
	w.quiesce("cache add items --columns id,n")
	return w
}

func TestDeadLetter_IsDeliveredWhenTheKeyOfAnotherTypeIsGone(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheItems(t)
	w.quiesce("reconciliation schedule rm items") // so that no spot check repairs the key

	w.redis.Do("RPUSH", "items:10", "a job")
	w.exec("INSERT INTO items (id) VALUES (10)")
	harness.Until(t, "a dead letter", func() bool {
		behind, isBehind := errors.AsType[*client.CacheBehindError](w.client.Barrier(t.Context()))
		return isBehind && behind.Reason == api.CacheDeadLetters
	})

	w.redis.Do("DEL", "items:10")
	w.awaitCurrent("items")
	if got, want := w.redis.Do("GET", "items:10"), `{"id":10,"n":0}`; got != want {
		t.Errorf("the key has %v, want %s", got, want)
	}
}

func TestMissedDeletion_NeedsAPersonOnlyForAValueOfAnotherProgram(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheItems(t)
	missDeletion := func(id string) {
		session := services.Open(t, w.pair.MySQLDSN)
		session.SetMaxOpenConns(1)
		services.ExecAll(t, session, "SET binlog_format = STATEMENT", "DELETE FROM items WHERE id = "+id)
	}

	missDeletion("2")
	w.awaitCurrent("items")
	w.expectGone("items:2")

	w.redis.Do("SET", "items:900", "4711")
	missDeletion("3")
	harness.Until(t, "a question", func() bool {
		return slices.ContainsFunc(w.reconciliations(), func(p api.Reconciliation) bool { return p.ApprovalFor != "" })
	})
	if got := w.redis.Do("GET", "items:900"); got != "4711" {
		t.Errorf("the counter has %v, want 4711", got)
	}
}

func TestPause_OfAQuietCacheShowsEverywhere(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := cacheItems(t)

	w.quiesce("outbox pause --mapping items")
	for _, command := range []string{"cache status items --check", "cache wait items --within 1s"} {
		if out, code := w.operator.Try(t, "quiesce "+command); code == 0 || !strings.Contains(out, "its deliveries are paused") {
			t.Errorf("%s ends with %d, want a failure that names the pause: %s", command, code, out)
		}
	}
	w.operator.Run(t, "quiesce why || true").Want(t, 0, "paused")
	w.operator.Run(t, "quiesce cache add items").Want(t, 0, "its deliveries are paused") // a deploy does not wait for the end of the pause

	w.quiesce("outbox resume --mapping items")
	w.awaitCurrent("items")
}

func TestBarrier_ThatCoversNothingFailsAServiceWithTypedCaches(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := adoptItems(t, 9)
	printed := strings.Fields(w.quiesce("token new web use:web"))
	token := slices.MaxFunc(printed, func(a, b string) int { return len(a) - len(b) })
	app, err := client.Join("web", client.With(client.Config{Addrs: w.cluster.Addrs(), Token: token}), client.Signals(nil))
	w.must(err)
	defer app.Close()

	rdb := redis.NewClient(&redis.Options{Addr: w.redis.Addr})
	defer rdb.Close()
	w.must(redisquiesce.Attach(app, rdb))
	cache, err := redisquiesce.NewCache(rdb)
	w.must(err)
	defer cache.Close()
	_, err = redisquiesce.NewTyped(cache, "items:{id}", time.Hour, func(_ context.Context, id int) (int, error) { return id, nil })
	w.must(err)
	if err := app.Barrier(t.Context()); !errors.Is(err, client.ErrCacheBehind) {
		t.Errorf("the barrier returns %v, want ErrCacheBehind", err)
	}

	w.quiesce("token allow web use:items")
	w.must(app.Barrier(t.Context()))
}
