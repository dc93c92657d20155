package pacing

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	slowDial = 500 * time.Millisecond

	// The pause between two dials doubles with each setback in a row.
	pauseFirst = 20 * time.Millisecond
	pauseMax   = time.Second
	// poolPause follows a dial whose request needs it no more, so that net/http can give the connection to a waiting request.
	poolPause = 2 * time.Millisecond

	// A dial outlives its request, because a later request can use the connection. At first it does so only briefly, since a
	// load balancer may have sent it to a dead node. Each slow dial gives the next one more time.
	patienceFirst  = time.Second
	patienceGrowth = 3
	dialMax        = 10 * time.Second

	// parkedGrace is the further time for the dial of a parked request, whose own deadline is no measure for a handshake.
	parkedGrace = 2 * time.Second

	forgetAfter = 30 * time.Second // without a dial, after which earlier setbacks no longer count
	serversMax  = 256
)

var errUnneeded = errors.New("pacing: the request no longer needs a connection")

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// server paces the dials to one address.
type server struct {
	// Each of these channels holds one token while it is free. A parked request takes both tokens, so that at most one
	// parked request stands before a keepalive.
	turn, parkedTurn chan struct{}

	late atomic.Bool // a caller has given up on an answer, and neither a timely answer nor a dial has followed

	// The holder of turn owns the remaining fields.
	ended    time.Time // when the last dial ended
	failure  error     // of the last dial, if the server or the network has caused it
	next     time.Time // no dial begins earlier
	pause    time.Duration
	patience time.Duration
}

func (t *Transport) server(addr string) *server {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.servers[addr]; known != nil {
		return known
	}
	if len(t.servers) >= serversMax {
		maps.DeleteFunc(t.servers, func(_ string, s *server) bool { return len(s.turn) > 0 })
	}
	s := &server{turn: make(chan struct{}, 1), parkedTurn: make(chan struct{}, 1)}
	release(s.turn)
	release(s.parkedTurn)
	t.servers[addr] = s
	return s
}

func release(turn chan<- struct{}) { turn <- struct{}{} }

func (t *Transport) pace(dial dialFunc) dialFunc {
	if dial == nil {
		return nil
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		r, known := ctx.Value(requestKey{}).(*request)
		if !known || t.life.Err() != nil {
			return dial(ctx, network, addr)
		}
		at, _ := r.state()
		return at.dialInTurn(t.life, r, func(ctx context.Context) (net.Conn, error) { return dial(ctx, network, addr) })
	}
}

// dialInTurn waits until the request may dial. The requests that have waited for a dial share its failure.
func (s *server) dialInTurn(life context.Context, r *request, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	arrived := time.Now()
	if r.Parked {
		if !await(r, s.parkedTurn) {
			return nil, errUnneeded
		}
		defer release(s.parkedTurn)
	}
	if !await(r, s.turn) {
		return nil, errUnneeded
	}
	defer release(s.turn)
	if s.failure != nil && s.ended.After(arrived) {
		return nil, s.failure
	}
	if pause := time.Until(s.next); pause > 0 {
		await(r, time.After(pause))
	}
	if !r.needsConnection() {
		return nil, errUnneeded
	}
	return s.dial(life, r, dial)
}

// dial opens a connection, and sets the time of the next dial.
func (s *server) dial(life context.Context, r *request, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	began := time.Now()
	if began.Sub(s.ended) > forgetAfter {
		s.pause = pauseFirst
		s.patience = patienceFirst
	}
	limit := dialMax
	if r.Parked {
		limit = min(s.patience+parkedGrace, dialMax)
	}
	ctx, cancel := context.WithTimeout(life, limit)
	defer cancel()
	impatient := time.AfterFunc(s.patience, func() {
		await(r, ctx.Done())
		cancel()
	})
	defer impatient.Stop()

	conn, err := dial(ctx)

	s.ended = time.Now()
	s.failure = err
	if ctx.Err() != nil {
		s.failure = nil
	}
	failed := err != nil && !errors.Is(err, syscall.ECONNREFUSED) // a closed port costs its machine nothing
	s.plan(failed, s.ended.Sub(began) > slowDial, r.needsConnection())
	return conn, err
}

// plan sets the time and the patience of the next dial by the result of the last one.
func (s *server) plan(failed, slow, needed bool) {
	if slow {
		s.patience = min(patienceGrowth*s.patience, dialMax)
	} else {
		s.patience = patienceFirst
	}
	late := s.late.Swap(false)
	if failed || slow || late {
		s.next = s.ended.Add(s.pause/2 + rand.N(s.pause/2))
		s.pause = min(2*s.pause, pauseMax)
		return
	}
	s.pause = pauseFirst
	if !needed {
		s.next = s.ended.Add(poolPause)
	}
}
