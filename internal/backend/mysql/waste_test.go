package mysql_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// counted returns a source with one connection, and a function that returns how many statements a call of it sends.
func (f fixture) counted() (*mysql.Source, func(call func() error) int) {
	source := open(f.T, mysql.Config{Name: "main", DSN: f.dsn, ConnectionsMax: 1, QueryTimeout: 20 * time.Second})
	questions := func() (n int) {
		var name string
		if err := source.Pool().QueryRow("SHOW SESSION STATUS LIKE 'Questions'").Scan(&name, &n); err != nil {
			f.Fatal(err)
		}
		return n
	}
	return source, func(call func() error) int {
		before := questions()
		if err := call(); err != nil {
			f.Fatal(err)
		}
		return questions() - before - 1
	}
}

func TestPosition_TakesOneStatementWhileTheServerStaysTheSame(t *testing.T) {
	t.Parallel()
	source, count := newFixture(t).counted()
	var positions []mysql.Position
	ask := func() error {
		p, err := source.Position(t.Context())
		positions = append(positions, p)
		return err
	}
	count(ask)
	if n := count(ask); n != 1 || positions[1].Life != positions[0].Life || positions[1].Server != positions[0].Server || positions[0].Life == "" {
		t.Errorf("%d statements for %+v", n, positions)
	}
}

func TestReadRows_BesideOthersDoesNotAskWhetherItsTableIsLocked(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	document, err := f.inspected(ordersSpec(t, withBodies))
	if err != nil {
		t.Fatal(err)
	}
	const tries = 20 // on a busy machine, the short limit of the first attempt may run out
	for m, want := range map[*mapping.Mapping]int{f.compile("orders", []string{"id"}, "paid"): 1, document: 4} {
		var counts []int
		for len(counts) < tries && !slices.Contains(counts, want) {
			source, count := f.counted()
			read := func() error { _, err := source.ReadRows(t.Context(), m, [][]string{{"1"}}); return err }
			count(read) // it lists the indexes
			source.PretendAnotherRead()
			counts = append(counts, count(read))
			_ = source.Close()
		}
		if !slices.Contains(counts, want) {
			t.Errorf("with %d lists, a read takes %v statements, want %d", len(m.Lists()), counts, want)
		}
	}
}

func TestReadChunk_OfFewRowsBesideOthersTakesOneStatement(t *testing.T) {
	t.Parallel()
	f := newOrders(t)
	m := f.compile("orders", []string{"id"}, "paid")

	const tries = 20 // on a busy machine, the short limit of the first attempt may run out
	var counts []int
	for len(counts) < tries && !slices.Contains(counts, 1) {
		source, count := f.counted()
		read := func() error { _, err := source.ReadChunk(t.Context(), m, nil, 200); return err }
		count(read) // it lists the indexes
		source.PretendAnotherRead()
		counts = append(counts, count(read))
		_ = source.Close()
	}
	if !slices.Contains(counts, 1) {
		t.Errorf("a read takes %v statements, want 1", counts)
	}
}

func TestReadRows_BesideOthersDoesNotWaitForALockWhileAnotherHangs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE a (id INT PRIMARY KEY)", "CREATE TABLE b (id INT PRIMARY KEY)")
	rules := []*mapping.Mapping{f.compile("a", []string{"id"}, "id"), f.compile("b", []string{"id"}, "id")}
	holder, err := f.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = holder.Close() }()
	if _, err := holder.ExecContext(t.Context(), "LOCK TABLES a WRITE, b WRITE"); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = holder.ExecContext(t.Context(), "UNLOCK TABLES") }()
	f.source.PretendAnotherRead()
	f.source.PretendHangingRead()
	for _, m := range rules {
		_, err := f.source.ReadRows(t.Context(), m, [][]string{{"1"}, {"2"}})
		if !errors.Is(err, mysql.ErrLocked) || mysql.ErrorNumber(err) != 0 { // with a number, the server's own wait has ended
			t.Errorf("table %s: %v", m.Spec().Table, err)
		}
		if _, err := f.source.ReadChunk(t.Context(), m, nil, 200); !errors.Is(err, mysql.ErrLocked) || mysql.ErrorNumber(err) != 0 {
			t.Errorf("the first rows of table %s: %v", m.Spec().Table, err)
		}
	}
}

func TestReadWindows_ReturnsWhatReadPartDoesInOneStatement(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE t (kind ENUM('z', 'a'), id BIGINT UNSIGNED, price DECIMAL(8,2), at DATETIME(3), doc JSON, f FLOAT, body BLOB, PRIMARY KEY (kind, id))")
	for id := range 9 {
		f.exec(fmt.Sprintf(`INSERT INTO t VALUES (%d, 18446744073709551600 + %d, 1.50, NOW(3), '{"a": 1}', 0.1, x'ff')`, 1+id%2, id))
	}
	spec := specOf("t", []string{"kind", "id"}, "price", "at", "doc", "f", "body")
	spec.Columns[len(spec.Columns)-1].Binary = mapping.BinaryHex
	m, err := f.inspected(spec)
	if err != nil {
		t.Fatal(err)
	}
	middle := []string{"2", "0"}
	windows := []mysql.Window{{Part: mysql.Part{To: middle}, Limit: 2}, {Part: mysql.Part{From: middle}, After: []string{"2", "18446744073709551603"}, Limit: 3},
		{Part: mysql.Part{From: middle, To: middle}, Limit: 1}}
	source, count := f.counted()
	var chunks []mysql.Chunk
	read := func() (err error) { chunks, err = source.ReadWindows(t.Context(), m, windows); return err }
	count(read) // it lists the indexes
	if n := count(read); n != 1 || len(chunks) != len(windows) {
		t.Fatalf("%d statements give %d chunks", n, len(chunks))
	}
	for i, w := range windows {
		want, err := f.source.ReadPart(t.Context(), m, w.Part, w.After, w.Limit)
		if len(want.Rows) < w.Limit {
			want.Cursor = nil // ReadPart sees the end only with a second read
		}
		if got := fmt.Sprint(chunks[i]); err != nil || got != fmt.Sprint(want) || len(want.Rows) != []int{2, 2, 0}[i] {
			t.Errorf("window %d has %s, want %v: %v", i, got, want, err)
		}
	}
	if _, err := source.ReadWindows(t.Context(), m, []mysql.Window{{After: []string{"1) OR (1", "1"}, Limit: 1}}); err == nil {
		t.Error("a cursor with SQL is accepted")
	}
}
