package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// stateEvery is how late a program may hear of a pause or of its end.
	stateEvery = 200 * time.Millisecond
	// watchersEvery is how late a drain may notice that the last program has finished.
	watchersEvery = 10 * time.Millisecond
)

var errNoService = &refusal{codeUnsupported, "this agent is not an instance of a service; start it with --service"}

// Instance is the instance of a service whose drains the programs hear of. *client.App implements it.
type Instance interface {
	Paused() bool
	Draining() <-chan struct{}
}

// drain has the connections that asked for drain notices.
type drain struct {
	instance Instance // nil if there is none
	watchers atomic.Int64
	begun    chan struct{}
	begin    func()
}

func newDrain() *drain {
	d := &drain{begun: make(chan struct{})}
	d.begin = sync.OnceFunc(func() { close(d.begun) })
	return d
}

// Watched reports whether a program has asked for drain notices, and still has that connection open.
func (s *Server) Watched() bool { return s.drain.watchers.Load() > 0 }

// Drain tells the programs to finish, and waits until they have closed their drain connections or ctx ends. It cannot be
// undone, because a program that has finished would not hear of that. So call it only past the point of no return.
func (s *Server) Drain(ctx context.Context) {
	s.drain.begin()
	for s.Watched() && ctx.Err() == nil {
		_ = pause.For(ctx, watchersEvery) // the loop notices the end
	}
}

// watch answers the request "drain".
func (d *drain) watch(c *connection) error {
	if d.instance == nil {
		return errNoService
	}

	d.watchers.Add(1)
	defer d.watchers.Add(-1)
	checks := time.NewTicker(stateEvery)
	defer checks.Stop()

	begun := d.begun
	for said := ""; !c.peer.exited(); {
		if state := d.state(); state != said {
			if err := c.say(state); err != nil {
				return err
			}
			said = state
		}

		select {
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		case <-begun:
			begun = nil
		case <-checks.C:
		}
	}
	return errPeerExited
}

// state calls the first part of a drain a pause: the instance is not ready, but it serves, and the drain can be undone.
func (d *drain) state() string {
	switch {
	case isClosed(d.begun):
		return "draining"
	case d.instance.Paused(), isClosed(d.instance.Draining()):
		return "paused"
	}
	return "serving"
}
