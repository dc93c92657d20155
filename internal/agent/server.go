package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// ConnectionsDefault is the default of Config.ConnectionsMax.
const ConnectionsDefault = 1024

const (
	// refusedMax is how many connections beyond the limit may take their time to read the error.
	refusedMax = 64
	// acceptAgainAfter is the pause after a failed accept, as when the process has no descriptors left.
	acceptAgainAfter = 100 * time.Millisecond
	// checksPerTTL is how often a connection's process and lease are looked at.
	checksPerTTL = 20
)

// Config describes a Server.
type Config struct {
	Path           string
	Group          string // name or number of a group whose members may connect; "" for none
	ConnectionsMax int    // 0 for ConnectionsDefault
	Client         *client.Client
	Name           string        // of the session, for people
	TTL            time.Duration // of the session
	Log            *slog.Logger
}

// Server serves one socket.
type Server struct {
	config   Config
	listener *listener
	sessions *sessions
	drain    *drain
	requests atomic.Uint64 // numbers the requests for locks

	served  chan struct{} // has one element for each connection that is served
	refused chan struct{} // the same for connections beyond the limit

	life   context.Context
	stop   context.CancelCauseFunc
	joined sync.WaitGroup
}

// Listen creates the socket. Connections wait until Start is called. Call Close in any case.
func Listen(config Config) (*Server, error) {
	l, err := listen(config.Path, config.Group)
	if err != nil {
		return nil, fmt.Errorf("cannot create the socket %s: %w", config.Path, err)
	}
	if config.ConnectionsMax == 0 {
		config.ConnectionsMax = ConnectionsDefault
	}
	s := &Server{config: config, listener: l, drain: newDrain()}
	s.served, s.refused = make(chan struct{}, config.ConnectionsMax), make(chan struct{}, refusedMax)
	s.life, s.stop = context.WithCancelCause(context.Background())
	s.sessions = &sessions{config: config, life: s.life}
	return s, nil
}

// Path returns the absolute path of the socket.
func (s *Server) Path() string { return s.listener.path }

// Start begins to serve. Without an instance, the request "drain" is refused.
func (s *Server) Start(instance Instance) {
	s.drain.instance = instance
	s.joined.Go(s.accept)
}

// Close removes the socket and ends all connections. It tells holders that their locks are lost, and releases each lock
// when its holder has closed the connection or has run out of time. That takes at most the TTL.
func (s *Server) Close() {
	s.stop(errStopping)
	if err := s.listener.Close(); err != nil {
		s.config.Log.Warn("cannot remove the socket", "path", s.Path(), "error", err)
	}
	s.joined.Wait()
	s.sessions.close()
}

func (s *Server) accept() {
	for failing := false; s.life.Err() == nil; {
		socket, err := s.listener.AcceptUnix()
		if err == nil {
			failing = false
			s.admit(socket)
			continue
		}
		if !failing && !errors.Is(err, net.ErrClosed) {
			s.config.Log.Warn("cannot accept a connection, retrying", "error", err)
		}
		failing = true
		_ = pause.For(s.life, acceptAgainAfter) // the loop notices the end
	}
}

func (s *Server) admit(socket *net.UnixConn) {
	c := newConnection(s.life, socket)
	if s.runIn(s.served, func() { s.serve(c) }) {
		return
	}
	limit := fmt.Sprintf("the agent serves its limit of %d connections; close some, or raise --max-connections", cap(s.served))
	full := &refusal{codeTooMany, limit}
	turnAway := func() {
		c.startReading()
		c.finish(full)
	}
	if !s.runIn(s.refused, turnAway) {
		c.sayLast(errorLine(full))
		c.close()
	}
}

// runIn runs f in a goroutine that occupies one of the slots. It reports whether there was a free one.
func (s *Server) runIn(slots chan struct{}, f func()) bool {
	select {
	case slots <- struct{}{}:
	default:
		return false
	}
	s.joined.Go(func() {
		defer func() { <-slots }()
		f()
	})
	return true
}

func (s *Server) serve(c *connection) {
	c.peer = peerOf(c.socket)
	defer c.peer.close()
	r, err := c.readRequest()
	c.startReading()
	if err == nil {
		err = s.answer(c, r)
	}
	c.finish(err)
}

// answer returns when the request is over. Its error is the last line for the program, unless that has been written.
func (s *Server) answer(c *connection, r request) error {
	switch r.verb {
	case verbObserve:
		return s.observe(c, r.name)
	case verbBarrier:
		return s.barrier(c, r)
	case verbDrain:
		return s.drain.watch(c)
	}
	return s.lock(c, r)
}
