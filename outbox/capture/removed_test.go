package capture_test

import (
	"context"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestRemoved_RowsAreLoggedForTheirRepeatsBeforeAMarkIsAnswered(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.remove = func(_ context.Context, rows []fsm.RowRef) []fsm.RowRef {
		return slices.DeleteFunc(slices.Clone(rows), func(row fsm.RowRef) bool { return row.PK != `["2"]` })
	}
	spec := specOf("items")
	spec.Mode = mapping.Invalidate
	w.put(spec)
	w.start()
	w.drain()
	w.log.take()
	w.exec("INSERT INTO items VALUES (1, 0), (2, 0)", "DO SLEEP(0.02)", "INSERT INTO items VALUES (3, 0)")
	w.expect(`items["2"]`)
	var waiting []string
	w.log.View(func(s *fsm.State) {
		s.RepeatBatches("items", 0, func(b fsm.RepeatBatch) bool {
			for _, row := range b.Rows() {
				waiting = append(waiting, row.PK)
			}
			return true
		})
	})
	if !slices.Equal(waiting, []string{`["1"]`, `["3"]`}) {
		t.Errorf("the rows %v wait for their repeats", waiting)
	}
}
