package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func sentBy(token uint64, op fsm.Op) fsm.Op {
	op.By = fsm.Caller{Token: fsm.TokenIDMin + token, Shares: true}
	return op
}

func TestShare_OneTokenFillsHalfOfTheState(t *testing.T) {
	t.Parallel()
	const limit = 4 << 20
	c := newCluster(t, 1, func(cfg *replica.Config) { cfg.DataDir, cfg.StateBytesMax = "", limit })
	c.startAll()
	n := c.leader()
	for put := 0; ; put++ {
		op := fsm.Op{Command: fsm.PutMapping{Name: fmt.Sprint("m", put), Spec: make([]byte, fsm.SpecBytesMax)}}
		results, err := n.Propose(t.Context(), sentBy(1, op))
		if err != nil {
			t.Fatal(err)
		}
		if !results[0].Refused() {
			continue
		}
		if results[0].Code != fsm.CodeTokenShare || put < limit/2/fsm.SpecBytesMax {
			t.Fatalf("after %d mappings: %+v", put, results[0])
		}
		c.must(n, sentBy(2, op))
		return
	}
}

// A release is proposed again without its key if no more results can be stored. It keeps its caller.
func TestShare_TooManyKeysDoNotReleaseTheLockOfAnotherToken(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(cfg *replica.Config) { cfg.DataDir = "" })
	c.startAll()
	n := c.leader()
	held := c.must(n, sentBy(1, open("a")), sentBy(1, acquire("a", "x")))[1].Lock.Grants[0]
	for seq := range uint64(fsm.KeyOutstandingMax) {
		c.must(n, sentBy(2, fsm.Op{Command: fsm.Tick{}, Key: &fsm.Key{Client: "c", Seq: seq}}))
	}
	results, err := n.Propose(t.Context(), sentBy(2, fsm.Op{Command: fsm.Tick{}, Key: &fsm.Key{Client: "c", Seq: fsm.KeyOutstandingMax, Ops: 2}}),
		fsm.Op{Command: fsm.ReleaseLock{Session: "a", Locks: []fsm.HeldLock{{Name: "x", Token: held.Token}}}})
	if err != nil || results[1].Code != fsm.CodeSessionNotFound {
		t.Errorf("got %+v, %v; want %v as the second result", results, err, fsm.CodeSessionNotFound)
	}
}

func TestLevel_OlderMemberGetsNeitherNewFieldsNorANewerBackup(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, func(cfg *replica.Config) { cfg.DataDir = "" })
	c.startAll()
	n := c.leader()
	var saved bytes.Buffer
	backup, err := n.Backup(t.Context())
	if err != nil {
		t.Fatalf("take a backup: %v", err)
	}
	if err := backup.Write(&saved); err != nil {
		t.Fatalf("write the backup: %v", err)
	}
	var member fsm.Node
	n.View(func(s *fsm.State) { s.Nodes(func(v fsm.Node) bool { member = v; return false }) })
	member.Version = fmt.Sprint("0.9;level=", fsm.LevelMin)
	c.must(n, fsm.Op{Command: fsm.PutNode{Node: member}})

	var refused *replica.RefusedError
	newFeature := fsm.Op{Command: fsm.PutMapping{Name: "new", MinLevel: fsm.Level}}
	if _, err := n.Propose(t.Context(), newFeature); !errors.As(err, &refused) || refused.Code != replica.CodeOlderVersion {
		t.Errorf("a new feature: got %v, want %s", err, replica.CodeOlderVersion)
	}
	if _, err := n.Restore(t.Context(), &saved, replica.RestoreOptions{}); !errors.As(err, &refused) || refused.Code != replica.CodeOlderVersion {
		t.Errorf("restore: %v", err)
	}
}
