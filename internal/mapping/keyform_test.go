package mapping

import (
	"slices"
	"testing"
)

func specWithKey(template string, columns []Column) Spec {
	return Spec{Source: "main", Target: "cache", Table: "t", Mode: Invalidate, PrimaryKey: []string{"id"}, KeyColumns: []string{"id", "k"},
		Keys: []string{"t:{id}", template}, Fold: choose(columns[1].folds(), FoldBoth, "")}
}

// migrate returns the specification for the first of some types, and the result of changing the column to each of the others.
func migrate(template string, types ...string) (Spec, Followed) {
	result := Followed{Columns: tableWithKeyOf(types[0])}
	spec := specWithKey(template, result.Columns)
	for _, next := range types[1:] {
		result = spec.Adapt(result.Columns, tableWithKeyOf(next))
	}
	return spec, result
}

const (
	shortText = "varchar(9)/utf8mb3_general_ci"
	longText  = "varchar(90)/utf8mb4_0900_ai_ci"
	exactText = "varchar(90)/utf8mb4_bin"
)

func TestAdapt_KeyInAnotherFormNeedsAPerson(t *testing.T) {
	for _, c := range []struct {
		template string
		types    []string
		was, now string // empty if no person is needed
	}{
		{"k:{k}", []string{shortText, "varbinary(60)"}, "k:abc", "k:616263"},
		{"k:{k}:{id}", []string{exactText, "varbinary(60)", "varbinary(90)"}, "k:abc:{id}", "k:616263:{id}"},
		{"k:{k}", []string{"char(36)/ascii_bin", "dropped", "binary(16)"}, "k:" + exampleUUID, "k:0199c82cc0007abc8def0123456789ab"},
		{"k:{k}", []string{shortText, "text/utf8mb4_bin", "varbinary(60)"}, "k:abc", "k:616263"},
		{"k:{k}", []string{"char(4)/ascii_bin", "binary(2)"}, "k:7A00", "k:7a00"},
		{"k:{k}", []string{"varbinary(9)", shortText}, "k:616263", "k:abc"},
		{"k:{k:HEX}", []string{"binary(1)", "binary(2)"}, "k:61", "k:6100"},
		{"k:{k}", []string{shortText, "int"}, "k:02024", "k:2024"},
		{"k:{k}", []string{"int", "decimal(9,2)"}, "k:2024", "k:2024.00"},
		{"k:{k}", []string{"int(5) unsigned zerofill", shortText}, "k:2024", "k:02024"},
		{"k:{k}", []string{"date", "datetime"}, "k:2024-02-29", "k:2024-02-29 00:00:00"},
		{"k:{k}", []string{"time", "time(1)"}, "k:08:30:00", "k:08:30:00.0"},

		{template: "k:{k}", types: []string{shortText, longText}},
		{template: "k:{k}", types: []string{shortText, exactText}},
		{template: "k:{k}", types: []string{"enum('a','c')/utf8mb4_bin", longText}},
		{template: "k:{k}", types: []string{"int", "bigint unsigned"}},
		{template: "k:{k}", types: []string{"int", "decimal(20,0)"}},
		{template: "k:{k}", types: []string{"int", shortText, "int"}},
		{template: "k:{k}", types: []string{"date", shortText}},
		{template: "k:{k}", types: []string{"binary(16)", "varbinary(40)"}},
		{template: "k:{k:text}", types: []string{"binary(8)", "binary(16)"}},
		{template: "k:{k:uuid}", types: []string{"varbinary(16)", "binary(16)"}},
		{template: "k:{k}", types: []string{shortText, "varbinary(60)", longText}},
	} {
		spec, got := migrate(c.template, c.types...)
		change, _ := spec.Respelled(got.Columns)
		if got.Changed != "" || change.WasKey != c.was || change.NowKey != c.now || (got.Inactive != "") != (c.was != "") {
			t.Errorf("%s, %q: got %+v and %+v, want the keys %q and %q", c.template, c.types, got, change, c.was, c.now)
		}

		again := spec.Adapt(got.Columns, tableWithKeyOf(c.types[len(c.types)-1]))
		if !slices.Equal(again.Columns, got.Columns) {
			t.Errorf("%s, %q: the next check changes the columns to %+v", c.template, c.types, again.Columns)
		}
	}
}

func TestAdapt_KeysInLowerCaseOutlastTheirCollation(t *testing.T) {
	spec, got := migrate("k:{k}", shortText, exactText, "varchar(200)/utf8mb4_bin")
	m, err := Compile(spec, 0, got.Columns)
	if err != nil {
		t.Fatal(err)
	}

	keys, want := m.DeliveredKeys([]string{"1", "Zoë"}), []string{"t:1", "k:Zoë", "k:zoe", "k:zoë"}
	if !slices.Equal(keys, want) || len(keys) > m.DeliveredKeysMax() {
		t.Errorf("got the keys %q with a limit of %d, want %q", keys, m.DeliveredKeysMax(), want)
	}
}
