package health

import (
	"testing"

	"github.com/quiescehq/quiesce/fsm"
)

func TestBarrier_IsFalseOnlyWhereAnOversizedValueReadsAsEmpty(t *testing.T) {
	t.Parallel()
	const (
		rows     = `{"mode":"write_through"}`
		groups   = `{"mode":"write_through","group":{}}`
		optional = `{"mode":"write_through_if_present","group":{}}`
	)
	buries := func(w *running) {
		w.Must(w.t, fsm.BuryEvents{Events: []fsm.Failure{{Event: w.change("1"), Class: classUnrenderable}}})
	}
	backfillsWithout := func(key string) func(*running) {
		return func(w *running) {
			id := w.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 10})
			w.Must(w.t, fsm.CheckpointReconciliation{ID: id, Cursor: `["9"]`, Counts: fsm.ReconciliationCounts{Rows: 9, Equal: 8, NotComparable: 1},
				NotComparable: []fsm.NotComparable{{Reason: "a reason", Rows: 1, PK: `["1"]`, Key: key}}})
			w.Must(w.t, fsm.FinishReconciliation{ID: id, Keep: true})
		}
	}

	for name, c := range map[string]struct {
		spec      string
		happens   func(*running)
		isCurrent bool
	}{
		"a group grows too large":                {groups, buries, false},
		"a group is too large for the backfill":  {groups, backfillsWithout("orders:1"), false},
		"a group cannot have a key":              {groups, backfillsWithout(""), true},
		"a group that readers load is too large": {optional, buries, true},
		"a row grows too large":                  {rows, buries, true},
		"a row is too large for the backfill":    {rows, backfillsWithout("orders:1"), true},
	} {
		withLeader(t, func(t *testing.T, w *running) {
			w.put(c.spec)
			w.compare(fsm.ReconciliationRewrite, 0)
			c.happens(w)
			if got := <-w.barrier("orders"); got.Current != c.isCurrent {
				t.Errorf("%s: the barrier answers %+v", name, got)
			}
		})
	}
}
