package pacing

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"sync"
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

	// Each prompt dial lets one more run at the same time, as in TCP's slow start. A dial is prompt if it takes at most twice as
	// long as the fastest one, plus promptSlack. The window begins at one again after windowKeptFor without a dial.
	windowMax     = 32
	promptSlack   = 20 * time.Millisecond
	windowKeptFor = 5 * time.Second

	forgetAfter = 30 * time.Second // without a dial, after which earlier setbacks no longer count
	serversMax  = 256
)

var errUnneeded = errors.New("pacing: the request no longer needs a connection")

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// server paces the dials to one address.
type server struct {
	// Each of these channels holds one token while it is free. The holder of turn begins the next dial. A parked request asks for
	// turn only when the window has room, and only one at a time, so that it hardly delays a keepalive.
	turn, parkedTurn chan struct{}

	late atomic.Bool // a caller has given up on an answer, and neither a timely answer nor a dial has followed

	mu       sync.Mutex
	dialing  int           // dials under way
	window   int           // how many may be
	finished chan struct{} // closed and replaced when a dial ends
	fastest  time.Duration // of the successful dials
	ended    time.Time     // when the last dial ended
	failure  error         // of the last dial, if the server or the network has caused it
	next     time.Time     // no dial begins earlier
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
		maps.DeleteFunc(t.servers, func(_ string, s *server) bool { return s.isIdle() })
	}
	s := &server{turn: make(chan struct{}, 1), parkedTurn: make(chan struct{}, 1), finished: make(chan struct{})}
	release(s.turn)
	release(s.parkedTurn)
	t.servers[addr] = s
	return s
}

func (s *server) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dialing == 0 && len(s.turn) > 0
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

// dialInTurn waits until the request may dial, and opens a connection.
func (s *server) dialInTurn(life context.Context, r *request, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	patience, err := s.admit(r)
	if err != nil {
		return nil, err
	}

	limit := dialMax
	if r.Parked {
		limit = min(patience+parkedGrace, dialMax)
	}
	ctx, cancel := context.WithTimeout(life, limit)
	defer cancel()
	impatient := time.AfterFunc(patience, func() {
		await(r, ctx.Done())
		cancel()
	})
	defer impatient.Stop()

	began := time.Now()
	conn, err := dial(ctx)
	s.finish(time.Since(began), err, ctx.Err() != nil, r.needsConnection())
	return conn, err
}

// admit waits for the request's turn, and counts its dial as under way. The requests that have waited for a dial share its failure.
func (s *server) admit(r *request) (patience time.Duration, err error) {
	arrived := time.Now()
	if r.Parked {
		if !await(r, s.parkedTurn) {
			return 0, errUnneeded
		}
		defer release(s.parkedTurn)
		if _, err := s.awaitRoom(r, arrived); err != nil {
			return 0, err
		}
	}

	if !await(r, s.turn) {
		return 0, errUnneeded
	}
	defer release(s.turn)
	next, err := s.awaitRoom(r, arrived)
	if err != nil {
		return 0, err
	}
	if pause := time.Until(next); pause > 0 {
		await(r, time.After(pause))
	}
	if !r.needsConnection() {
		return 0, errUnneeded
	}
	return s.begin(), nil
}

// awaitRoom waits until the window has room for another dial, and returns the earliest time for it.
func (s *server) awaitRoom(r *request, arrived time.Time) (time.Time, error) {
	for {
		s.mu.Lock()
		if s.late.Load() || time.Since(s.ended) > windowKeptFor {
			s.window = 1
		}
		hasRoom := s.dialing < s.window
		hasFailed := s.failure != nil && s.ended.After(arrived)
		next, failure, finished := s.next, s.failure, s.finished
		s.mu.Unlock()

		switch {
		case hasFailed:
			return next, failure
		case hasRoom:
			return next, nil
		case !await(r, finished):
			return next, errUnneeded
		}
	}
}

func (s *server) begin() (patience time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.ended) > forgetAfter {
		s.pause = pauseFirst
		s.patience = patienceFirst
		s.fastest = slowDial
	}
	s.dialing++
	return s.patience
}

// finish records the result of a dial. abandoned means that this side has ended it, and needed that its request still waits for it.
func (s *server) finish(took time.Duration, err error, abandoned, needed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.dialing--
	close(s.finished)
	s.finished = make(chan struct{})
	s.ended = time.Now()
	s.failure = err
	if abandoned {
		s.failure = nil
	}

	slow := took > slowDial
	if err == nil {
		s.fastest = min(s.fastest, took)
	}
	switch {
	case err != nil || slow || s.late.Load():
		s.window = 1
	case took > 2*s.fastest+promptSlack: // handshakes have begun to queue
		s.window = max(1, s.window-1)
	case needed:
		s.window = min(s.window+1, windowMax)
	}

	failed := err != nil && !errors.Is(err, syscall.ECONNREFUSED) // a closed port costs its machine nothing
	s.plan(failed, slow, needed)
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
