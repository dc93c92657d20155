package replica_test

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

func TestRecover_OneFolderOfThreeBringsTheClusterBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	results := c.apply(open("kept"), acquire("kept", "x"))
	token := results[1].Lock.Grants[0].Token
	survivor := c.nodes["n2"]
	c.has(survivor, "kept")
	old := survivor.ClusterID()
	c.stopAll()
	c.start("n2")
	never(t, time.Second, "one of three nodes leads", func() bool { return c.nodes["n2"].Leader().ID != "" })
	var b bytes.Buffer
	saved, err := c.nodes["n2"].StaleBackup()
	if err == nil {
		err = saved.Write(&b)
	}
	if err != nil {
		t.Fatal(err)
	}
	if state, _, err := fsm.ReadBackup(&b); err != nil {
		t.Error(err)
	} else if _, ok := state.Session("kept"); !ok {
		t.Error("a backup without a leader lacks what the node has")
	}
	c.stop(c.nodes["n2"])

	cfg := c.config("n2", survivor.dir, survivor)
	for _, dryRun := range []bool{true, true, false} { // the first two change nothing
		remains, err := replica.Recover(cfg, 1, dryRun)
		if err != nil {
			t.Fatal(err)
		}
		if remains.ClusterID != old || len(remains.Members) != 3 || remains.Sessions != 1 || remains.Locks != 1 || remains.Written.IsZero() || remains.Term == 0 {
			t.Fatalf("dry run %t: %+v", dryRun, remains)
		}
	}
	c.ready(c.start("n2"))
	if c.nodes["n2"].ClusterID() == old {
		t.Error("lost nodes that come back would be taken for members")
	}
	for _, id := range []string{"n1", "n3"} {
		c.nodes[id].dir = filepath.Join(t.TempDir(), "empty")
		c.start(id)
	}
	c.whole()
	c.has(c.leader(), "kept")
	if later := c.apply(acquire("kept", "y"))[0].Lock.Grants[0].Token; later < token+fsm.RestoreTokenJump {
		t.Errorf("token %d after %d: the lost nodes may have given it", later, token)
	}
}
