package fsm

import (
	"reflect"
	"testing"

	"github.com/quiescehq/quiesce/internal/feature"
)

func TestPutMapping_WithBroadKeysIsNeverReducedForOlderNodes(t *testing.T) {
	t.Parallel()
	if level := (Op{Command: PutMapping{Extended: true, Broad: true}}).For(2).Level(); level != 3 {
		t.Errorf("its level is %d", level)
	}
}

func TestMemory_IsLeftOutForTheLastReleaseAndNothingElseIs(t *testing.T) {
	t.Parallel()
	put, misfits := PutMapping{Qualified: true, Succession: &Succession{Leaves: true}}, &[]Misfit{}
	for _, pair := range [][2]Command{
		{put, PutMapping{Qualified: true}},
		{PutCache{Mapping: put, File: "shop", Excluded: &Exclusions{}}, PutCache{Mapping: PutMapping{Qualified: true}, File: "shop"}},
		{DeleteMapping{Force: true, LeavesKeys: true}, DeleteMapping{Force: true}},
		{ObserveTable{Misfits: misfits, ResidueGone: true}, ObserveTable{Misfits: misfits}},
		{ObserveTable{Misfits: misfits, OnlyWrong: true}, ObserveTable{Misfits: misfits}},
		{ObserveTable{Misfits: misfits, Claim: &Claim{}}, ObserveTable{Misfits: misfits}},
		{PutCache{File: "shop", AcceptsShards: true}, PutCache{File: "shop"}},
		{ObserveShards{Changes: []ShardChange{{Shard: Shard{Table: "t", New: true}}}, Spelled: []Shard{{Spelling: "T"}}},
			ObserveShards{Changes: []ShardChange{{Shard: Shard{Table: "t"}}}}},
		{FailEvents{DeliveredBefore: 7}, FailEvents{}},
		{CheckpointCleanup{Spared: 1, Emptied: []string{"a"}}, CheckpointCleanup{Spared: 1}},
		{CaptureChanges{Tables: []CapturedTable{{Routine: true, Dropped: true}}}, CaptureChanges{Tables: []CapturedTable{{Routine: true}}}},
	} {
		if got := (Op{Command: pair[0]}).For(feature.Level5 - 1).Command; !reflect.DeepEqual(got, pair[1]) {
			t.Errorf("got %+v, want %+v", got, pair[1])
		}
	}
}
