package clusterkey

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
)

// waitingPerTurn limits the handshakes that wait for one processor to the work of a second or two. Clients do not wait
// longer.
const waitingPerTurn = 2_048

var errCrowded = errors.New("too many handshakes are waiting")

// turns lets the handshakes of clients compute on half of the processors, in the order of their arrival. Go runs
// goroutines in turn, so a thousand handshakes at once would delay every heartbeat of Raft by all of them.
//
// A turn begins when the client's hello has been read, and ends before the answer is written. So a slow client holds
// none.
type turns struct {
	taken   chan struct{}
	waiting atomic.Int64
}

func newTurns(processors int) *turns { return &turns{taken: make(chan struct{}, max(1, processors/2))} }

// await is the GetConfigForClient of a tls.Config.
func (t *turns) await(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	c, ok := hello.Conn.(*begun)
	if !ok {
		return nil, nil
	}
	defer t.waiting.Add(-1)
	if t.waiting.Add(1) > int64(cap(t.taken)*waitingPerTurn) {
		_ = c.Close() // without an alert, which would look like a refusal of the key
		return nil, errCrowded
	}
	t.taken <- struct{}{}
	c.turn.Store(t)
	return nil, nil
}

// endTurn ends the connection's turn, if it has one.
func (c *begun) endTurn() {
	if t := c.turn.Swap(nil); t != nil {
		<-t.taken
	}
}

func (c *begun) Write(b []byte) (int, error) {
	c.endTurn()
	return c.Conn.Write(b)
}

func (c *begun) Close() error {
	c.endTurn()
	return c.Conn.Close()
}
