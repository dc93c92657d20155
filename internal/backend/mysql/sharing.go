package mysql

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// The shared pools of one server together have at most one of connectionsShare of its max_connections, but always as many
	// sessions as the pools of one source.
	connectionsShare  = 4
	sharedSessionsMin = 2*connectionsMaxDefault + outboxConnectionsMax

	admitEvery = 5 * time.Millisecond // while no session is free
	probesMax  = 4                    // connections outside the pools that ask at once where an address leads
)

// Sharing lets the sources of one node share what belongs to their server. Two accounts are on the same server if they have the
// same address. The zero value is ready for use.
type Sharing struct {
	mu      sync.Mutex
	servers map[string]*server
}

// at returns the server with an address. Without a Sharing, each caller gets a server of its own.
func (s *Sharing) at(address string) *server {
	if s == nil {
		return newServer()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.servers == nil {
		s.servers = map[string]*server{}
	}
	if s.servers[address] == nil {
		s.servers[address] = newServer()
	}
	return s.servers[address]
}

// server describes this node's use of one MySQL server.
type server struct {
	turns  turns         // of the readers of INNODB_TRX
	probes chan struct{} // has an element for each connection outside the pools
	dumps  atomic.Int64  // open readers of the binary log

	mu             sync.Mutex
	pools          []*pool
	shared         map[string]*pool         // by account and purpose
	limits         map[string]*sessionLimit // by user name
	sessions       int                      // of the shared pools
	maxConnections int                      // of the server; 0 until a session has asked
}

func newServer() *server {
	return &server{probes: make(chan struct{}, probesMax), shared: map[string]*pool{}, limits: map[string]*sessionLimit{}}
}

func (s *server) limitOf(user string) *sessionLimit {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.limits[user] == nil {
		s.limits[user] = &sessionLimit{}
	}
	return s.limits[user]
}

// pool returns the shared pool with a key, and calls open if there is none yet. With an empty key it always calls open.
func (s *server) pool(key string, open func() *pool) *pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.shared[key]; p != nil {
		return p
	}
	p := open()
	s.pools = append(s.pools, p)
	if key != "" {
		s.shared[key] = p
	}
	return p
}

// admit returns when a shared pool may open another session. At the limit, it closes an idle session of any shared pool. The
// caller must call leave when the session has ended.
func (s *server) admit(ctx context.Context) error {
	for !s.tryAdmit() {
		if s.closeOneIdle() {
			continue
		}
		if err := pause.For(ctx, admitEvery); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) tryAdmit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sessions >= max(sharedSessionsMin, s.maxConnections/connectionsShare) {
		return false
	}
	s.sessions++
	return true
}

func (s *server) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions--
}

func (s *server) closeOneIdle() bool {
	s.mu.Lock()
	pools := slices.Collect(maps.Values(s.shared)) // in random order, so that no pool always loses
	s.mu.Unlock()
	return slices.ContainsFunc(pools, (*pool).closeOneIdle)
}

func (s *server) noteMaxConnections(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxConnections = n
}

// busy returns how many connections of the pools are in use.
func (s *server) busy() (n int) {
	s.mu.Lock()
	pools := slices.Clone(s.pools)
	s.mu.Unlock()
	for _, p := range pools {
		n += p.db.Stats().InUse
	}
	return n
}
