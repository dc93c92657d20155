package frameworks

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func pickle(id int) string { return fmt.Sprintf("\x80\x05\x95\x8c\x11Product number %d.\x94.", id) }

func keyv(id, version int) string {
	return fmt.Sprintf(`{"value":{"id":%d,"name":"Product number %[1]d.","version":%d},"expires":1}`, id, version)
}

func (w *world) set(key, value string) {
	w.t.Helper()
	must(w.t, services.GoRedis(w.redis).Set(w.t.Context(), key, value, time.Hour).Err())
}

func (w *world) setHash(key string, fields ...any) {
	w.t.Helper()
	must(w.t, services.GoRedis(w.redis).HSet(w.t.Context(), key, fields...).Err())
	w.redis.Do("EXPIRE", key, 3600)
}

func (w *world) fill(format string, value func(id int) string) {
	for id := 1; id <= rows; id++ {
		w.set(fmt.Sprintf(format, id), value(id))
	}
}

func (w *world) has(keys ...string) int {
	return int(w.redis.Exists(keys...))
}

func (w *world) wantKept(keys ...string) {
	w.t.Helper()
	if n := w.has(keys...); n != len(keys) {
		w.t.Fatalf("Redis has only %d of %q", n, keys)
	}
}

func (w *world) awaitGone(keys ...string) {
	w.t.Helper()
	harness.Eventually(w.t, harness.ReadyWithin, "the removal", func() error {
		if n := w.has(keys...); n > 0 {
			return fmt.Errorf("Redis still has %d of %q", n, keys)
		}
		return nil
	})
}

// change updates a row, and returns when that was committed.
func (w *world) change(id int) time.Time {
	w.exec(fmt.Sprint("UPDATE shop.products SET version = version + 1 WHERE id = ", id))
	return time.Now()
}

// shorten sets a cache's last repeat to one second.
func (w *world) shorten(name string) {
	w.Must(w.t, `{ quiesce mapping show "$1"; echo "repeat_after_ms: 1000"; } >short.yaml; quiesce cache add "$1" -f short.yaml`, name)
}

func (w *world) snapshot(s server) *sql.Tx {
	tx, err := s.Begin()
	must(w.t, err)
	w.t.Cleanup(func() { _ = tx.Rollback() })
	must(w.t, tx.QueryRow("SELECT COUNT(*) FROM shop.products").Scan(new(int)))
	return tx
}

// This test checks the promise of adoption.
func TestAdopt_ProposesTemplatesAndTakesOnlyTheNamedOnes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, false)
	w.fill(":1:product:%d", pickle)
	w.fill(":1:product:slug:Lamp-%d", pickle)
	w.fill(":1:product:%d:en", pickle)
	w.fill(":1:product:%d:de", pickle)
	w.fill(":1:product:%d:draft", pickle)
	w.fill(":1:product:%d:price", func(int) string { return "12" })
	w.fill(":1:lock:product:%d", func(int) string { return "held" })
	w.fill(":1:sessions.cache9f3a77c1e0b54d2a8c6b%d", func(int) string { return "a secret" })
	w.fill("products/%d-20261201100000000000/price", pickle)
	for category := 1; category <= 4; category++ {
		w.set(fmt.Sprintf(":1:category:%d:products", category), pickle(category+3))
	}
	w.set(":1:products:all", pickle(1)+pickle(2))
	w.inDatabases(func(c *redis.Client) {
		for id := 1; id <= 3*c.Options().DB; id++ {
			c.Set(t.Context(), fmt.Sprint("shop_cache:product:", id), fmt.Sprintf(`s:17:"Product number %d.";`, id), time.Hour)
		}
	})
	before := len(w.dump())

	const survey = "quiesce cache adopt products --target cache"
	w.want(survey+" | sed -n '/seem to cache/,/^[A-Z]/p'", 0, ":1:product:{id} 50 Python's pickle within", "12 of 12 hold text", ":1:product:slug:{slug} 50",
		":1:product:{id}:{de|en} 100", ":1:category:{category_id}:products 4", ":1:products:all 1", "!draft", "!lock", "!price")
	w.want(survey, 0, "in database 1, but the target cache uses database 0", "shop_cache:product:{id} 3", ":1:product:{id}:price 50 text",
		":1:product:{id}:draft", "products/*-*/price 50 names the table", ":1:sessions.* 50", "!9f3a77", "!a secret")
	w.want("quiesce cache status", 0, "!products")
	w.want("quiesce cache add products --target cache --key ':1:product:{id}'", 1, "quiesce cache adopt products")
	w.want(survey+" --key ':1:product:{id}:*'", 64, "no wildcards", "{en|de|fr}")

	w.want(survey+" --key ':1:product:slug:{slug}' --key ':1:product:{id}' --key ':1:product:{id}:{de|en}'", 0, "no key is invalidated now")
	w.awaitFollowing("products", "SETTLED AS OF", "!0 different")
	w.want(survey+" --key ':1:category:{category_id}:products' --key ':1:products:all'", 0, "!former keys", "!to none",
		"it gets the templates :1:category:{category_id}:products, :1:products:all")
	w.awaitFollowing("products")
	w.want("quiesce key check products 7", 0, ":1:product:7: cached, not compared", ":1:product:slug:Lamp-7: cached", "!equal")
	w.want("quiesce key check products :1:product:slug:Lamp-7", 0, ":1:product:slug:Lamp-7: cached, not compared")
	if after := len(w.dump()); after != before {
		t.Fatalf("the adoption has left %d of %d keys", after, before)
	}

	w.set(":1:product:slug:lamp-7", pickle(7))
	must(t, services.GoRedis(w.redis).Del(t.Context(), ":1:product:7:de").Err())
	must(t, services.GoRedis(w.redis).HSet(t.Context(), ":1:product:7:de", "likes", 3).Err())
	reader := w.snapshot(w.primary)
	w.exec("UPDATE shop.products SET category_id = NULL WHERE id = 7")
	w.awaitGone(":1:product:7", ":1:product:slug:Lamp-7", ":1:product:slug:lamp-7", ":1:product:7:en", ":1:category:4:products", ":1:products:all")
	w.wantKept(":1:product:7:de", ":1:product:7:draft", ":1:product:7:price", ":1:lock:product:7", ":1:product:8", ":1:category:1:products")

	w.set(":1:product:7", pickle(7)) // a slow reader
	must(t, reader.Rollback())
	w.awaitGone(":1:product:7")
}

func TestAdopt_TemplateWithoutAKeyIsNotInStep(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.fill(":1:product:%d", pickle)
	w.want("quiesce cache adopt products --target cache --key 'product:{id}'", 0, "Redis has no key product:{id} now", "begin with :1:product:")
	w.await("quiesce cache status products", 0, "unknown", "Redis has no key product:{id}", "begin with :1:product:")
	w.want("quiesce cache adopt products --name other --target laravel --key ':1:product:{id}'", 0, "in database 0, but the target uses database 1")
	w.want("quiesce cache adopt products --target laravel --key 'x:{id}'", 64, "choose another --name")
	w.set("product:3", pickle(3))
	w.awaitFollowing("products")

	w.want("quiesce cache adopt products --name slugs --target cache --key ':1:product:{slug}' --key ':1:product:{slug}:{en|de}'", 0)
	w.await("quiesce cache status slugs", 0, "Redis has no key :1:product:{slug} or") // :1:product:7 has that form, but no row
	for id := 1; id <= rows; id++ {
		w.redis.Do("DEL", fmt.Sprint(":1:product:", id))
	}
	w.set(":1:product:Lamp-2", pickle(2))
	w.set(":1:product:Lamp-2:de", pickle(2))
	w.awaitFollowing("slugs")

	w.set("products:all", pickle(1))
	w.want("quiesce cache adopt products --name list --target cache --key products:all", 0)
	w.exec("INSERT INTO shop.products VALUES (900, 'new', 'New', 1, 1)")
	w.awaitGone("products:all")
}

func TestAdopt_RemovesAllKeysOnlyWhenAskedOrAfterMissedChanges(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.fill("product:%d", pickle)
	w.set("product:777", pickle(777))
	w.set("category:1", pickle(4))
	w.set("category:2", pickle(1))
	w.want("quiesce cache adopt products --target cache --key 'product:{id}' --key 'category:{category_id}'", 0)
	w.shorten("products")
	w.exec("ALTER TABLE shop.products ADD INDEX (name)")
	w.awaitSettled("products", time.Now())
	w.awaitFollowing("products")
	if n := len(w.dump()); n != rows+3 {
		t.Fatalf("a new index has left %d keys", n)
	}
	w.want("quiesce reconciliation run products", 64, "quiesce cache repair products", "!body.mode")
	w.want("quiesce cache repair products", 65, "52 keys removed unchecked", "1 key without a row", "!reconciliation run", "!different")
	w.wantKept("product:777")
	w.want(w.status("products").Next, 0)
	w.await("quiesce cache status products", 0, "in step", "52 keys removed unchecked", "!different and repaired")
	w.awaitGone("product:1", "product:50", "product:777", "category:1", "category:2")

	w.fill("product:%d", pickle)
	w.exec("DELETE FROM shop.categories WHERE id = 2")
	w.awaitGone("product:1", "product:5")
}

func TestAdopt_ComparesReadableValuesAndSparesRightOnes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec("ALTER TABLE shop.products DROP FOREIGN KEY products_ibfk_1; ALTER TABLE shop.products DROP slug, DROP category_id") // the values show all else
	w.fill("keyv:product:%d", func(id int) string { return keyv(id, 1) })
	w.fill("p:%d", pickle)
	w.set("keyv:product:9", keyv(9, 0))

	const guess = `quiesce mapping guess --mysql "$DSN" --redis $REDIS --table products --key `
	w.want(guess+"p:3 | tee opaque.yaml", 0, "mode: invalidate", "key: 'p:{id}'", "pickle")
	w.want(guess+"keyv:product:3 | tee node.yaml", 0, "mode: invalidate", "{name: version}")
	w.want(`quiesce reconciliation once --mysql "$DSN" --redis $REDIS -f node.yaml`, 65, "equal 49", "1 stale")
	w.want("quiesce cache add guessed --target cache -f opaque.yaml --dry-run", 0, "removes all keys gradually")
	w.want("quiesce cache add guessed --target cache -f node.yaml --dry-run", 0, "are removed from cache")

	w.want("quiesce cache adopt products --target cache --key 'keyv:product:{id}' --key 'p:{id}'", 0, "compared with the columns id, name, version")
	w.awaitGone("keyv:product:9")
	w.awaitFollowing("products", "1 different and repaired", "the values of p:{id} are not compared")
	w.wantKept("keyv:product:8", "p:8")
	w.want("quiesce reconciliation schedule ls", 0, "products")

	w.shorten("products")
	reader := w.snapshot(w.primary) // the repeats wait for it, however long the next steps take
	w.change(1)
	changed := w.change(2)
	w.want("quiesce cache wait products", 0)
	w.set("keyv:product:1", keyv(1, 2))
	w.set("keyv:product:2", keyv(2, 1))
	must(t, reader.Rollback())
	w.awaitSettled("products", changed)
	if w.wantKept("keyv:product:1"); w.has("keyv:product:2") > 0 {
		t.Fatal("the old row has stayed")
	}

	w.set("keyv:product:20", keyv(20, 0)) // no change explains it, so only a spot check can find it
	w.awaitGone("keyv:product:20")
	w.wantKept("keyv:product:21", "p:21")

	w.exec("ALTER TABLE shop.products DROP COLUMN name")
	w.want("quiesce cache add products", 0, "columns: removes name")
}

func TestRepeats_WaitForTransactionsAndReplicasAcrossLeaders(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 3, true)
	w.awaitReplica()
	w.fill("product:%d", pickle)
	w.want("quiesce cache adopt products --target cache --key 'product:{id}'", 0)
	w.shorten("products")
	w.want("quiesce cache add present --table products --target cache --mode write_through_if_present --columns version", 0)
	w.shorten("present")

	tx := w.snapshot(w.primary)
	changed := w.change(1)
	w.await("quiesce cache status products", 0, "waits for the transaction of connection", "on source main")
	w.cluster.Leader().Kill()
	w.await("quiesce cache status products", 0, "unknown", "a reader may still cache stale rows", "the transaction of connection")
	w.want("quiesce cache wait present", 0) // the new leader may deliver the change again, and then removes a key that it has found absent
	w.set("product:1", pickle(1))
	w.set("present:1", `{"version":1}`)
	must(t, tx.Rollback())
	w.awaitSettled("products", changed)
	w.awaitSettled("present", changed)
	if got := w.redis.Get("present:1"); w.has("product:1") > 0 || got != `{"version":2}` {
		t.Fatalf("a row from the transaction has stayed: present:1 is %s", got)
	}

	_, err := w.replica.Exec("STOP REPLICA SQL_THREAD")
	must(t, err)
	changed = w.change(2)
	w.await("quiesce cache status products", 0, "waits for replica "+w.replica.addr+", which is at least")
	tx = w.snapshot(w.replica) // only now, because the status names only the oldest cause
	_, err = w.replica.Exec("START REPLICA SQL_THREAD")
	must(t, err)
	w.await("quiesce cache status products", 0, "the transaction of connection", "on replica "+w.replica.addr)
	w.set("product:2", pickle(2))
	must(t, tx.Rollback())
	w.awaitSettled("products", changed)
	if w.has("product:2") > 0 {
		t.Fatal("a row from the replica has stayed")
	}
	w.awaitFollowing("products")
}

func TestRepeats_SayWhenTransactionsCannotBeSeen(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec("REVOKE PROCESS ON *.* FROM node@'%'")
	w.cluster.Nodes[0].Kill()
	w.cluster.Nodes[0].Start()
	w.cluster.AwaitReady()
	w.fill("product:%d", pickle)
	w.want("quiesce cache adopt products --target cache --key 'product:{id}'", 0)
	w.await("quiesce cache status products", 0, "unknown", "may not see the transactions", "PROCESS")
	w.change(1)
	w.awaitGone("product:1")
	w.set("product:1", pickle(1))
	w.awaitGone("product:1")
}

func TestAdopt_FurtherColumnsLoseNoChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t, 1, false)
	w.exec(`CREATE TABLE shop.orders (tenant INT, id INT, item VARCHAR(20), PRIMARY KEY (tenant, id), INDEX (id));
		INSERT INTO shop.orders VALUES (7, 42, 'a red lamp'), (7, 43, 'a blue desk'), (8, 44, 'a green chair')`)
	for key, item := range map[string]string{"t:7:order:42": "a red lamp", "t:7:order:43": "a blue desk", "t:8:order:44": "a green chair"} {
		w.set(key, item)
	}
	w.want("quiesce cache adopt orders --target cache", 0, "t:{tenant}:order:{id} 3")
	w.want("quiesce cache adopt orders --target cache --key 'order:{id}'", 0)
	tx := w.snapshot(w.primary)
	w.exec("UPDATE shop.orders SET item = 'a shade' WHERE id = 42")
	changed := time.Now()
	w.want("quiesce cache wait orders", 0)
	w.want("quiesce cache adopt orders --key 't:{tenant}:order:{id}'", 0)
	w.set("order:42", "a red lamp")
	must(t, tx.Rollback())
	w.awaitSettled("orders", changed)
	if w.has("order:42") > 0 {
		t.Fatal("the repeat of a change from before the second template was lost")
	}
}
