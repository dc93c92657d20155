package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	login "github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/incident"
)

const (
	// addressEvery is how often, in intervals of Config.Every, a server is asked over a new connection.
	addressEvery = 3

	addressTimeout     = 3 // in Config.CallTimeout; a new connection needs several answers
	addressFailuresMax = 2

	// An answer that is younger than this serves a caller of Reconnect, too.
	addressFresh = 100 * time.Millisecond
)

// address checks where the configured address of one server leads.
type address struct {
	follow func(context.Context) error
	turn   chan struct{} // held during a check; unlike a mutex, waiting for it ends with a context
	asked  time.Time     // when the last check began

	failures int                           // in a row
	refused  atomic.Pointer[time.Time]     // since when new connections fail; nil if they do not, or not for long
	cause    atomic.Pointer[login.Failure] // of the last check; nil if it is unknown or there is none
}

// addressesOf returns the addresses of all servers.
func (t *Task) addressesOf() map[serverName]*address {
	all := map[serverName]*address{}
	add := func(kind fsm.ServerKind, name string, follow func(context.Context) error) {
		all[serverName{kind, name}] = &address{follow: follow, turn: make(chan struct{}, 1)}
	}

	for name, target := range t.Targets {
		add(fsm.ServerTarget, name, target.FollowAddress)
	}
	for name, source := range t.Sources {
		add(fsm.ServerSource, name, func(ctx context.Context) error {
			moved, err := source.FollowAddress(ctx)
			if moved {
				t.SourceMoved(name)
			}
			return err
		})
	}
	return all
}

// Reconnect asks the source and the target of a mapping over new connections. If an address leads to another server by now,
// all later calls go to that one, and the task then sees its identity.
func (t *Task) Reconnect(ctx context.Context, m fsm.Mapping) {
	var all sync.WaitGroup
	all.Go(func() { t.checkAddress(ctx, serverName{fsm.ServerTarget, m.Target}, addressFresh) })
	for _, source := range m.AllSources() {
		all.Go(func() { t.checkAddress(ctx, serverName{fsm.ServerSource, source}, addressFresh) })
	}
	all.Wait()
}

// checkAddress checks an address, unless a check has begun within the given time.
func (t *Task) checkAddress(ctx context.Context, name serverName, within time.Duration) {
	a, since := t.addresses[name], time.Now().Add(-within)
	if a == nil {
		return
	}

	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return
	}

	if a.asked.Before(since) {
		a.asked = time.Now()
		bounded, cancel := context.WithTimeout(ctx, addressTimeout*t.config.CallTimeout)
		defer cancel()
		err := a.follow(bounded)

		// A socket reports the caller's deadline a moment before the context does, and that is no failure of the server.
		deadline, hasDeadline := ctx.Deadline()
		hasTimeLeft := !hasDeadline || time.Now().Before(deadline)
		if ctx.Err() == nil && hasTimeLeft {
			a.note(err)
			t.Incidents.Note(incident.Attempt{Kind: name.kind, Server: name.name, Activity: incident.Connecting}, err)
		}
	}
}

// note counts a failed check. Open connections prove nothing while new ones fail, because the address may lead to another
// server that refuses this account.
func (a *address) note(err error) {
	a.cause.Store(login.FailureOf(err))
	if err == nil {
		a.failures = 0
		a.refused.Store(nil)
		return
	}

	if a.failures++; a.failures == addressFailuresMax {
		a.refused.Store(new(a.asked))
	}
}

// watchAddress checks an address every few seconds while a mapping uses it.
func (t *Task) watchAddress(name serverName) func(context.Context) {
	return func(ctx context.Context) {
		if _, used := t.named(name.kind, name.name); used {
			t.checkAddress(ctx, name, addressEvery*t.config.Every-t.config.Every/2)
		}
	}
}
