package replica_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// A cluster whose state has its maximum size refuses only commands that add something. It can be backed up and
// restored, and accepts everything again when there is room.
func TestFull_RefusesOnlyWhatAdds(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	c := newCluster(t, 3, func(cfg *replica.Config) { cfg.StateBytesMax = limit })
	c.startAll()
	n := c.leader()
	c.must(n, open("a"), open("b"))
	held := c.must(n, acquire("a", "x"))[0].Lock.Grants[0]
	c.must(n, fsm.Op{Command: fsm.AcquireLock{Session: "b", Wants: []fsm.LockWant{{Name: "x"}}, WaitMs: 60_000}})

	joined := func(seq uint64) []fsm.Op {
		ops := []fsm.Op{acquire("a", fmt.Sprint("joined", seq)), {Command: fsm.Tick{}}}
		ops[0].Key = &fsm.Key{Client: "c", Seq: seq, Ops: 2}
		return ops
	}
	granted := c.must(n, joined(1)...)

	mapping := func(i int) fsm.Op {
		return fsm.Op{Command: fsm.PutMapping{Name: fmt.Sprint("m", i), Spec: bytes.Repeat([]byte{' '}, fsm.SpecBytesMax)}}
	}
	put := 0
	for refused := false; !refused; put++ {
		if put > 2*limit/fsm.SpecBytesMax {
			t.Fatalf("%d mappings of %d bytes were accepted", put, fsm.SpecBytesMax)
		}
		results, err := n.Propose(t.Context(), mapping(put))
		if err != nil {
			t.Fatal(err)
		}
		refused = results[0].Code == fsm.CodeStateFull
	}
	if put < limit/fsm.SpecBytesMax {
		t.Errorf("only %d mappings of %d bytes were accepted", put-1, fsm.SpecBytesMax)
	}

	// In one proposal, the commands that add something are refused. The others are applied, and each result is in its
	// place.
	results, err := n.Propose(t.Context(), acquire("a", "y"), fsm.Op{Command: fsm.ReleaseLock{Session: "a", Locks: []fsm.HeldLock{{Name: "x", Token: held.Token}}}}, open("c"))
	if err != nil {
		t.Fatal(err)
	}
	if results[0].Code != fsm.CodeStateFull || results[1].Refused() || results[2].Code != fsm.CodeStateFull {
		t.Fatalf("%+v", results)
	}
	// Under one key, each result keeps its place. A retry returns the results of the first attempt.
	if again, err := n.Propose(t.Context(), joined(1)...); err != nil || !reflect.DeepEqual(again, granted) {
		t.Errorf("%+v, %v; the first attempt was answered %+v", again, err, granted)
	}
	if results, err := n.Propose(t.Context(), joined(2)...); err != nil || results[0].Code != fsm.CodeStateFull || results[1].Refused() {
		t.Errorf("%+v, %v", results, err)
	}
	n.View(func(s *fsm.State) {
		if _, locks, _ := s.Held(); locks != 2 || s.Waiting("x") != 0 {
			t.Errorf("the release did not grant the lock to the waiter: %d locks, %d waiters", locks, s.Waiting("x"))
		}
	})
	backup := c.backup(n)
	c.restore(n, backup)

	n = c.leader()
	c.must(n, fsm.Op{Command: fsm.CloseSession{ID: "b"}})
	for i := range put - 1 {
		c.must(n, fsm.Op{Command: fsm.DeleteMapping{Name: fmt.Sprint("m", i)}})
	}
	c.must(n, open("c"), acquire("c", "x"))
	c.sameEverywhere()
}

// A client whose stored results have reached their limit can still release its locks.
func TestFull_ReleaseNeedsNoRoomForItsResult(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	c.startAll()
	n := c.leader()
	c.must(n, open("a"))
	held := c.must(n, acquire("a", "x"))[0].Lock.Grants[0]
	ops := make([]fsm.Op, 0, fsm.KeyOutstandingMax)
	key := func(seq uint64) *fsm.Key { return &fsm.Key{Client: "c", Seq: seq, Fingerprint: seq} }
	for i := range uint64(fsm.KeyOutstandingMax) {
		ops = append(ops, fsm.Op{Command: fsm.Tick{}, Key: key(i)})
	}
	c.must(n, ops[:replica.ProposeOpsMax]...)
	c.must(n, ops[replica.ProposeOpsMax:]...)
	next := acquire("a", "y")
	next.Key = key(fsm.KeyOutstandingMax)
	results, err := n.Propose(t.Context(), next)
	if err != nil || results[0].Code != fsm.CodeKeysOutstanding {
		t.Fatalf("negative control: %+v, %v", results, err)
	}
	c.must(n, fsm.Op{Command: fsm.ReleaseLock{Session: "a", Locks: []fsm.HeldLock{{Name: "x", Token: held.Token}}}, Key: key(fsm.KeyOutstandingMax + 1)})
}

// If many sessions end at the same time, as after a network failure, they expire together, and not a hundred at a time.
func TestLease_SessionsThatEndTogetherExpireTogether(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := newCluster(t, 1, func(cfg *replica.Config) { cfg.DataDir = "" }) // in memory, so that no disk delays it
	c.startAll()
	n := c.leader()
	const sessions, ttl = 10_000, 10 * time.Second
	begun := time.Now()
	for i := range sessions / replica.ProposeOpsMax {
		ops := make([]fsm.Op, replica.ProposeOpsMax)
		left := uint64(max(0, ttl-time.Since(begun)).Milliseconds())
		for j := range ops {
			ops[j] = fsm.Op{Command: fsm.OpenSession{ID: fmt.Sprint(i, "-", j), TTLMs: max(left, fsm.SessionTTLMinMs)}}
		}
		c.must(n, ops...)
	}
	left := func() (left int) {
		n.View(func(s *fsm.State) { left, _, _ = s.Held() })
		return left
	}
	harness.UntilExplained(t, "the first to expire", func() (bool, string) { return left() < sessions, "" })
	late, first := harness.Lateness(t), time.Now()
	harness.UntilExplained(t, "the last to expire", func() (bool, string) { return left() == 0, fmt.Sprint(left(), " are left") })
	// With a hundred sessions every 100 ms, it would take ten seconds.
	if took := time.Since(first); took > 5*time.Second+late() {
		t.Errorf("%d sessions expired within %s", sessions, took)
	}
}
