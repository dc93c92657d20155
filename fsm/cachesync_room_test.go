package fsm

import (
	"strconv"
	"testing"
)

// fillOutbox adds events for a mapping until the leader would refuse them, and returns their number.
func fillOutbox(t *testing.T, s *State, mapping string, keyBytes int) (n int) {
	for ; ; n++ {
		op := Op{Command: EnqueueEvents{Events: []RowRef{{Mapping: mapping, PK: letters(keyBytes) + strconv.Itoa(n)}}}}
		if r := s.RoomForEvents(op); r.Refused() {
			if r.Code != CodeOutboxFull {
				t.Fatalf("got %+v, want %v", r, CodeOutboxFull)
			}
			return n
		}
		if r := do(s, op.Command); r.Refused() {
			t.Fatalf("got %+v, want an event that fits to be accepted", r)
		}
	}
}

func TestRoom_EventsTakeLessThanHalfOfTheState(t *testing.T) {
	t.Parallel()
	const scale = 1_000
	for _, keyBytes := range []int{1, 40, 100, 255, PKBytesMax - 8} {
		s := fresh(t, PutMapping{Name: "orders"})
		s.capacity.pending = PendingMax / scale
		n := fillOutbox(t, s, "orders", keyBytes)
		if size := len(snapshotOf(t, s)); size > StateBytesMax/2/scale || keyBytes == 1 && n != s.capacity.pending || !s.Crowded("orders") {
			t.Errorf("%d events with keys of %d bytes take %d bytes", n, keyBytes, size)
		}
	}
}

func TestRoom_EachMappingKeepsAShareHoweverManyAreStuck(t *testing.T) {
	t.Parallel()
	const mappings, slots = 20, 8_000
	s := fresh(t)
	s.capacity.pending = slots
	for i := range mappings {
		do(s, PutMapping{Name: strconv.Itoa(i), Source: "main"})
	}
	for i := range mappings {
		want := slots/4/mappings + 1
		if i == 0 {
			want = slots / 2
		}
		if n := fillOutbox(t, s, strconv.Itoa(i), 1); n != want || !s.Crowded(strconv.Itoa(i)) {
			t.Errorf("mapping %d got %d events, want %d", i, n, want)
		}
	}
	pending, other := []RowRef{{Mapping: "0", PK: "x0"}}, []RowRef{{Mapping: "0", PK: "other"}}
	if r := s.RoomForEvents(Op{Command: EnqueueEvents{Events: pending}}); r.Refused() {
		t.Errorf("a row that is pending already takes no room: %+v", r)
	}
	for _, c := range []Command{CaptureChanges{Events: other}, PrepareEvents{Events: pending}, ReplayEvents{Rows: other},
		CheckpointReconciliation{Repairs: other}, CheckpointKeys{Orphans: other}} {
		if r := s.RoomForEvents(Op{Command: c}); r.Code != CodeOutboxFull {
			t.Errorf("%T: got %+v, want %v", c, r, CodeOutboxFull)
		}
	}
	if again := throughSnapshot(t, s); again.slots != s.slots {
		t.Errorf("%d slots after a restart, %d before", again.slots, s.slots)
	}
	if do(s, DeleteMapping{Name: "0", Force: true}); s.Crowded("1") {
		t.Error("a mapping is crowded in an outbox that is nearly empty")
	}
}
