package fsm

import (
	"fmt"
	"testing"
)

const hourMs = 3_600_000

// rekeying changes the keys of caches, as the leader does.
type rekeying struct {
	*State
	t *testing.T
}

func (r rekeying) must(now uint64, command Command) {
	r.t.Helper()
	if results, _ := r.Apply(1, Entry{Now: now, Ops: []Op{{Command: command}}}); results[0].Refused() {
		r.t.Fatalf("%T was refused: %s", command, results[0].Detail)
	}
}

// rekey returns the record of the keys that a new cache leaves behind.
func (r rekeying) rekey(name string) FormerKeys {
	r.must(0, PutMapping{Name: name, Spec: []byte("old")})
	cleanup := &NewCleanup{Target: "cache", Patterns: []string{name + ":*"}, Mapping: name, DelayMs: hourMs}
	r.must(0, PutMapping{Name: name, Spec: []byte("new"), Succession: &Succession{Leaves: true, Cleanup: cleanup}})
	return r.FormerKeys(name)[0]
}

func (r rekeying) want(left FormerKeys, state CleanupState) {
	r.t.Helper()
	if got, _ := r.Cleanup(left.Cleanup); got.State != state {
		r.t.Errorf("the cleanup of %s is %q, want %q", left.Mapping, got.State, state)
	}
}

func TestFormerKeys_AreCleanedAfterAnHourUnlessACacheTakesThem(t *testing.T) {
	t.Parallel()
	r := rekeying{New(), t}
	left, back := r.rekey("left"), r.rekey("back")

	r.must(hourMs-1, PutMapping{Name: "back", Spec: []byte("old"), Succession: &Succession{Takes: []string{back.ID()}}})
	r.want(left, CleanupWaiting)

	r.must(hourMs, PutMapping{Name: "other"})
	r.want(left, CleanupRunning)
	r.want(back, CleanupCancelled)

	r.must(hourMs, CheckpointCleanup{ID: left.Cleanup, Done: true, Emptied: []string{left.ID()}})
	r.want(left, CleanupDone)
}

func TestFormerKeys_OfManyCachesLeaveRoomForOtherCleanups(t *testing.T) {
	t.Parallel()
	r := rekeying{New(), t}
	for i := range 300 {
		r.rekey(fmt.Sprintf("cache%03d", i))
	}
	r.must(0, NewCleanup{Target: "cache", Patterns: []string{"other:*"}})

	for now := uint64(hourMs); len(r.FormerKeys("")) > 0; now += hourMs {
		begun := 0
		for _, left := range r.FormerKeys("") {
			if left.Cleanup != 0 {
				r.must(now, CheckpointCleanup{ID: left.Cleanup, Done: true, Emptied: []string{left.ID()}})
				begun++
			}
		}
		if begun == 0 {
			t.Fatalf("the keys of %d caches have no cleanup", len(r.FormerKeys("")))
		}
	}
}
