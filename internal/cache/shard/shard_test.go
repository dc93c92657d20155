package shard

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	shardCount = 70 // more than one statement reads
	rowCount   = 200
)

// world has the rows 0 to 199 in the tables t_00 to t_69, each in the one with the remainder of its id.
type world struct {
	*testing.T
	db     *sql.DB
	reader *Reader
	tables *Tables
	rule   *mapping.Mapping
}

func must[V any](value V, err error) V {
	if err != nil {
		panic(err)
	}
	return value
}

func newWorld(t *testing.T, key string, keyColumns ...string) *world {
	dsn := services.Require(t).MySQLDSN
	source := must(mysql.Open(mysql.Config{Name: "main", DSN: dsn, QueryTimeout: 20 * time.Second}))
	log := solo.New("n1")
	w := &world{T: t, db: must(sql.Open("mysql", dsn)), reader: &Reader{Servers: Servers{"main": source}, Log: log}}
	t.Cleanup(func() { _ = errors.Join(source.Close(), w.db.Close()) })
	for n := range shardCount {
		w.exec(`CREATE TABLE t_%02d (id INT PRIMARY KEY, name VARCHAR(9) DEFAULT 'é ', total DECIMAL(6,2) DEFAULT 1.50, f FLOAT DEFAULT 16777216,
			d DOUBLE DEFAULT 0.1, at DATETIME(3) DEFAULT '2026-01-02 03:04:05.060', y YEAR DEFAULT 2026, e ENUM('a', 'b') DEFAULT 'b',
			bits BIT(3) DEFAULT 5, raw BINARY(3) DEFAULT x'01', doc JSON, z INT(4) ZEROFILL DEFAULT 7)`, n)
	}
	for id := range rowCount {
		w.exec(`INSERT INTO t_%02d (id, doc) VALUES (%d, '{"a": [1.0]}')`, id%shardCount, id)
	}
	columns := must(source.Columns(t.Context(), "t_00"))
	spec := mapping.Spec{Source: "main", Target: "cache", Table: "t_*", Sharded: true, Way: mapping.WayBinlog, PrimaryKey: []string{"id"},
		Key: key, KeyColumns: keyColumns, Mode: mapping.WriteThrough, Encoding: mapping.JSON}
	for _, c := range columns {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: c.Name, Binary: map[bool]string{true: mapping.BinaryHex}[c.Kind == mapping.KindBinary]})
	}
	w.rule = must(mapping.Compile(spec, 0, columns))
	revision := log.Must(t, fsm.PutMapping{Name: "m", Source: "main", Sources: []string{"main"}, Spec: must(json.Marshal(spec))}).Mapping.Revision
	observed := fsm.ObserveShards{Mapping: "m", Revision: revision}
	for _, x := range must(w.reader.List(t.Context(), spec)) {
		observed.Changes = append(observed.Changes, fsm.ShardChange{Shard: x})
	}
	log.Must(t, observed)
	log.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "x"}, Tables: []fsm.CapturedTable{{Mapping: "m", Revision: revision, Captured: "yes"}}})
	w.tables = w.reader.Tables("m")
	return w
}

func (w *world) exec(format string, args ...any) {
	w.Helper()
	services.Exec(w, w.db, fmt.Sprintf(format, args...))
}

func ids(n int) (tuples [][]string) {
	for id := range n {
		tuples = append(tuples, []string{strconv.Itoa(id)})
	}
	return tuples
}

func (w *world) scan(part mysql.Part, limit int) (rows []mapping.Row) {
	var chunk mysql.Chunk
	for more := true; more; more = chunk.Cursor != nil {
		chunk = must(w.tables.ReadPart(w.Context(), w.rule, part, chunk.Cursor, limit))
		rows = append(rows, chunk.Rows...)
	}
	return rows
}

// A scan reads each table by itself, so it is the twin of the UNION.
func TestReadRows_FindsARowWhereverItIs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{id}")
	found := map[string]map[string]*mapping.Row{"without places": must(w.tables.ReadRows(t.Context(), w.rule, ids(rowCount+5)))}
	found["with places"] = must(w.tables.ReadRows(t.Context(), w.rule, ids(rowCount+5)))
	scanned := w.scan(mysql.Part{}, 7)
	for _, tuple := range ids(rowCount + 5) {
		w.reader.Saw("m", mapping.EncodeKey(tuple), "main:t_33")
	}
	found["with wrong places"] = must(w.tables.ReadRows(t.Context(), w.rule, ids(rowCount+5)))
	for name, rows := range found {
		if len(rows) != rowCount || len(scanned) != rowCount {
			t.Fatalf("%s there are %d rows, and a scan has %d", name, len(rows), len(scanned))
		}
		for _, want := range scanned {
			if got := rows[mapping.EncodeKey(want.Key)]; !reflect.DeepEqual(*got, want) {
				t.Fatalf("%s the row is %q, and a scan has %q", name, fmt.Sprint(*got), fmt.Sprint(want))
			}
		}
	}
}

func TestReadRows_NothingIsAbsentWhileAShardCannotAnswer(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{id}")
	w.exec("ALTER TABLE t_03 DROP name")
	rows, err := w.tables.ReadRows(t.Context(), w.rule, [][]string{{"2"}, {"3"}, {"999"}})
	unknown, isUnknown := errors.AsType[*UnknownError](err)
	if !isUnknown || len(unknown.Keys) != 2 || !errors.Is(unknown.Keys[`["999"]`], ErrMisfit) || rows[`["2"]`] == nil {
		t.Errorf("got %v and the error %v", rows, err)
	}
}

func TestSearch_SourceThatFailsAfterAnotherHasFoundARowLeavesTheRestInDoubt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{id}")
	s := must(w.tables.newSearch(w.rule, [][]string{{"1"}, {"999"}}))
	s.wanted[0].row = &mapping.Row{} // another source has just found it
	asked := question{table: s.shards.tables[0], wanted: slices.Clone(s.wanted)}
	s.shards = &layout{sources: []string{"main", "other"}}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.askSource(ended, "main", []question{asked}); err != nil || s.wanted[1].doubt == nil {
		t.Errorf("the error is %v, and the doubt %v", err, s.wanted[1].doubt)
	}
}

func TestReadRows_KeyThatNamesItsShardAsksNoOther(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{shard}:{id}", mapping.ShardColumn, "id")
	w.exec("DROP TABLE t_03")
	rows := must(w.tables.ReadRows(t.Context(), w.rule, [][]string{{"02", "2"}, {"04", "2"}, {"05", "75"}, {"nowhere", "2"}}))
	if len(rows) != 2 || w.rule.Key(rows[`["05","75"]`].Key) != "k:05:75" {
		t.Errorf("got %v", rows)
	}
}

func TestReadPart_MarksARowInTwoShards(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{id}")
	w.scan(mysql.Part{}, 50)
	w.exec("INSERT INTO t_40 SELECT * FROM t_01 WHERE id IN (1, 71)")
	w.exec("DELETE FROM t_01 WHERE id = 71") // this one has only moved
	marked := slices.DeleteFunc(w.scan(mysql.Part{}, 50), func(row mapping.Row) bool { return row.Twin == "" })
	if len(marked) != 1 || marked[0].Key[0] != "1" || marked[0].Twin != "a row with the same key is in both t_01 and t_40" {
		t.Errorf("marked %v", marked)
	}
}

func TestReadPart_PartsHaveEachOfTheirRowsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "k:{id}")
	var rowsOf func(part mysql.Part, depth int) int
	rowsOf = func(part mysql.Part, depth int) int {
		middle := must(w.tables.Split(t.Context(), w.rule, part))
		if middle == nil || depth == 0 {
			return len(w.scan(part, 2))
		}
		return rowsOf(mysql.Part{From: part.From, To: middle}, 0) + rowsOf(mysql.Part{From: middle, To: part.To}, depth-1)
	}
	if n := rowsOf(mysql.Part{}, 20); n != rowCount {
		t.Errorf("the halves have %d rows", n)
	}
	if n := len(w.scan(mysql.Part{From: []string{"10"}, To: []string{"90"}}, 9)); n != 80 {
		t.Errorf("a range of 80 ids has %d rows", n)
	}
	if n := len(w.scan(mysql.Part{Shards: []string{"main:t_01", "main:t_69"}}, 9)); n != 5 {
		t.Errorf("two shards have %d rows", n)
	}
}
