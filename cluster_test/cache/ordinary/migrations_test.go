package ordinary

import (
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// These are the events after which a cache could serve wrong keys until somebody acts. Each has a cache of its own, which it removes again.

// wrongKeysLast is how long such an event waits for the keys of changed rows to go, before anybody may help.
const wrongKeysLast = time.Minute

// countWrongKeys counts those of some stale keys that do not go by themselves.
func (d *day) countWrongKeys(keys ...string) {
	isGone := func(key string) bool { return d.redis.Do("EXISTS", key) == int64(0) }
	for began := time.Now(); len(keys) > 0 && time.Since(began) < wrongKeysLast; time.Sleep(d.every) {
		keys = slices.DeleteFunc(keys, isGone)
	}

	if len(keys) > 0 {
		d.count(func(h *harm) {
			h.wrongKeys += len(keys)
			h.note("%d stale keys have stayed, such as %s", len(keys), keys[0])
		})
	}
}

// retire removes a cache and its tables, once it is current.
func (d *day) retire(cache, tables string) {
	d.awaitCalm()
	d.quiesce("cache rm " + cache + " --keys --owns-prefix")
	d.exec("DROP TABLE %s", tables)
}

// migratePrices changes two rows while their cache waits for a person's decision on a migration.
func (d *day) migratePrices(migration string, decide func()) {
	d.exec("CREATE TABLE prices (id INT PRIMARY KEY, price DOUBLE, note VARCHAR(20))")
	d.exec("INSERT INTO prices (id, price) VALUES (1, 5), (2, 5), (3, 5)")
	d.quiesce("cache add prices")

	d.exec("%s", migration)
	d.awaitReason("prices", api.CacheTableChanged)
	d.exec("UPDATE prices SET price = 6 WHERE id = 1")
	d.exec("DELETE FROM prices WHERE id = 2")
	d.countWrongKeys("prices:1", "prices:2")
	d.expectKept("prices:3")

	d.count(func(h *harm) { h.decisions++ })
	decide()
	d.awaitCurrent("prices")
	d.expectKept("prices:1", "prices:3")
	d.retire("prices", "prices")
}

func (d *day) changeType() {
	d.migratePrices("ALTER TABLE prices MODIFY price DECIMAL(12,2)", func() { d.quiesce("cache add prices") })
}

func (d *day) dropColumn() {
	d.migratePrices("ALTER TABLE prices DROP note", func() { d.exec("ALTER TABLE prices ADD note VARCHAR(20)") })
}

// cascadeIntoSets deletes more rows than capture follows for a cache that owns its keys.
func (d *day) cascadeIntoSets() {
	const books, shelves = 51_000, 100
	d.exec("CREATE TABLE libraries (id INT PRIMARY KEY)")
	d.exec("INSERT INTO libraries VALUES (1)")
	d.createTable("books", books, "")
	d.exec("UPDATE books SET n = id %% %d", shelves)
	d.exec("ALTER TABLE books ADD INDEX (n), ADD FOREIGN KEY (stock) REFERENCES libraries (id) ON DELETE CASCADE")
	d.declare("shelves: {table: books, key: 'shelves:{n}', key_columns: [n], encoding: set, columns: [id], group: {}}")
	d.awaitCurrent("shelves")

	var keys []string
	for shelf := range shelves {
		keys = append(keys, fmt.Sprint("shelves:", shelf))
	}
	d.expectKept(keys...)
	d.exec("DELETE FROM libraries")
	d.countWrongKeys(keys...)
	d.retire("shelves", "books, libraries")
}

const adoptedReplies = "replies: {adopt: ['replies:{id}'], compare: ['replies:{id}'], encoding: json, columns: [id, author_id]}"

// createReplies creates some authors, each with one reply that has the same id.
func (w *world) createReplies(authors int) {
	w.createTable("authors", authors, "")
	w.exec("CREATE TABLE replies (id INT PRIMARY KEY, author_id INT, FOREIGN KEY (author_id) REFERENCES authors (id) ON DELETE CASCADE)")
	w.exec("INSERT INTO replies SELECT id, id FROM authors")
}

func (w *world) storeReply(id, author int) (key string) {
	key = fmt.Sprint("replies:", id)
	w.redis.Do("SET", key, fmt.Sprintf(`{"id":%d,"author_id":%d}`, id, author), "EX", 86_400)
	return key
}

// cascadeDuringRestart deletes authors all the time, so that some are deleted while no leader has a snapshot.
func (d *day) cascadeDuringRestart() {
	const authors = 2_000
	d.createReplies(authors)
	var keys []string
	for id := 1; id <= authors; id++ {
		keys = append(keys, d.storeReply(id, id))
	}
	d.declare(adoptedReplies)
	d.awaitCurrent("replies")

	deleted := 0
	stop := repeat(20*time.Millisecond, func() {
		if _, err := d.db.Exec("DELETE FROM authors WHERE id = ?", deleted+1); err == nil && deleted < authors {
			deleted++
		}
	})
	d.restartNodes()
	stop()

	d.countWrongKeys(keys[:deleted]...)
	d.retire("replies", "replies, authors")
}

// absences has what applications cache for a visitor without a basket.
var absences = []string{"", "0", "\x80\x05]\x94.", `{"value":null}`,
	"\xac\xed\x00\x05sr\x00+org.springframework.cache.support.NullValue\x00\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00xp"}

func (d *day) swapBesideAbsences() {
	d.exec("CREATE TABLE baskets (id INT PRIMARY KEY, user_id INT, INDEX (user_id))")
	d.exec("INSERT INTO baskets VALUES (1, 1)")
	d.store("baskets:1")
	d.declare("baskets: {adopt: ['baskets:{user_id}']}")
	d.awaitCurrent("baskets")

	var visitors []string
	for i, value := range absences {
		visitors = append(visitors, fmt.Sprint("baskets:", firstSpareRow+i))
		d.redis.Do("SET", visitors[i], value, "EX", 86_400)
	}

	d.exec("CREATE TABLE baskets_new LIKE baskets")
	d.exec("INSERT INTO baskets_new SELECT * FROM baskets")
	d.exec("RENAME TABLE baskets TO baskets_old, baskets_new TO baskets")
	d.countWrongKeys("baskets:1")
	d.retire("baskets", "baskets, baskets_old")
}
