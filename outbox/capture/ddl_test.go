package capture_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// withColumns returns a mapping of a table by its id whose values have some more columns.
func withColumns(table string, columns ...string) mapping.Spec {
	spec := specOf(table)
	for _, name := range columns {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: name})
	}
	return spec
}

// dumps returns the newest connection on which the server sends its log to the binlog account.
func (w *world) dumps() string {
	return w.ask("SELECT MAX(ID) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%' AND USER = '" + w.user() + "'")
}

// slowWorld has a proxy between capture and the server, which [world.unseen] can stop.
func slowWorld(t *testing.T, statements ...string) *world {
	w := newWorld(t, statements...)
	w.connectThroughProxy()
	return w
}

func (w *world) connectThroughProxy() {
	listener := must((&net.ListenConfig{}).Listen(w.Context(), "tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	w.Cleanup(func() { listener.Close(); running.Wait() })
	forward := func(to, from net.Conn) {
		defer to.Close()
		for buffer := make([]byte, 1<<16); ; {
			n, err := from.Read(buffer)
			time.Sleep(time.Duration(w.latency.Load()))
			w.frozen.RLock()
			_, _ = to.Write(buffer[:n]) // the other direction notices a failure
			w.frozen.RUnlock()
			if err != nil {
				return
			}
		}
	}
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server := must(net.Dial("tcp", w.dsn.Addr))
			running.Go(func() { forward(server, client) })
			running.Go(func() { forward(client, server) })
		}
	})
	w.connect(listener.Addr().String(), nil)
}

// unseen executes statements while the reader receives nothing, so that it describes tables only after the last of them.
func (w *world) unseen(statements ...string) {
	w.Helper()
	w.drain()
	w.frozen.Lock()
	defer w.frozen.Unlock()
	w.exec(statements...)
}

func TestDDL_OnColumnsThatNoValueHasNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, "CREATE TABLE items (spare INT, id INT PRIMARY KEY, v INT)", "INSERT INTO items VALUES (7, 1, 0)")
	w.put(withColumns("items", "v"))
	w.follow()
	connection := w.dumps()
	time.Sleep(1100 * time.Millisecond) // tables have their time of creation in seconds
	for _, clauses := range []string{
		"ADD a INT NOT NULL DEFAULT 5 FIRST",
		"ADD COLUMN b VARCHAR(9) AFTER a, ADD INDEX (b)",
		"MODIFY a DECIMAL(9,2), CHANGE spare other BIGINT",
		"RENAME COLUMN other TO items",
		"ALTER v SET DEFAULT 3",
		"MODIFY v INTEGER COMMENT 'the same' FIRST",
		"DROP a, DROP COLUMN items",
	} {
		t.Log(clauses)
		w.exec("ALTER TABLE items "+clauses, "UPDATE items SET v = v + 1")
		w.expect(`items["1"]`)
		w.observe("items")
		w.expect("")
	}
	if w.dumps() != connection {
		t.Error("the reader has connected again")
	}
}

func TestDDL_ThatMayChangeAValueEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for i, statements := range []string{
		"MODIFY price DECIMAL(9,1)",
		"MODIFY price DECIMAL(9,0);MODIFY price DECIMAL(9,2)",
		"SET sql_mode = '';MODIFY price DECIMAL(9,2) NOT NULL",
		"MODIFY price DECIMAL(12,3)",
		"MODIFY price DECIMAL(12,2);MODIFY price DECIMAL(10,2)",
		"MODIFY name VARCHAR(9);MODIFY name VARCHAR(9) CHARACTER SET latin1",
		"DROP price;ADD price DECIMAL(9,2)",
		"CHANGE price spare DECIMAL(9,2), CHANGE spare price DECIMAL(9,2)",
		"MODIFY state ENUM('A', 'b')",
		"MODIFY name VARCHAR(9)", // which takes the table's character set
		"MODIFY name VARCHAR(9) CHARACTER SET ascii;MODIFY name VARCHAR(9) CHARACTER SET latin1",
		"MODIFY base DECIMAL(9,0)",
		"CONVERT TO CHARACTER SET latin1",
		"ADD a INT FIRST;UPDATE items SET spare = 1;DROP a", // the row was read by a later shape
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := slowWorld(t, `CREATE TABLE items (id INT PRIMARY KEY, price DECIMAL(9,2), spare DECIMAL(9,2), state ENUM('a', 'b'),
				name VARCHAR(9) CHARACTER SET latin1, base DECIMAL(9,2), twice DECIMAL(9,2) AS (2 * base) STORED) CHARACTER SET utf8mb4`,
				"INSERT INTO items (id, price) VALUES (1, 1.25)")
			w.put(withColumns("items", "price", "state", "name", "twice"))
			w.follow()
			var all []string
			for statement := range strings.SplitSeq(statements, ";") {
				if !strings.HasPrefix(statement, "UPDATE") && !strings.HasPrefix(statement, "SET") {
					statement = "ALTER TABLE items " + statement
				}
				all = append(all, statement)
			}
			t.Log(all)
			w.unseen(all...)
			w.expectNeeds("items", "for table items")
		})
	}
}

// The statements have the form that Sequelize gives them for sync({alter: true}).
func TestDDL_BurstThatRepeatsTheDefinitionsNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const key = "FOREIGN KEY (`shop`) REFERENCES `shops` (`id`) ON DELETE SET NULL ON UPDATE CASCADE"
	columns := []string{"`name` VARCHAR(255) NOT NULL UNIQUE", "`n` INTEGER DEFAULT 1", "`big` BIGINT UNSIGNED", "`open` TINYINT(1) DEFAULT true",
		"`price` DECIMAL(10,2)", "`state` ENUM('new', 'it''s') DEFAULT 'new'", "`body` TEXT", "`data` JSON", "`ratio` DOUBLE PRECISION",
		"`token` CHAR(36) BINARY", "`createdAt` DATETIME NOT NULL"}
	create := "CREATE TABLE IF NOT EXISTS `items` (`id` INTEGER NOT NULL auto_increment, `shop` INTEGER, " + strings.Join(columns, ", ") +
		", PRIMARY KEY (`id`), " + key + ") ENGINE=InnoDB;"
	w := slowWorld(t, shopsTable, create, "INSERT INTO shops VALUES (1, 0), (2, 0), (3, 0)",
		"INSERT INTO items (id, shop, name, createdAt) VALUES (1, 1, 'a', NOW()), (2, 2, 'b', NOW())")
	mapped := []string{"shop"}
	burst := []string{"ALTER TABLE `shops` CHANGE `v` `v` INTEGER;", create}
	for i, column := range columns {
		name, _, _ := strings.Cut(column, " ")
		mapped = append(mapped, strings.Trim(name, "`"))
		burst = append(burst, "ALTER TABLE `items` CHANGE "+name+" "+column+";", fmt.Sprint("UPDATE items SET n = ", i+2, " WHERE id = 1"))
	}
	burst = append(burst, "ALTER TABLE `items` DROP FOREIGN KEY `items_ibfk_1`;", "ALTER TABLE `items` ADD "+key+";")
	w.put(withColumns("items", mapped...))
	w.follow()
	w.exec(burst...)
	w.expect(`items["1"]`)
	w.unseen(burst...)
	w.expect(`items["1"]`)
	w.exec("DELETE FROM shops WHERE id = 2")
	w.expect(`items["2"]`)
}

func TestDDL_CascadeIsNotMissedWhenTheSchemaHasMovedOn(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const remove, dropKey = "DELETE FROM shops WHERE id = 1", "ALTER TABLE offers DROP FOREIGN KEY offers_ibfk_1"
	for i, statements := range [][]string{
		{remove, "RENAME TABLE shops TO stores"},
		{"ALTER TABLE shops ADD x INT", remove, "RENAME TABLE shops TO stores"},
		{"RENAME TABLE shops TO stores", "DELETE FROM stores WHERE id = 1", "RENAME TABLE stores TO outlets"},
		{"ALTER TABLE offers ADD x INT", remove, dropKey},
		{dropKey, "ALTER TABLE offers ADD CONSTRAINT k FOREIGN KEY (v) REFERENCES kinds (id) ON DELETE CASCADE", "DELETE FROM kinds",
			"ALTER TABLE offers DROP FOREIGN KEY k"},
	} {
		for _, newLeader := range []bool{false, true} {
			t.Run(fmt.Sprint(i, newLeader), func(t *testing.T) {
				w := slowWorld(t, shopsTable, "CREATE TABLE kinds LIKE shops", offersTable,
					"CREATE TABLE items (id INT PRIMARY KEY, offer INT, FOREIGN KEY (offer) REFERENCES offers (id) ON DELETE CASCADE)",
					"INSERT INTO shops VALUES (1, 0)", "INSERT INTO kinds VALUES (1, 0)", "INSERT INTO offers VALUES (1, 1, 1)", "INSERT INTO items VALUES (1, 1)")
				w.follow("items")
				if newLeader {
					w.stop()
					w.exec(statements...)
					w.start()
				} else {
					w.unseen(statements...)
				}
				w.drain()
				if keys, needs := w.log.take(); len(keys)+len(needs) == 0 || w.ask("SELECT COUNT(*) FROM items") != "0" {
					t.Errorf("after %q: neither a key nor a need", statements)
				}
			})
		}
	}
}

func TestDump_AnyTableOfAValueThatIsRestoredEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const notes = "CREATE TABLE notes (id INT PRIMARY KEY, item INT, KEY (item))"
	w := newWorld(t, itemsTable, notes, shopsTable, offersTable, "CREATE TABLE kinds LIKE shops", "INSERT INTO kinds VALUES (1, 0)",
		"INSERT INTO shops VALUES (1, 1)", "INSERT INTO offers VALUES (1, 1, 0)")
	w.put(embedding("items", "notes", "item"))
	w.follow("offers")
	time.Sleep(1100 * time.Millisecond) // tables have their time of creation in seconds
	w.exec("SET sql_log_bin = 0", "CREATE TABLE fresh LIKE notes", "RENAME TABLE notes TO former, fresh TO notes")
	w.expect("", "items", "(notes) were created anew")
	w.exec("DROP TABLE notes")
	w.awaitFault("items", "table notes is gone")
	w.exec(notes)
	w.expect("", "items", "for table notes")
	harness.Until(t, "the fault is over", func() bool { return w.fault("items") == "" })

	w.skipIfCascadesAreLogged()
	w.exec("SET sql_log_bin = 0", "ALTER TABLE shops ADD FOREIGN KEY (v) REFERENCES kinds (id) ON DELETE CASCADE")
	w.expect("", "offers", "shops) were created anew or have changed")
	w.exec("DELETE FROM kinds")
	w.expect(`offers["1"]`)
}
