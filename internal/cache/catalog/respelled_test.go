package catalog

import (
	"encoding/json"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRespelling_WithoutDeclaredTypesLastsUntilTheCacheIsDeclaredAgain(t *testing.T) {
	t.Parallel()
	tableWith := func(keyType string, others ...mapping.Column) []mapping.Column {
		key := mapping.NewColumn("k", keyType, false)
		key.KeyPart = 1
		return append([]mapping.Column{key}, others...)
	}
	spec := mapping.Spec{Source: "main", Target: "cache", Table: "t", Mode: mapping.Invalidate, PrimaryKey: []string{"k"}, Key: "t:{k}"}
	log := solo.New("n1")
	declare := func(table []mapping.Column) {
		encodedSpec, _ := json.Marshal(spec)
		encodedColumns, _ := json.Marshal(table)
		log.Must(t, fsm.PutMapping{Name: "t", Spec: encodedSpec, Columns: encodedColumns})
	}
	stored := func() (m fsm.Mapping) {
		log.View(func(s *fsm.State) { m, _ = s.Mapping("t") })
		return m
	}

	was, last := tableWith("datetime"), tableWith("datetime(6)", mapping.NewColumn("later", "int", true))
	declare(was)
	for _, now := range [][]mapping.Column{tableWith("datetime(6)"), last} {
		followed := spec.Adapt(was, now)
		followed.Columns[0].Declared = "" // as a leader of level 8 has stored it
		columns, inactive, err := storedAfter(stored(), followed)
		if err != nil {
			t.Fatal(err)
		}
		log.Must(t, fsm.ObserveTable{Mapping: "t", Index: stored().Index, Columns: columns, Inactive: inactive})
		if was = followed.Columns; !stored().IsRespelled() {
			t.Fatalf("got no doubt for the columns %s", columns)
		}
	}

	declare(last)
	if m := stored(); m.Inactive != "" {
		t.Errorf("got %q after the cache was declared again, want no doubt", m.Inactive)
	}
}
