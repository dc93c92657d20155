package clusterkey

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// ErrNoSharedKey means that the other node has no key in common with this one.
var ErrNoSharedKey = errors.New("the other end has none of this node's cluster keys")

const protocolHTTP = "http/1.1"

// protocolNode is never chosen. Offering it makes the hello of a node differ from the hello of the SDK; see begun.awaitTurn.
const protocolNode = "quiesce-node"

// AcceptNodes returns the TLS configuration for connections from other nodes. It refuses peers that cannot prove to
// have a key of the ring. Sessions are not resumed, because session tickets would look like unread data on idle
// connections.
func AcceptNodes(ring func() Ring) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			k := ring().offered(hello.SupportedProtos)
			if k == nil {
				return nil, ErrNoSharedKey
			}
			cert, err := k.certificateFor(hello)
			if err != nil {
				return nil, err
			}
			return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{k.pin.Protocol()},
				Certificates: []tls.Certificate{*cert}, ClientAuth: tls.RequireAnyClientCert, VerifyConnection: k.verify}, nil
		}}
}

// certificateFor returns the certificate for a connection that a Listener has accepted, and ties the connection to the
// key.
func (k *Key) certificateFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if c, ok := hello.Conn.(*begun); ok {
		c.tie.to(k)
	}
	return k.certificate()
}

func (k *Key) verify(s tls.ConnectionState) error {
	if !k.pin.Matches(s) {
		return ErrNoSharedKey
	}
	return nil
}

// DialNode returns the TLS configuration for connections to other nodes. It offers each key of the ring, and proves to
// have the one that the other node has, too.
func DialNode(ring Ring) *tls.Config {
	var shared *Key
	c := dial(ring, func(k *Key) { shared = k })
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if shared == nil {
			return nil, ErrNoSharedKey
		}
		return shared.certificate()
	}
	return c
}

// DialHTTP returns the TLS configuration for connections to the HTTP port of other nodes.
func DialHTTP(ring Ring) *tls.Config {
	c := dial(ring, func(*Key) {})
	c.NextProtos = append(c.NextProtos, protocolHTTP, protocolNode)
	return c
}

// dial accepts a server that has a key of the ring. It passes that key to found before the server asks for the client's
// certificate.
func dial(ring Ring, found func(*Key)) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true} // the pin is compared instead
	for _, k := range ring {
		c.NextProtos = append(c.NextProtos, k.pin.Protocol())
	}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		for _, k := range ring {
			if k.pin.Matches(s) {
				found(k)
				return nil
			}
		}
		return ErrNoSharedKey
	}
	return c
}

// AcceptHTTP returns the TLS configuration of the HTTP port. A client gets the certificate that own returns if it offers
// no pin and calls the node by a name in that certificate, or if it sends neither a name nor a protocol. All others get the
// cluster's. own may be nil. Sessions are not resumed, because a session would outlive its key.
func AcceptHTTP(ring func() Ring, own func() (*tls.Certificate, error)) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{protocolHTTP}, SessionTicketsDisabled: true,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			keys := ring()
			if k := keys.offered(hello.SupportedProtos); k != nil {
				return k.certificateFor(hello)
			}
			if own != nil {
				cert, err := own()
				if err != nil || meantFor(cert.Leaf, hello, keys[0].hosts) {
					return cert, err
				}
			}
			return keys[0].certificateFor(hello)
		}}
}

// meantFor reports whether a certificate has the name by which a client calls a node with these hosts.
func meantFor(cert *x509.Certificate, hello *tls.ClientHelloInfo, hosts []string) bool {
	has := func(host string) bool { return cert.VerifyHostname(host) == nil }
	if hello.ServerName != "" {
		return has(hello.ServerName)
	}
	// A load balancer sends neither a name nor a protocol by default, and checks the certificate against a name of its own.
	if len(hello.SupportedProtos) == 0 {
		return true
	}
	// A client that calls an IP address sends no name, so the address at which it has arrived stands in for one.
	arrived, _, _ := net.SplitHostPort(hello.Conn.LocalAddr().String())
	if has(arrived) || slices.Contains(hosts, arrived) {
		return has(arrived)
	}
	// The address was translated on the way, as for a container. The client has probably called one of the node's own.
	return slices.ContainsFunc(hosts, func(host string) bool {
		ip := net.ParseIP(host)
		return ip != nil && !ip.IsLoopback() && has(host)
	})
}

// Listener accepts TLS connections, and also plain ones if Plain returns true. It decides by the first byte, so the
// client must send first.
type Listener struct {
	net.Listener
	TLS    *tls.Config
	Plain  bool
	Answer []byte // sent to a plain connection that is refused
	Turns  Turns  // nil: handshakes do not wait
}

// Accept returns before anything is read, so that its caller can set a time limit.
func (l *Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: raw, of: l, tie: tie{socket: raw}}, nil
}

// conn is a connection that is found to be TLS or plain at the first read or write.
type conn struct {
	net.Conn // without TLS
	of       *Listener
	tie      tie

	once  sync.Once
	inner net.Conn
	err   error

	mu     sync.Mutex
	secure *tls.Conn // for Close
}

var errPlain = errors.New("a plain connection where TLS is needed")

const recordHandshake = 0x16 // first byte of every TLS connection

func (c *conn) open() (net.Conn, error) {
	c.once.Do(func() {
		var first [1]byte
		if _, c.err = c.Conn.Read(first[:]); c.err != nil {
			return
		}
		socket := &begun{Conn: c.Conn, first: first[:], tie: &c.tie}
		c.inner = socket
		switch {
		case first[0] == recordHandshake:
			c.inner, c.err = c.shakeHands(socket)
		case !c.of.Plain:
			_, _ = c.Conn.Write(c.of.Answer)
			c.err = errPlain
		}
	})
	return c.inner, c.err
}

func (c *conn) shakeHands(socket *begun) (net.Conn, error) {
	if c.of.Turns != nil {
		if err := socket.awaitTurn(c.of.Turns); err != nil {
			return nil, err
		}
		defer socket.endTurn()
	}
	secure := tls.Server(socket, c.of.TLS)
	c.mu.Lock()
	c.secure = secure
	c.mu.Unlock()
	return secure, secure.Handshake()
}

func (c *conn) Read(b []byte) (int, error) {
	inner, err := c.open()
	if err != nil {
		return 0, err
	}
	return inner.Read(b)
}

func (c *conn) Write(b []byte) (int, error) {
	inner, err := c.open()
	if err != nil {
		return 0, err
	}
	return inner.Write(b)
}

func (c *conn) Close() error {
	c.tie.release()
	c.mu.Lock()
	secure := c.secure
	c.mu.Unlock()
	if secure != nil {
		return secure.Close()
	}
	return c.Conn.Close()
}

// begun is a connection whose first bytes were read ahead.
type begun struct {
	net.Conn
	first []byte
	tie   *tie
	turn  atomic.Pointer[Turns] // set while its handshake computes
}

func (c *begun) Read(b []byte) (int, error) {
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		if len(c.first) == 0 {
			c.first = nil // frees the hello
		}
		return n, nil
	}
	c.endTurn()
	return c.Conn.Read(b)
}

// Dialer connects to other nodes. Without a key its connections are plain. With Plain, they are also plain if the other
// node has no TLS.
type Dialer struct {
	Ring  func() Ring // nil: no key
	Plain bool
	Dial  func(ctx context.Context, addr string) (net.Conn, error) // nil: TCP
	HTTP  bool                                                     // connects to the HTTP port
}

// Connect returns a connection to a node that has proved to have a shared key, or a plain one.
func (d Dialer) Connect(ctx context.Context, addr string) (net.Conn, error) {
	raw, err := d.raw(ctx, addr)
	if err != nil || d.Ring == nil {
		return raw, err
	}
	ring := d.Ring()
	config := DialNode(ring)
	if d.HTTP {
		config = DialHTTP(ring)
	}
	secure := tls.Client(raw, config)
	err = secure.HandshakeContext(ctx)
	if err == nil {
		return tied(secure, ring), nil
	}
	_ = raw.Close()
	if refusedByTLS(err) {
		err = fmt.Errorf("%w: %w", ErrNoSharedKey, err)
	}
	if !d.Plain || ctx.Err() != nil || errors.Is(err, ErrNoSharedKey) {
		return nil, err
	}
	return d.raw(ctx, addr)
}

func (d Dialer) raw(ctx context.Context, addr string) (net.Conn, error) {
	if d.Dial != nil {
		return d.Dial(ctx, addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// refusedByTLS reports whether the other side uses TLS and refused the connection.
func refusedByTLS(err error) bool {
	var alert *net.OpError // tls.AlertError is only for QUIC
	return errors.As(err, &alert) && alert.Op == "remote error"
}

// Hosts returns the hosts of addresses without duplicates, and the names by which a node is reached from its own
// machine.
func Hosts(addrs ...string) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, addr := range addrs {
		if host, _, err := net.SplitHostPort(addr); err == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
