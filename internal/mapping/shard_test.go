package mapping

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestShardOf_NamesWhatTheStarsMatch(t *testing.T) {
	const none = "(no shard)"
	for _, c := range []struct {
		pattern, table TableName
		want           string
	}{
		{TableName{Table: "orders_*"}, TableName{Table: "orders_07"}, "07"},
		{TableName{Table: "orders_*"}, TableName{Table: "orders_"}, none},
		{TableName{Table: "orders_*"}, TableName{Table: "Orders_07"}, none},
		{TableName{Table: "orders_*"}, TableName{"other", "orders_07"}, none},
		{TableName{Table: "orders_*"}, TableName{Table: "orders_archive"}, none},
		{TableName{Table: "a*a"}, TableName{Table: "a"}, none},
		{TableName{"tenant_*", "users"}, TableName{"tenant_é.x", "users"}, "é.x"},
		{TableName{"tenant_*", "users"}, TableName{"tenant_test1", "users"}, none},
		{TableName{"shop_*", "orders_*"}, TableName{"shop_1", "orders_02"}, "1.02"},
		{TableName{Table: "orders"}, TableName{Table: "orders"}, "main"},
		{TableName{Table: "orders_*"}, TableName{Table: "_orders_07_gho"}, none},
		{TableName{Table: "*_new"}, TableName{Table: "_eu_new"}, none},
		{TableName{Table: "*_orders"}, TableName{Table: "lhmn_eu_orders"}, none},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_07"}, "07"},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_07_bak"}, none},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_07_1"}, none},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_٣"}, none},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_"}, none},
		{TableName{Table: "orders_{n}"}, TableName{Table: "orders_1999"}, none},
		{TableName{Table: "orders_{n}_{n}"}, TableName{Table: "orders_2026_01"}, "2026_01"},
		{TableName{Table: "orders_{n}_{n}"}, TableName{Table: "orders_2026"}, none},
		{TableName{Table: "orders_{n}_{n}"}, TableName{Table: "orders_2026_x1"}, none},
		{TableName{"shop_{n}", "orders_*"}, TableName{"shop_1", "orders_eu"}, "1.eu"},
		{TableName{Table: "a{n}_*"}, TableName{Table: "a{n}_b"}, "b"},
		{TableName{"tenant_*", "users"}, TableName{"tenant_moved", "users"}, none},
		{TableName{"tenant_*", "users"}, TableName{"tenant_stays", "users"}, "stays"},
	} {
		spec := Spec{Database: c.pattern.Database, Table: c.pattern.Table,
			SkipTables: []string{"orders_archive", "tenant_test*.users", "orders_19{n}", "main:tenant_moved.users", "far:tenant_stays.users"}}
		got, isShard := spec.ShardOf("main", c.table)
		if !isShard {
			got = none
		}
		if got != c.want {
			t.Errorf("%s for %s is %s, want %s", c.table, c.pattern, got, c.want)
		}
	}
}

func TestOddShards_AreCopiesAndStrangersAmongNumbers(t *testing.T) {
	for labels, want := range map[string]string{
		"00 01 02":                            "",
		"00 00_bak":                           "00_bak",
		"00 01 bak_01 tags":                   "bak_01 tags",
		"00 01 01_20261230":                   "01_20261230",
		"2026_01 2026_02 2026_02_1":           "2026_02_1",
		"acme acme_eu new_york gold 7":        "",
		"acme acme_restore acme_bak_20261230": "acme_bak_20261230 acme_restore",
		"acme.1 acme.2 acme_old.1":            "acme_old.1",
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(OddShards(strings.Fields(labels)))), " "); got != want {
			t.Errorf("among %s: %q, want %q", labels, got, want)
		}
	}
}

func TestNumbered_IsOfferedIfItMatchesTheSameTables(t *testing.T) {
	for tables, want := range map[string]string{"o_00 o_1": "o_{n}", "o_2026_01": "o_{n}_{n}", "o_1 o_1_2": "o_*", "o_1 o_eu": "o_*"} {
		var names []TableName
		for table := range strings.FieldsSeq(tables) {
			names = append(names, TableName{Table: table})
		}
		if got, differs := (TableName{Table: "o_*"}).Numbered(names); got.Table != want || differs == (want == "o_*") {
			t.Errorf("for %s: %s, want %s", tables, got, want)
		}
	}
}

func TestFollow_KeyHasTheIntegersOfBothTypes(t *testing.T) {
	spec := Spec{Source: "s", Target: "t", Table: "o", PrimaryKey: []string{"id"}, Key: "o:{id}", Mode: Invalidate}
	table := func(kind string) []Column {
		id := NewColumn("id", kind, false)
		id.KeyPart = 1
		return []Column{id}
	}
	for name, columns := range map[string][]Column{
		"one table":  spec.Follow(table("int"), table("bigint unsigned")).Columns,
		"two shards": spec.Covering(table("int"), table("bigint unsigned")),
		"and again":  spec.Follow(spec.Follow(table("int"), table("int unsigned")).Columns, table("bigint unsigned")).Columns,
	} {
		m, err := Compile(spec, 1, columns)
		if err != nil {
			t.Fatal(err)
		}
		for id, isValid := range map[string]bool{"-5": true, "18446744073709551615": true, "18446744073709551616": false} {
			if err := m.CheckTuple([]string{id}); (err == nil) != isValid {
				t.Errorf("%s: %s: got %v; want it to be valid: %t", name, id, err, isValid)
			}
		}
	}
}
