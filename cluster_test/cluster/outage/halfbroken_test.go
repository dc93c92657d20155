package outage

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// stopsInTime sends SIGTERM, and expects an orderly end within the 8 s that the manual promises, besides an announced wait.
func stopsInTime(t *testing.T, n *harness.Node, announced time.Duration) {
	t.Helper()
	late, began := harness.Lateness(t), time.Now()
	n.Term()
	code := n.Wait()
	took := time.Since(began)
	t.Logf("%s ended after %.1f s", n.ID, took.Seconds())
	if code != 0 || took > 8*time.Second+announced+late() {
		t.Errorf("%s ended with code %d after %v", n.ID, code, took)
	}
	if strings.Contains(n.Output(), "SIGTERM") || strings.Contains(n.Output(), "this node: this node does not lead") {
		t.Errorf("%s has logged misleading advice", n.ID)
	}
}

func TestTerm_NodeEndsInTimeWhateverHangs(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, prepare := range map[string]func(t *testing.T, leader *harness.Node, others []*harness.Node){
		"the others are dead": func(_ *testing.T, _ *harness.Node, others []*harness.Node) {
			others[0].Kill()
			others[1].Kill()
		},
		"the others are frozen": func(_ *testing.T, _ *harness.Node, others []*harness.Node) {
			others[0].Pause()
			others[1].Pause()
		},
		"a client sends half a request": func(t *testing.T, leader *harness.Node, _ []*harness.Node) {
			conn, err := tls.Dial("tcp", leader.HTTPAddr, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			fmt.Fprint(conn, "POST /v1/sessions HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{})
			leader := c.Leader()
			prepare(t, leader, c.Others(leader))
			stopsInTime(t, leader, 0)
		})
	}
}

func TestTerm_NodeThatKeepsTheQuorumSaysForWhomItWaits(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Settings: map[string]string{"quorum_wait": "2s"}})
	leader := c.Leader()
	frozen := c.Others(leader)[0]
	frozen.Pause()
	stopsInTime(t, leader, 2*time.Second)
	if !strings.Contains(leader.Output(), "waiting_for="+frozen.ID) {
		t.Errorf("%s does not say that it waits for %s", leader.ID, frozen.ID)
	}
}

func TestLeave_NodesWithoutAQuorumNameTheMemberThatTheyNeed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	shell := c.Shell()
	left, lost, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	stopsInTime(t, left, 0)
	c.Await("the check to miss a node", func() error { return shell.Run(t, "quiesce status --check").Check(65, "left") })
	lost.Kill()
	left.Start()
	left.AwaitOutput("only a leader can give its vote back). Start n2", harness.ReadyWithin)
	last.AwaitOutput("needs 2 of the voters n2, n3. Start n2", harness.ReadyWithin)
	shell.Run(t, "quiesce status --check --addrs "+last.HTTPAddr).Want(t, 69, "Bring back n2", "quiesce-node recover")
	shell.Must(t, "quiesce status")
	lost.Start()
	c.Await("the check to pass", func() error { return shell.Run(t, "quiesce status --check").Check(0) })
}

func TestLog_NodeOutlivesItsReader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, fate := range []string{"hangs", "ends"} {
		t.Run(fate, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Nodes: 1, Settings: map[string]string{"log_level": "debug"}})
			pipe := filepath.Join(t.TempDir(), "log")
			if err := syscall.Mkfifo(pipe, 0o600); err != nil {
				t.Fatal(err)
			}
			reader, err := os.OpenFile(pipe, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			n := c.Nodes[0]
			n.Under = fmt.Sprintf(`exec "$@" 2>%q`, pipe)
			n.Start()
			c.AwaitReady()
			for range 1000 { // their lines fill the pipe
				c.Must(harness.Request{Method: http.MethodGet, Path: "/healthz"}, nil)
			}
			if fate == "ends" {
				_ = reader.Close()
				c.AwaitStatus("a warning", func(s api.Cluster) bool {
					return slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "node n1 has dropped") })
				})
			}
			stopsInTime(t, n, 0)
		})
	}
}

func TestFolder_NodeEndsWhenItIsDeletedAndItsAdviceWorks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	n := c.Follower()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
	advice := "quiesce node admit " + n.ID
	if code := n.Wait(); code != 78 || !strings.Contains(n.Output(), advice) {
		t.Fatalf("%s ended with code %d", n.ID, code)
	}
	n.Start()
	c.Shell().Must(t, advice+" --timeout 1m")
	c.AwaitWhole()
}
