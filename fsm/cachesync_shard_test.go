package fsm

import (
	"fmt"
	"testing"
)

func shardedState(t *testing.T) (*State, func(...ShardChange) Result) {
	t.Helper()
	s := New()
	put := do(s, PutMapping{Name: "m", Source: "a", Sources: []string{"a", "b"}, Target: "cache", Table: "t_*"})
	if put.Refused() {
		t.Fatalf("the mapping was refused: %v", put.Detail)
	}
	return s, func(changes ...ShardChange) Result {
		return do(s, ObserveShards{Mapping: "m", Revision: put.Mapping.Revision, Changes: changes})
	}
}

func shardNamed(n int) Shard { return Shard{Source: "a", Table: fmt.Sprint("t_", n), Shape: "usual"} }

func TestShards_NeedNamesOnlyThoseThatHaveChanged(t *testing.T) {
	s, observe := shardedState(t)
	want := func(step string, shards int, onlyNew, routine bool) {
		t.Helper()
		need, _ := s.NeedOf("m")
		if len(splitShards(need.Shards)) != shards || need.OnlyNewShards != onlyNew || need.Routine != routine {
			t.Fatalf("after %s: %+v", step, need)
		}
	}
	observe(ShardChange{Shard: shardNamed(0)}, ShardChange{Shard: shardNamed(1)})
	if _, needed := s.NeedOf("m"); needed {
		t.Fatal("empty shards need a reconciliation")
	}
	observe(ShardChange{Shard: shardNamed(2), Need: "renamed"})
	want("a new shard", 1, true, true)
	observe(ShardChange{Shard: shardNamed(0), Gone: true, Need: "dropped", Routine: true})
	want("a dropped one", 2, false, true)
	observe(ShardChange{Shard: shardNamed(1), Need: "truncated"})
	want("a truncated one", 3, false, false)
	do(s, ObserveTable{Mapping: "m", Need: "the log was lost"})
	want("a cause for all", 0, false, false)
	observe(ShardChange{Shard: shardNamed(3), Need: "renamed"})
	want("another new shard", 0, false, false)
}

func TestShards_ReconciliationOfSomeVouchesForNoOther(t *testing.T) {
	s, observe := shardedState(t)
	do(s, ObserveTable{Mapping: "m", Miss: "a row has no key"})
	observe(ShardChange{Shard: shardNamed(0), Need: "renamed"})
	started := do(s, StartReconciliation{Mapping: "m", Need: true, ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}})
	do(s, FinishReconciliation{ID: started.Reconciliation.ID, Keep: true})
	m, _ := s.Mapping("m")
	if _, needed := s.NeedOf("m"); needed || m.Compared != nil || m.Miss == nil {
		t.Errorf("the need should be over, and nothing else: %+v", m)
	}
}

func TestShards_OneThatFitsAgainIsCompared(t *testing.T) {
	altered := shardNamed(0)
	altered.Shape = "altered"
	for name, mend := range map[string]func(*State, func(...ShardChange) Result){
		"the table is changed back": func(_ *State, observe func(...ShardChange) Result) { observe(ShardChange{Shard: shardNamed(0)}) },
		"the verdict changes":       func(s *State, _ func(...ShardChange) Result) { do(s, ObserveTable{Mapping: "m", Misfits: &[]Misfit{}}) },
	} {
		s, observe := shardedState(t)
		observe(ShardChange{Shard: altered}, ShardChange{Shard: shardNamed(1)})
		do(s, ObserveTable{Mapping: "m", Misfits: &[]Misfit{{Shape: "altered", Why: "a column is gone"}}})
		mend(s, observe)
		if need, _ := s.NeedOf("m"); need.Shards != altered.ID() {
			t.Errorf("%s: got %+v, want a need for the shard %v", name, need, altered.ID())
		}
	}
}

func TestShards_AreBoundedAndEndWithTheirMapping(t *testing.T) {
	s, observe := shardedState(t)
	for n := range ShardsMax {
		if r := observe(ShardChange{Shard: shardNamed(n)}); r.Refused() {
			t.Fatalf("shard %d was refused, want %d to fit: %v", n, ShardsMax, r.Detail)
		}
	}
	if r := observe(ShardChange{Shard: shardNamed(ShardsMax)}); r.Code != CodeMappingsFull {
		t.Errorf("one too many: %+v", r)
	}
	if got := len(rereads(t, s).Shards("m")); got != ShardsMax {
		t.Errorf("a snapshot has %d shards", got)
	}
	do(s, DeleteMapping{Name: "m"})
	if s.shards.len() != 0 {
		t.Error("shards are left")
	}
}

func TestShards_MappingIsCapturedOnceAllItsSourcesAre(t *testing.T) {
	s, _ := shardedState(t)
	m, _ := s.Mapping("m")
	for _, source := range []string{"b", "a"} {
		if m.Captured != "" {
			t.Fatal("it counts as captured too early")
		}
		do(s, CaptureChanges{Read: LogRead{Source: source, To: "x"}, Tables: []CapturedTable{{Mapping: "m", Revision: m.Revision, Captured: "at " + source}}})
		m, _ = s.Mapping("m")
	}
	if m.Captured == "" || m.CapturedAt("b") != "at b" {
		t.Errorf(`got %+v, want a captured mapping with the position "at b" for source b`, m)
	}
	do(s, ObserveServer{Kind: ServerSource, Name: "b", Identity: "other", Cause: "replaced"})
	if _, needed := s.NeedOf("m"); !needed {
		t.Error("the second source was replaced without a need")
	}
}
