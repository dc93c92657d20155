package releases

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/tier"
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

func (o *oldClient) quiesce(command, want string, otherGoodCodes ...int) {
	o.t.Helper()
	run := exec.CommandContext(o.t.Context(), harness.Build(o.t, o.sources, "cmd/quiesce"), strings.Fields(command)...)
	run.Env = append(o.c.Env(), "PATH="+os.Getenv("PATH"))
	if out, err := run.CombinedOutput(); err != nil && !slices.Contains(otherGoodCodes, run.ProcessState.ExitCode()) ||
		!strings.Contains(string(out), want) {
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

func TestUpgrade_NodeByNodeWhileTheReleasedSDKWorks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	upgradeFrom(t, harness.LastRelease)
}

func TestUpgrade_NodeByNodeFromOlderReleases(t *testing.T) {
	tier.Extra(t)
	t.Parallel()
	for _, commit := range []string{"48ad541", "f84cec7", "e30e4970", "ef3ac436", "7249c6a6", "70544487", "2d8b1220", "78b3b0cc", "d2ee4c14"} {
		t.Run(commit, func(t *testing.T) { upgradeFrom(t, commit) })
	}
}

func upgradeFrom(t *testing.T, commit string) {
	sources := harness.Checkout(t, commit)
	present := harness.Build(t, "", "cmd/node")
	c := harness.Start(t, harness.Options{Binary: harness.Build(t, sources, "cmd/node")})
	o := startOldClient(t, c, sources)
	for _, n := range c.Nodes {
		c.AwaitWhole()
		n.Term()
		if code := n.Wait(); code != 0 {
			t.Errorf("%s exits with %d", n.ID, code)
		}
		n.Binary = present
		n.Start()
		c.AwaitWhole()
		c.Await(n.ID+" to lead", func() error { // so that older nodes must read what it logs
			if leader := c.Leader(); leader != n {
				_, err := c.Send(t.Context(), leader, harness.Request{Method: http.MethodPost, Path: "/v1/cluster/transfer"})
				return errors.Join(errors.New(leader.ID+" leads"), err)
			}
			return nil
		})
		o.works()
		o.quiesce("run --service job --lame-duck 0s -- echo ran", "ran")
		o.quiesce("lock run report -- echo ran", "ran")
	}
	o.endsWellBy("instance drain shop/old --wait=left")
	c.AwaitSameState()
}
