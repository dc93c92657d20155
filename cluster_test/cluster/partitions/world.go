package partitions

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// options has the paths of the programs.
type options struct{ node, quiesce string }

// fault is one case.
type fault struct {
	name string
	play func(*world)
}

// world is the network and the cluster of one case.
type world struct {
	options
	t   harness.T
	net *network
	c   *harness.Cluster
	ips map[*harness.Node]string

	gap        time.Duration // the longest time in which a lock could have been granted and was not
	twoHolders int
}

// start starts three nodes on their own hosts, and returns the leader.
func (w *world) start(o harness.Options) *harness.Node {
	if w.net == nil {
		w.net = newNetwork(w.t)
	}
	o.Prompt, o.Binary = true, w.node
	w.c, w.ips = harness.New(w.t, o), map[*harness.Node]string{}
	expect := map[string]string{}
	for _, n := range w.c.Nodes {
		h := w.net.add()
		n.HTTPAddr, n.PeerAddr = fmt.Sprint(h.ip, ":", httpPort), fmt.Sprint(h.ip, ":", peerPort)
		n.Under, n.Expect = "exec "+strings.Join(h.enter(), " ")+` "$@"`, expect
		w.ips[n], expect[n.ID] = h.ip, n.PeerAddr
	}
	for _, n := range w.c.Nodes {
		n.Start()
	}
	w.c.AwaitReady()
	return w.c.Leader()
}

// kill makes a node's machine fall silent.
func (w *world) kill(n *harness.Node) { w.net.cut(w.ips[n], anyIP) }

// view returns the cluster as one node sees it, without asking the leader.
func (w *world) view(n *harness.Node) (view api.Cluster) {
	ctx, cancel := context.WithTimeout(w.t.Context(), harness.ReadyWithin)
	defer cancel()
	answer, err := w.c.Send(ctx, n, harness.Request{Method: http.MethodGet, Path: "/v1/cluster?consistency=" + api.Stale})
	must(w.t, err)
	must(w.t, answer.Into(&view))
	return view
}

// awaitSuccessor waits until another node leads, and returns it.
func (w *world) awaitSuccessor(former *harness.Node) *harness.Node {
	var leader string
	w.c.Await("another leader than "+former.ID, func() error {
		if leader = w.view(w.c.Others(former)[0]).Leader; leader == "" || leader == former.ID {
			return fmt.Errorf("the leader is %q", leader)
		}
		return nil
	})
	return w.c.Node(leader)
}

// staysFor fails if the leader or its term changes within a time, as a witness sees it.
func (w *world) staysFor(d time.Duration, witness, leader *harness.Node) {
	before := w.view(witness)
	w.rest(d)
	if after := w.view(witness); after.Leader != leader.ID || after.Term != before.Term {
		w.t.Errorf("%s has led in term %d, and now %q leads in term %d", leader.ID, before.Term, after.Leader, after.Term)
	}
}

func (w *world) rest(d time.Duration) { must(w.t, pause.For(w.t.Context(), d)) }

// client returns a client of the SDK with default settings, which tries the given node first.
func (w *world) client(first *harness.Node) *client.Client {
	config := w.c.Config()
	i := slices.Index(config.Addrs, first.HTTPAddr)
	config.Addrs[0], config.Addrs[i] = config.Addrs[i], config.Addrs[0]
	c, err := client.New(config)
	must(w.t, err)
	w.t.Cleanup(c.Close)
	return c
}

// sessionTTL is what instances and the command line use by default.
const sessionTTL = 10 * time.Second

func (w *world) session(first *harness.Node, name string) *client.Session {
	s, err := w.client(first).OpenSession(w.t.Context(), name, sessionTTL)
	must(w.t, err)
	return s
}

// startOn starts the command line on a host.
func (w *world) startOn(h host, args ...string) *harness.Process {
	command := slices.Concat([]string{w.quiesce}, args)
	if h.pid != 0 {
		command = append(h.enter(), command...)
	}
	return harness.Exec(w.t, command[0], filepath.Join(w.t.TempDir(), "log"), w.c.Env(), command[1:]...)
}

// run runs the command line, and fails unless it exits with the code and has printed all the parts.
func (w *world) run(command string, code int, parts ...string) {
	w.ends(w.startOn(host{}, strings.Fields(command)...), code, parts...)
}

func (w *world) ends(p *harness.Process, code int, parts ...string) {
	p.Result(w.t, harness.ReadyWithin).Want(w.t, code, parts...)
}

func must(t harness.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
