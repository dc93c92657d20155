package forms_test

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

func TestOther_TellsAnotherFormFromAStaleValue(t *testing.T) {
	t.Parallel()
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	spec := mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "t:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON,
		Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "made"}}}
	m, err := mapping.Compile(spec, 1, []mapping.Column{id, mapping.NewColumn("made", "datetime", true)})
	if err != nil {
		t.Fatal(err)
	}
	key := []string{"1"}
	row := &mapping.Row{PK: key, Key: key, Values: []mapping.Cell{{Bytes: []byte("1")}, {Bytes: []byte("2024-01-02 03:04:05")}}}
	for held, want := range map[string]string{
		`{"id":1,"made":"2024-01-02 03:04:05"}`:    "",
		`{ "made": "2024-01-02 03:04:05","id": 1}`: "",
		`{"id":1,"made":"1999-01-01 00:00:00"}`:    "",
		`{"id":1}`:                                 "",
		`{"id":1,"made":"2024-01-02T03:04:05Z"}`:   "another notation",
		`{"id":"1","made":"1999-01-01 00:00:00"}`:  `the member "id"`,
		`{"id":1,"made":1000}`:                     `the member "made"`,
		`{"id":1,"made":null,"url":"/t/1"}`:        `the member "url"`,
		`{"id":1},{"id":2}`:                        "not a JSON object",
		`<p>one</p>`:                               "not a JSON object",
		`42`:                                       "not a JSON object",
		`a:1:{s:2:"id";i:1;}`:                      "PHP",
		"\x04\x08{\x06":                            "Marshal",
	} {
		actual := mapping.Actual{Type: mapping.TypeString, Value: []byte(held), TTLMillis: mapping.NoExpiry}
		if got := forms.Other(m, key, row, actual); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q is %q, want %q", held, got, want)
		}
	}
	if got := forms.Other(m, key, nil, mapping.Actual{Type: mapping.TypeHash}); got != "a Redis hash" {
		t.Errorf("a hash without a row is %q", got)
	}
}

func TestOther_LooksAtTheFieldsOfAHash(t *testing.T) {
	t.Parallel()
	id := mapping.NewColumn("id", "int", false)
	id.KeyPart = 1
	spec := mapping.Spec{Source: "s", Target: "c", Table: "t", PrimaryKey: []string{"id"}, Key: "t:{id}", Mode: mapping.WriteThrough, Encoding: mapping.Hash,
		Columns: []mapping.ColumnSpec{{Name: "name"}}}
	m, err := mapping.Compile(spec, 1, []mapping.Column{id, mapping.NewColumn("name", "text", true)})
	if err != nil {
		t.Fatal(err)
	}
	const serialized, key = `a:1:{s:2:"id";i:1;}`, "1"
	for _, c := range []struct{ column, field, held, want string }{
		{"Ann", "name", "Bob", ""},
		{"Ann", "name", serialized, `field "name"`},
		{"Ann", "visits", serialized, ""},
		{`a:1:{s:2:"id";i:2;}`, "name", serialized, ""},
	} {
		row := &mapping.Row{PK: []string{key}, Key: []string{key}, Values: []mapping.Cell{{Bytes: []byte(c.column)}}}
		actual := mapping.Actual{Type: mapping.TypeHash, Fields: []mapping.Field{{Name: c.field, Value: []byte(c.held)}}, TTLMillis: mapping.NoExpiry}
		if got := forms.Other(m, []string{key}, row, actual); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v is %q", c, got)
		}
	}
}
