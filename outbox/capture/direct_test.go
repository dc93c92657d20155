package capture_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
)

// deliverAllBut makes the next task deliver all rows without events, except one. It returns a function that takes their keys.
func (w *world) deliverAllBut(pk string) (take func() []string) {
	var mu sync.Mutex
	var delivered []string
	w.deliver = func(_ context.Context, rows []fsm.RowRef, _ uint64) (rest []fsm.RowRef) {
		mu.Lock()
		defer mu.Unlock()
		for _, row := range rows {
			if row.PK == pk {
				rest = append(rest, row)
			} else {
				delivered = append(delivered, row.PK)
			}
		}
		return rest
	}
	return func() (keys []string) {
		mu.Lock()
		defer mu.Unlock()
		keys, delivered = delivered, nil
		return keys
	}
}

func TestDirect_OnlyTheRestIsLoggedAndThePositionFollows(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.config.PositionEvery *= 1000
	take := w.deliverAllBut(`["2"]`)
	w.follow("items")
	w.exec("INSERT INTO items VALUES (1, 0), (2, 0)")
	w.expect(`items["2"]`)
	before := w.position()
	w.exec("INSERT INTO items VALUES (3, 0)")
	w.expect("")
	if got := take(); !slices.Equal(got, []string{`["1"]`, `["3"]`}) || w.task.Status()[0].Keys != 3 {
		t.Errorf("delivered %v, and the status is %+v", got, w.task.Status()[0])
	}
	harness.Until(w, "the position is logged", func() bool { return w.position() != before })
}

func TestDirect_NextLeaderRepeatsWhatThePositionLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	take := w.deliverAllBut("")
	w.follow("items")
	w.log.intercept(func(ctx context.Context, _ fsm.CaptureChanges) (fsm.Result, error) {
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	w.exec("INSERT INTO items VALUES (1, 0)")
	harness.Until(w, "the row is delivered", func() bool { return len(take()) > 0 })
	w.stop()
	w.log.intercept(nil)
	w.deliver = nil
	w.start()
	w.expect(`items["1"]`)
}
