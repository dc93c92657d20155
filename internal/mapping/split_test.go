package mapping

import (
	"fmt"
	"testing"
)

func TestAdoptedKey_WithItsSeparatorHasEveryReading(t *testing.T) {
	t.Parallel()
	for second, want := range map[string]string{"int": "[[page_size 1]]", "varchar(99)": "[[page size_1] [page_size 1]]"} {
		written := keyedSpec("setting_{a}_{b}", "varchar(99)", second)
		spec := Spec{Source: written.Source, Target: written.Target, Table: written.Table, PrimaryKey: written.PrimaryKey,
			KeyColumns: written.KeyColumns, Key: written.Key, Mode: Invalidate}
		m, err := Compile(spec, 1, keyedColumns("utf8mb4_bin", "varchar(99)", second))
		if err != nil {
			t.Fatal(err)
		}

		tuples, complete := m.TuplesOf("setting_page_size_1")
		matches := m.Matches("setting_page_size_1")
		if fmt.Sprint(tuples) != want || !complete || len(matches) != len(tuples) {
			t.Errorf("with %s, the tuples are %v and the matches %v, want %s", second, tuples, matches, want)
		}
	}
}
