package fsm

import (
	"reflect"
	"testing"
)

func TestDropValues_KeepsEverythingElse(t *testing.T) {
	t.Parallel()
	s := New()
	must(t, s, PutMapping{Name: "t", Source: "main", Target: "cache"})
	id := must(t, s, StartReconciliation{Mapping: "t", Mode: ReconciliationDryRun}).Reconciliation.ID
	stored := Difference{PK: `["1"]`, Key: "t:1", Class: "stale", Expected: "a", Actual: "b", ExpectedAt: 1, Member: "email", ActualMember: "b"}
	must(t, s, CheckpointReconciliation{ID: id, Cursor: `["1"]`, Samples: []Difference{stored}})

	before := s.Clone()
	want, _ := before.Reconciliation(id)
	want.Samples = []Difference{{PK: `["1"]`, Key: "t:1", Class: "stale"}}

	must(t, s, DropValues{})
	if got, _ := s.Reconciliation(id); !reflect.DeepEqual(got, want) || s.HasValues() {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !before.HasValues() {
		t.Error("a clone that is being written as a backup has changed")
	}
}
