package forms_test

import (
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

func TestOfReaders_WhatTheMappingWroteForAnyRowIsItsOwn(t *testing.T) {
	t.Parallel()
	tb := readTable(t)
	for _, encoding := range []mapping.Encoding{mapping.JSON, mapping.Hash} {
		m := tb.products(t, encoding, asIs)
		for _, former := range tb.Rows {
			w, err := m.Render(former.Key, &former, 0)
			if err != nil {
				t.Fatal(err)
			}
			held := mapping.Actual{Type: encoding.Type(), Value: w.Value}
			for _, f := range w.Fields {
				if !f.Null {
					held.Fields = append(held.Fields, f)
				}
			}
			for _, row := range tb.Rows {
				if forms.NewExaminer(m, forms.Rules{}).OfReaders(row.Key, &row, held) {
					t.Errorf("in %s, the value of row %s has another form than row %s", encoding, former.Key, row.Key)
				}
			}
		}
	}
}

func TestJudgeReaders_CallsAValueRightOrStaleOnlyIfThatIsCertain(t *testing.T) {
	t.Parallel()
	columns := []mapping.Column{mapping.NewColumn("id", "int", false), mapping.NewColumn("paid", "tinyint(1)", true), mapping.NewColumn("due", "datetime", true)}
	columns[0].KeyPart = 1
	m, err := mapping.Compile(mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "k:{id}",
		Mode: mapping.WriteIfPresent, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "paid"}, {Name: "due"}}}, 1, columns)
	if err != nil {
		t.Fatal(err)
	}
	row := &mapping.Row{Key: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte("1")}, {Bytes: []byte("2024-07-01 12:00:00")}}}
	x := forms.NewExaminer(m, forms.Rules{})
	for held, want := range map[string]mapping.Verdict{
		`{"paid":true,"due":"2024-07-01 12:00:00"}`:           mapping.FormatOnly,
		`{"paid":false,"due":"2024-07-01 12:00:00"}`:          mapping.Stale,
		`{"paid":"0","due":"2024-07-01 12:00:00"}`:            mapping.Stale,
		`{"paid":1,"due":"2020-01-01T00:00:00Z"}`:             mapping.Stale,
		`{"paid":1,"due":"2024-07-01T12:00:00+08:00"}`:        mapping.NotComparable,
		`{"paid":1,"due":{"Valid":true}}`:                     mapping.NotComparable,
		`{"paid":1,"due":"2024-07-01 12:00:00","owner":"Al"}`: mapping.NotComparable,
		`{"paid":1}`: mapping.NotComparable,
		`null`:       mapping.Stale,
		``:           mapping.NotComparable,
	} {
		got, _ := x.JudgeReaders(row, holds([]byte(held)))
		if ofReaders := x.OfReaders(row.Key, row, holds([]byte(held))); !ofReaders || got != want {
			t.Errorf("%s is %s, want %s; it counts as another form: %t", held, got, want, ofReaders)
		}
	}
}
