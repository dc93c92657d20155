package ordinary

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func (w *world) awaitGone(keys ...string) {
	w.Helper()
	for _, key := range keys {
		harness.Until(w, key+" is gone", func() bool { return w.redis.Do("EXISTS", key) == int64(0) })
	}
}

// waitingCaches has a cache of each kind for the table goods, by the prefix of its keys.
var waitingCaches = map[string]string{
	"json":     "columns: [id, price]",
	"hash":     "encoding: hash, columns: [id, price]",
	"string":   "encoding: string, columns: [price]",
	"raw":      "encoding: raw, columns: [price]",
	"expiring": "columns: [id, price], ttl_ms: 3600000, negative_ttl_ms: 3600000",
	"list":     "columns: [id, price], group: {}",
	"set":      "encoding: set, columns: [price], group: {}",
	"zset":     "encoding: zset, columns: [id], group: {score: price}",
}

func TestWaitingCache_InvalidatesChangedRowsAndFillsAgain(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, way := range []string{"binlog", "trigger", "outbox"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, size{nodes: 1, triggers: true, withoutSpotChecks: true})
			w.exec("CREATE TABLE goods (id INT PRIMARY KEY, sku INT NOT NULL UNIQUE, price DECIMAL(9,2))")

			file := ""
			for name, settings := range waitingCaches {
				file += fmt.Sprintf("%s: {table: goods, way: %s, key: '%[1]s:{sku}', key_columns: [sku], %[3]s}\n  ", name, way, settings)
			}
			keysOf := func(skus ...int) (keys []string) {
				for name := range waitingCaches {
					for _, sku := range skus {
						keys = append(keys, fmt.Sprint(name, ":", sku))
					}
				}
				return keys
			}
			change := func(statement string, oldSKU, newSKU int) {
				w.exec("%s", statement)
				for name := range waitingCaches {
					if way == "outbox" {
						w.exec("INSERT INTO quiesce_outbox (mapping, old_key, new_key) VALUES ('%s', '[%d]', '[%d]')", name, oldSKU, newSKU)
					}
				}
			}

			w.exec("INSERT INTO goods VALUES (1, 1, 5), (2, 2, 5), (3, 3, 5), (4, 4, 5), (5, 5, 5)")
			w.declare(file)
			w.redis.Do("HSET", "hash:5", "views", "12")

			endings := []func(){
				func() { w.exec("ALTER TABLE goods MODIFY price DECIMAL(9,2)") },
				func() { w.declare(file) },
			}
			for round, end := range endings {
				w.exec("ALTER TABLE goods MODIFY price DECIMAL(12,3)")
				for name := range waitingCaches {
					w.operator.Try(t, "quiesce cache wait "+name+" --within 1ms") // the leader checks the table
					w.awaitReason(name, api.CacheTableChanged)
				}

				moved, gone := 3+10*round, 2+2*round
				change("UPDATE goods SET price = price + 1 WHERE id = 1", 1, 1)
				change(fmt.Sprint("DELETE FROM goods WHERE id = ", gone), gone, gone)
				change("UPDATE goods SET sku = sku + 10 WHERE id = 3", moved, moved+10)
				w.awaitGone(keysOf(1, gone, moved)...)
				w.expectGone(keysOf(moved + 10)...)
				w.expectKept(keysOf(5)...)
				w.expectFalseBarrier("json", "while it waits")

				end()
				for name := range waitingCaches {
					w.awaitCurrent(name)
				}
				mayBeAbsent := func(key string) bool { return round == 0 && strings.HasPrefix(key, "expiring:") } // a rollback does not fill it
				w.expectKept(slices.DeleteFunc(keysOf(1, moved+10), mayBeAbsent)...)
				w.expectKept(keysOf(5)...)
				w.expectGone(keysOf(gone, moved)...)
			}

			w.exec("ALTER TABLE goods DROP price")
			change("UPDATE goods SET id = 6 WHERE id = 5", 5, 5)
			w.awaitGone("json:5", "set:5")
			harness.Until(t, "the hash has only the field of another program", func() bool {
				return slices.Equal(services.GoRedis(w.redis).HKeys(t.Context(), "hash:5").Val(), []string{"views"})
			})
		})
	}
}

func TestWaitingCache_ThatReadersFillKeepsOtherFieldsAlsoInItsNewFormat(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.exec("CREATE TABLE goods (id INT PRIMARY KEY, price INT, sold DATETIME)")
	w.exec("INSERT INTO goods VALUES (1, 5, NULL), (2, 5, NULL), (3, 5, '2024-01-02 03:04:05'), (4, 5, NULL)")
	const entry = "goods: {key: 'goods:{id}', mode: write_through_if_present, encoding: hash}"
	w.declare(entry)
	w.redis.Do("HSET", "goods:1", "id", "1", "price", "5", "views", "12")
	w.redis.Do("HSET", "goods:2", "id", "2", "price", "5", "views", "12")
	w.redis.Do("HSET", "goods:3", "id", "3", "price", "5", "sold", "1704164645", "label", "5 euros") // the harmless twin: a reader's own format
	w.redis.Do("HSET", "goods:4", "id", "4", "price", "5 euros", "views", "12")                      // so is this, in the migrated field alone
	expectHash := func(key, want string) {
		t.Helper()
		if got := fmt.Sprint(w.redis.HGetAll(key)); got != want {
			t.Errorf("%s is %s, want %s", key, got, want)
		}
	}

	w.exec("ALTER TABLE goods MODIFY price DECIMAL(9,2)")
	w.awaitReason("goods", api.CacheTableChanged)
	w.exec("UPDATE goods SET price = 6 WHERE id IN (1, 3, 4)")
	w.expectFalseBarrier("goods", "while it waits")
	expectHash("goods:1", "map[id:1 price:5 views:12]")

	w.declare(entry)
	w.awaitCurrent("goods")
	expectHash("goods:1", "map[id:1 price:6.00 views:12]")
	expectHash("goods:2", "map[id:2 price:5.00 views:12]")
	w.expectGone("goods:3", "goods:4")

	w.exec("ALTER TABLE goods DROP price")
	w.awaitReason("goods", api.CacheTableChanged)
	w.redis.Do("HSET", "goods:4", "id", "4", "price", "5 euros", "views", "12")
	w.quiesce("cache add goods --yes --exclude price")
	w.awaitCurrent("goods")
	expectHash("goods:1", "map[id:1 views:12]")
	w.expectGone("goods:4")
}

func TestWaitingShard_InvalidatesChangedRowsAndSparesOtherFields(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.exec("CREATE TABLE goods_0 (id INT PRIMARY KEY, price INT)")
	w.exec("CREATE TABLE goods_1 LIKE goods_0")
	w.exec("INSERT INTO goods_0 VALUES (1, 5), (2, 5), (3, 5), (4, 5)")
	w.declare("goods: {table: 'goods_{n}', key: 'goods:{id}', encoding: hash}")
	w.redis.Do("HSET", "goods:4", "views", "12")

	w.exec("ALTER TABLE goods_0 MODIFY price DECIMAL(9,2)")
	w.awaitReason("goods", api.CacheTableChanged)
	w.exec("UPDATE goods_0 SET price = 6 WHERE id IN (1, 4)")
	w.exec("DELETE FROM goods_0 WHERE id = 2")
	w.awaitGone("goods:1", "goods:2")
	w.expectKept("goods:3")
	harness.Until(t, "the hash has only the field of another program", func() bool {
		return slices.Equal(services.GoRedis(w.redis).HKeys(t.Context(), "goods:4").Val(), []string{"views"})
	})

	w.exec("ALTER TABLE goods_0 MODIFY price INT")
	w.awaitCurrent("goods")
	if got := w.redis.Do("HGET", "goods:1", "price"); got != "6" {
		t.Errorf("the price is %v after the rollback, want 6", got)
	}
}

func TestCascade_WithoutALeaderDeletesOnlyWhatTheLogProves(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.createReplies(9)
	stale := []string{w.storeReply(1, 1), w.storeReply(2, 2), "copies:1", "copies:2"}
	live := w.storeReply(3, 3)
	w.declare(adoptedReplies + "\n  copies: {table: replies, key: 'copies:{id}', owns_prefix: false}")
	w.awaitCurrent("replies")
	w.awaitCurrent("copies")

	// The application adds a field to each value, which a draft alone would not excuse.
	w.redis.Do("SET", "replies:2", `{"id":2,"author_id":2,"url":"/2"}`, "EX", 600)
	w.redis.Do("SET", "replies:6", `{"id":6,"author_id":6,"url":"/6"}`)

	// The second restart comes before the repair, which waits for slow readers.
	w.withoutNodes(func() { w.exec("DELETE FROM authors WHERE id = 1") })
	w.awaitReason("replies", api.CacheNeedsRepair)
	w.withoutNodes(func() { w.exec("DELETE FROM authors WHERE id = 2") })
	w.awaitCurrent("replies")
	w.awaitCurrent("copies")
	w.expectGone(stale...)
	w.expectKept(live, "copies:3")

	// These exist only in Redis: the drafts of a living author, of a replaced one and of a guest, and other data of the deleted author.
	drafts := []string{w.storeReply(901, 3), w.storeReply(902, 5), w.storeReply(903, 0), "replies:904", "replies:905", "copies:905"}
	w.redis.Do("SET", "replies:904", `{"author_id":4,"step":2}`)
	w.redis.Do("MSET", "replies:905", `{"id":905,"author_id":4,"unsaved":"text"}`, "copies:905", `{"id":905,"author_id":4,"unsaved":"text"}`)
	w.redis.Do("EXPIRE", "replies:904", 600)
	w.redis.Do("EXPIRE", "replies:905", 600)
	drafts = append(drafts, w.storeReply(906, 4))
	w.redis.Do("PERSIST", "replies:906") // it has the form of a row, but a cached copy would expire
	proven := w.storeReply(4, 4)
	w.withoutNodes(func() {
		w.exec("DELETE FROM authors WHERE id = 4")
		w.exec("REPLACE INTO authors (id) VALUES (5)")
	})
	w.awaitReason("replies", api.CacheAwaitsApproval)
	w.awaitGone(proven, "copies:4")
	w.expectKept(drafts...)
}

func TestZero_CausesAQuestionOnlyIfItMayBeTheValueOfARow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE goods (id INT PRIMARY KEY, sku INT UNIQUE, shop INT, INDEX (shop))")
	w.exec("INSERT INTO goods VALUES (1, 1, 1)")
	w.store("stock:1", "count:1")
	w.declare("stock: {table: goods, adopt: ['stock:{sku}'], repeat_after_ms: 1000}\n  count: {table: goods, adopt: ['count:{shop}'], repeat_after_ms: 1000}")
	w.awaitCurrent("stock")
	w.awaitCurrent("count")

	w.redis.Do("MSET", "stock:1", "0", "count:1", "0")
	w.exec("TRUNCATE goods")
	w.awaitReason("stock", api.CacheAwaitsApproval)
	w.awaitCurrent("count")
	w.expectKept("stock:1", "count:1")
}

func TestWaitingCache_KeepsItsKeysThroughADataMigration(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for name, migration := range map[string]string{
		"changed type":   "MODIFY price DECIMAL(12,2)",
		"dropped column": "DROP price",
		"renamed column": "CHANGE price cost INT",
		"reused name":    "DROP cost; ALTER TABLE goods CHANGE price cost INT",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
			w.exec("CREATE TABLE goods (id INT PRIMARY KEY, price INT, title VARCHAR(9), views INT)")
			if name == "reused name" {
				w.exec("ALTER TABLE goods ADD cost INT")
			}
			w.exec("INSERT INTO goods (id, price) VALUES (1, 5), (2, 5), (3, 5)")
			w.declare("goods: {key: 'goods:{id}', columns: [id, price, title]}")

			// The harmless twin: while the cache fits, any update writes its key again.
			w.redis.Do("SET", "goods:3", "garbage")
			w.exec("UPDATE goods SET views = 1 WHERE id = 3")
			harness.Until(t, "the key is written again", func() bool { return w.redis.Get("goods:3") != "garbage" })

			services.ExecAll(t, w.db, strings.Split("ALTER TABLE goods "+migration+", ADD slug VARCHAR(20)", "; ")...)
			w.exec("UPDATE goods SET slug = id")
			w.awaitReason("goods", api.CacheTableChanged)
			w.exec("UPDATE goods SET views = 2")

			if strings.Contains(migration, "cost") {
				w.exec("UPDATE goods SET cost = 6 WHERE id = 1")
			} else {
				w.exec("UPDATE goods SET title = 'lamp' WHERE id = 1")
			}
			w.awaitGone("goods:1")
			w.expectKept("goods:2", "goods:3")
		})
	}
}

func TestWaitingCache_FollowsTheCopyOfADroppedColumn(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.exec("CREATE TABLE goods (id INT PRIMARY KEY, name VARCHAR(9), views INT)")
	w.exec("INSERT INTO goods (id, name) VALUES (1, 'lamp'), (2, 'desk')")
	w.declare("goods: {key: 'goods:{id}', columns: [id, name]}")

	w.exec("ALTER TABLE goods ADD title VARCHAR(9)")
	w.exec("UPDATE goods SET title = name")
	w.awaitCurrent("goods")
	w.exec("ALTER TABLE goods DROP name")
	w.awaitReason("goods", api.CacheTableChanged)

	w.exec("UPDATE goods SET views = 2")
	w.exec("UPDATE goods SET title = 'sofa' WHERE id = 1")
	w.awaitGone("goods:1")
	w.expectKept("goods:2")
}

func TestWaitingCache_AdvisesNoRollbackAfterTheRollback(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := cacheItems(t)
	w.exec("ALTER TABLE items MODIFY n DECIMAL(12,2) NOT NULL DEFAULT 0")
	w.awaitReason("items", api.CacheTableChanged)
	w.exec("TRUNCATE items")
	w.exec("ALTER TABLE items MODIFY n BIGINT NOT NULL DEFAULT 0")

	if status := w.awaitReason("items", api.CacheAwaitsApproval); strings.Contains(status.Why, "change the table back") {
		t.Errorf("got the status %q, want none that advises a rollback", status.Why)
	}
}

func TestWaitingCache_WithAnExpiryIsNotFilledByARollback(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, withoutSpotChecks: true})
	w.exec("CREATE TABLE goods (id INT PRIMARY KEY, price INT)")
	w.exec("INSERT INTO goods VALUES (1, 5), (2, 5), (3, 5)")
	w.declare("goods: {key: 'goods:{id}', ttl_ms: 3600000}")
	w.redis.Do("DEL", "goods:3") // as if it had expired

	w.exec("ALTER TABLE goods MODIFY price DECIMAL(9,2)")
	w.awaitReason("goods", api.CacheTableChanged)
	w.exec("UPDATE goods SET price = 6 WHERE id = 1")
	w.awaitGone("goods:1")

	w.exec("ALTER TABLE goods MODIFY price INT")
	w.awaitCurrent("goods")
	w.expectKept("goods:2")
	w.expectGone("goods:3")
}
