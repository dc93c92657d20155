package locks_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

// goesOnWithin is how soon a client with default settings has left a dead node.
const goesOnWithin = 5 * time.Second

// network serves one cluster under several node names. A dead node drops everything, without a reset. The name "lb" is
// a load balancer: it keeps each connection at its node, and opens new ones to the first node that is alive.
type network struct {
	cluster *quiescetest.Cluster
	old     bool // streams have no heartbeat, as those of earlier releases

	mu       sync.Mutex
	leader   string
	dead     map[string]bool
	hidden   bool     // only the balancer can be reached
	idle     []string // the nodes of the idle connections to the balancer
	requests []string // host and path
}

func newNetwork() *network {
	return &network{cluster: quiescetest.New(), leader: "n1", dead: map[string]bool{}}
}

// set changes the leader and the dead nodes.
func (n *network) set(leader string, dead ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader = leader
	clear(n.dead)
	for _, node := range dead {
		n.dead[node] = true
	}
}

func (n *network) isDead(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return node == "" || n.dead[node]
}

// route returns the node that receives a request, or "" if there is none.
func (n *network) route(r *http.Request) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests = append(n.requests, r.URL.Host+r.URL.Path)
	switch {
	case r.URL.Host != "lb" && n.hidden:
		return ""
	case r.URL.Host != "lb":
		return r.URL.Host
	case len(n.idle) > 0:
		node := n.idle[0]
		n.idle = n.idle[1:]
		return node
	case n.dead["n1"]:
		return "n2"
	}
	return "n1"
}

func (n *network) count(prefix string) (requests int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.requests {
		if strings.HasPrefix(r, prefix) {
			requests++
		}
	}
	return requests
}

func (n *network) CloseIdleConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.idle = nil
}

func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	node := n.route(r)
	if n.isDead(node) {
		return nil, silence(r.Context())
	}
	response, err := n.cluster.HTTPClient().Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if n.isDead(node) {
		return nil, errors.Join(response.Body.Close(), silence(r.Context()))
	}
	if n.old {
		response.Header.Del("Quiesce-Heartbeat-Ms")
	}
	response.Body = &carried{ReadCloser: response.Body, ctx: r.Context(), network: n, node: node}
	n.mu.Lock()
	defer n.mu.Unlock()
	response.Header.Set(api.HeaderLeader, "http://"+n.leader)
	if r.URL.Host == "lb" && r.Method == http.MethodPost {
		n.idle = append(n.idle, node)
	}
	return response, nil
}

func silence(ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// carried is a body that stops arriving when its node dies.
type carried struct {
	io.ReadCloser
	ctx     context.Context
	network *network
	node    string
}

func (c *carried) Read(p []byte) (int, error) {
	for {
		n, err := c.ReadCloser.Read(p)
		if c.network.isDead(c.node) {
			return 0, silence(c.ctx)
		}
		if !c.network.old || err != nil || string(p[:n]) != ": alive\n\n" {
			return n, err
		}
	}
}

func (n *network) client(t *testing.T, addrs ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: addrs, HTTPClient: &http.Client{Transport: n}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// quietSession opens a session whose keepalives are too rare to find a dead node.
func quietSession(t *testing.T, c *client.Client) *client.Session {
	t.Helper()
	s, err := c.OpenSession(t.Context(), "quiet", 10*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// outage is a way in which a client loses the node n1.
type outage struct {
	addrs         []string
	before, after string // the leader
	hidden, old   bool
}

var outages = map[string]outage{
	"the leader dies":                  {addrs: []string{"n1", "n2", "n3"}, before: "n1", after: "n2"},
	"an old leader dies":               {addrs: []string{"n1", "n2", "n3"}, before: "n1", after: "n2", old: true},
	"only the client loses the leader": {addrs: []string{"n1", "n2", "n3"}, before: "n1", after: "n1"},
	"a follower dies":                  {addrs: []string{"n1", "n2"}, before: "n3", after: "n3"},
	"one address, the leader dies":     {addrs: []string{"lb"}, before: "n1", after: "n2"},
	"balancer only, the leader dies":   {addrs: []string{"lb"}, before: "n1", after: "n2", hidden: true},
	"balancer only, a follower dies":   {addrs: []string{"lb"}, before: "n3", after: "n3", hidden: true},
}

// duringOutages runs a test for each outage. prepare starts what is to go on. The returned function is called when the
// node has died, and must return within goesOnWithin.
func duringOutages(t *testing.T, prepare func(t *testing.T, cluster *quiescetest.Cluster, c *client.Client) (goOn func())) {
	t.Parallel()
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, lived := range []time.Duration{time.Millisecond, 10 * time.Second, 10700 * time.Millisecond} {
				synctest.Test(t, func(t *testing.T) {
					n := newNetwork()
					n.hidden, n.old = o.hidden, o.old
					n.set(o.before)
					goOn := prepare(t, n.cluster, n.client(t, o.addrs...))
					alone(t, lived)
					n.set(o.after, "n1")
					died := time.Now()
					goOn()
					if took := time.Since(died); took > goesOnWithin {
						t.Errorf("went on %v after a node died that had served for %v", took, lived)
					}
				})
			}
		})
	}
}

// holdElsewhere takes a lock with a client that no outage affects.
func holdElsewhere(t *testing.T, cluster *quiescetest.Cluster, name string) (unlock func()) {
	t.Helper()
	s, end := openSession(t, cluster)
	if _, err := s.Lock(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	return end
}

func TestDeadNode_WaiterGetsItsLock(t *testing.T) {
	duringOutages(t, func(t *testing.T, cluster *quiescetest.Cluster, c *client.Client) func() {
		unlock, s := holdElsewhere(t, cluster, "a"), quietSession(t, c)
		got := make(chan error)
		go func() {
			_, err := s.Election("a").Campaign(t.Context(), "me")
			got <- err
		}()
		return func() {
			unlock()
			if err := <-got; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestDeadNode_ObserverSeesTheNextChange(t *testing.T) {
	duringOutages(t, func(t *testing.T, cluster *quiescetest.Cluster, c *client.Client) func() {
		resign := holdElsewhere(t, cluster, "a")
		seen := make(chan error)
		go func() {
			for leader, err := range c.Observe(t.Context(), "a") {
				if err != nil || leader.Session == "" {
					seen <- err
					return
				}
			}
		}()
		return func() {
			resign()
			if err := <-seen; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestDeadNode_StreamOfEventsEndsWithAnError(t *testing.T) {
	duringOutages(t, func(t *testing.T, _ *quiescetest.Cluster, c *client.Client) func() {
		response, err := c.Stream(t.Context(), http.MethodGet, "/v1/elections/observe?name=a", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() {
			defer response.Body.Close()
			_, err := io.Copy(io.Discard, response.Body)
			ended <- err
		}()
		return func() {
			if len(ended) > 0 {
				t.Error("the stream ended while its node was alive")
			}
			select {
			case err := <-ended:
				if err == nil {
					t.Error("the stream looks complete")
				}
			case <-time.After(time.Minute):
			}
		}
	})
}

func TestDeadNode_WaitEventSeesTheDelivery(t *testing.T) {
	duringOutages(t, func(t *testing.T, cluster *quiescetest.Cluster, c *client.Client) func() {
		if err := cluster.PutMapping("orders"); err != nil {
			t.Fatal(err)
		}
		tokens, err := c.Enqueue(t.Context(), "orders", 7)
		if err != nil {
			t.Fatal(err)
		}
		delivered := make(chan error)
		go func() { delivered <- c.WaitEvent(t.Context(), "orders", 7, tokens[0]) }()
		return func() {
			if err := cluster.Deliver("orders", "7"); err != nil {
				t.Fatal(err)
			}
			if err := <-delivered; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestDeadNode_ManyWaitersAskRarelyAndMoveTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const waiters = 500
		n := newNetwork()
		unlock, s := holdElsewhere(t, n.cluster, "a"), quietSession(t, n.client(t, "n1", "n2"))
		var waiting sync.WaitGroup
		for range waiters {
			waiting.Go(func() {
				if _, err := s.RWLock("a").RLock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		alone(t, time.Minute)
		if asked := n.count("n1/v1/locks/acquire"); asked > 10*waiters {
			t.Errorf("%d waiters sent %d requests in a minute", waiters, asked)
		}
		n.set("n2", "n1")
		died := time.Now()
		unlock()
		waiting.Wait()
		if took := time.Since(died); took > goesOnWithin {
			t.Errorf("the last waiter got the lock after %v", took)
		}
	})
}

func TestDeadNode_IsProbedWithoutDelayingCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		c := n.client(t, "n1", "n2", "n3")
		call := func() time.Duration {
			began := time.Now()
			if _, err := c.Leader(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			defer alone(t, 500*time.Millisecond)
			return time.Since(began)
		}
		call()
		n.set("n1", "n1")
		call()
		for i := range 60 {
			if i == 30 { // both other nodes refuse once, as during an election
				n.cluster.FailNext(2, api.CodeNoLeader, "/v1/elections")
			}
			if took := call(); took > 500*time.Millisecond {
				t.Fatalf("call %d took %v", i, took)
			}
		}
		n.set("n1")
		before := n.count("n1/v1/")
		for range 20 {
			call()
		}
		if n.count("n1/v1/") == before {
			t.Error("the client does not return to a leader that answers again")
		}
	})
}

func TestStream_SlowReaderIsNotTakenForADeadNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		response, err := n.client(t, "n1", "n2").Stream(t.Context(), http.MethodGet, "/v1/elections/observe?name=a", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		alone(t, time.Minute)
		defer holdElsewhere(t, n.cluster, "a")()
		holder, _ := n.cluster.Holder("a")
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() {
			if strings.Contains(lines.Text(), fmt.Sprintf("%q", holder)) {
				return
			}
		}
		t.Errorf("the stream ended: %v", lines.Err())
	})
}
