package clusterkey

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// tie closes a socket when the key that its connection was proved with is removed.
type tie struct {
	socket net.Conn

	mu       sync.Mutex
	stop     func() bool // nil until a key is known
	released bool
}

// to ties the socket to a key. If the key was removed during the handshake, the socket is closed at once.
func (t *tie) to(k *Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.released && t.stop == nil {
		t.stop = context.AfterFunc(k.inForce, func() { _ = t.socket.Close() })
	}
}

// release makes the key forget a socket that its owner closes.
func (t *tie) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.released = true
	if t.stop != nil {
		t.stop()
	}
}

// dialed is a connection to another node.
type dialed struct {
	*tls.Conn
	key *Key // that both nodes have
	tie tie
}

// tied ties a connection to the key of the ring that the other node has proved to have.
func tied(secure *tls.Conn, ring Ring) net.Conn {
	c := &dialed{Conn: secure, tie: tie{socket: secure.NetConn()}}
	for _, k := range ring {
		if k.pin.Matches(secure.ConnectionState()) {
			c.key = k
			c.tie.to(k)
		}
	}
	return c
}

// Authorization returns the header by which a request on this connection proves to come from a node. It tells the
// other node nothing that it does not know.
func (c *dialed) Authorization() string { return c.key.Admin().Header() }

func (c *dialed) Close() error {
	c.tie.release()
	return c.Conn.Close()
}
