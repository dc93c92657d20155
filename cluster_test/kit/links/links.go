package links

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	connsMax    = 1_024
	dialTimeout = 3 * time.Second
)

// way is one direction between two nodes.
type way struct{ from, to string }

// Links is a network. At first, no link is stalled.
type Links struct {
	ctx   context.Context // ends at Close
	end   context.CancelFunc
	group sync.WaitGroup

	mu        sync.Mutex
	gates     map[way]*gate
	conns     map[net.Conn]struct{}
	listeners []net.Listener
}

// New returns a network without nodes.
func New() *Links {
	ctx, end := context.WithCancel(context.Background())
	return &Links{ctx: ctx, end: end, gates: map[way]*gate{}, conns: map[net.Conn]struct{}{}}
}

// Dial connects to a node.
type Dial func(context.Context) (net.Conn, error)

// Forward forwards the connections that a listener accepts to a node. The first bytes must be readable here, so if the
// nodes use TLS, listener must decrypt and dial must encrypt.
func (l *Links) Forward(node string, listener net.Listener, dial Dial) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return errors.Join(net.ErrClosed, listener.Close())
	}
	l.listeners = append(l.listeners, listener)
	l.group.Go(func() { l.accept(listener, node, dial) })
	return nil
}

// Stall holds back what one node sends to another from now on.
func (l *Links) Stall(from, to string) { l.gate(from, to).stall() }

// Heal delivers what Stall has held back, and ends the stall.
func (l *Links) Heal(from, to string) { l.gate(from, to).heal() }

// HealAll heals every link.
func (l *Links) HealAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.gates {
		g.heal()
	}
}

// Held returns how many bytes a link has held back so far, in all its stalls. If it is 0, the stalls had no effect.
func (l *Links) Held(from, to string) int64 { return l.gate(from, to).held.Load() }

// Close ends all connections and joins every goroutine.
func (l *Links) Close() {
	l.end()
	l.mu.Lock()
	for _, listener := range l.listeners {
		_ = listener.Close()
	}
	for conn := range l.conns {
		_ = conn.Close()
	}
	l.mu.Unlock()
	l.group.Wait()
}

func (l *Links) gate(from, to string) *gate {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.gates[way{from, to}]
	if g == nil {
		g = newGate()
		l.gates[way{from, to}] = g
	}
	return g
}

func (l *Links) accept(listener net.Listener, node string, dial Dial) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return // the listener was closed; only a lack of file descriptors could end it, too, and that fails the test anyway
		}
		if l.track(conn) {
			l.group.Go(func() { l.carry(conn, node, dial) })
		}
	}
}

// track stores a connection for Close. If there are too many, it closes the connection at once.
func (l *Links) track(conn net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil || len(l.conns) >= connsMax {
		_ = conn.Close()
		return false
	}
	l.conns[conn] = struct{}{}
	return true
}

func (l *Links) untrack(conn net.Conn) {
	_ = conn.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, conn)
}

// carry connects an accepted connection to its node, as soon as the link lets its first bytes pass.
func (l *Links) carry(conn net.Conn, node string, dial Dial) {
	defer l.untrack(conn)
	sender, first, err := readSender(conn)
	if err != nil {
		return
	}
	there, back := l.gate(sender, node), l.gate(node, sender)
	if sender == "" {
		there, back = newGate(), newGate()
	}
	if there.pass(l.ctx, len(first)) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(l.ctx, dialTimeout)
	target, err := dial(ctx)
	cancel()
	if err != nil {
		_ = back.pass(l.ctx, 0) // the link back to the sender also holds the refusal
		return
	}
	if !l.track(target) {
		return
	}
	defer l.untrack(target)
	if _, err := target.Write(first); err != nil {
		_ = back.pass(l.ctx, 0)
		return
	}
	var both sync.WaitGroup
	both.Go(func() { l.pump(conn, target, there, back) })
	both.Go(func() { l.pump(target, conn, back, there) })
	both.Wait()
}

const chunkBytes = 32 << 10

// pump copies one direction. The end of source passes the same gate as its bytes. If target has ended, that passes the
// gate of the other direction.
func (l *Links) pump(source, target net.Conn, there, back *gate) {
	chunk := make([]byte, chunkBytes)
	for {
		n, err := source.Read(chunk)
		if there.pass(l.ctx, n) != nil {
			return
		}
		if n > 0 {
			if _, gone := target.Write(chunk[:n]); gone != nil {
				_ = back.pass(l.ctx, 0)
				_ = source.Close()
				return
			}
		}
		if err != nil {
			_ = target.Close()
			return
		}
	}
}
