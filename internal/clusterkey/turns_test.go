package clusterkey

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestTurns_HandshakesUseHalfTheProcessorsAndTheirQueueIsLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		turns, computed := newTurns(4), make(chan struct{})
		var admitted, refused atomic.Int64
		for range 2 + 2*waitingPerTurn + 1 {
			go func() {
				socket, _ := net.Pipe()
				c := &begun{Conn: socket}
				if _, err := turns.await(&tls.ClientHelloInfo{Conn: c}); err != nil {
					refused.Add(1)
					return
				}
				admitted.Add(1)
				<-computed
				_ = c.Close()
			}()
			synctest.Wait()
		}
		if admitted.Load() != 2 || refused.Load() != 1 {
			t.Errorf("%d compute and %d were refused, want 2 and 1", admitted.Load(), refused.Load())
		}
		close(computed)
		if synctest.Wait(); admitted.Load() != 2+2*waitingPerTurn {
			t.Errorf("only %d had their turn", admitted.Load())
		}
	})
}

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

func TestTurns_SlowClientHoldsNone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := Ring{newKey(t)}
		accept := AcceptHTTP(ringOf(ring), nil)
		accept.GetConfigForClient = newTurns(1).await
		near, far := net.Pipe()
		go func() { _ = tls.Client(deaf{near, t}, DialHTTP(ring)).Handshake() }()
		go func() { _, _ = (&conn{Conn: far, of: &Listener{TLS: accept}}).Read(make([]byte, 1)) }()
		synctest.Wait()
		if !echoes(echoing(t, Dialer{Ring: ringOf(ring), HTTP: true}, accept)) {
			t.Error("the next client is not served")
		}
	})
}
