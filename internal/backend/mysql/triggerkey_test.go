package mysql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// adoptedPages returns the triggers of an adopted cache whose key columns are id and some long texts.
func (f fixture) adoptedPages(texts ...string) mysql.TriggerSpec {
	f.exec("CREATE TABLE pages (id INT PRIMARY KEY, " + strings.Join(texts, " VARCHAR(500), ") + " VARCHAR(500))")
	return mysql.TriggerSpecOf("pages", mapping.Spec{Table: "pages", Mode: mapping.Invalidate, PrimaryKey: []string{"id"},
		KeyColumns: append([]string{"id"}, texts...)})
}

func TestTriggers_OfAnAdoptedCacheKeepLongTextsAndFailNoWrite(t *testing.T) {
	t.Parallel()
	for columns, kept := range map[int]int{1: 3_073, 3: 3_073, 4: 256} {
		t.Run(fmt.Sprint(columns, " long columns"), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			texts := []string{"a", "b", "c", "d"}[:columns]
			f.apply(f.adoptedPages(texts...))
			for _, name := range texts {
				f.exec("ALTER TABLE pages MODIFY " + name + " MEDIUMTEXT")
			}

			f.exec("INSERT INTO pages VALUES (1" + strings.Repeat(", REPEAT(CHAR(1), 70000)", columns) + ")") // each needs six bytes in JSON
			if n := f.number("SELECT CHAR_LENGTH(JSON_UNQUOTE(JSON_EXTRACT(new_key, '$[1]'))) FROM quiesce_outbox"); int(n) != kept {
				t.Errorf("%d characters of the key were kept, want %d", n, kept)
			}
		})
	}
}

// New triggers would cause a repair, which deletes the keys of an adopted cache.
func TestTriggers_AreNotReplacedOnlyForTheLengthOfTheirTexts(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(fixture, mysql.TriggerSpec){
		"those of an earlier release": func(f fixture, spec mysql.TriggerSpec) {
			f.apply(mysql.TriggerSpec{Mapping: spec.Mapping, Table: spec.Table, PrimaryKey: spec.PrimaryKey, KeyColumns: spec.KeyColumns, EveryUpdate: true})
		},
		"a narrowed column": func(f fixture, spec mysql.TriggerSpec) {
			f.apply(spec)
			f.exec("ALTER TABLE pages MODIFY url VARCHAR(200)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			spec := f.adoptedPages("url")
			prepare(f, spec)

			schema := f.schema()
			plan, err := schema.PlanTriggers(t.Context(), spec)
			if err != nil {
				t.Fatal(err)
			}
			if made, err := schema.ApplyTriggers(t.Context(), plan); err != nil || len(made) != 0 {
				t.Errorf("got the new triggers %v and %v, want none", made, err)
			}
		})
	}
}
