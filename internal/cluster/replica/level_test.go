package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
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

// levelReport is a task that reports the level in use when it starts.
type levelReport struct {
	node   *node
	levels chan int
}

func (levelReport) Name() string { return "level report" }

func (r levelReport) Run(ctx context.Context) error {
	r.levels <- r.node.Status(ctx).Level
	<-ctx.Done()
	return nil
}

func reportLevelOf(n *node) <-chan int {
	task := levelReport{n, make(chan int, 16)}
	n.Assign([]replica.Task{task}, nil, nil)
	return task.levels
}

func wantTaskAt(t *testing.T, levels <-chan int, want int) {
	t.Helper()
	select {
	case got := <-levels:
		if got != want {
			t.Errorf("a task has started at level %d, want %d", got, want)
		}
	case <-time.After(time.Minute):
		t.Fatal("no task has started")
	}
}

func TestUpgrade_LeaderRaisesAnOlderClusterOnlyToTheLastRelease(t *testing.T) {
	t.Parallel()
	for _, from := range []int{0, 2, fsm.LevelMin - 1} {
		_, n := upgraded(t, from)
		wantTaskAt(t, reportLevelOf(n), fsm.LevelMin)
	}
}

func TestUpgrade_LeaderWaitsForAMemberThatIsTooOld(t *testing.T) {
	t.Parallel()
	for name, mend := range map[string]func(c *cluster, lead, old *node) error{
		"upgraded": func(c *cluster, _, old *node) error { c.start(old.id); return nil },
		"removed":  func(c *cluster, lead, old *node) error { return lead.RemoveNode(c.t.Context(), old.id) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, nil)
			c.startAll()
			old := c.follower()
			c.stop(old)

			// All rows say what the nodes of level 9 have stored, and then two nodes are upgraded.
			var rows []fsm.Op
			c.leader().View(func(s *fsm.State) {
				s.Nodes(func(row fsm.Node) bool {
					row.Version = "0.9;uses=9;level=9"
					rows = append(rows, fsm.Op{Command: fsm.PutNode{Node: row}})
					return true
				})
			})
			c.must(c.leader(), rows...)
			upgrading := []*node{c.leader(), c.follower()}
			for _, n := range upgrading {
				c.stop(n)
			}
			for _, n := range upgrading {
				c.start(n.id)
			}
			for _, n := range upgrading {
				c.ready(c.nodes[n.id])
			}

			lead := c.leader()
			levels := reportLevelOf(lead)
			_, err := lead.Propose(t.Context(), open("a"))
			refused, isRefused := errors.AsType[*replica.RefusedError](err)
			if !isRefused || refused.Code != replica.CodeOlderVersion || !contains(refused.Detail, "node "+old.id+" runs 0.9") {
				t.Fatalf("got %v, want a refusal that names node %s", err, old.id)
			}

			if warnings := strings.Join(lead.Status(t.Context()).Warnings, "\n"); !contains(warnings, "quiesce node rm "+old.id) {
				t.Errorf("the status has the warnings %q, want the cause and its remedy", warnings)
			}

			if err := mend(c, lead, old); err != nil {
				t.Fatal(err)
			}
			wantTaskAt(t, levels, fsm.LevelMin)
			c.must(lead, open("a"))
		})
	}
}

func TestUpgrade_KeepsTheLevelUntilAnOperatorActs(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*testing.T, *node) error{
		"finishing": func(t *testing.T, n *node) error { return n.FinishUpgrade(t.Context()) },
		"a new feature": func(t *testing.T, n *node) error {
			_, err := n.Propose(t.Context(), fsm.Op{Command: fsm.PutMapping{Name: "new", MinLevel: fsm.Level}})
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
			c, n := upgraded(t, fsm.LevelMin)
			c.must(n, fsm.Op{Command: fsm.PutMapping{Name: "m", MinLevel: fsm.LevelMin}})
			c.stop(n)
			c.startAll()
			if n = c.leader(); n.Level() != fsm.LevelMin {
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
