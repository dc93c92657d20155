package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

func limitCases() []limitCase {
	return slices.Concat(largeRowCases(), parentLimitCases(), cascadeLimitCases(), longKeyCases(), movedColumnCases(), partitionLimitCases())
}

// series is a table of up to a million rows, whose column n counts from 1.
func series(rows int) string {
	return fmt.Sprintf("(SELECT (a.n - 1) * 1000 + b.n AS n FROM numbers a, numbers b WHERE a.n <= %d AND (a.n - 1) * 1000 + b.n <= %d) AS series",
		(rows+999)/1000, rows)
}

func largeRowCases() []limitCase {
	attachment := func(mebibytes int) []string {
		return []string{"CREATE TABLE items (id INT PRIMARY KEY, v INT, file LONGBLOB)", "INSERT INTO items SELECT n, 1, '' FROM " + series(9),
			fmt.Sprintf("UPDATE items SET file = REPEAT('x', %d * 1024 * 1024) WHERE id = 1", mebibytes)}
	}
	xa := func(rows int) limitCase {
		return limitCase{name: fmt.Sprintf("an XA transaction updates %d rows", rows), everyDay: rows < 1000,
			schema: []string{"CREATE TABLE items (id INT PRIMARY KEY, v INT)", "INSERT INTO items SELECT n, 1 FROM " + series(rows+9)},
			change: []string{"XA START 'x'", "UPDATE items SET v = 2 WHERE id > 9", "XA END 'x'", "XA PREPARE 'x'", "DO SLEEP(1)", "XA COMMIT 'x'"}}
	}

	return []limitCase{
		{name: "a row of 11 MiB is updated", schema: attachment(11), change: []string{"UPDATE items SET v = 2 WHERE id = 1"}, everyDay: true},
		{name: "a row of 64 MiB is updated", schema: attachment(64), change: []string{"UPDATE items SET v = 2 WHERE id = 1"}},
		{name: "a row of 64 MiB is deleted", schema: attachment(64), change: []string{"DELETE FROM items WHERE id = 1"}},
		xa(501), xa(20_000),
	}
}

func parentLimitCases() []limitCase {
	// The first users have three items each. The last nine of these users keep their locale.
	update := func(users, withItems int) limitCase {
		return limitCase{name: fmt.Sprintf("%d parents are updated, of which %d have children", users, withItems), way: api.WayBinlog, flags: "--parent users --columns users.locale",
			schema: []string{"CREATE TABLE users (id INT PRIMARY KEY, locale CHAR(2))", "INSERT INTO users SELECT n, 'de' FROM " + series(users),
				"CREATE TABLE items (id INT PRIMARY KEY, v INT, user_id INT, FOREIGN KEY (user_id) REFERENCES users (id))",
				"INSERT INTO items SELECT n, 1, (n + 2) DIV 3 FROM " + series(3*withItems)},
			change: []string{"UPDATE users SET locale = 'en' WHERE id > 9"},
			rows:   `SELECT items.id, CONCAT('"locale":"', locale, '"') FROM items JOIN users ON users.id = user_id ORDER BY items.id`}
	}

	childless, families := update(200_000, 10), update(20_000, 20_000)
	childless.isBulk = true
	families.isBulk = true
	return []limitCase{childless, families, update(1_000_000, 10)}
}

func cascadeLimitCases() []limitCase {
	// Project 1 has nine tasks that stay.
	projects := func(count int, tasks string) []string {
		return []string{"CREATE TABLE projects (id INT PRIMARY KEY)", "INSERT INTO projects SELECT n FROM " + series(count+1),
			"CREATE TABLE items (id INT PRIMARY KEY, v INT, project INT, FOREIGN KEY (project) REFERENCES projects (id) ON DELETE CASCADE)",
			"INSERT INTO items SELECT n, 1, 1 FROM " + series(9), "INSERT INTO items SELECT n + 9, 1, " + tasks}
	}
	deleteOthers := []string{"DO SLEEP(3)", "DELETE FROM projects WHERE id > 1"} // the leader needs a snapshot

	return []limitCase{
		{name: "a cascade deletes 50,001 rows", schema: projects(1, "2 FROM "+series(50_001)), change: deleteOthers, isBulk: true},
		{name: "a cascade deletes 500,000 rows", schema: projects(1, "2 FROM "+series(500_000)), change: deleteOthers, way: api.WayBinlog},
		{name: "15,000 cascades delete three rows each", schema: projects(15_000, "1 + (n + 2) DIV 3 FROM "+series(45_000)), change: deleteOthers, isBulk: true},
		{name: "a cascade follows an import of 100,001 rows", schema: projects(1, "2 FROM "+series(3)),
			change: slices.Concat(deleteOthers[:1], []string{"INSERT INTO items SELECT n + 100, 1, 1 FROM " + series(100_001)}, deleteOthers[1:])},
	}
}

func longKeyCases() []limitCase {
	const texts = "CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"
	deleted := func(name, columnType, printed, kept, gone string) limitCase {
		return limitCase{name: "a row is deleted whose key has " + name, keys: []string{"token"}, onlyAdopted: true,
			schema: []string{"SET sql_mode = ''", "CREATE TABLE items (id INT PRIMARY KEY, v INT, token " + columnType + " NOT NULL UNIQUE)",
				"INSERT INTO items VALUES (1, 1, " + kept + "), (2, 1, " + gone + ")"},
			change: []string{"DELETE FROM items WHERE id = 2"}, rows: "SELECT " + printed + ", v FROM items ORDER BY id"}
	}
	together := func(name string, columns, characters int, way string) limitCase {
		c := limitCase{name: "a row is updated whose keys have " + name, keys: []string{"id"}, onlyAdopted: true, way: way,
			schema: []string{"CREATE TABLE items (id INT PRIMARY KEY, v INT)", "INSERT INTO items VALUES (1, 1), (2, 1)"},
			change: []string{"UPDATE items SET v = 2 WHERE id = 2"}}
		for i := range columns {
			c.keys = append(c.keys, fmt.Sprint("text", i))
			c.schema = append(c.schema, fmt.Sprintf("ALTER TABLE items ADD text%d VARCHAR(768) %s, ADD INDEX (text%[1]d)", i, texts),
				fmt.Sprintf("UPDATE items SET text%d = CONCAT(id, REPEAT('文', %d))", i, characters-1))
		}
		c.rows = "SELECT " + strings.Join(c.keys, ", ") + ", v FROM items ORDER BY id"
		return c
	}

	token := deleted("300 characters", "VARCHAR(512)", "token", "'short'", "REPEAT('t', 300)")
	longest := deleted("3,072 characters", "VARCHAR(3072) CHARACTER SET ascii", "token", "'short'", `REPEAT('t"', 1536)`)
	longest.everyDay = true
	binary := deleted("3,072 bytes", "VARBINARY(3072)", "LOWER(HEX(token))", "'short'", "REPEAT('t', 3072)")
	binary.way = api.WayBinlog
	return []limitCase{token, longest, binary,
		deleted("768 emoji", "VARCHAR(768) "+texts, "token", "'short'", "REPEAT('😀', 768)"),
		deleted("a zero date", "DATE", "token", "'2024-02-29'", "'0000-00-00'"),
		together("215 Chinese characters each", 2, 215, ""),
		together("more bytes than an event", 4, 768, api.WayBinlog),
	}
}

func movedColumnCases() []limitCase {
	table := []string{"CREATE TABLE items (id INT PRIMARY KEY, note INT, v INT, other INT)", "INSERT INTO items SELECT n, n + 100, 1, n + 200 FROM " + series(9)}
	migration := func(name string, statements ...string) limitCase {
		return limitCase{name: name, schema: table, isMigration: true,
			change: slices.Concat([]string{"DELETE FROM items WHERE id = 1"}, statements, []string{"UPDATE items SET v = 2 WHERE id = 2"})}
	}
	harmful := func(name string, statements ...string) limitCase {
		c := migration(name, statements...)
		c.losesRows = true
		c.onlyStopped = true
		return c
	}

	converted := limitCase{name: "a table with a text key is converted to utf8mb4", keys: []string{"slug"}, isMigration: true,
		schema: []string{"CREATE TABLE items (slug VARCHAR(20) PRIMARY KEY, v INT) CHARACTER SET utf8mb3", "INSERT INTO items VALUES ('a', 1), ('b', 1)"},
		change: []string{"ALTER TABLE items CONVERT TO CHARACTER SET utf8mb4", "UPDATE items SET v = 2 WHERE slug = 'a'"},
		rows:   `SELECT slug, CONCAT('"v":', v) FROM items`, way: api.WayBinlog}

	behindCheck := func(change string, statements ...string) limitCase {
		c := harmful("a column before the key is "+change+", and the check of the table sees it first", statements...)
		c.schema = append(slices.Clip(table), "ALTER TABLE items MODIFY note INT FIRST")
		c.isCheckedFirst = true
		return c
	}
	whileRunning := func(c limitCase) limitCase {
		c.onlyStopped = false
		c.way = api.WayBinlog
		return c
	}

	return []limitCase{converted,
		migration("a column is dropped and added again", "ALTER TABLE items DROP note", "ALTER TABLE items ADD note INT"),
		migration("a column is moved", "ALTER TABLE items MODIFY note INT AFTER other"),
		migration("a column is replaced by a copy", "ALTER TABLE items ADD copy BIGINT AFTER note", "UPDATE items SET copy = note",
			"ALTER TABLE items DROP note", "ALTER TABLE items RENAME COLUMN copy TO note"),

		behindCheck("dropped", "ALTER TABLE items DROP note, ADD extra INT"),
		whileRunning(behindCheck("moved behind it", "ALTER TABLE items MODIFY note INT AFTER id")),
		whileRunning(behindCheck("dropped and added again", "ALTER TABLE items DROP note", "ALTER TABLE items ADD note INT")),
		harmful("a column is moved before the key", "ALTER TABLE items MODIFY note INT FIRST"),
		harmful("a column is moved before the key and back", "ALTER TABLE items MODIFY note INT FIRST", "DELETE FROM items WHERE id = 3",
			"ALTER TABLE items MODIFY note INT AFTER id"),
		harmful("a column is moved before the key outside the log", "SET sql_log_bin = 0", "ALTER TABLE items MODIFY note INT FIRST",
			"SET sql_log_bin = 1", "ALTER TABLE items MODIFY other INT AFTER id"),
	}
}

func partitionLimitCases() []limitCase {
	partitioned := func(name, partitions string, statements ...string) limitCase {
		return limitCase{name: name, isMigration: true, way: api.WayBinlog, change: append(statements, "UPDATE items SET v = 2 WHERE id = 1"),
			schema: []string{"CREATE TABLE items (id BIGINT UNSIGNED PRIMARY KEY, v INT) PARTITION BY " + partitions, "INSERT INTO items VALUES (1, 1), (15, 1)"},
			rows:   plainRows + " WHERE id = 1 UNION ALL " + plainRows + " WHERE id = 15"}
	}
	harmful := func(c limitCase) limitCase {
		c.losesRows = true
		return c
	}

	const (
		ranges = "RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (%s)%s)"
		merge  = "ALTER TABLE items REORGANIZE PARTITION a, b INTO (PARTITION a VALUES LESS THAN (%d))"
		huge   = "18446744073709551615"
	)
	lastTwo := partitioned("the last two ranges are merged", fmt.Sprintf(ranges, "20", ""), fmt.Sprintf(merge, 20))
	lastTwo.isMigration = false // after a stop, nobody knows the former bound
	hidden := harmful(partitioned("a list partition hides a row", "LIST (id) (PARTITION a VALUES IN (1), PARTITION d DEFAULT)",
		"ALTER TABLE items ADD PARTITION (PARTITION b VALUES IN (15))"))
	hidden.mariaDB = true
	hidden.everyDay = true // the long suite runs on MySQL by default, and the full tier on MariaDB

	return []limitCase{lastTwo, hidden,
		partitioned("a list partition is added", "LIST (id) (PARTITION a VALUES IN (1, 15))", "ALTER TABLE items ADD PARTITION (PARTITION b VALUES IN (2))"),
		partitioned("two ranges are merged", fmt.Sprintf(ranges, "20", ", PARTITION c VALUES LESS THAN (30)"), fmt.Sprintf(merge, 20)),
		harmful(partitioned("a range shrinks", fmt.Sprintf(ranges, huge, ""), fmt.Sprintf(merge, 12))),
		harmful(partitioned("a range shrinks and gets a successor", fmt.Sprintf(ranges, huge, ""), fmt.Sprintf(merge, 12),
			"ALTER TABLE items ADD PARTITION (PARTITION c VALUES LESS THAN (30))")),
	}
}

// deploy adopts the table items from a file, and returns a function that applies the file again with a further line.
func (s *scene) deploy(key string) (again func(line string)) {
	s.redis.Do("SET", key, "opaque", "EX", 3600)
	file := filepath.Join(s.t.TempDir(), "shop.yaml")
	again = func(line string) {
		if err := os.WriteFile(file, []byte("name: shop\ncaches:\n  items:\n    adopt: ['item:{id}']\n    "+line+"\n"), 0o600); err != nil {
			s.t.Fatal(err)
		}
		s.quiesce("apply --yes -f "+file, 0)
	}

	again("")
	s.quiesce("cache wait", 0)
	return again
}

func pipelineAfterChangeToBytes(s *scene) string {
	const id = "0199c82c-c000-7abc-8def-0123456789ab"
	s.beginAlone()
	s.exec("CREATE TABLE items (id CHAR(36) PRIMARY KEY, v INT)", "INSERT INTO items VALUES ('"+id+"', 1)")
	deploy := s.deploy("item:" + id)

	s.exec("ALTER TABLE items MODIFY id VARBINARY(36)", "UPDATE items SET id = UNHEX(REPLACE(id, '-', ''))", "ALTER TABLE items MODIFY id BINARY(16)")

	// Outdated triggers hide the question about the keys, and either may be noticed first.
	why := func() string {
		text := s.printing("why cache/items")()
		if strings.Contains(text, "written for another type") {
			s.quiesce("source triggers items --apply", 0)
		}
		return text
	}
	s.awaitText("why", why, "is now binary(16)")
	for _, line := range []string{"", "", "keep: ['item:next']"} {
		deploy(line)
		if s.run(s.t, "quiesce cache wait --within 3s").Code == 0 {
			s.t.Errorf("a pipeline has confirmed the form of the keys with the line %q", line)
			return silentlyWrong
		}
	}

	const command = "quiesce cache add items --confirm-key-form"
	s.awaitText("why", why, command)
	s.run(s.t, command).Want(s.t, 0)
	s.redis.Do("DEL", "item:"+id) // the application has gone over to the new form
	s.redis.Do("SET", "item:"+strings.ReplaceAll(id, "-", ""), "opaque", "EX", 3600)
	deploy("keep: ['item:next']")
	s.awaitText("the barrier", func() string {
		return fmt.Sprint("answered: ", s.run(s.t, "quiesce cache wait --within 5s").Code == 0 || s.isHeldByRebuild("items"), "\n", why())
	}, "answered: true")
	return reported
}

// triggerCutsLongKey deletes a row whose key no trigger can report.
func triggerCutsLongKey(s *scene) string {
	s.beginAlone()
	s.exec("CREATE TABLE items (id INT PRIMARY KEY, token VARBINARY(900) NOT NULL UNIQUE)", "INSERT INTO items VALUES (1, 'a'), (2, REPEAT('t', 600))")
	s.redis.Do("SET", "item:61", "opaque", "EX", 3600)
	s.quiesce("cache adopt items --key 'item:{token}'", 0)

	s.exec("DELETE FROM items WHERE id = 2")
	s.awaitText("why", s.printing("why cache/items"), "may have cut off")
	s.quiesce("cache repair items", exitDifferent, "is done")
	s.quiesce("why cache/items", 0, "may have cut off")
	return reported
}

// pipelineAfterChangeOfCase has an application that goes on writing its keys in lower case.
func pipelineAfterChangeOfCase(s *scene) string {
	s.beginAlone()
	s.exec("CREATE TABLE items (id VARCHAR(20) COLLATE utf8mb4_general_ci PRIMARY KEY, v INT)", "INSERT INTO items VALUES ('Ada', 1)")
	deploy := s.deploy("item:ada")

	s.exec("ALTER TABLE items MODIFY id VARCHAR(20) COLLATE utf8mb4_bin")
	s.awaitWithoutPerson()
	deploy("")
	deploy("keep: ['item:next']")
	s.awaitWithoutPerson()

	s.redis.Do("SET", "item:ada", "opaque", "EX", 3600)
	s.exec("UPDATE items SET v = 2")
	s.awaitWithoutPerson()
	if s.redis.Do("EXISTS", "item:ada") != int64(0) {
		return silentlyWrong
	}
	return healed
}

func adviceAfterTextKey(s *scene) string {
	s.beginAlone()
	s.exec("CREATE TABLE items (id VARCHAR(20) PRIMARY KEY, v INT)", "INSERT INTO items VALUES ('7', 1)")
	s.quiesce("cache add items", 0)

	s.exec("ALTER TABLE items MODIFY id BIGINT", "UPDATE items SET v = 2")
	s.awaitText("the status", func() string { return s.statusOf("items").Reason }, api.CacheTableChanged)
	s.run(s.t, s.statusOf("items").Next).Want(s.t, 0)
	s.quiesce("cache wait", 0)
	if got := s.redis.Do("GET", "items:7"); got != `{"id":7,"v":2}` {
		s.t.Errorf("Redis has %v", got)
	}
	return reported
}

func listNearsMaximum(s *scene) string {
	const warning = "nearly 1000 rows of items"
	s.beginAlone()
	s.session("CREATE TABLE orders (id INT PRIMARY KEY)", "INSERT INTO orders VALUES (1)",
		"CREATE TABLE items (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES orders (id))",
		"INSERT INTO items WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 899) SELECT n, 1 FROM r")
	if out := s.quiesce("cache add orders --embed items", 0); strings.Contains(out, warning) {
		s.t.Errorf("899 rows cause a warning:\n%s", out)
	}

	s.exec("INSERT INTO items VALUES (900, 1)")
	s.quiesce("cache add copy --table orders --embed items", 0, warning)
	s.awaitText("why", s.printing("why"), "orders is in step", warning)
	s.quiesce("why --check", 0)
	return reported
}
