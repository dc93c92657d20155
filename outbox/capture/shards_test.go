package capture_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/pause"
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
