package capture_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/outbox/capture"
)

const (
	shopsTable  = "CREATE TABLE shops (id INT PRIMARY KEY, v INT)"
	offersTable = "CREATE TABLE offers (id INT PRIMARY KEY, shop INT, v INT, FOREIGN KEY (shop) REFERENCES shops (id) ON DELETE CASCADE ON UPDATE CASCADE)"
)

// skipIfCascadesAreLogged is for tests of what capture does when they are not.
func (w *world) skipIfCascadesAreLogged() {
	var name, native string
	_ = w.db.QueryRow("SHOW VARIABLES LIKE 'innodb_native_foreign_keys'").Scan(&name, &native) // most servers lack it
	if native == "OFF" {
		w.Skip("this server logs the rows of cascades")
	}
}

func TestCascade_NamesExactlyTheRowsThatItChanged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, shopsTable, offersTable, "CREATE TABLE kinds LIKE shops",
		`CREATE TABLE items (id INT PRIMARY KEY, offer INT, kind INT, FOREIGN KEY (offer) REFERENCES offers (id) ON DELETE CASCADE ON UPDATE SET NULL,
			FOREIGN KEY (kind) REFERENCES kinds (id) ON DELETE SET NULL ON UPDATE CASCADE)`,
		"INSERT INTO kinds (id) VALUES (1), (2)", "INSERT INTO shops (id) VALUES (1), (2), (3), (4)",
		"INSERT INTO offers (id, shop) VALUES (1, 1), (2, 2), (3, 3)", "INSERT INTO items VALUES (1, 1, 1), (2, 2, 2), (3, 3, NULL), (4, 1, NULL)")
	w.follow("items")
	for _, c := range []struct{ statements, keys string }{
		{"INSERT INTO shops VALUES (9, 0);UPDATE shops SET v = 1;UPDATE offers SET v = 1", ""},
		{"DELETE FROM shops WHERE id = 4", ""},
		{"DELETE FROM kinds WHERE id = 1", `items["1"]`},
		{"UPDATE kinds SET id = 7 WHERE id = 2", `items["2"]`},
		{"DELETE FROM kinds WHERE id = 7", `items["2"]`}, // no snapshot has a row of this kind
		{"UPDATE offers SET id = 8 WHERE id = 2", `items["2"]`},
		{"UPDATE shops SET id = 5 WHERE id = 1", ""},
		{"DELETE FROM shops WHERE id = 5", `items["1"] items["4"]`},
		{"UPDATE offers SET shop = 9 WHERE id = 3;INSERT INTO offers VALUES (6, 9, 0);INSERT INTO items VALUES (6, 6, NULL)", `items["6"]`},
		{"DELETE FROM shops WHERE id = 9", `items["3"] items["6"]`},
	} {
		t.Log(c.statements)
		w.exec(strings.Split(c.statements, ";")...)
		w.expect(c.keys)
	}
}

func TestCascade_NamesTheKeysOfGroupsAndDocuments(t *testing.T) {
	t.Parallel()
	w := newWorld(t, shopsTable, "CREATE TABLE orders (id INT PRIMARY KEY)",
		`CREATE TABLE items (id INT PRIMARY KEY, o INT, shop INT, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE ON UPDATE CASCADE,
			FOREIGN KEY (shop) REFERENCES shops (id) ON DELETE CASCADE)`, offersTable,
		"INSERT INTO shops (id) VALUES (1), (2), (3)", "INSERT INTO orders VALUES (10), (20)", "INSERT INTO items VALUES (1, 10, 1), (2, 20, 2)",
		"INSERT INTO offers VALUES (1, 3, 0), (2, 3, 0)")
	group := specOf("offers", "shop")
	group.Group = &mapping.Group{}
	w.put(group)
	w.put(embedding("orders", "items", "o"))
	w.follow()
	for _, c := range []struct{ statement, keys string }{
		{"DELETE FROM shops WHERE id = 1", `orders["10"]`},
		{"UPDATE orders SET id = 30 WHERE id = 20", `orders["20"] orders["30"]`},
		{"DELETE FROM shops WHERE id = 2", `orders["30"]`},
		{"UPDATE shops SET id = 4 WHERE id = 3", `offers["3"] offers["4"]`},
	} {
		w.exec(c.statement)
		keys := w.expectNeeds()
		if got := strings.Join(keys, " "); got != c.keys && got != `orders["20"] `+c.keys { // an old snapshot has the former key, too
			t.Errorf("after %s: %s, want %s", c.statement, got, c.keys)
		}
	}
}

func TestCascade_FindsChildrenByKeysOfEachType(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	types := []struct{ columnType, parent, child string }{
		{"BIGINT UNSIGNED", "18446744073709551615", ""},
		{"DECIMAL(10,2)", "-0.5", ""},
		{"BINARY(4)", "x'ff000000'", ""},
		{"VARBINARY(4)", "x''", ""},
		{"DATE", "'2024-02-29'", ""},
		{"DATETIME(3)", "'2024-02-29 01:02:03.004'", ""},
		{"CHAR(9) COLLATE utf8mb4_bin", `'it''s \\'`, ""},
		{"VARCHAR(9) COLLATE utf8mb4_general_ci", "'abc'", "'ABC  '"},
		{"VARCHAR(9) COLLATE utf8mb4_unicode_ci", "'José'", "'jose'"},
		{"VARCHAR(9) COLLATE utf8mb4_unicode_ci", "'strasse'", "'Straße'"},
		{"VARCHAR(9) COLLATE latin1_swedish_ci", "'É€'", "'é€'"},
	}
	if w.mariaDB {
		types = append(types, struct{ columnType, parent, child string }{"UUID", "'123e4567-e89b-12d3-a456-426655440000'", ""})
	}
	var tables []string
	for i := range types {
		k := &types[i]
		if k.child == "" {
			k.child = k.parent
		}
		w.exec(fmt.Sprintf("CREATE TABLE p%d (n INT, k %s, PRIMARY KEY (k, n))", i, k.columnType), fmt.Sprintf("INSERT INTO p%d VALUES (1, %s)", i, k.parent),
			fmt.Sprintf("CREATE TABLE c%d (id INT PRIMARY KEY, a INT, b %s, FOREIGN KEY (b, a) REFERENCES p%[1]d (k, n) ON DELETE CASCADE)", i, k.columnType),
			fmt.Sprintf("INSERT INTO c%d VALUES (1, 1, %s)", i, k.child))
		tables = append(tables, fmt.Sprint("c", i))
	}
	w.follow(tables...)
	for i, k := range types { // the snapshot has the first row, and the log the second
		t.Log(k.columnType, k.parent)
		w.exec(fmt.Sprintf("INSERT INTO c%d VALUES (2, 1, %s)", i, k.child))
		w.expectNeeds()
		w.exec(fmt.Sprint("DELETE FROM p", i))
		w.expect(fmt.Sprintf(`c%d["1"] c%[1]d["2"]`, i))
	}
}

// rowsOf returns the rows of a table with the columns id, a and b, by their keys.
func (w *world) rowsOf(table string) map[string]string {
	rows, all := must(w.db.Query("SELECT id, CONCAT_WS('/', QUOTE(a), QUOTE(b)) FROM "+table)), map[string]string{}
	defer rows.Close()
	for id, values := "", ""; rows.Next() && rows.Scan(&id, &values) == nil; {
		all[table+`["`+id+`"]`] = values
	}
	return all
}

// It runs long enough for snapshots to be replaced. The server decides which rows a statement changes.
func TestCascade_RandomStatementsNameEachChangedRow(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		const columns, both = " (id INT PRIMARY KEY, a INT, b INT", " ON DELETE CASCADE ON UPDATE CASCADE"
		w.exec("CREATE TABLE top"+columns+")",
			"CREATE TABLE middle"+columns+", FOREIGN KEY (a) REFERENCES top (id)"+both+", FOREIGN KEY (b) REFERENCES middle (id) ON DELETE CASCADE)",
			"CREATE TABLE twin"+columns+", FOREIGN KEY (id) REFERENCES middle (id)"+both+")",
			"CREATE TABLE leaf"+columns+", FOREIGN KEY (a) REFERENCES twin (id)"+both+", FOREIGN KEY (b) REFERENCES top (id) ON DELETE SET NULL ON UPDATE SET NULL)")
		w.follow("leaf")
		seed := tier.Seed()
		w.Log("seed", seed)
		random, cascaded := rand.New(rand.NewPCG(seed, 0)), 0
		before := w.rowsOf("leaf")
		for began := time.Now(); time.Since(began) < 7*time.Second || cascaded < 20; {
			table := []string{"top", "middle", "twin", "leaf"}[random.IntN(4)]
			id, other := random.IntN(8), random.IntN(8)
			statement := []string{
				fmt.Sprintf("INSERT IGNORE INTO %s VALUES (%d, %d, NULL), (%[3]d, %[2]d, %[2]d)", table, id, other),
				fmt.Sprintf("INSERT IGNORE INTO %s VALUES (%d, %d, NULL), (%[3]d, %[2]d, %[2]d)", table, other, id),
				fmt.Sprintf("UPDATE %s SET %s = %d WHERE id = %d", table, []string{"id", "id", "a", "b"}[random.IntN(4)], other, id),
				fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id),
			}[random.IntN(7)/2]
			if _, err := w.db.Exec(statement); mysql.ErrorNumber(err) != 0 { // a duplicate, or a missing parent
				continue
			}
			after := w.rowsOf("leaf")
			if maps.Equal(before, after) {
				continue
			}
			keys := w.expectNeeds()
			for _, key := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
				if before[key] != after[key] && !slices.Contains(keys, key) {
					w.Fatalf("%s has changed %s, and the keys are %v", statement, key, keys)
				}
			}
			if before = after; table != "leaf" {
				cascaded++
			}
		}
		w.Log(cascaded, "statements have cascaded")
	})
}

// An adopted cache gets the keys of a million rows, and this cascade has one more.
func TestCascade_WhoseRowsAreTooManyEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 1_000), "UPDATE offers SET shop = 1",
		"INSERT INTO offers (id, shop) SELECT a.id * 1000 + b.id, 1 FROM offers a, offers b WHERE a.id * 1000 + b.id <= 1000001")
	w.skipIfCascadesAreLogged()
	w.followAdopted("offers")

	w.exec("DELETE FROM shops WHERE id = 1")
	deletedAt := time.Now()

	// With the race detector, the log needs minutes for a million events.
	mark := w.task.Mark(sourceName)
	if err := harness.Poll(10*time.Minute, "the log is read to its end", func() bool { return w.task.Drained(sourceName, mark) }); err != nil {
		t.Fatal(err)
	}
	took := time.Since(deletedAt)
	keys, needs := w.log.take()

	// With the race detector, the read can time out before it reaches the limit. None of its timeouts is shorter than SnapshotIdleMax.
	if took >= mysql.SnapshotIdleMax && strings.Contains(needs["offers"], "could not be read from the snapshot") {
		t.Skipf("this machine cannot read a million rows in time; the read has ended after %v", took)
	}
	const want = "the server does not log the rows that may have cascaded from a change of table shops, and they are more than 1000000"
	if len(keys) < 1_000_000 || needs["offers"] != want {
		t.Errorf("got %d keys and the needs %q, want the first million and %q", len(keys), needs, want)
	}
}

func TestCascade_WhoseRowsAreUnknownEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	// An XA commit makes the cascades of all databases on its server fall back, so this test has a server of its own.
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9))
	w.skipIfCascadesAreLogged()
	w.followAdopted("offers")

	w.stop()
	w.exec("DELETE FROM shops WHERE id = 2")
	w.start()
	w.expect("", "offers", "no snapshot")

	// The log has the row before the snapshot, which does not see it.
	w.exec("XA START '"+w.user()+"'", "INSERT INTO offers VALUES (1, 3, 0)", "XA END '"+w.user()+"'", "XA PREPARE '"+w.user()+"'")
	w.start()
	w.expect("")
	harness.Until(t, "the commit", func() bool { _, err := w.db.Exec("XA COMMIT '" + w.user() + "'"); return err == nil })
	w.expect(`offers["1"]`)
	w.exec("DELETE FROM shops WHERE id = 3")
	w.expect("", "offers", "shortly before")

	w.start()
	w.expect("")
	w.exec("DELETE FROM shops WHERE id = 4")
	w.expect("")
	w.start() // it must not read that statement again
	w.expect("")
}

func adoptedSpecOf(table string) mapping.Spec {
	spec := specOf(table)
	spec.Mode, spec.Columns = mapping.Invalidate, nil
	return spec
}

func owningSpecOf(table string) mapping.Spec {
	spec := specOf(table)
	spec.OwnsPrefix = true
	return spec
}

func (w *world) followAdopted(table string) {
	w.Helper()
	w.put(adoptedSpecOf(table))
	w.start()
	w.expect("", table, "only from now on")
}

// The log takes nothing for three seconds, which is like the time that a large cascade needs to pass through it.
func TestCascade_IntoALargeWriteThroughCacheCostsAnAdoptedOneNothing(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 50_001), "UPDATE offers SET shop = 1",
		"CREATE TABLE guests (id INT PRIMARY KEY)", fill("guests", 2),
		"CREATE TABLE carts (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES guests (id) ON DELETE CASCADE)", fill("carts", 2),
		"CREATE PROCEDURE clean_up() BEGIN START TRANSACTION; DELETE FROM shops; DELETE FROM guests WHERE id = 1; COMMIT; END")
	w.skipIfCascadesAreLogged()
	w.put(owningSpecOf("offers"))
	w.followAdopted("carts")

	release := w.hold("CALL clean_up()")
	w.exec("DO SLEEP(2)", "DELETE FROM guests WHERE id = 2", "DO SLEEP(1)")
	release()
	if keys := w.expectNeeds(); len(keys) != 50_003 || !slices.Contains(keys, `carts["1"]`) || !slices.Contains(keys, `carts["2"]`) {
		t.Errorf("got %d keys, want those of 50001 offers and of both carts", len(keys))
	}
}

// The stream waits for longer than a snapshot lasts by itself. On MariaDB, it also waits between the two cascades for longer than a
// snapshot with locks does.
func TestCascade_BehindABatchJobNamesEachRow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const rows = 10 * fsm.EventsBatchMax
	w, _ := ownWorld(t,
		"CREATE TABLE guests (id INT PRIMARY KEY)", fill("guests", 2),
		"CREATE TABLE carts (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES guests (id) ON DELETE CASCADE)", fill("carts", 2),
		"CREATE TABLE stock (id INT PRIMARY KEY, v INT)", fill("stock", rows))
	w.skipIfCascadesAreLogged()
	w.config.ProposeTimeout = time.Hour
	w.put(specOf("stock"))
	w.followAdopted("carts")

	release := w.hold("UPDATE stock SET v = -1")
	w.exec("DELETE FROM guests WHERE id = 1", "UPDATE stock SET v = -2", "DELETE FROM guests WHERE id = 2", "DO SLEEP(12)")
	w.log.intercept(func(ctx context.Context, _ fsm.CaptureChanges) (fsm.Result, error) {
		return fsm.Result{}, pause.For(ctx, 300*time.Millisecond)
	})
	release()

	if keys := w.expectNeeds(); !slices.Contains(keys, `carts["1"]`) || !slices.Contains(keys, `carts["2"]`) {
		t.Errorf("got %d keys, but not those of both carts", len(keys))
	}
}

// On MariaDB, the wait is longer than the snapshot of the first cascade lasts, so the stream must have read on.
func TestCascade_WhoseKeysWaitForTheLogCostsAnAdoptedCacheNothing(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 3*fsm.EventsBatchMax), "UPDATE offers SET shop = 1",
		"CREATE TABLE guests (id INT PRIMARY KEY)", fill("guests", 2),
		"CREATE TABLE carts (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES guests (id) ON DELETE CASCADE)", fill("carts", 2))
	w.skipIfCascadesAreLogged()
	w.put(specOf("offers"))
	w.followAdopted("carts")

	release := w.hold("DELETE FROM shops")
	w.exec("DO SLEEP(3)", "DELETE FROM guests WHERE id = 2", "DO SLEEP(1)")
	release()
	if keys := w.expectNeeds(); len(keys) != 3*fsm.EventsBatchMax+1 || !slices.Contains(keys, `carts["2"]`) {
		t.Errorf("got %d keys, want those of all offers and of one cart", len(keys))
	}
}

func TestCascade_IntoALargeWriteThroughCacheNamesEachRow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 50_001), "UPDATE offers SET shop = 1")
	w.put(owningSpecOf("offers"))
	w.follow()

	w.exec("DELETE FROM shops WHERE id = 1")
	if keys := w.expectNeeds(); len(keys) != 50_001 {
		t.Errorf("got %d keys, want 50001", len(keys))
	}
}

func TestCascade_IntoALargeAdoptedCacheNamesEachRow(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 50_001), "UPDATE offers SET shop = 1")
	w.followAdopted("offers")

	w.exec("DELETE FROM shops WHERE id = 1")
	if keys := w.expectNeeds(); len(keys) != 50_001 {
		t.Errorf("got %d keys, want 50001", len(keys))
	}
}

func TestCascade_ThatCannotFollowOneForeignKeyFollowsTheOthers(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, shopsTable, offersTable, strings.Replace(offersTable, "offers", "awards", 1), strings.Replace(offersTable, "offers", "visits", 1),
		fill("shops", 9), "INSERT INTO awards VALUES (1, 1, 0)", "INSERT INTO visits VALUES (2, 1, 0)")
	w.skipIfCascadesAreLogged()
	w.put(specOf("awards"))
	w.put(specOf("visits"))
	w.follow("offers")

	// The snapshots cannot learn of a changed row whose foreign key the log lacks.
	w.exec("INSERT INTO offers VALUES (3, 2, 0)")
	w.expect(`offers["3"]`)
	w.exec("SET binlog_row_image = MINIMAL", "BEGIN", "UPDATE offers SET id = 4", "SET binlog_row_image = FULL", "DELETE FROM shops WHERE id = 1", "COMMIT")
	w.expect(`awards["1"] offers["3"] offers["4"] visits["2"]`, "awards", "shortly before", "offers", "shortly before", "visits", "shortly before")
}

// A join can have 61 tables. The lookups take so long that the snapshot must ask whether DDL waits for any of these.
func TestCascade_IntoMoreTablesThanAJoinHasNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := slowWorld(t, shopsTable, fill("shops", 9))
	w.needMariaDB()
	const tables = 100
	for i := range tables {
		table := fmt.Sprint("offers", i)
		w.exec(strings.Replace(offersTable, "offers", table, 1), "INSERT INTO "+table+" VALUES (1, 1, 0)")
		w.put(specOf(table))
	}
	w.follow()

	w.latency.Store(int64(10 * time.Millisecond))
	w.exec("DELETE FROM shops WHERE id = 1")
	if keys := w.expectNeeds(); len(keys) != tables {
		t.Errorf("got %d keys, want %d", len(keys), tables)
	}
}

func TestCascade_ReaderThatWaitsWithinItKeepsNoLock(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 5*fsm.EventsBatchMax), "UPDATE offers SET shop = 1")
	w.follow("offers")
	w.log.intercept(func(context.Context, fsm.CaptureChanges) (fsm.Result, error) {
		return fsm.Result{Code: fsm.CodeOutboxFull}, nil
	})
	w.exec("DELETE FROM shops WHERE id = 1")
	harness.Until(t, "the reader waits", func() bool { return w.task.Status()[0].State == capture.StateFull })
	w.exec("SET lock_wait_timeout = 5", "ALTER TABLE offers COMMENT 'altered'") // the server would end the snapshot only later
}

// On MariaDB a snapshot lasts for a second after its first read, so a reader that falls further behind must reconcile. The
// statements therefore stay only a few ahead of the reader, and a need counts as a failure unless the machine has stalled.
func TestCascade_BurstOfStatementsNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	const parents, children, aheadMax, stall = 500, 40, 10, 400 * time.Millisecond
	w := newWorld(t, shopsTable, offersTable, fill("shops", parents), fill("offers", children*parents), fmt.Sprint("UPDATE offers SET shop = 1 + id % ", parents))
	w.follow("offers")
	var sent []time.Time
	for read := 0; len(sent) < parents || read < children*parents; {
		oldest := read / children
		if len(sent) < min(parents, oldest+aheadMax) {
			sent = append(sent, time.Now())
			must(w.db.Exec(fmt.Sprint("DELETE FROM shops WHERE id = ", len(sent))))
		} else {
			time.Sleep(time.Millisecond)
		}
		keys, needs := w.log.take()
		read += len(keys)
		switch behind := time.Since(sent[oldest]); {
		case len(needs) > 0 && w.mariaDB && behind > stall:
			t.Skipf("the machine has kept the reader back for %v, and it needs a reconciliation: %q", behind, needs)
		case len(needs) > 0, behind > time.Minute:
			t.Fatalf("%d keys after %d statements, %v behind; the needs are %q", read, len(sent), behind, needs)
		}
	}
	w.expect("")
}

// Taking a snapshot needs several round trips, and MariaDB needs a new one soon after each cascade.
func TestCascade_OnADistantServerNeedsNoReconciliation(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := slowWorld(t, shopsTable, offersTable, fill("shops", 9), fill("offers", 9), "UPDATE offers SET shop = id")
	w.latency.Store(int64(10 * time.Millisecond))
	w.follow("offers")
	for id := 1; id <= 8; id++ {
		w.exec(fmt.Sprint("DELETE FROM shops WHERE id = ", id))
		w.expect(fmt.Sprintf(`offers["%d"]`, id))
	}
}

// Without the ALTER TABLE, the snapshot would keep its lock for the eight seconds that the lookups take.
func TestCascade_ThatTakesLongGivesWayToDDL(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := slowWorld(t, shopsTable, offersTable, fill("shops", 40_000), fill("offers", 9), "UPDATE offers SET shop = id")
	w.needMariaDB()
	w.follow("offers")
	w.latency.Store(int64(50 * time.Millisecond))
	w.exec("DELETE FROM shops", "DO SLEEP(1.5)")

	w.exec("SET lock_wait_timeout = 3", "ALTER TABLE offers ADD x INT")
	w.latency.Store(0)
	w.expectNeeds("offers", "another session waited")
}

// snapshots returns the number of transactions that the binlog account has open.
func (w *world) snapshots() string {
	time.Sleep(mysql.TransactionReadsEvery)
	return w.ask(`SELECT COUNT(*) FROM information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST ON ID = trx_mysql_thread_id
		WHERE USER = '` + w.user() + "'")
}

func TestSnapshots_DoNotHoldUpTheServer(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, _ := ownWorld(t, itemsTable, shopsTable, offersTable, fill("shops", 9), "INSERT INTO offers VALUES (1, 1, 0), (2, 2, 0)")
	w.skipIfCascadesAreLogged()
	if w.follow("items"); w.snapshots() != "0" {
		t.Error("a snapshot is open although no foreign key reaches a mapping")
	}
	w.follow("offers")
	head := must(w.server.Look(t.Context()))
	time.Sleep(5 * time.Second)
	if now := must(w.server.Look(t.Context())); head.Offset != now.Offset {
		t.Errorf("snapshots make the log of an idle server grow from %v to %v", head.Offset, now.Offset)
	}

	// The log takes nothing after a read, so the stream falls ever further behind.
	frozen := make(chan struct{}, 1)
	w.log.intercept(func(ctx context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
		if len(c.Events) == 0 {
			return fsm.Result{}, nil
		}
		frozen <- struct{}{}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	w.config.ProposeTimeout = time.Hour
	w.start()
	w.drain()
	w.exec("DELETE FROM shops WHERE id = 1")
	<-frozen
	w.exec(fill("items", 3*fsm.EventsBatchMax))
	// On a busy MariaDB no new snapshot may have replaced the one that was read, so only a timer ends its lock, after a second.
	w.exec("SET lock_wait_timeout = 2", "ALTER TABLE offers ADD x INT", "FLUSH TABLES WITH READ LOCK")

	watch := must(mysql.OpenTransactions(mysql.Config{Name: sourceName, DSN: w.dsn.FormatDSN()}))
	defer watch.Close()
	if w.snapshots() == "0" {
		t.Fatal("control: no snapshot is open")
	}
	if seen := must(watch.Read(t.Context(), 0)).Transactions; len(seen) > 0 {
		t.Errorf("the watch for long transactions sees %+v", seen)
	}

	// The stream keeps its snapshots for 130 seconds. Nobody looks after this further one, as in a frozen process.
	account := must(mysql.OpenAccount(mysql.Config{Name: sourceName, DSN: w.dsn.FormatDSN()}))
	defer account.Close()
	defer must(account.Snapshot(t.Context())).Close()
	for began := time.Now(); w.snapshots() != "0"; time.Sleep(time.Second) {
		if time.Since(began) > 130*time.Second+3*mysql.SnapshotIdleMax {
			t.Fatal("the server does not end the snapshots")
		}
	}
}
