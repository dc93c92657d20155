package binlog

import (
	"bytes"
	"database/sql"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var record = flag.Bool("record", false, "write the binary log of the server that QUIESCE_DATABASE selects into testdata")

// The recorded table begins with columns of the types that no key can have, so a wrong length of one spoils all keys.
var valueColumns = []string{"FLOAT DEFAULT 1.5", "DOUBLE DEFAULT 2.5", "YEAR DEFAULT 2024", "TIME(5) DEFAULT '-1:2:3.4'",
	"TIMESTAMP(3) NULL DEFAULT '2024-01-01'", "BIT(33) DEFAULT 1", "ENUM('a', 'b') DEFAULT 'b'", "SET('a', 'b') DEFAULT 'a,b'",
	"TEXT DEFAULT ('t')", "LONGBLOB DEFAULT ('l')", `JSON DEFAULT ('{"a": "long enough for a difference"}')`, "POINT DEFAULT (POINT(1, 2))", "INT"}

// keyColumns follow them. Each is the key of one mapping, and has a first and a second value, in SQL and as a key.
var keyColumns = []struct{ columnType, collation, first, firstKey, second, secondKey string }{
	{"int", "", "1", "1", "-2147483648", "-2147483648"},
	{"mediumint", "", "-1", "-1", "8388607", "8388607"},
	{"bigint unsigned", "", "18446744073709551615", "18446744073709551615", "0", "0"},
	{"decimal(20,3)", "", "-0.01", "-0.010", "12345678901234567.891", "12345678901234567.891"},
	{"char(100)", "utf8mb4_bin", "'é😀  '", "é😀", "'b'", "b"},
	{"varchar(20)", "latin1_bin", "'€ÿ'", "€ÿ", "'plain'", "plain"},
	{"binary(4)", "", "x'01000000'", "01000000", "x'ff2020ff'", "ff2020ff"},
	{"date", "", "'2024-02-29'", "2024-02-29", "'9999-12-31'", "9999-12-31"},
	{"datetime(3)", "", "'2024-02-29 01:02:03.004'", "2024-02-29 01:02:03.004", "'1000-01-01'", "1000-01-01 00:00:00.000"},
}

// recordedRounds is the number of times that a recording inserts a row, changes all its keys, and deletes it.
const recordedRounds = 3

func TestRecord_WritesTheTestData(t *testing.T) {
	if !*record {
		t.Skip("it rewrites testdata, and runs only with -record")
	}
	own := services.Own(t)
	db, err := sql.Open("mysql", own.MySQLAdminDSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	var version, base string
	if err := db.QueryRow("SELECT @@version, @@log_bin_basename").Scan(&version, &base); err != nil {
		t.Fatal(err)
	}
	flavour, compress := "mysql", "SET binlog_transaction_compression = ON, binlog_row_value_options = PARTIAL_JSON"
	if (settings{"version": version}).mariaDB() {
		flavour, compress = "mariadb", "SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10"
	}
	var columns, names, values, changes []string
	for i, definition := range valueColumns {
		columns = append(columns, fmt.Sprintf("v%d %s", i, definition))
	}
	for i, k := range keyColumns {
		name, definition := fmt.Sprint("k", i), k.columnType
		if k.collation != "" {
			definition += " COLLATE " + k.collation
		}
		columns, names = append(columns, name+" "+definition), append(names, name)
		values, changes = append(values, k.first), append(changes, name+" = "+k.second)
	}
	round := []string{"INSERT INTO wide (" + strings.Join(names, ", ") + ") VALUES (" + strings.Join(values, ", ") + ")",
		"UPDATE wide SET v10 = JSON_REPLACE(v10, '$.a', 'x'), " + strings.Join(changes, ", "), "DELETE FROM wide"}
	create := []string{"CREATE DATABASE shop", "USE shop", "CREATE TABLE wide (" + strings.Join(columns, ", ") + ", PRIMARY KEY (k0))", "FLUSH BINARY LOGS"}
	for _, statement := range slices.Concat(create, round, []string{"SET GLOBAL binlog_row_metadata = FULL", "SET binlog_row_image = NOBLOB"}, round,
		[]string{"SET binlog_row_image = FULL", compress}, round, []string{"FLUSH BINARY LOGS"}) {
		services.Exec(t, db, statement)
	}
	files, _ := filepath.Glob(base + ".0*") // the pattern is valid
	log, err := os.ReadFile(files[len(files)-2])
	if err == nil {
		err = os.WriteFile(filepath.Join("testdata", flavour+"-"+strings.Join(strings.Split(version, ".")[:2], ".")+".binlog"), log, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// recordedStream returns a stream that knows the recorded table, and needs no server.
func recordedStream(t testing.TB, version string) *Stream {
	table := &shape{columns: map[string]column{}, describedBy: Offset{File: "log"}}
	var described []mapping.Column
	for i, k := range keyColumns {
		c := mapping.NewColumn(fmt.Sprint("k", i), k.columnType, i > 0)
		if c.Collation = k.collation; i == 0 {
			c.KeyPart = 1
		}
		described, table.columns[c.Name] = append(described, c), column{Column: c, index: len(valueColumns) + i}
	}
	rules := map[string]*mapping.Mapping{}
	for _, c := range described {
		spec := mapping.Spec{Source: "main", Target: "cache", Table: "wide", PrimaryKey: []string{"k0"}, KeyColumns: []string{c.Name},
			Key: "w:{" + c.Name + "}", Mode: mapping.Invalidate}
		var err error
		if rules[c.Name], err = mapping.Compile(spec, 1, described); err != nil {
			t.Fatal(err)
		}
	}
	source, err := mysql.Open(mysql.Config{DSN: "nobody@tcp(127.0.0.1:0)/shop"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close() })
	s := &Stream{server: &Server{source: source}, head: Head{settings: settings{"version": version}}, position: position{kind: kindFile},
		request: Request{Mappings: rules, KeysMax: 1 << 30}}
	if err := s.replan(t.Context(), map[tableName]*shape{{"shop", "wide"}: table}); err != nil {
		t.Fatal(err)
	}
	return s
}

// replay gives each event of each recording to a function, with the recording's stream. It returns the streams by the files' names.
func replay(t testing.TB, take func(*Stream, *replication.BinlogEvent) error) map[string]*Stream {
	files, _ := filepath.Glob("testdata/*.binlog") // the pattern is valid
	if len(files) < 2 {
		t.Fatalf("the recordings are %v", files)
	}
	streams := map[string]*Stream{}
	for _, file := range files {
		log, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s := recordedStream(t, file)
		matters := func(m *replication.TableMapEvent) bool { return s.tableOf(m) != nil }
		p := newParser(s.head.settings, matters, func(e *replication.BinlogEvent) error { return take(s, e) })
		for in := bytes.NewReader(log[firstEventAt:]); in.Len() > 0; {
			if err := p.read(in, nil); err != nil {
				t.Fatalf("%s, %d bytes before its end: %v", file, in.Len(), err)
			}
		}
		streams[file] = s
	}
	return streams
}

func TestRows_OfEachServerNameTheirKeys(t *testing.T) {
	t.Parallel()
	for file, s := range replay(t, func(s *Stream, e *replication.BinlogEvent) error { return s.handle(t.Context(), e) }) {
		b, got := s.Take(), map[string][]string{}
		for _, k := range b.Keys {
			got[k.Mapping] = append(got[k.Mapping], k.Key)
		}
		for i, k := range keyColumns {
			first, second := mapping.EncodeKey([]string{k.firstKey}), mapping.EncodeKey([]string{k.secondKey})
			if keys := got[fmt.Sprint("k", i)]; !slices.Equal(keys, slices.Repeat([]string{first, first, second, second}, recordedRounds)) {
				t.Errorf("%s: the keys of type %s are %v", file, k.columnType, keys)
			}
		}
		if len(b.Whole)+len(b.Unkeyed) > 0 {
			t.Errorf("%s: needs %v, rows without keys %v", file, b.Whole, b.Unkeyed)
		}
	}
}

// FuzzRows replaces the rows of recorded events. No bytes may cause a panic, or a key that a delivery would refuse.
func FuzzRows(f *testing.F) {
	type recorded struct {
		stream *Stream
		kind   replication.EventType
		rows   replication.RowsEvent
	}
	var events []recorded
	replay(f, func(s *Stream, e *replication.BinlogEvent) error {
		if rows, ok := e.Event.(*replication.RowsEvent); ok {
			data := rows.Rows[0][0].([]byte)
			f.Add(uint8(len(events)), data)
			f.Add(uint8(len(events)), data[:len(data)/2])
			f.Add(uint8(len(events)), []byte{})
			events = append(events, recorded{s, e.Header.EventType, *rows})
		}
		return nil
	})
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		e := events[int(which)%len(events)]
		e.rows.Rows = [][]any{{data}}
		if err := e.stream.rows(t.Context(), e.kind, &e.rows); err != nil {
			t.Fatal(err)
		}
		for _, k := range e.stream.Take().Keys {
			tuple, err := mapping.DecodeKey(k.Key)
			if err == nil {
				err = e.stream.request.Mappings[k.Mapping].CheckTuple(tuple)
			}
			if err != nil {
				t.Errorf("key %s of %s: %v", k.Key, k.Mapping, err)
			}
		}
	})
}
