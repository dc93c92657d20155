package trunk

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"time"
)

// ErrBroken means that the connection ended before the answer came.
var ErrBroken = errors.New("trunk: the connection has ended")

// Client is the end that calls. It is safe for concurrent use.
type Client struct {
	out *sender

	mu      sync.Mutex
	last    uint64
	calls   map[uint64]chan []byte // nil after Run
	pinged  time.Time
	awaited bool // nothing was read since the last ping
}

// NewClient returns a client whose calls are answered while Run runs.
func NewClient(conn net.Conn) *Client {
	return &Client{out: newSender(conn), calls: map[uint64]chan []byte{}}
}

// Run carries calls until the connection or ctx ends, and returns why the connection ended.
func (c *Client) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cancel()
	writing.Go(func() { c.out.run(ctx.Done()) })
	err := readFrames(c.out.conn, c.answered)
	c.mu.Lock()
	calls := c.calls
	c.calls = nil
	c.mu.Unlock()
	for id, answer := range calls {
		if close(answer); id%yieldEvery == 0 {
			runtime.Gosched()
		}
	}
	return err
}

// Call sends a request, which must not be empty, and returns its answer. If ctx ends first, so does the context of the
// handler.
func (c *Client) Call(ctx context.Context, request []byte) ([]byte, error) {
	id, answer := c.begin()
	if answer == nil {
		return nil, ErrBroken
	}
	c.out.send(id, request)
	select {
	case b, ok := <-answer:
		if !ok {
			return nil, ErrBroken
		}
		return b, nil
	case <-ctx.Done():
		c.mu.Lock()
		delete(c.calls, id)
		c.mu.Unlock()
		c.out.send(id, nil)
		return nil, context.Cause(ctx)
	}
}

// begin numbers a call, and pings if it is time for that: an answer may take long, so its absence proves nothing.
func (c *Client) begin() (uint64, chan []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls == nil {
		return 0, nil
	}
	if now := time.Now(); !c.awaited && now.Sub(c.pinged) >= pingEvery {
		c.pinged, c.awaited = now, true
		_ = c.out.conn.SetReadDeadline(now.Add(silenceMax))
		c.out.send(ping, nil)
	}
	c.last++
	c.calls[c.last] = make(chan []byte, 1)
	return c.last, c.calls[c.last]
}

func (c *Client) answered(id uint64, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if answer, waits := c.calls[id]; waits {
		answer <- payload
		delete(c.calls, id)
	}
	if !c.awaited {
		return nil
	}
	c.awaited = false
	return c.out.conn.SetReadDeadline(time.Time{})
}
