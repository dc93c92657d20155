package catalog

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// describedTable has the columns with the given names, of which id is the primary key.
type describedTable []string

func (describedTable) Fingerprint(context.Context) (string, error) { return "server", nil }

func (names describedTable) ColumnsOf(context.Context, mapping.Spec) (columns []mapping.Column, _ error) {
	for _, name := range names {
		column := mapping.NewColumn(name, "int", false)
		if name == "id" {
			column.KeyPart = 1
		}
		columns = append(columns, column)
	}
	return columns, nil
}

func TestColumns_ThatChangedPlacesUnwatchedMayHaveHiddenADeletion(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		now                describedTable
		isWatched, mayLose bool
	}{
		{now: describedTable{"n", "id"}, mayLose: true},
		{now: describedTable{"n", "id"}, isWatched: true},
		{now: describedTable{"added", "id", "n"}},
	} {
		spec := mapping.Spec{Source: "main", Target: "cache", Table: "t", Mode: mapping.Invalidate, PrimaryKey: []string{"id"}, Key: "t:{id}",
			Way: mapping.WayBinlog}
		was, _ := describedTable{"id", "n"}.ColumnsOf(t.Context(), spec)
		encodedSpec, _ := json.Marshal(spec)
		encodedColumns, _ := json.Marshal(was)
		log := solo.New("n1")
		log.Must(t, fsm.PutMapping{Name: "t", Source: "main", Spec: encodedSpec, Columns: encodedColumns})

		checks := NewTableChecks(Servers{}, log, slog.New(slog.DiscardHandler))
		checks.sources["main"] = c.now
		if c.isWatched {
			checks.seen["t"] = sighting{Way: observe.Way{Checked: time.Now()}}
		}
		if !checks.Look(t.Context(), "t") {
			t.Fatalf("%+v: got no change of the record", c)
		}

		log.View(func(s *fsm.State) {
			need, isNeeded := s.NeedOf("t")
			if got := isNeeded && need.Damage().HasAny(fsm.DamageRowsGone); got != c.mayLose {
				t.Errorf("%+v: got the need %+v, want one for lost rows: %t", c, need, c.mayLose)
			}
		})
	}
}
