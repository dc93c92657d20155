package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// running returns how many sessions of the fixture's database execute a statement that contains a text.
func (f fixture) running(text string) (n int) {
	f.Helper()
	err := f.db.QueryRowContext(f.Context(), `SELECT COUNT(*) FROM information_schema.PROCESSLIST
		WHERE DB = DATABASE() AND ID <> CONNECTION_ID() AND INSTR(INFO, ?) > 0`, text).Scan(&n)
	if err != nil {
		f.Fatal(err)
	}
	return n
}

// numbers creates the table d with the numbers from 0 to 99.
func (f fixture) numbers() {
	f.Helper()
	var values []string
	for n := range 100 {
		values = append(values, "("+strconv.Itoa(n)+")")
	}
	f.exec("CREATE TABLE d (n INT PRIMARY KEY)", "INSERT INTO d VALUES "+strings.Join(values, ", "))
}

// endless keeps a server busy for hours, and sends nothing meanwhile.
const endless = "SELECT SUM(a.n + b.n + c.n + e.n + g.n + h.n) AS endless FROM d a, d b, d c, d e, d g, d h"

func TestCost_ReadOfALockedTableEndsOnTheServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE locked (id INT PRIMARY KEY, v INT)")
	m := f.compile("locked", []string{"id"}, "v")
	holder, err := f.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close()
	if _, err := holder.ExecContext(t.Context(), "LOCK TABLES locked WRITE"); err != nil {
		t.Fatal(err)
	}
	if _, err := f.source.ReadRow(t.Context(), m, []string{"1"}); !errors.Is(err, mysql.ErrLocked) {
		t.Errorf("the read returned %v, want ErrLocked", err)
	}
	// The server sends its error before it clears the statement from its list. The table is still locked meanwhile.
	harness.Until(t, "no read waits on the server", func() bool { return f.running("`locked`") == 0 })
}

func TestCost_StatementThatTakesTooLongEndsOnTheServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.numbers()
	source := open(t, mysql.Config{Name: "shop", DSN: f.dsn})
	var sum float64
	if err := source.Pool().QueryRowContext(t.Context(), endless).Scan(&sum); err == nil {
		t.Fatal("the statement has a result")
	}
	harness.Until(t, "the server has ended the statement", func() bool { return f.running("AS endless") == 0 })
}

// The time limit is too long to help here, as it is for a commit that hangs.
func TestCost_AbandonedStatementsDoNotAddUp(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.numbers()
	source := open(t, mysql.Config{Name: "shop", DSN: f.dsn, QueryTimeout: 2 * time.Minute, ConnectionsMax: 1})
	for round := range 4 {
		ctx, abandon := context.WithCancel(t.Context())
		name, ended := fmt.Sprint("endless", round), make(chan error)
		go func() {
			_, err := source.Pool().ExecContext(ctx, strings.Replace(endless, "endless", name, 1))
			ended <- err
		}()
		harness.Until(t, "the statement runs", func() bool { return f.running(name) == 1 })
		if n := f.running("AS endless"); n != 1 {
			t.Errorf("%d statements of a pool of one connection run at once", n)
		}
		abandon()
		<-ended
	}
	if _, err := source.Identity(t.Context()); err != nil || f.running("AS endless") != 0 {
		t.Errorf("the next connection has not ended the last statement: %v", err)
	}
}

// A table that was just restored has the statistics of an empty one.
func TestCost_PlansDoNotDependOnStatistics(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]string{"primary key": "PRIMARY KEY (id)", "unique index": "UNIQUE KEY one (id)"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.source.Pool().SetMaxOpenConns(1) // whose session counts the reads
			f.numbers()
			f.exec("CREATE TABLE orders (id INT NOT NULL, user_id INT, note INT, "+key+", KEY (user_id)) STATS_AUTO_RECALC = 0",
				"CREATE TABLE items (id INT NOT NULL, order_id INT, price INT, "+key+", KEY (order_id)) STATS_AUTO_RECALC = 0",
				"INSERT INTO orders SELECT 100 * a.n + b.n, 10 * a.n + b.n % 10, 0 FROM d a, d b",
				"INSERT INTO items SELECT id, user_id, 0 FROM orders",
				"FLUSH TABLES orders, items") // the server reads the stored statistics again
			const withNote = `"key": "o:{id}", "columns": [{"name": "note"}], `
			for _, fields := range []string{
				withNote + `"embed": []`,
				withNote + `"embed": [{"table": "items", "on": {"order_id": "id"}, "columns": [{"name": "price"}]}]`,
				withNote + `"embed": [{"table": "items", "on": {"order_id": "id"}, "columns": [{"name": "price"}], "order_by": ["id"], "limit": 5}]`,
				groupHead + `"columns": [{"name": "note"}], "group": {}`,
			} {
				m, err := f.inspected(ordersSpec(t, fields))
				if err != nil {
					t.Fatal(err)
				}
				before := f.rowsRead()
				rows, err := f.source.ReadRows(t.Context(), m, [][]string{{"7"}, {"500"}, {"900"}})
				if read := f.rowsRead() - before; err != nil || len(rows) != 3 || read > 500 {
					t.Errorf("%s: the server read %d rows for %d keys: %v", fields, read, len(rows), err)
				}
				most := 500
				if m.IsGroup() && f.isMySQL() {
					most = 10_000 // no hint keeps MySQL from one pass over an index that has all the columns of a statement
				}
				before = f.rowsRead()
				chunk, err := f.source.ReadChunk(t.Context(), m, []string{"800"}, 3)
				if read := f.rowsRead() - before; err != nil || len(chunk) != 3 || read > most {
					t.Errorf("%s: the server read %d rows for a chunk of %d: %v", fields, read, len(chunk), err)
				}
			}
		})
	}
}

func TestCost_ReadsGoOnWhenTheirIndexIsRenamed(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	m, err := f.inspected(ordersSpec(t, groupHead+`"columns": [{"name": "id"}], "group": {}`))
	if err != nil {
		t.Fatal(err)
	}
	before := f.values(m)
	f.exec("ALTER TABLE orders RENAME INDEX user_id TO by_user")
	if after := f.values(m); after != before {
		t.Errorf("%s, want %s", after, before)
	}
}

func TestCost_IndexThatTheOptimizerIgnoresDoesNotServeAList(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	hide := "IGNORED"
	if f.isMySQL() {
		hide = "INVISIBLE"
	}
	f.exec("ALTER TABLE orders ALTER INDEX user_id " + hide)
	if _, err := f.inspected(ordersSpec(t, groupHead+`"columns": [{"name": "id"}], "group": {}`)); !strings.Contains(fmt.Sprint(err), "ADD INDEX (`user_id`)") {
		t.Errorf("the check returned %v", err)
	}
}

func TestCost_LargeGroupsAreReadAFewAtATime(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const groups = 12
	f := newFixture(t)
	f.numbers()
	f.exec("CREATE TABLE orders (id INT PRIMARY KEY, user_id INT, KEY (user_id))",
		fmt.Sprintf("INSERT INTO orders SELECT 10000 * g.n + 100 * a.n + b.n, g.n FROM d g, d a, d b WHERE g.n < %d", groups))
	m, err := f.inspected(ordersSpec(t, groupHead+`"columns": [{"name": "id"}], "encoding": "set", "group": {"max": 10000}`))
	if err != nil {
		t.Fatal(err)
	}
	var keys [][]string
	for chunk := (mysql.Chunk{}); len(keys) == 0 || chunk.Cursor != nil; {
		if chunk, err = f.source.ReadPart(t.Context(), m, mysql.Part{}, chunk.Cursor, 200); err != nil || len(chunk.Rows) > 5 {
			t.Fatalf("one read returned %d groups of 10,000 rows: %v", len(chunk.Rows), err)
		}
		for _, row := range chunk.Rows {
			keys = append(keys, row.Key)
			w, err := m.Render(row.Key, &row, 1)
			if members := strings.Count(string(w.Value), ",") + 1; err != nil || members != 10_000 {
				t.Errorf("group %v has %d members: %v", row.Key, members, err)
			}
		}
	}
	if len(keys) != groups {
		t.Errorf("the scan found the groups %v", keys)
	}
	if _, err := f.source.ReadRows(t.Context(), m, keys); !errors.Is(err, mysql.ErrBatchTooLarge) {
		t.Errorf("a read of all groups returned %v, want ErrBatchTooLarge", err)
	}
}

// Each row of the view takes the server a twentieth of the time limit, as rows may that come from a slow disk.
func TestCost_ReadThatTakesTooLongIsHalved(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newFixture(t)
	f.numbers()
	f.exec("CREATE TABLE slow (n INT PRIMARY KEY, v BIGINT)")
	m := f.compile("slow", []string{"n"}, "v")
	f.exec("DROP TABLE slow", "CREATE VIEW slow AS SELECT n, SLEEP(0.1) AS v FROM d")
	source := open(t, mysql.Config{Name: "shop", DSN: f.dsn})
	chunk, err := source.ReadPart(t.Context(), m, mysql.Part{}, nil, 32)
	if n := len(chunk.Rows); err != nil || n == 0 || n > 17 || chunk.Cursor[0] != strconv.Itoa(n-1) {
		t.Errorf("%d rows up to %v: %v", n, chunk.Cursor, err)
	}
	var keys [][]string
	for n := range 32 {
		keys = append(keys, []string{strconv.Itoa(n)})
	}
	if _, err := source.ReadRows(t.Context(), m, keys); !errors.Is(err, mysql.ErrBatchTooLarge) {
		t.Errorf("a read by key returned %v, want ErrBatchTooLarge", err)
	}
}
