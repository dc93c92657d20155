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

// The whole migration is in the log before the reader sees its first statement. The description for that statement shows the reader that it
// is behind. It describes the second shard alone too, which costs as many queries as all shards do together. The third description serves
// all the others.
func TestShards_ReaderThatIsBehindDescribesThemTogether(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		const shards, wantDescriptions = 10, 3
		w.connectThroughProxy()
		w.followShards(shards)

		startLogging := []string{"SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON"}
		w.unseen(slices.Concat(startLogging, migrationOf(shards, "c"))...)
		keys := w.skip()
		w.exec("SET GLOBAL general_log = OFF")

		if len(keys) != shards {
			w.Errorf("got the keys %v, want one for each of %d shards", keys, shards)
		}
		const count = "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE '%AS in_table FROM information_schema.COLUMNS%' AND argument NOT LIKE '%general_log%'"
		if got := must(strconv.Atoi(w.ask(count))); got != wantDescriptions {
			w.Errorf("got %d descriptions for %d statements, want %d", got, shards, wantDescriptions)
		}
	})
}

// Statements and rows go on arriving while the reader describes the shards, and each shard is altered twice. A shape that served a
// later statement would not fit the row that follows it.
func TestShards_ReaderThatIsFarAwayFollowsTwoMigrationsWithoutARepair(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		const shards = 40
		w.connect(harness.Distant(w.T, w.dsn.Addr, 30*time.Millisecond), nil)
		w.followShards(shards)

		for _, column := range []string{"c0", "c1"} {
			for alterAndUpdate := range slices.Chunk(migrationOf(shards, column), 2) {
				w.exec(alterAndUpdate...)
			}
		}

		if keys := w.skip(); len(keys) != shards {
			w.Errorf("got the keys %v, want one for each of %d shards", keys, shards)
		}
		w.log.View(func(s *fsm.State) {
			if need, isNeeded := s.NeedOf("items"); isNeeded {
				w.Errorf("harmless statements have caused a repair: %s", need.Cause)
			}
		})
	})
}

// followShards creates shards of the mapping items with one row each, and waits until they are captured and need no reconciliation.
func (w *world) followShards(shards int) {
	for i := range shards {
		w.exec(fmt.Sprintf("CREATE TABLE items_%d LIKE items", i), fmt.Sprintf("INSERT INTO items_%d (id) VALUES (%[1]d)", i))
	}

	spec := specOf("items")
	columns := must(w.source.ColumnsOf(w.Context(), spec))
	spec.Table, spec.Sharded = "items_*", true
	w.log.Must(w, fsm.PutMapping{Name: "items", Source: sourceName, Sources: []string{sourceName}, Target: "cache", Table: spec.Table,
		Spec: must(json.Marshal(spec)), Columns: must(json.Marshal(columns))})

	w.start()
	w.skip()
	w.endNeed("items")
}

// migrationOf returns two statements for each shard, which add a column and fill it.
func migrationOf(shards int, column string) (statements []string) {
	for i := range shards {
		statements = append(statements, fmt.Sprintf("ALTER TABLE items_%d ADD %s INT", i, column), fmt.Sprintf("UPDATE items_%d SET %s = 1", i, column))
	}
	return statements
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
