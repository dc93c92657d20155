package mysql_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func newOrders(t *testing.T) fixture {
	f := newFixture(t)
	f.exec("CREATE TABLE orders (id INT PRIMARY KEY, user_id INT, made DATETIME(3), state ENUM('open','done'), paid TINYINT(1), KEY (user_id, made))",
		"CREATE TABLE items (id INT PRIMARY KEY, order_id INT, price DECIMAL(5,2), body JSON, FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE)",
		"CREATE TABLE tags (order_id INT, tag VARCHAR(9), PRIMARY KEY (order_id, tag))",
		`INSERT INTO orders VALUES (1, 7, '2024-01-03 00:00:00.5', 'done', 1), (2, 7, '2024-01-01', 'open', 0), (3, 7, '2024-01-02', 'done', 0), (4, 8, NULL, 'open', 0), (5, NULL, NULL, 'open', 0)`,
		"INSERT INTO items (id, order_id, price) VALUES (10, 1, 2.5), (11, 1, 9), (12, 1, 2.5), (20, 2, 1), (30, NULL, 1)", "INSERT INTO tags VALUES (1, 'b'), (1, 'a')")
	return f
}

const (
	documentHead = `"key": "o:{id}", "columns": [{"name": "id"}], `
	groupHead    = `"key": "u:{user_id}", "key_columns": ["user_id"], `
)

func ordersSpec(t *testing.T, fields string) (spec mapping.Spec) {
	t.Helper()
	text := `{"source": "s", "target": "c", "table": "orders", "primary_key": ["id"], "mode": "write_through", "encoding": "json", ` + fields + "}"
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func (f fixture) inspected(spec mapping.Spec) (*mapping.Mapping, error) {
	f.Helper()
	found, err := f.source.Inspect(f.Context(), spec)
	if err != nil {
		f.Fatal(err)
	}
	return found.Mapping, found.Fault()
}

// values returns what each key would hold. It requires that scans, samples and reads by key agree.
func (f fixture) values(m *mapping.Mapping) string {
	f.Helper()
	show := func(row *mapping.Row) string {
		w, err := m.Render(row.Key, row, 1)
		if err != nil {
			return err.Error()
		}
		return string(w.Value)
	}
	var all []string
	for _, part := range []mysql.Part{{}, {SamplePPM: mysql.SampleWhole - 1}} {
		var out []string
		for chunk := (mysql.Chunk{}); ; {
			var err error
			if chunk, err = f.source.ReadPart(f.Context(), m, part, chunk.Cursor, 2); err != nil {
				f.Fatal(err)
			}
			for _, row := range chunk.Rows {
				byKey, err := f.source.ReadRow(f.Context(), m, row.Key)
				if err != nil || byKey == nil && !row.Excluded || byKey != nil && show(byKey) != show(&row) {
					f.Errorf("%v by its key: %+v, %v", row.Key, byKey, err)
				}
				if !row.Excluded {
					out = append(out, row.Key[0]+"="+show(&row))
				}
			}
			if chunk.Cursor == nil {
				break
			}
		}
		all = append(all, strings.Join(out, " "))
	}
	if all[0] != all[1] {
		f.Errorf("a scan reads %.300s, and a sample of nearly all %.300s", all[0], all[1])
	}
	return all[0]
}

func TestList_DocumentsAndGroupsHaveTheirRowsInOrder(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	const items, few = `{"table": "items", "on": {"order_id": "id"}, "columns": [{"name": "id"}]`, `"where": [{"column": "id", "op": "<", "value": 3}], `
	for fields, want := range map[string]string{
		documentHead + few + `"embed": [` + items + `, "order_by": ["price desc"]}, {"as": "t", "table": "tags", "on": {"order_id": "id"}, "columns": [{"name": "tag"}]}]`: `1={"id":1,"items":[{"id":11},{"id":12},{"id":10}],"t":[{"tag":"a"},{"tag":"b"}]} 2={"id":2,"items":[{"id":20}],"t":[]}`,
		documentHead + few + `"embed": [` + items + `, "where": [{"column": "price", "op": ">", "value": 2}], "order_by": ["id desc"], "limit": 2}]`:                       `1={"id":1,"items":[{"id":12},{"id":11}]} 2={"id":2,"items":[]}`,
		documentHead + few + `"embed": [` + items + `, "max": 2}]`: `1=row cannot be rendered: more than 2 rows of items have this key: raise embed[0].max, or set a limit 2={"id":2,"items":[{"id":20}]}`,
		groupHead + `"columns": [{"name": "made", "format": "iso8601"}, {"name": "paid", "format": "bool"}], "group": {"order_by": ["made desc"], "limit": 2}`: `7=[{"made":"2024-01-03T00:00:00.500Z","paid":true},{"made":"2024-01-02T00:00:00.000Z","paid":false}] 8=[{"made":null,"paid":false}]`,
		groupHead + `"columns": [{"name": "id"}], "group": {"order_by": ["state"], "max": 3}`:                                                                  `7=[{"id":2},{"id":1},{"id":3}] 8=[{"id":4}]`,
		groupHead + `"columns": [{"name": "id"}], "group": {"max": 2}`:                                                                                         `7=row cannot be rendered: more than 2 rows of orders have this key: raise group.max, or set a limit 8=[{"id":4}]`,
		groupHead + `"columns": [{"name": "state"}], "encoding": "set", "group": {}`:                                                                           `7=["done","open"] 8=["open"]`,
		groupHead + `"columns": [{"name": "id"}], "encoding": "set", "where": [{"column": "paid", "op": "=", "value": 1}], "group": {}`:                        `7=["1"]`,
		groupHead + `"columns": [{"name": "id"}], "encoding": "zset", "group": {"score": "made", "order_by": ["made desc"], "limit": 1}`:                       `7=["1","1704240000500"] 8=["4","-inf"]`,
	} {
		m, err := f.inspected(ordersSpec(t, fields))
		if err != nil {
			t.Fatalf("cannot inspect the mapping with %s: %v", fields, err)
		}
		if got := f.values(m); got != want {
			t.Errorf("%s\n got %s\nwant %s", fields, got, want)
		}
		if n, err := f.source.EstimateRows(t.Context(), m, mysql.Part{}); err != nil || m.IsGroup() && n != 2 {
			t.Errorf("%s: about %d rows, %v", fields, n, err)
		}
	}
}

func TestList_MistakesAreRefusedWithTheirRemedy(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	f.exec("CREATE TABLE notes (id INT PRIMARY KEY, order_id INT, code VARCHAR(9))")
	embed := func(more string) string {
		return documentHead + `"embed": [{"table": "notes", "columns": [{"name": "id"}], ` + more + "}]"
	}
	for _, c := range [][2]string{
		{embed(`"on": {"order_id": "user_id"}`), "embed[0].on: needs one column of notes for each key column"},
		{embed(`"on": {"code": "id"}`), "the same type and collation"},
		{embed(`"on": {"order_id": "id"}, "as": "id"`), `repeats the name "id"`},
		{embed(`"on": {"order_id": "id"}, "limit": 5`), "needs order_by"},
		{embed(`"on": {"order_id": "id"}, "order_by": ["nope desc"]`), `embed[0].order_by[0]: "nope" is not a column`},
		{groupHead + `"columns": [{"name": "id"}], "encoding": "set"`, "needs a group"},
		{groupHead + `"columns": [{"name": "id"}], "encoding": "zset", "group": {"score": "state"}`, "a score is a number or a time"},
		{documentHead + `"columns": [{"name": "made", "format": "bool"}]`, "bool needs an integer or BIT"},
		{embed(`"on": {"order_id": "id"}`), "ALTER TABLE `notes` ADD INDEX (`order_id`)"},
		{groupHead + `"columns": [{"name": "id"}], "group": {"order_by": ["paid desc", "made"], "limit": 5}`, "ALTER TABLE `orders` ADD INDEX (`user_id`, `paid`, `made` DESC, `id` DESC)"},
	} {
		if _, err := f.inspected(ordersSpec(t, c[0])); !strings.Contains(fmt.Sprint(err), c[1]) {
			t.Errorf("%s: %v, want %s", c[0], err, c[1])
		}
		if !strings.HasPrefix(c[1], "ALTER") {
			continue
		}
		f.exec(c[1])
		if _, err := f.inspected(ordersSpec(t, c[0])); err != nil {
			t.Errorf("after %s: %v", c[1], err)
		}
	}
}

const withBodies = documentHead + `"embed": [{"table": "items", "on": {"order_id": "id"}, "columns": [{"name": "price"}, {"name": "body"}], "order_by": ["price"]}]`

func TestList_LargeRowsAreNeitherSortedNorCutShort(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	f.exec("UPDATE items SET body = JSON_QUOTE(REPEAT('x', 300000))")
	m, err := f.inspected(ordersSpec(t, withBodies))
	if err != nil {
		t.Fatal(err)
	}
	if got := f.values(m); strings.Count(got, "x") != 4*300000 {
		t.Errorf("got %.200s, want values with 4 times 300,000 x", got)
	}
	f.source.SetReadBytesMax(700_000 / mysql.OneListFactor)
	if got := f.values(m); !strings.HasPrefix(got, "1=rendered value is too large") || strings.Count(got, "xxx") != 100000 || !strings.HasSuffix(got, `5={"id":5,"items":[]}`) {
		t.Errorf("got %.200s, want value 1 too large, 300,000 x in the others, and value 5 without items", got)
	}
}

// The lock holds the reader between its two statements.
func TestList_DocumentIsReadInOneSnapshot(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	m, err := f.inspected(ordersSpec(t, `"key": "o:{id}", "columns": [{"name": "paid"}], "embed": [{"table": "items", "on": {"order_id": "id"}, "columns": [{"name": "price"}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	writer, err := f.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	write := func(statement string) {
		if _, err := writer.ExecContext(t.Context(), statement); err != nil {
			t.Error(err)
		}
	}
	f.exec("ALTER TABLE items DROP FOREIGN KEY items_ibfk_1") // it would lock orders, too
	write("LOCK TABLES items WRITE")
	read := make(chan *mapping.Row)
	go func() { row, _ := f.source.ReadRow(t.Context(), m, []string{"2"}); read <- row }()
	harness.Until(t, "the reader waits for items", func() bool {
		return f.number("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE DB = DATABASE() AND STATE LIKE 'Waiting for table%'") == 1
	})
	write("UPDATE items SET price = 5")
	write("UNLOCK TABLES")
	if got := render(t, m, <-read); !strings.Contains(got, `{"paid":0,"items":[{"price":1.00}]}`) {
		t.Errorf("it read %s", got)
	}
}

func TestList_TriggersNameBothParentsOfARowThatMoves(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	f.exec("CREATE TABLE products (id INT PRIMARY KEY)", "INSERT INTO products VALUES (1)", "ALTER TABLE items ADD product INT, ADD FOREIGN KEY (product) REFERENCES products (id) ON DELETE CASCADE")
	spec := mysql.TriggerSpecOf("m", ordersSpec(t, withBodies))
	if plan := f.apply(spec); fmt.Sprint(plan.Ancestors()) != "[products]" {
		t.Errorf("triggers for cascades on %v", plan.Ancestors())
	}
	for _, c := range [][2]string{
		{"UPDATE items SET order_id = 3 WHERE id = 20", "2 3"},
		{"UPDATE items SET price = 3 WHERE id = 10", "1"},
		{"UPDATE items SET id = 13 WHERE id = 10", "1"},
		{"UPDATE items SET product = 1 WHERE id = 20", ""},
		{"DELETE FROM products", "3"},
		{"INSERT INTO items (id, order_id) VALUES (40, 4)", "4"},
		{"DELETE FROM orders WHERE id = 1", "1"},
	} {
		if f.exec(c[0]); f.reported() != c[1] {
			t.Errorf("%s does not report %q", c[0], c[1])
		}
	}
	outbox := openOutbox(t, f.dsn)
	if state, err := triggerState(t.Context(), outbox, spec); err != nil || state.String() != "" {
		t.Errorf("got %+v, %v; want triggers with nothing to report", state, err)
	}
	f.exec("RENAME TABLE items TO former", "CREATE TABLE items LIKE former")
	if state, err := triggerState(t.Context(), outbox, spec); err != nil || !strings.Contains(state.String(), "when table items changes") {
		t.Errorf("after a swap: %+v, %v", state, err)
	}
}
