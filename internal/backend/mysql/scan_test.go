package mysql_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRead_FindsKeysOfSeveralColumnsInEveryCharacterSet(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, set := range []string{"latin1", "utf8mb3", "utf8mb4"} {
		f.exec(fmt.Sprintf("CREATE TABLE t_%s (n INT, code VARCHAR(20) COLLATE %[1]s_bin, v INT, PRIMARY KEY (n, code))", set),
			"INSERT INTO t_"+set+" VALUES (1, 'café', 1), (1, 'zoë', 1), (1, 'abc', 1)")
		rows, err := f.source.ReadRows(t.Context(), f.compile("t_"+set, []string{"n", "code"}, "v"), [][]string{{"1", "café"}, {"1", "zoë"}, {"1", "abc"}, {"2", "abc"}})
		if err != nil || len(rows) != 3 {
			t.Errorf("%s: %d of 3 rows, %v", set, len(rows), err)
		}
	}
}

func TestScan_ReadsValuesLargerThanTheSortBuffer(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const size = 8<<20 - 100
	f.exec("CREATE TABLE big (id INT PRIMARY KEY, doc JSON, body MEDIUMTEXT)",
		fmt.Sprintf("INSERT INTO big VALUES (1, '{}', ''), (2, JSON_OBJECT('a', REPEAT('x', %d)), ''), (3, '{}', REPEAT('x', %[1]d))", size))
	m := f.compile("big", []string{"id"}, "doc", "body")
	for _, part := range []mysql.Part{{}, {SamplePPM: mysql.SampleWhole - 1}} {
		chunk, err := f.source.ReadPart(t.Context(), m, part, nil, 1_000)
		if err == nil && len(chunk.Rows) == 2 { // two such values are too large for one read
			var rest mysql.Chunk
			rest, err = f.source.ReadPart(t.Context(), m, part, chunk.Cursor, 1_000)
			chunk.Rows = append(chunk.Rows, rest.Rows...)
		}
		if err != nil || len(chunk.Rows) != 3 || len(chunk.Rows[1].Values[0].Bytes) < size || len(chunk.Rows[2].Values[1].Bytes) != size {
			t.Errorf("%+v: %d rows, %v", part, len(chunk.Rows), err)
		}
	}
}

func TestScan_ReadsEachRowAboutOnceForEveryShapeOfKey(t *testing.T) {
	t.Parallel()
	const rows = 5_000
	for _, shape := range []string{
		"a INT, b INT, PRIMARY KEY (a, b)",
		"a INT, b INT, PRIMARY KEY (a, b DESC)",
		"a INT, b INT, PRIMARY KEY (a DESC, b)",
		"a INT, b INT, PRIMARY KEY (a DESC, b DESC)",
		"a CHAR(5) COLLATE latin1_bin, b VARBINARY(9), PRIMARY KEY (a, b)",
		"a ENUM('z', 'y', 'x', 'w', 'v'), b INT, PRIMARY KEY (a, b)",
		"a SET('z', 'y', 'x'), b INT, PRIMARY KEY (a, b)",
		"a BIT(8), b DECIMAL(9, 2), PRIMARY KEY (a, b)",
	} {
		t.Run(shape, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.source.Pool().SetMaxOpenConns(1) // whose session counts the reads
			f.exec("CREATE TABLE t (v INT NOT NULL, "+shape+")", "CREATE TABLE d (n INT)", "INSERT INTO d VALUES (0),(1),(2),(3),(4),(5),(6),(7),(8),(9)",
				"INSERT INTO t SELECT 0, w.n + 1, x.n * 100 + y.n * 10 + z.n FROM d w, d x, d y, d z WHERE w.n < 5", "ANALYZE TABLE t")
			spec := specOf("t", []string{"a", "b"}, "v")
			spec.KeyColumns, spec.Key = []string{"v"}, "t:{v}"
			columns, err := f.source.Columns(t.Context(), "t")
			if err != nil {
				t.Fatal(err)
			}
			m, err := mapping.Compile(spec, 1, columns)
			if err != nil {
				t.Fatal(err)
			}
			before := f.rowsRead()
			if n, read := f.scan(m, mysql.Part{}), f.rowsRead()-before; n != rows || read > 2*rows {
				t.Errorf("%d of %d rows, for which the server read %d", n, rows, read)
			}
			if strings.HasPrefix(shape, "a INT") {
				if n := f.scan(m, mysql.Part{From: []string{"2", "700"}, To: []string{"4", "150"}}); n != 1_450 {
					t.Errorf("%d rows in a range of 1,450", n)
				}
			}
		})
	}
}

// scan returns the number of rows of a part. None may come twice.
func (f fixture) scan(m *mapping.Mapping, part mysql.Part) int {
	f.Helper()
	seen := map[string]bool{}
	for after := []string(nil); ; {
		chunk, err := f.source.ReadPart(f.Context(), m, part, after, 100)
		if err != nil {
			f.Fatal(err)
		}
		for _, row := range chunk.Rows {
			if seen[mapping.EncodeKey(row.PK)] {
				f.Fatalf("%q came twice", row.PK)
			}
			seen[mapping.EncodeKey(row.PK)] = true
		}
		if after = chunk.Cursor; after == nil {
			return len(seen)
		}
	}
}

func (f fixture) rowsRead() (sum int) {
	f.Helper()
	for _, name := range []string{"next", "prev", "rnd_next"} {
		var n int
		if err := f.source.Pool().QueryRowContext(f.Context(), "SHOW SESSION STATUS LIKE 'Handler_read_"+name+"'").Scan(&name, &n); err != nil {
			f.Fatal(err)
		}
		sum += n
	}
	return sum
}

func TestRead_UnknownErrorIsTheServersUnlessItReadsOtherRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE t (id VARCHAR(9) COLLATE latin1_bin PRIMARY KEY)", "INSERT INTO t VALUES ('a')")
	m := f.compile("t", []string{"id"}, "id")
	if _, err := f.source.ReadRow(t.Context(), m, []string{"語"}); err == nil || errors.Is(err, mysql.ErrUnreachable) {
		t.Errorf("a key that the column cannot hold: %v", err)
	}
	f.exec("ALTER TABLE t DISCARD TABLESPACE")
	if _, err := f.source.ReadRow(t.Context(), m, []string{"a"}); !errors.Is(err, mysql.ErrUnreachable) {
		t.Errorf("a table without its file: %v", err)
	}
}
