package releases

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// oldClient is a running testdata/client, with the command line of the same release.
type oldClient struct {
	*harness.Process
	t             *testing.T
	c             *harness.Cluster
	addr, sources string
}

func startOldClient(t *testing.T, c *harness.Cluster, sources string) *oldClient {
	o := &oldClient{t: t, c: c, addr: harness.FreeAddr(t), sources: sources}
	o.Process = harness.Exec(t, harness.BuildAgainst(t, sources, "cluster_test/releases/testdata/client"), filepath.Join(t.TempDir(), "log"), c.Env(), o.addr)
	c.Await("the instance to be ready", func() error {
		var ready api.Instances
		if c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances?state=ready"}, &ready); len(ready.Instances) == 0 {
			return errors.New(o.Output())
		}
		return nil
	})
	o.post("/start")
	o.works()
	return o
}

func (o *oldClient) post(path string) {
	answer, err := http.Post("http://"+o.addr+path, "", nil)
	must(o.t, err)
	must(o.t, answer.Body.Close())
}

// works waits until the client has taken its lock several times more.
func (o *oldClient) works() {
	before := strings.Count(o.Output(), "cycle")
	o.c.Await("the client to take locks", func() error {
		if !o.Running() {
			o.t.Fatalf("the client has ended:\n%s", o.Output())
		}
		if strings.Count(o.Output(), "cycle") < before+20 {
			return errors.New("too few")
		}
		return nil
	})
}

func (o *oldClient) quiesce(command, want string) {
	o.t.Helper()
	run := exec.CommandContext(o.t.Context(), harness.Build(o.t, o.sources, "cmd/quiesce"), strings.Fields(command)...)
	run.Env = append(o.c.Env(), "PATH="+os.Getenv("PATH"))
	if out, err := run.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		o.t.Fatalf("quiesce %s: %v, want %q in: %s", command, err, want, out)
	}
}

func (o *oldClient) endsWellBy(command string) {
	o.post("/stop")
	o.quiesce(command, "")
	if code := o.Wait(o.t, harness.ReadyWithin); code != 0 {
		o.t.Errorf("the client exits with %d:\n%s", code, o.Output())
	}
}

// become restarts a node with another program. It leaves the cluster for that, as it does by default.
func become(t *testing.T, c *harness.Cluster, n *harness.Node, program string) {
	t.Helper()
	c.AwaitWhole()
	n.Term()
	if code := n.Wait(); code != 0 {
		t.Errorf("%s exits with %d", n.ID, code)
	}
	n.Binary = program
	n.Start()
	c.AwaitReady(n)
	c.AwaitWhole()
}

// today runs the present command line, which must exit with the code and print the text.
func today(t *testing.T, c *harness.Cluster, command string, code int, want string) {
	t.Helper()
	c.Shell().Run(t, `quiesce "$@"`, strings.Fields(command)...).Want(t, code, want)
}

// lead transfers the leadership until a node has it.
func lead(t *testing.T, c *harness.Cluster, n *harness.Node) {
	t.Helper()
	c.Await(n.ID+" to lead", func() error {
		if leader := c.Leader(); leader != n {
			_, err := c.Send(t.Context(), leader, harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"})
			return errors.Join(errors.New(leader.ID+" leads"), err)
		}
		return nil
	})
}
