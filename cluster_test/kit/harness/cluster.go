package harness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/links"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// ReadyWithin is how long a cluster may need to become ready on a busy machine.
const ReadyWithin = 60 * time.Second

// Options configure a cluster. The zero value is three nodes with their defaults.
type Options struct {
	Nodes    int               // 0 for 3
	Binary   string            // another build of the node, see Build; "" for the present sources
	Race     bool              // build the nodes with the race detector, if the test has it: they then need several times the processor time
	Settings map[string]string // more keys of the configuration file
	MySQL    string            // DSN of the source "main", if any
	Outbox   string            // DSN of the account for the outbox tables of "main", if any
	Binlog   string            // DSN of the account for the binary log of "main", if any
	Redis    string            // address of the target "cache", if any
	Links    bool              // nodes connect to each other through Cluster.Links
	Prompt   bool              // with the default election timeout, for tests of failovers; otherwise it is longer, because many tests share a machine
	Open     bool              // without a cluster key: nodes require no token, and use no TLS
}

// Cluster is a set of nodes that expect each other.
type Cluster struct {
	Nodes []*Node      // n1, n2, ...
	Links *links.Links // nil without Options.Links

	t      T
	o      Options
	dir    string
	expect map[string]string // the initial nodes
	key    string            // "" if open
	access *token.Source     // nil if open
	guest  bool              // created by By
	client *http.Client
}

// Start starts a cluster and waits until every node is ready. The cleanup of t ends it.
func Start(t T, o Options) *Cluster {
	t.Helper()
	c := New(t, o)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady()
	return c
}

// New returns a cluster whose nodes do not run yet.
func New(t T, o Options) *Cluster {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	c := &Cluster{t: t, o: o, dir: t.TempDir(), expect: map[string]string{}}
	if !o.Open {
		c.key = clusterkey.New()
		c.access = Administrator(t, c.key)
	}
	c.client = newHTTPClient(c.access)
	if o.Links {
		c.Links = links.New()
		t.Cleanup(c.Links.Close)
	}
	for i := range o.Nodes {
		n := c.Add(fmt.Sprintf("n%d", i+1))
		c.expect[n.ID] = n.toldPeer()
	}
	for _, n := range c.Nodes {
		n.Expect = maps.Clone(c.expect)
		n.Write()
	}
	// Cleanups run in the reverse order, so the processes, which start later, have ended when this one runs.
	t.Cleanup(func() {
		c.client.CloseIdleConnections()
		for _, n := range c.Nodes {
			n.report()
		}
	})
	return c
}

// Add adds a node that does not run yet. It expects the initial nodes and itself, but they do not expect it, so it must
// be admitted.
func (c *Cluster) Add(id string) *Node {
	c.t.Helper()
	file := func(suffix string) string { return filepath.Join(c.dir, id+suffix) }
	n := &Node{ID: id, HTTPAddr: FreeAddr(c.t), PeerAddr: FreeAddr(c.t), Dir: file(""), Expect: maps.Clone(c.expect), Settings: c.o.settings(),
		Binary: c.o.Binary, race: c.o.Race, t: c.t, of: c, config: file(".yaml"), log: file(".log")}
	if c.Links != nil {
		c.link(n)
	}
	n.Expect[id] = n.toldPeer()
	if c.key != "" {
		n.SetKeys(c.key)
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

func (o Options) settings() map[string]string {
	all := map[string]string{"disk_timeout": "1m"} // compilers may keep the disk busy for longer than the default
	if testing.Testing() {
		all["wal_segment_mib"] = "1" // in a folder in memory, reserving the default takes longer than the rest of a start
	}
	if !o.Prompt && o.Nodes > 1 {
		all["election_timeout"] = "1s"
	}
	maps.Copy(all, o.Settings)
	if o.MySQL != "" {
		outbox := ""
		if o.Outbox != "" {
			outbox = fmt.Sprintf(", outbox: {dsn: %q}", o.Outbox)
		}
		if o.Binlog != "" {
			outbox += fmt.Sprintf(", binlog: {dsn: %q}", o.Binlog)
		}
		all["sources"] = fmt.Sprintf("{main: {dsn: %q%s}}", o.MySQL, outbox)
	}
	if o.Redis != "" {
		all["targets"] = fmt.Sprintf("{cache: {addr: %q}}", o.Redis)
	}
	return all
}

// Addrs returns the HTTP addresses of all nodes.
func (c *Cluster) Addrs() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.HTTPAddr)
	}
	return out
}

// Node returns a node by its id.
func (c *Cluster) Node(id string) *Node {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	c.t.Fatalf("no node %q", id)
	return nil
}

// Others returns all nodes except the given ones.
func (c *Cluster) Others(but ...*Node) []*Node {
	var out []*Node
nodes:
	for _, n := range c.Nodes {
		for _, b := range but {
			if n == b {
				continue nodes
			}
		}
		out = append(out, n)
	}
	return out
}

var errNotReady = errors.New("not ready")

// AwaitReady waits until the given nodes are ready. Without arguments, it waits for all running nodes.
func (c *Cluster) AwaitReady(nodes ...*Node) {
	c.t.Helper()
	if len(nodes) == 0 {
		for _, n := range c.Nodes {
			if n.Running() {
				nodes = append(nodes, n)
			}
		}
	}
	for _, n := range nodes {
		Eventually(c.t, ReadyWithin, n.ID+" to be ready", func() error {
			if !n.Running() {
				c.t.Fatalf("%s has ended with code %d", n.ID, n.process.command.ProcessState.ExitCode())
			}
			return c.Ready(n)
		})
	}
}

// Ready returns nil if a node is ready, or an error with the reason.
func (c *Cluster) Ready(n *Node) error {
	answer, err := c.Send(c.t.Context(), n, Request{Method: http.MethodGet, Path: "/readyz"})
	switch {
	case err != nil:
		return err
	case answer.Status != http.StatusOK:
		return fmt.Errorf("%w: %s", errNotReady, answer.Problem().Detail)
	}
	return nil
}

// Status returns the leader's view of the cluster, through any node that answers.
func (c *Cluster) Status() (api.Cluster, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), askTimeout)
	defer cancel()
	var status api.Cluster
	answer, err := c.Caller().Do(ctx, Request{Method: http.MethodGet, Path: "/v1/cluster"})
	if err == nil {
		err = answer.Into(&status)
	}
	return status, err
}

// AwaitStatus waits until wanted returns true for the status of the cluster.
func (c *Cluster) AwaitStatus(what string, wanted func(api.Cluster) bool) api.Cluster {
	c.t.Helper()
	var status api.Cluster
	Eventually(c.t, ReadyWithin, what, func() (err error) {
		if status, err = c.Status(); err == nil && !wanted(status) {
			err = fmt.Errorf("the cluster is %s", describe(status))
		}
		return err
	})
	return status
}

// Leader waits for a leader and returns its node.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	status := c.AwaitStatus("a leader", func(s api.Cluster) bool { return s.Leader != "" && s.Node == s.Leader })
	return c.Node(status.Leader)
}

// Follower returns a running node that does not lead.
func (c *Cluster) Follower() *Node {
	c.t.Helper()
	for _, n := range c.Others(c.Leader()) {
		if n.Running() {
			return n
		}
	}
	c.t.Fatal("no follower runs")
	return nil
}

// StatusOf returns the status of one node from the status of the cluster.
func StatusOf(s api.Cluster, id string) api.Node {
	for _, n := range s.Nodes {
		if n.ID == id {
			return n
		}
	}
	return api.Node{}
}

// AwaitWhole waits until all nodes are live voters.
func (c *Cluster) AwaitWhole() api.Cluster {
	c.t.Helper()
	return c.AwaitStatus("all nodes to be voters", func(s api.Cluster) bool {
		voters := 0
		for _, n := range s.Nodes {
			if n.Suffrage == "voter" && n.Status == "alive" {
				voters++
			}
		}
		return voters == len(c.Nodes)
	})
}

// AwaitSameState waits until all voters have applied the same entries, and fails unless their states are the same.
func (c *Cluster) AwaitSameState() {
	c.t.Helper()
	c.AwaitStatus("all nodes to have applied the same", func(s api.Cluster) bool {
		for _, n := range s.Nodes {
			if n.Suffrage != "voter" || n.AppliedIndex != s.AppliedIndex {
				return false
			}
		}
		for _, n := range s.Nodes {
			if n.Digest != s.Digest {
				c.t.Fatalf("the states differ at one index: %s", describe(s))
			}
		}
		return true
	})
}

func describe(s api.Cluster) string {
	text := fmt.Sprintf("leader %s, term %d, tolerance %d, applied %d %s:", s.Leader, s.Term, s.FailureTolerance, s.AppliedIndex, s.Digest)
	for _, n := range s.Nodes {
		text += fmt.Sprintf(" %s=%s/%s@%d %s", n.ID, n.Status, n.Suffrage, n.AppliedIndex, n.Digest)
	}
	return text
}

// Await calls ask until it returns no error. If that takes too long, the test fails with the last error.
func (c *Cluster) Await(what string, ask func() error) {
	c.t.Helper()
	Eventually(c.t, ReadyWithin, what, ask)
}
