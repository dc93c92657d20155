package mapping

import "testing"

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
	} {
		spec := Spec{Database: c.pattern.Database, Table: c.pattern.Table, SkipTables: []string{"orders_archive", "tenant_test*.users"}}
		got, isShard := spec.ShardOf("main", c.table)
		if !isShard {
			got = none
		}
		if got != c.want {
			t.Errorf("%s for %s is %s, want %s", c.table, c.pattern, got, c.want)
		}
	}
}
