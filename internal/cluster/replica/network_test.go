package replica_test

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// network connects the nodes of a test. It can cut a node off, and can hold back traffic.
type network struct {
	mu    sync.Mutex
	cut   map[string]bool          // addresses of nodes that are cut off
	held  map[string]chan struct{} // by address: holds back the answers that the node gets
	deaf  map[string]chan struct{} // by address: holds back the requests to the node
	mute  map[string]chan struct{} // by address: holds back the requests of the node
	kept  map[string]int           // by address: the number of connections on which an answer is held back now
	conns map[*conn]struct{}
}

func newNetwork() *network {
	return &network{
		cut: map[string]bool{}, conns: map[*conn]struct{}{}, kept: map[string]int{},
		held: map[string]chan struct{}{}, deaf: map[string]chan struct{}{}, mute: map[string]chan struct{}{},
	}
}

type conn struct {
	net.Conn
	net      *network
	from, to string
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.net.count(c.from, 1)
	c.net.await(c.net.held, c.from)
	c.net.count(c.from, -1)
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	c.net.await(c.net.deaf, c.to)
	c.net.await(c.net.mute, c.from)
	return c.Conn.Write(b)
}

func (n *network) count(addr string, by int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.kept[addr] += by
}

// unanswered returns the number of connections on which an answer to the node at addr is held back.
func (n *network) unanswered(addr string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.kept[addr]
}

// await waits while kept holds back traffic for the node at addr.
func (n *network) await(kept map[string]chan struct{}, addr string) {
	n.mu.Lock()
	held := kept[addr]
	n.mu.Unlock()
	if held != nil {
		<-held
	}
}

// dialer returns the Dial function of the node at the address from.
func (n *network) dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		n.mu.Lock()
		cut := n.cut[from] || n.cut[to]
		n.mu.Unlock()
		if cut {
			return nil, errors.New("cut off")
		}
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", to)
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: raw, net: n, from: from, to: to}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.cut[from] || n.cut[to] { // during the dial
			return nil, errors.Join(errors.New("cut off"), raw.Close())
		}
		n.conns[c] = struct{}{}
		return c, nil
	}
}

func (n *network) isolate(addr string) {
	n.mu.Lock()
	n.cut[addr] = true
	var broken []*conn
	for c := range n.conns {
		if c.from == addr || c.to == addr {
			broken = append(broken, c)
		}
	}
	n.mu.Unlock()
	for _, c := range broken {
		_ = c.Close()
	}
}

func (n *network) heal(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cut, addr)
}

// Until the returned function is called, hold holds back the answers to the requests of the node at addr, deafen the
// requests to it, and silence its own requests.
func (n *network) hold(addr string) (release func())    { return n.keep(n.held, addr) }
func (n *network) deafen(addr string) (release func())  { return n.keep(n.deaf, addr) }
func (n *network) silence(addr string) (release func()) { return n.keep(n.mute, addr) }

func (n *network) keep(kept map[string]chan struct{}, addr string) (release func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	held := make(chan struct{})
	kept[addr] = held
	return sync.OnceFunc(func() {
		n.mu.Lock()
		delete(kept, addr)
		n.mu.Unlock()
		close(held)
	})
}

func (n *network) tune(cfg *replica.Config) { cfg.Dial = n.dialer(cfg.PeerAddr) }
