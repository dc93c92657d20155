package fsm

import "testing"

func removalOf(name string) BeginRemoval {
	keys := NewCleanup{Mapping: name, Target: "cache", Patterns: []string{"now:*"}}
	former := NewCleanup{Mapping: name, Target: "cache", Patterns: []string{"old:*"}, Templates: []string{"old:{id}"}}
	return BeginRemoval{Name: name, Keys: keys, Former: []NewCleanup{former}}
}

// removal returns the next step in one of the ways to remove a mapping.
func (st *story) removal(name string) Command {
	m, _ := st.s.Mapping(name)
	switch {
	case st.s.CanEndRemoval(m):
		return EndRemoval{Name: name, Cleanup: m.Removal.Cleanup, Refill: true}
	case m.IsBeingRemoved():
		return CancelCleanup{ID: m.Removal.Cleanup}
	case st.r.IntN(2) == 0:
		return removalOf(name)
	}
	return DeleteMapping{Name: name}
}

// removingState is a state in which the removal of mapping m has begun.
type removingState struct {
	*State
	t            *testing.T
	keys, former uint64
}

func newRemovingState(t *testing.T) removingState {
	s := removingState{State: fresh(t, PutMapping{Name: "m", Source: "main"}), t: t}
	s.want("", removalOf("m"))

	m, _ := s.Mapping("m")
	s.keys = m.Removal.Cleanup
	s.former = m.Removal.Former[0]
	return s
}

func (s removingState) want(code Code, c Command) Result {
	s.t.Helper()
	result := apply(s.t, s.State, 1, Entry{Now: s.Now() + 1, Ops: []Op{{Command: c}}})[0]
	if result.Code != code {
		s.t.Fatalf("%T: got the code %q, want %q", c, result.Code, code)
	}
	return result
}

func TestRemoval_CacheCanNeitherChangeNorResume(t *testing.T) {
	t.Parallel()
	s := newRemovingState(t)

	s.want(CodeMappingInUse, PutMapping{Name: "m", Source: "other"})
	s.want("", ResumeOutbox{Scope: PauseMapping, Name: "m"})
	if m, _ := s.Mapping("m"); !s.Paused(m) {
		t.Error("got a mapping that is delivered, want a paused one")
	}
	if again := s.want("", removalOf("m")); again.Cleanup.ID != s.keys {
		t.Errorf("the repeated command got cleanup %d, want %d", again.Cleanup.ID, s.keys)
	}
}

func TestRemoval_EndsAfterItsCleanupsAndPreparedEvents(t *testing.T) {
	t.Parallel()
	s := newRemovingState(t)
	end := EndRemoval{Name: "m", Cleanup: s.keys}

	s.want(CodeVersionMismatch, end)
	s.want("", CheckpointCleanup{ID: s.keys, Done: true})
	s.want(CodeVersionMismatch, end)

	s.want("", CheckpointCleanup{ID: s.former, Failed: "denied"})
	open := s.want("", PrepareEvents{Source: "main", TTLMs: PreparedTTLMinMs, Events: []RowRef{{Mapping: "m", PK: `["1"]`}}})
	s.want(CodeVersionMismatch, end)

	s.want("", SubmitPrepared{ID: open.Prepared.ID})
	s.want("", end)
	s.want(CodeMappingNotFound, removalOf("m"))
}

func TestRemoval_AbandonedCacheIsDeliveredAndRefilled(t *testing.T) {
	t.Parallel()
	s := newRemovingState(t)

	s.want("", CancelCleanup{ID: s.keys})
	s.want("", EndRemoval{Name: "m", Cleanup: s.keys, Refill: true})

	m, _ := s.Mapping("m")
	if _, needed := s.NeedOf("m"); s.Paused(m) || !needed {
		t.Errorf("got paused %t and a need %t, want false and true", s.Paused(m), needed)
	}
	s.want(CodeCleanupEnded, CheckpointCleanup{ID: s.former})
}

func TestRemoval_DoesNotReachALaterCacheOfTheSameName(t *testing.T) {
	t.Parallel()
	s := newRemovingState(t)

	s.want("", DeleteMapping{Name: "m", Force: true})
	s.want("", PutMapping{Name: "m", Source: "main"})

	s.want(CodeCleanupEnded, CheckpointCleanup{ID: s.keys})
	s.want(CodeCleanupEnded, CheckpointCleanup{ID: s.former})
	s.want(CodeVersionMismatch, EndRemoval{Name: "m", Cleanup: s.keys})
}
