package agent

import (
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client"
)

// closeTimeout limits the attempt to close the session. If it fails, the session expires.
const closeTimeout = time.Second

// sessions keeps the one session that all locks share. It opens the session for the first lock, and again after its end.
type sessions struct {
	config Config
	life   context.Context

	mu     sync.Mutex
	last   *opening
	joined sync.WaitGroup
}

// opening is an attempt to open a session. All requests that arrive meanwhile share its result.
type opening struct {
	done    chan struct{}
	session *client.Session
	err     error
}

func (s *sessions) current(ctx context.Context) (*client.Session, error) {
	o := s.usable()
	select {
	case <-o.done:
		return o.session, o.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// usable returns the last attempt, or starts another if that has failed or its session has ended.
func (s *sessions) usable() *opening {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil && !s.last.over() {
		return s.last
	}
	o := &opening{done: make(chan struct{})}
	failedBefore := s.last != nil && s.last.err != nil
	s.last = o
	s.joined.Go(func() {
		defer close(o.done)
		o.session, o.err = s.config.Client.OpenSession(s.life, s.config.Name, s.config.TTL)
		if o.err != nil && s.life.Err() == nil && !failedBefore {
			s.config.Log.Warn("cannot open a session; requests on the socket wait for the cluster", "error", o.err)
		}
	})
	return o
}

// close ends the session. Call it after life has ended, when no lock is in use.
func (s *sessions) close() {
	s.joined.Wait()
	if s.last == nil || s.last.over() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.last.session.Close(ctx); err != nil {
		s.config.Log.Warn("cannot close the session of the socket; it expires", "error", err)
	}
}

func (o *opening) over() bool {
	return isClosed(o.done) && (o.err != nil || o.session.Err() != nil)
}
