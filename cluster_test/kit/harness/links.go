package harness

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// link puts links between the other nodes and this one. Clients, including the tests, connect to the node directly, so
// that a stalled link only affects connections between nodes.
func (c *Cluster) link(n *Node) {
	c.t.Helper()
	n.told.http, n.told.peer = FreeAddr(c.t), FreeAddr(c.t)
	if err := errors.Join(c.forward(n, n.told.http, n.HTTPAddr, true), c.forward(n, n.told.peer, n.PeerAddr, false)); err != nil {
		c.t.Fatal(err)
	}
}

// forward accepts connections at the address told, and forwards them to the node's own address. If there is a cluster
// key, both connections use it.
func (c *Cluster) forward(n *Node, told, own string, http bool) error {
	listener, err := net.Listen("tcp", told)
	if err != nil {
		return fmt.Errorf("the link to %s: %w", n.ID, err)
	}
	to := clusterkey.Dialer{HTTP: http}
	if c.key != "" {
		ring, err := clusterkey.ParseRing([]byte(c.key), clusterkey.Hosts())
		if err != nil {
			return err
		}
		to.Ring = func() clusterkey.Ring { return ring }
		accept := clusterkey.AcceptNodes(to.Ring)
		if http {
			accept = clusterkey.AcceptHTTP(to.Ring, nil)
		}
		listener = &clusterkey.Listener{Listener: listener, TLS: accept}
	}
	return c.Links.Forward(n.ID, listener, func(ctx context.Context) (net.Conn, error) { return to.Connect(ctx, own) })
}

// addresses returns the address settings of the node's configuration file.
func (n *Node) addresses() string {
	if n.told.http == "" {
		return fmt.Sprintf("http_addr: %q\npeer_addr: %q\n", n.HTTPAddr, n.PeerAddr)
	}
	return fmt.Sprintf("http_addr: %q\npeer_addr: %q\nhttp_listen: %q\npeer_listen: %q\n", n.told.http, n.told.peer, n.HTTPAddr, n.PeerAddr)
}

func (n *Node) toldPeer() string {
	if n.told.peer == "" {
		return n.PeerAddr
	}
	return n.told.peer
}
