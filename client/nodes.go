package client

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	addrsMax = 64
	// avoidFor is how long the client ignores a leader's address that has failed. If the address did not answer at all,
	// it is also the time between two probes.
	avoidFor = 5 * time.Second
	// justHeard is less than a cluster needs to replace its leader.
	justHeard = 300 * time.Millisecond
)

// nodes selects the node for the next request: the leader if an answer named it, otherwise the configured addresses in
// turn. It passes over suspects, and has them probed on the side.
type nodes struct {
	scheme string
	secure bool // a token with a pin: nothing is sent without TLS, even to an http address

	startProbe func(*node) // must not block

	mu         sync.Mutex
	addrs      []string
	turn       int
	leader     string
	avoid      string
	avoidUntil time.Time
	known      map[string]*node // by address
	waits      int              // at all nodes
	direct     bool             // a configured address has been named as the leader, so the addresses are nodes and not load balancers
	balancer   balancer
	closed     bool

	reconnected time.Time // when the idle connections were last closed
}

// node is what the client knows about an address. nodes.mu guards its fields.
type node struct {
	addr string
	// suspect means that the address has not answered since its last failure. An address that only an answer has named
	// begins as a suspect, because a router may expose the configured addresses alone.
	suspect bool
	heard   time.Time // of the last sign of life
	probing bool
	probed  time.Time // when the last probe ended
	waits   map[*wait]struct{}
}

func newNodes(addrs []string, secure bool) (*nodes, error) {
	if len(addrs) == 0 || len(addrs) > addrsMax {
		return nil, fmt.Errorf("client: between 1 and %d addresses of nodes are needed, got %d", addrsMax, len(addrs))
	}
	n := &nodes{secure: secure, known: map[string]*node{}}
	for _, addr := range addrs {
		base, err := n.parseBase(addr)
		if err != nil {
			return nil, fmt.Errorf("client: address %q: %w", addr, err)
		}
		n.addrs = append(n.addrs, base.String())
		n.scheme = base.Scheme
	}
	return n, nil
}

// parseBase accepts host:port and http(s)://host:port.
func (n *nodes) parseBase(addr string) (*url.URL, error) {
	addr = strings.TrimRight(strings.TrimSpace(addr), "/")
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}
	base, err := url.Parse(addr)
	switch {
	case err != nil:
		return nil, err
	case base.Scheme != "http" && base.Scheme != "https":
		return nil, errors.New("the scheme must be http or https")
	case base.Host == "" || base.Path != "" || base.RawQuery != "" || base.User != nil:
		return nil, errors.New("expected host:port or http(s)://host:port")
	}
	if n.secure {
		base.Scheme = "https"
	}
	return base, nil
}

// count returns the number of configured addresses.
func (n *nodes) count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.addrs)
}

func (n *nodes) leads(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader == addr
}

// close prevents later probes, so that Client.Close can wait for the goroutines.
func (n *nodes) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
}

// pick returns the address for the next request. If all addresses are suspects, they take turns.
func (n *nodes) pick() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != "" {
		return n.leader
	}
	inTurn := func(i int) *node { return n.nodeLocked(n.addrs[(n.turn+i)%len(n.addrs)]) }
	for i := range n.addrs {
		at := inTurn(i)
		if at.suspect {
			continue
		}
		for passed := range i {
			n.probeLocked(inTurn(passed), probeEvery)
		}
		n.turn += i
		return at.addr
	}
	return inTurn(0).addr
}

// heard notes a sign of life.
func (n *nodes) heard(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := n.nodeLocked(addr)
	at.suspect, at.heard = false, time.Now()
}

// suspect switches to another node, and keeps requests from this one until it answers again.
func (n *nodes) suspect(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodeLocked(addr).suspect = true
	n.leaveLocked(addr)
}

// failed switches to another node. If many calls fail on one node together, only the first of them switches.
func (n *nodes) failed(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leaveLocked(addr)
}

// broken notes that a stream from a node has ended.
func (n *nodes) broken(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.doubtLeaderLocked(addr)
}

// doubtLeaderLocked makes a suspect of the leader after a failure at another address, unless the leader has just been
// heard. That address may only have forwarded the request to a dead leader, and the next attempt would wait for it again.
func (n *nodes) doubtLeaderLocked(failed string) {
	if n.leader == "" || n.leader == failed {
		return
	}
	if at := n.nodeLocked(n.leader); time.Since(at.heard) > justHeard {
		at.suspect, n.leader = true, ""
	}
}

func (n *nodes) leaveLocked(addr string) {
	n.doubtLeaderLocked(addr)
	if n.leader == addr {
		n.leader, n.avoid, n.avoidUntil = "", addr, time.Now().Add(avoidFor)
	}
	if n.addrs[n.turn%len(n.addrs)] == addr {
		n.turn++
	}
}

// learn stores the leader that an answer named. It ignores an address with another scheme, which could make the client
// send credentials without TLS.
func (n *nodes) learn(leader string) {
	if leader == "" || n.leads(leader) {
		return
	}
	base, err := n.parseBase(leader)
	if err != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.balancer.hidesLeader = !slices.Contains(n.addrs, base.String())
	if base.Scheme != n.scheme || n.avoid == base.String() && time.Now().Before(n.avoidUntil) {
		return
	}
	at := n.nodeLocked(base.String())
	if at.suspect {
		n.probeLocked(at, avoidFor)
		return
	}
	n.leader = at.addr
	n.direct = n.direct || slices.Contains(n.addrs, at.addr)
}

// nodeLocked returns what is known about an address. If answers have named many addresses, it forgets the unused ones.
func (n *nodes) nodeLocked(addr string) *node {
	if at := n.known[addr]; at != nil {
		return at
	}
	if len(n.known) >= 2*addrsMax {
		maps.DeleteFunc(n.known, func(_ string, at *node) bool { return len(at.waits) == 0 && !at.probing })
	}
	at := &node{addr: addr, suspect: !slices.Contains(n.addrs, addr), waits: map[*wait]struct{}{}}
	n.known[addr] = at
	return at
}

// hasOtherLocked reports whether the client has somewhere else to go than to this address.
func (n *nodes) hasOtherLocked(addr string) bool {
	return slices.ContainsFunc(n.addrs, func(other string) bool { return other != addr })
}
