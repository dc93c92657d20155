package forms

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestSameCell_AValueInItsFormatIsEqual(t *testing.T) {
	t.Parallel()
	column, spec := mapping.NewColumn("v", "int", true), mapping.ColumnSpec{Name: "v", Format: mapping.FormatBool}
	for cached, want := range map[string]bool{"true": true, "false": false} {
		if got := (Rules{}).sameCell(column, spec, mapping.Cell{Bytes: []byte("5")}, valueOf([]byte(cached))); got.equal != want {
			t.Errorf("5 and %s: %+v", cached, got)
		}
	}
}

func TestTrueForAnotherNumber_IsStaleUnlessAnAdoptedApplicationHasWrittenIt(t *testing.T) {
	t.Parallel()
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	spec := mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: mapping.WriteIfPresent,
		Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "v", Format: mapping.FormatBool}}}
	columns := []mapping.Column{id, mapping.NewColumn("v", "tinyint(1)", true)}
	row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte("1")}, {Bytes: []byte("2")}}}
	held := mapping.Actual{Type: mapping.TypeString, Value: []byte(`{"id":1,"v":true}`)}

	written, err := mapping.Compile(spec, 1, columns)
	if err != nil {
		t.Fatal(err)
	}
	verdict, err := written.Compare(row.Key, row, held)
	if isOfReaders := NewExaminer(written, Rules{}).OfReaders(row.Key, row, held); verdict != mapping.Stale || isOfReaders || err != nil {
		t.Errorf("got %v, %v, of readers: %t; want a stale value of the cache's own, which a repair rewrites", verdict, err, isOfReaders)
	}

	if got := (Rules{}).compareMember(columns[1], spec.Columns[1], row.Values[1], valueOf([]byte("true"))); got == memberDiffers {
		t.Errorf("in an adopted cache, got the outcome %v, want no difference", got)
	}
}

func TestGuess_ProposesTheFormatOfTheCachedValue(t *testing.T) {
	t.Parallel()
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	for _, c := range []struct{ columnType, cell, cached, want string }{
		{"tinyint(1)", "1", "true", mapping.FormatBool},
		{"tinyint(1)", "1", "1", ""},
		{"datetime", "2024-02-29 12:00:00", `"2024-02-29T12:00:00.000000Z"`, mapping.FormatISO8601},
		{"datetime", "2024-02-29 12:00:00", `"2024-02-29 12:00:00"`, ""},
		{"datetime", "2024-02-29 12:00:00", "1709208000000", mapping.FormatUnixMs},
		{"binary(16)", "0123456789abcdef", `"30313233-3435-3637-3839-616263646566"`, mapping.FormatUUID},
	} {
		column, spec := mapping.NewColumn("v", c.columnType, true), mapping.ColumnSpec{Name: "v"}
		if column.Kind == mapping.KindBinary {
			spec.Binary = mapping.BinaryHex
		}
		m, err := mapping.Compile(mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON,
			Columns: []mapping.ColumnSpec{{Name: "id"}, spec}}, 1, []mapping.Column{id, column})
		if err != nil {
			t.Fatal(err)
		}
		row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte("1")}, {Bytes: []byte(c.cell)}}}
		got, err := Guess(m, row, mapping.Actual{Type: mapping.TypeString, Value: []byte(`{"id":1,"v":` + c.cached + "}")})
		if err != nil || len(got.Columns) != 2 || got.Columns[1].Format != c.want || len(got.Differing) > 0 {
			t.Errorf("%+v: got %+v, %v; want 2 columns, the second with the format %v, and no differences", c, got, err, c.want)
		}
	}
}
