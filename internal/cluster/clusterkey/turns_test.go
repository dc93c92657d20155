package clusterkey

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// deaf is the connection of a client that reads nothing until the test ends.
type deaf struct {
	net.Conn
	t *testing.T
}

func (c deaf) Read([]byte) (int, error) {
	<-c.t.Context().Done()
	_ = c.Close()
	return 0, net.ErrClosed
}

// heldTurns lets a handshake go on when the test sends to proceed.
type heldTurns struct {
	kinds   chan int
	proceed chan struct{}
	held    atomic.Int64
	gone    atomic.Pointer[func() bool]
}

func newHeldTurns() *heldTurns {
	return &heldTurns{kinds: make(chan int, 8), proceed: make(chan struct{})}
}

func (h *heldTurns) Begin(kind int, gone func() bool) error {
	h.gone.Store(&gone)
	h.kinds <- kind
	<-h.proceed
	h.held.Add(1)
	return nil
}

func (h *heldTurns) End() { h.held.Add(-1) }

// firstByte accepts a connection, and reports whether a byte arrives on it.
func firstByte(socket net.Conn, ring Ring, turns Turns) <-chan error {
	read := make(chan error, 1)
	go func() {
		defer socket.Close()
		_, err := (&conn{Conn: socket, of: &Listener{TLS: AcceptHTTP(ringOf(ring), nil), Turns: turns}}).Read(make([]byte, 1))
		read <- err
	}()
	return read
}

func TestTurns_SlowClientHoldsNone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring, turns := Ring{newKey(t)}, newHeldTurns()
		close(turns.proceed)
		near, far := net.Pipe()
		go func() { _ = tls.Client(deaf{near, t}, DialHTTP(ring)).Handshake() }()
		firstByte(far, ring, turns)
		half, other := net.Pipe()
		defer half.Close()
		firstByte(other, ring, turns)
		_, _ = half.Write([]byte{recordHandshake, 3, 1, 1, 0, 1})
		if synctest.Wait(); len(turns.kinds) != 1 || turns.held.Load() != 0 {
			t.Errorf("%d turns were asked for and %d are held, want 1 and 0", len(turns.kinds), turns.held.Load())
		}
	})
}

func TestTurns_WaitDoesNotUseUpTheDeadlineAndNodesAreTheirOwnKind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring, turns := Ring{newKey(t)}, newHeldTurns()
		var kinds []int
		for _, config := range []*tls.Config{ring[0].Pin().TLS(), ring[0].Pin().TLS(), DialHTTP(ring), {InsecureSkipVerify: true}} {
			near, far := net.Pipe()
			_ = far.SetReadDeadline(time.Now().Add(5 * time.Second))
			go func() { _, _ = tls.Client(near, config).Write([]byte("G")) }()
			read := firstByte(far, ring, turns)
			kinds = append(kinds, <-turns.kinds)
			time.Sleep(8 * time.Second)
			turns.proceed <- struct{}{}
			if err := <-read; err != nil {
				t.Error(err)
			}
		}
		if kinds[0] != kinds[1] || kinds[2] == kinds[0] || kinds[3] == kinds[0] {
			t.Errorf("two SDKs, a node and a health check have the kinds %v", kinds)
		}
	})
}

func TestTurns_NoticeAClientThatHasGone(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	ring, turns := Ring{newKey(t)}, newHeldTurns()
	defer close(turns.proceed)
	go func() { _ = tls.Client(near, DialHTTP(ring)).Handshake() }()
	firstByte(far, ring, turns)
	<-turns.kinds
	gone := *turns.gone.Load()
	if gone() {
		t.Error("a waiting client counts as gone")
	}
	_ = near.Close()
	_, _ = far.Read(make([]byte, 1)) // returns when the end has arrived
	if !gone() {
		t.Error("a closed connection counts as waiting")
	}
}
