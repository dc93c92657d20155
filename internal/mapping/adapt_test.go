package mapping

import (
	"slices"
	"strings"
	"testing"
)

// Each entry is a type, optionally with a collation.
var typesOfKeys = []string{"int", "bigint unsigned", "int(5) unsigned zerofill", "decimal(5,1)", "decimal(9,2)", "bit(4)", "year", "date", "time",
	"datetime", "datetime(6)", "timestamp", "binary(16)", "varbinary(40)", "uuid", "inet4", "inet6", "char(9)/latin1_swedish_ci",
	"varchar(9)/utf8mb3_general_ci", "varchar(9)/utf8mb4_0900_ai_ci", "varchar(90)/utf8mb4_bin", "varchar(9)/gbk_chinese_ci",
	"enum('a','c')/utf8mb4_bin", "enum('a','b','c')/utf8mb4_bin", "set('a','b')/utf8mb4_bin"}

func tableWithKeyOf(typed string) []Column {
	id := NewColumn("id", "int", false)
	id.KeyPart = 1
	if typed == "dropped" {
		return []Column{id}
	}

	columnType, collation, _ := strings.Cut(typed, "/")
	k := NewColumn("k", columnType, true)
	k.Collation = collation
	return []Column{id, k}
}

func TestAdapt_NoChangeOfAKeyColumnStopsAnAdoptedCache(t *testing.T) {
	unusable := []string{"text/utf8mb4_bin", "json", "double", "dropped"}
	for _, from := range typesOfKeys {
		was := tableWithKeyOf(from)
		spec := Spec{Source: "main", Target: "cache", Table: "t", Mode: Invalidate, PrimaryKey: []string{"id"}, KeyColumns: []string{"id", "k"},
			Keys: []string{"t:{id}", "by:{k}"}, Fold: choose(was[1].folds(), FoldBoth, "")}

		for _, to := range slices.Concat(typesOfKeys, unusable) {
			now := tableWithKeyOf(to)
			got := spec.Adapt(was, now)
			m, err := Compile(spec, 0, got.Columns)
			if got.Changed != "" || err != nil {
				t.Fatalf("%s to %s stops the cache: %s %v", from, to, got.Changed, err)
			}

			if key := m.Key(m.Widened([]string{"1", NoValue})); key != "t:1" {
				t.Errorf("%s to %s: a pending event names %q, want t:1", from, to, key)
			}
			if strings.Contains(got.Inactive, "by:{k}") != slices.Contains(unusable, to) {
				t.Errorf("%s to %s: got the inactive templates %q", from, to, got.Inactive)
			}
			if spec.Follow(was, now).Changed != "" && got.Need == "" {
				t.Errorf("%s to %s causes no repair", from, to)
			}
			again := spec.Adapt(got.Columns, now)
			if again.Changed != "" || again.Need != "" && !slices.Equal(again.Columns, got.Columns) {
				t.Errorf("%s to %s: the next check causes another repair", from, to)
			}
			if back := spec.Adapt(got.Columns, was); isMigrated(back.Columns) || got.Inactive != "" && back.Need == "" {
				t.Errorf("%s to %s and back: got %+v, want plain columns and a repair", from, to, back)
			}
		}
	}
}
