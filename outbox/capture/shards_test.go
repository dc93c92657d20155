package capture_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

func TestShards_TableThatIsDroppedAndMadeAgainInOneBatchIsNew(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE items_0 LIKE items", "CREATE TABLE items_bak LIKE items")
	spec := specOf("items")
	columns := must(w.source.ColumnsOf(w.Context(), spec))
	spec.Table = "items_*"
	spec.Sharded = true
	w.log.Must(w, fsm.PutMapping{Name: "items", Source: sourceName, Sources: []string{sourceName}, Target: "cache", Table: spec.Table,
		Spec: must(json.Marshal(spec)), Columns: must(json.Marshal(columns))})
	w.start()
	w.skip()

	release := w.hold("INSERT INTO items_0 (id) VALUES (1)")
	for _, statement := range []string{"DROP TABLE items_bak", "CREATE TABLE items_bak LIKE items"} {
		w.exec(statement)
		_ = pause.For(w.Context(), 300*time.Millisecond) // a stream that reads later would not find the table gone
	}
	release()
	w.exec("INSERT INTO items_bak (id) VALUES (2)")
	w.skip()

	var shards []fsm.Shard
	w.log.View(func(s *fsm.State) { shards = s.Shards("items") })
	if len(shards) != 2 || shards[0].New || !shards[1].New {
		t.Errorf("only items_bak should be new among %+v", shards)
	}
}

// Statements and rows go on arriving while the reader describes the shards, and each shard is altered twice. A shape that served a
// later statement would not fit the row that follows it.
func TestShards_ReaderThatIsBehindDescribesThemTogether(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		const shards, rounds = 40, 2
		for i := range shards {
			w.exec(fmt.Sprintf("CREATE TABLE items_%d LIKE items", i), fmt.Sprintf("INSERT INTO items_%d (id) VALUES (%[1]d)", i))
		}
		spec := specOf("items")
		columns := must(w.source.ColumnsOf(w.Context(), spec))
		spec.Table, spec.Sharded = "items_*", true
		w.log.Must(w, fsm.PutMapping{Name: "items", Source: sourceName, Sources: []string{sourceName}, Target: "cache", Table: spec.Table,
			Spec: must(json.Marshal(spec)), Columns: must(json.Marshal(columns))})
		w.connect(harness.Distant(w.T, w.dsn.Addr, 30*time.Millisecond), nil)
		w.start()
		w.skip()
		w.endNeed("items")

		w.exec("SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON")
		for round := range rounds {
			for i := range shards {
				w.exec(fmt.Sprintf("ALTER TABLE items_%d ADD c%d INT", i, round), fmt.Sprintf("UPDATE items_%d SET c%d = 1", i, round))
			}
		}
		keys := w.skip()
		w.exec("SET GLOBAL general_log = OFF")

		if got := len(slices.Compact(slices.Sorted(slices.Values(keys)))); got != shards {
			w.Errorf("got %d different keys, want %d", got, shards)
		}
		w.log.View(func(s *fsm.State) {
			if need, isNeeded := s.NeedOf("items"); isNeeded {
				w.Errorf("harmless statements have caused a repair: %s", need.Cause)
			}
		})
		const count = "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE '%AS in_table FROM information_schema.COLUMNS%' AND argument NOT LIKE '%general_log%'"
		descriptions := must(strconv.Atoi(w.ask(count)))
		w.Logf("%d statements took %d descriptions", shards*rounds, descriptions)
		if descriptions > shards*rounds*3/4 {
			w.Errorf("got %d descriptions for %d statements, want far fewer", descriptions, shards*rounds)
		}
	})
}

// endNeed logs the reconciliation that a mapping needs, if any.
func (w *world) endNeed(name string) {
	var need fsm.Need
	w.log.View(func(s *fsm.State) { need, _ = s.NeedOf(name) })
	if need.Mapping == "" {
		return
	}

	w.log.Must(w, fsm.StartReconciliation{Mapping: name, Need: true, ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite}})
	w.log.View(func(s *fsm.State) { need, _ = s.NeedOf(name) })
	w.log.Must(w, fsm.FinishReconciliation{ID: need.Reconciliation, Keep: true})
}
