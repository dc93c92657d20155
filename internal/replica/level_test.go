package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/replica"
)

// upgraded returns a single node that has had a version of the given level before its restart.
func upgraded(t *testing.T, from int) (*cluster, *node) {
	c := newCluster(t, 1, nil)
	c.startAll()
	n := c.leader()
	var row fsm.Node
	n.View(func(s *fsm.State) { row, _ = s.Node(n.id) })
	row.Version = fmt.Sprint("0.9;level=", from)
	c.must(n, fsm.Op{Command: fsm.PutNode{Node: row}})
	c.stop(n)
	c.startAll()
	return c, c.leader()
}

func TestUpgrade_KeepsTheLevelUntilAnOperatorActs(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*testing.T, *node) error{
		"finishing": func(t *testing.T, n *node) error { return n.FinishUpgrade(t.Context()) },
		"a new feature": func(t *testing.T, n *node) error {
			_, err := n.Propose(t.Context(), fsm.Op{Command: fsm.DeleteMapping{Name: "m", Force: true}})
			return err
		},
		"a newer backup": func(t *testing.T, n *node) error {
			var backup bytes.Buffer
			if err := fsm.New().WriteBackup(&backup, fsm.Origin{NodeLevel: fsm.Level}); err != nil {
				return err
			}
			_, err := n.Restore(t.Context(), &backup, replica.RestoreOptions{Foreign: true})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, n := upgraded(t, 0)
			c.must(n, sentBy(1, fsm.Op{Command: fsm.PutService{Name: "v"}}))
			var refused *replica.RefusedError
			_, err := n.Propose(t.Context(), fsm.Op{Command: fsm.ReportHealth{ID: "i", Incarnation: 1}})
			if !errors.As(err, &refused) || refused.Code != replica.CodeOlderVersion {
				t.Errorf("a report of health: %v", err)
			}
			c.stop(n)
			c.startAll()
			if n = c.leader(); n.Level() != 0 {
				t.Fatalf("the level has risen to %d by itself", n.Level())
			}
			if err := act(t, n); err != nil {
				t.Fatal(err)
			}
			c.stop(n)
			c.startAll()
			if n = c.leader(); n.Level() != fsm.Level {
				t.Errorf("the level is %d", n.Level())
			}
		})
	}
}

func TestUpgrade_NewClusterHasNoneToFinish(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, nil)
	c.startAll()
	if status := c.leader().Status(t.Context()); status.Level != fsm.Level || len(status.OlderNodes) > 0 {
		t.Errorf("the level is %d, and %v are older", status.Level, status.OlderNodes)
	}
}
