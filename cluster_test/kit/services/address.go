package services

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// Address leads new connections to one server, as a DNS name or a load balancer does. Open connections stay where they
// are when it moves.
type Address struct {
	Addr string
	to   atomic.Value
	cut  context.CancelFunc

	delay atomic.Int64 // a time.Duration
	once  atomic.Int64 // a time.Duration
	turn  atomic.Uint64
}

// NewAddress returns an address on loopback that leads to a server until the test ends.
func NewAddress(t harness.T, server string) *Address {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cut := context.WithCancel(t.Context())
	a := &Address{Addr: listener.Addr().String(), cut: cut}
	a.Move(server)
	var all sync.WaitGroup
	all.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			all.Go(func() { a.carry(ctx, conn, &all) })
		}
	})
	t.Cleanup(func() { _ = listener.Close(); all.Wait() })
	return a
}

// Move leads later connections to another server, or to several in turn.
func (a *Address) Move(servers ...string) { a.to.Store(servers) }

// Delay holds back everything that a client sends from now on, as a distant or busy server does.
func (a *Address) Delay(by time.Duration) { a.delay.Store(int64(by)) }

// DelayOnce holds back the next thing that any client sends, as a lost packet does. The other connections go on.
func (a *Address) DelayOnce(by time.Duration) { a.once.Store(int64(by)) }

// delayedWriter waits for the delay of its address before each write.
type delayedWriter struct {
	io.Writer
	address *Address
}

func (w delayedWriter) Write(sent []byte) (int, error) {
	if delay := time.Duration(w.address.delay.Load() + w.address.once.Swap(0)); delay > 0 {
		<-time.After(delay)
	}
	return w.Writer.Write(sent)
}

// Cut ends the open connections, and every later one.
func (a *Address) Cut() { a.cut() }

func (a *Address) carry(ctx context.Context, client net.Conn, all *sync.WaitGroup) {
	defer client.Close()
	if ctx.Err() != nil {
		return
	}
	servers := a.to.Load().([]string)
	server, err := net.Dial("tcp", servers[a.turn.Add(1)%uint64(len(servers))])
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	all.Go(func() { _, _ = io.Copy(delayedWriter{server, a}, client); _ = server.Close() })
	_, _ = io.Copy(client, server)
}
