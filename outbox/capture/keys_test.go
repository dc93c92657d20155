package capture_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// keyTypes has values at the edges of each type that a key column may have. Some have no key.
var keyTypes = []struct {
	columnType, values string
	mariaDB            bool
}{
	{columnType: "TINYINT", values: "-128|127|0|NULL"},
	{columnType: "TINYINT UNSIGNED", values: "255|128"},
	{columnType: "SMALLINT", values: "-32768|32767"},
	{columnType: "SMALLINT UNSIGNED", values: "65535"},
	{columnType: "MEDIUMINT", values: "-8388608|8388607|-1"},
	{columnType: "MEDIUMINT UNSIGNED", values: "16777215"},
	{columnType: "INT UNSIGNED", values: "4294967295|2147483648"},
	{columnType: "BIGINT", values: "-9223372036854775808|9223372036854775807"},
	{columnType: "BIGINT UNSIGNED", values: "18446744073709551615|9007199254740993"},
	{columnType: "DECIMAL(10,2)", values: "0|-0.01|12345678.9|-99999999.99"},
	{columnType: "DECIMAL(4,4)", values: "0.0001|-0.9999"},
	{columnType: "DECIMAL(18,0)", values: "1000000000|-999999999999999999|7"},
	{columnType: "DECIMAL(65,30)", values: "1.000000000000000000000000000001|-10000000000000000000000000000000000.5"},
	{columnType: "CHAR(10) COLLATE utf8mb4_bin", values: `'a'|'b  '|''|'é😀"\\'|' c'`},
	{columnType: "CHAR(200) COLLATE utf8mb4_bin", values: "'a'|REPEAT('😀', 100)"},
	{columnType: "VARCHAR(60) COLLATE utf8mb4_bin", values: "'a '|'€'|'tab\\t'"},
	{columnType: "VARCHAR(200) COLLATE utf8mb3_bin", values: "'ß'|REPEAT('é', 200)"},
	{columnType: "VARCHAR(20) COLLATE utf8mb4_general_ci", values: "'ÄbC'"},
	{columnType: "VARCHAR(20) COLLATE latin1_bin", values: "'é€ŸÿŒ'|x'81'|'plain'"},
	{columnType: "CHAR(5) COLLATE latin1_swedish_ci", values: "'ÜBER'"},
	{columnType: "VARCHAR(20) COLLATE ascii_bin", values: "'A-1'"},
	{columnType: "BINARY(4)", values: "x'00000000'|x'01000000'|x'ff202020'|x'000000ff'"},
	{columnType: "VARBINARY(200)", values: "x''|x'0000'|x'ff20'"},
	{columnType: "DATE", values: "'1000-01-01'|'2024-02-29'|'9999-12-31'|'0000-00-00'"},
	{columnType: "DATETIME", values: "'1000-01-01 00:00:00'|'9999-12-31 23:59:59'|'1969-12-31 12:00:01'"},
	{columnType: "DATETIME(1)", values: "'2024-02-29 01:02:03.4'"},
	{columnType: "DATETIME(3)", values: "'2024-02-29 01:02:03.004'|'2024-02-29 01:02:03'"},
	{columnType: "DATETIME(4)", values: "'2024-02-29 01:02:03.9999'"},
	{columnType: "DATETIME(6)", values: "'2024-02-29 01:02:03.000001'|'2024-02-29 01:02:03.999999'"},
	{columnType: "TIMESTAMP NULL", values: "'1970-01-02 00:00:01'|'2038-01-18 03:14:07'|0"},
	{columnType: "TIMESTAMP(3) NULL", values: "'2024-02-29 01:02:03.004'"},
	{columnType: "TIME", values: "'-838:59:59'|'838:59:59'|'00:00:00'|'-00:00:01'"},
	{columnType: "TIME(1)", values: "'-00:00:00.1'|'-01:02:03.9'|'01:02:03.4'"},
	{columnType: "TIME(4)", values: "'-00:00:00.0001'|'-100:00:00'|'01:02:03.9999'"},
	{columnType: "TIME(6)", values: "'-00:00:01.000001'|'01:02:03.999999'"},
	{columnType: "YEAR", values: "0|1901|2155"},
	{columnType: "BIT(9)", values: "0|256|511"},
	{columnType: "BIT(64)", values: "18446744073709551615"},
	{columnType: "DECIMAL(6,2) ZEROFILL", values: "0|1.5"},
	{columnType: `ENUM('it''s', 'a\\b', 'q', 'x,y', '2', 'é') CHARACTER SET latin1`, values: "1|2|3|4|5|6|'none'"},
	{columnType: "SET('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i')", values: "''|'i,a'|511"},
	{columnType: "VARBINARY(400)", values: "REPEAT(x'fe', 300)|REPEAT(x'fe', 400)"},
	{columnType: "VARCHAR(20) COLLATE gbk_bin", values: "'中文'|'plain'"},
	{columnType: "VARCHAR(20) COLLATE sjis_bin", values: `'表～'|x'815f'|'a\\b~'`},
	{columnType: "CHAR(5) COLLATE utf16_bin", values: "'a'|'😀 '|'†'|''"},
	{columnType: "CHAR(5) COLLATE utf32_bin", values: "'a'"},
	{columnType: "UUID", values: "'123e4567-e89b-12d3-a456-426655440000'|'0190163d-8694-739b-aea5-966c26f8ad91'|'00000000-0000-0000-0000-000000000000'", mariaDB: true},
	{columnType: "INET6", values: "'2001:db8::'|'::ffff:192.0.2.1'|'::1'", mariaDB: true},
	{columnType: "INET4", values: "'192.0.2.0'|'0.0.0.0'", mariaDB: true},
}

// otherColumns has the types that a key cannot have. They stand before the key, so a wrong length of one spoils it.
const otherColumns = `f FLOAT DEFAULT 1.5, d DOUBLE DEFAULT 2.5, y YEAR DEFAULT 2024, t0 TIME DEFAULT '1:2:3', t5 TIME(5) DEFAULT '-1:2:3.4', s0 TIMESTAMP NULL DEFAULT '2024-01-01',
	s3 TIMESTAMP(3) NULL DEFAULT '2024-01-01', b1 BIT DEFAULT 1, b8 BIT(8) DEFAULT 1, b33 BIT(33) DEFAULT 1, e ENUM('a', 'b') DEFAULT 'b', m SET('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i') DEFAULT 'a,i',
	tt TINYTEXT DEFAULT ('t'), bl BLOB DEFAULT ('b'), mt MEDIUMTEXT DEFAULT ('m'), lb LONGBLOB DEFAULT ('l'), j JSON DEFAULT ('{"a": [1, "x"]}'), g POINT DEFAULT (POINT(1, 2)),
	nothing INT, twice INT AS (id * 2) VIRTUAL, hidden INT INVISIBLE DEFAULT 3`

func TestKeys_AreThoseOfASelect(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	rules, inserts := map[string]*mapping.Mapping{}, []string{"SET sql_mode = ''"}
	for i, k := range keyTypes {
		if k.mariaDB && !w.mariaDB {
			continue
		}
		table := fmt.Sprint("t", i)
		w.exec(fmt.Sprintf("CREATE TABLE %s (id INT PRIMARY KEY AUTO_INCREMENT, k %s)", table, k.columnType))
		spec := specOf(table, "k")
		if strings.HasSuffix(k.columnType, "_ci") {
			spec.Fold = mapping.FoldLower
		}
		rules[table] = w.put(spec)
		inserts = append(inserts, "INSERT INTO "+table+" (k) VALUES ("+strings.ReplaceAll(k.values, "|", "), (")+")")
	}
	w.exec("CREATE TABLE wide (id INT PRIMARY KEY, " + otherColumns + ", k VARCHAR(9) COLLATE utf8mb4_bin, n INT)")
	rules["wide"] = w.put(specOf("wide", "n", "k"))
	w.follow()
	w.exec(append(inserts, "INSERT INTO wide (id, k, n) VALUES (1, 'a', -1), (2, 'b', 2)")...)
	var want, deletes []string
	for table, rule := range rules {
		before := len(want)
		for _, row := range must(w.source.ReadChunk(t.Context(), rule, nil, 100)) {
			if row.Key != nil {
				want = append(want, table+mapping.EncodeKey(row.Key))
			}
		}
		if len(want) == before {
			t.Errorf("no row of %s has a key", table)
		}
		deletes = append(deletes, "DELETE FROM "+table)
	}
	slices.Sort(want)
	for _, statements := range [][]string{nil, deletes} {
		w.exec(statements...)
		got := w.expectNeeds()
		for _, key := range slices.Concat(got, want) {
			if inLog := slices.Contains(got, key); inLog != slices.Contains(want, key) {
				t.Errorf("%s: in the log %v, in a SELECT %v", key, inLog, !inLog)
			}
		}
	}
}

func TestKeys_RowImagesThatLackColumns(t *testing.T) {
	t.Parallel()
	const columns = " (id INT PRIMARY KEY, j JSON, k INT, b BLOB)"
	w := newWorld(t, "CREATE TABLE byid"+columns, "CREATE TABLE byk"+columns, `INSERT INTO byid VALUES (1, '{"a": "long enough for a difference"}', 10, 'b')`, "INSERT INTO byk SELECT * FROM byid")
	w.put(specOf("byk", "k"))
	w.follow("byid")
	w.exec("SET binlog_row_image = NOBLOB", "UPDATE byk SET k = 11")
	w.expect(`byk["10"] byk["11"]`)
	if !w.mariaDB {
		w.exec("SET binlog_row_value_options = PARTIAL_JSON", `UPDATE byk SET j = JSON_REPLACE(j, '$.a', 'x'), k = 12`)
		w.expect(`byk["11"] byk["12"]`)
	}
	w.exec("SET binlog_row_image = MINIMAL", "UPDATE byid SET k = 11", "UPDATE byid SET id = 2", "INSERT INTO byid (id) VALUES (3)")
	w.expect(`byid["1"] byid["2"] byid["3"]`)
	w.exec("SET binlog_row_image = MINIMAL", "UPDATE byk SET b = 'c'")
	w.expect("", "byk", "lacks key column k")
}

func TestKeys_RowThatCannotHaveOneIsOnlyReported(t *testing.T) {
	t.Parallel()
	const columns = " (id INT PRIMARY KEY, k VARCHAR(255) COLLATE utf8mb4_bin)"
	w := newWorld(t, "CREATE TABLE roles"+columns, "CREATE TABLE words"+columns, "CREATE TABLE mended"+columns, "CREATE TABLE nulls"+columns,
		"INSERT INTO mended VALUES (1, 'a:b'), (2, 'c:d')")
	for _, spec := range []mapping.Spec{specOf("roles", "k", "id"), specOf("words", "k"), specOf("mended", "k", "id"), specOf("nulls", "k")} {
		w.put(spec)
	}
	w.follow()
	w.exec("INSERT INTO roles VALUES (1, 'Admin::User')", "INSERT INTO words VALUES (1, 'a')", "UPDATE words SET k = REPEAT('語', 200)",
		"INSERT INTO nulls VALUES (1, NULL)", "DELETE FROM mended WHERE id = 1", "UPDATE mended SET k = 'c'")
	w.exec("XA START 'x'", "INSERT INTO roles VALUES (2, 'Admin::Guest')", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'")
	w.expect(`mended["c","2"] words["a"]`)

	for name, want := range map[string]string{"roles": "Admin::", "words": "語", "mended": "", "nulls": ""} {
		noted, _ := w.unkeyed.Load(name)
		row, isNoted := noted.(mapping.UnkeyedRow)
		if isNoted != (want != "") || (isNoted && !strings.HasPrefix(row.Values[0], want)) {
			t.Errorf("%s: got the row %+v, want one with %q", name, row, want)
		}
		w.log.View(func(s *fsm.State) {
			if m, _ := s.Mapping(name); m.Miss != nil {
				t.Errorf("%s has the miss %+v, want none", name, m.Miss)
			}
		})
	}
}
