package sdk_test

import (
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestDeclareMapping_AgainKeepsTheRevision(t *testing.T) {
	pool.Parallel(t)
	_, addr := quiescetest.Start(t)
	ctx := within(t, patient)
	spec := map[string]any{"table": "orders", "key": "order:{id}"}
	first, err := newClient(t, addr).DeclareMapping(ctx, "orders", spec)
	if err != nil {
		t.Fatal(err)
	}
	again, err := newClient(t, addr).DeclareMapping(ctx, "orders", spec)
	if err != nil || again != first {
		t.Errorf("declared again: revision %d, %v; want %d", again, err, first)
	}
	spec["key"] = "o:{id}"
	changed, err := newClient(t, addr).DeclareMapping(ctx, "orders", spec)
	if err != nil || changed <= first {
		t.Errorf("changed: revision %d after %d, %v", changed, first, err)
	}
}
