package client

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// News from the cluster about the instance, and the reactions to it.

// learnLocked stores the instance's state at the cluster.
func (m *member) learnLocked(state string) {
	m.app.paused.Store(state == api.StatePaused || m.carried == api.StatePaused)
	if m.state == state {
		return
	}
	m.state = state
	m.tellLocked()
	m.app.gate.turns.tell()
}

// tellLocked wakes goroutines that wait for another state.
func (m *member) tellLocked() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// isQueued reports whether the instance waits for its grant. The channel is closed when that may have changed.
func (m *member) isQueued() (bool, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return (m.state == api.StateQueued || m.carried == api.StateQueued) && !m.fenced, m.changed
}

// drainBegins passes further news to the drain. known is true if the cluster granted the drain before this process
// asked for one.
func (m *member) drainBegins(d *drain, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.drain, m.known = d, known
}

// drainOver stops passing news to a drain that was undone.
func (m *member) drainOver() {
	m.mu.Lock()
	m.drain, m.known = nil, false
	m.index = 0 // the next keepalive is answered at once, because the instance may have been asked to drain again meanwhile
	m.mu.Unlock()
	m.nudge()
}

func (m *member) drainKnown() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known
}

// hear handles the answer to a keepalive. If a later command was answered first, this answer is out of date and is
// ignored. Its index is not stored either, so the next keepalive is answered at once.
func (m *member) hear(sent time.Time, got api.InstanceLease) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if sent.Before(m.stateSince) {
		return true
	}
	changed = got.Index != m.index
	m.index = got.Index
	m.learnLocked(got.State)
	m.app.setReadOnly(got.ReadOnly)
	switch {
	case m.drain == nil && got.Directive == api.DirectiveDrain:
		m.app.requestStop(&StopError{Reason: "the cluster granted a drain", granted: true})
	case m.drain != nil && m.known && serves(got.State):
		if !m.drain.undo() { // the cluster must not count on an instance that goes on stopping
			m.known = false
			m.drain.reports.repeat()
		}
	case m.drain != nil && got.KillInMs > 0:
		m.drain.pace.hurry(time.Now().Add(time.Duration(got.KillInMs)*time.Millisecond), false)
	}
	return changed
}

// serves reports whether an instance in this state serves, so that its drain must have been undone.
func serves(state string) bool {
	return state == api.StateReady || state == api.StatePaused || state == api.StateRegistered
}

// Paused reports whether the instance is paused, by itself or by an operator: it is not ready, but serves requests that
// still arrive.
func (a *App) Paused() bool { return a.paused.Load() }

// Pause takes the instance out of service until Resume, if the budget of its service allows it. Otherwise the error is
// an *Error with code budget_exhausted, which names the Blockers. It fails if the cluster cannot be reached.
func (a *App) Pause(ctx context.Context, reason string) error {
	return a.member.wish(ctx, "pause", reason)
}

// Resume ends a pause.
func (a *App) Resume(ctx context.Context, reason string) error {
	return a.member.wish(ctx, "resume", reason)
}

func (m *member) wish(ctx context.Context, what, reason string) error {
	if !m.reachable() {
		return ErrNotRegistered
	}
	_, err := m.command(ctx, what, 0, func(incarnation uint64) any {
		return api.InstanceWish{Incarnation: incarnation, Reason: cut(reason, api.ReasonBytesMax)}
	})
	return err
}

// Drain stops the instance as a signal does, but without a time limit: it waits for its grant for as long as that
// takes, and an operator can undo the drain. An intent of "" means the instance's own. Drain returns when the drain has
// begun, or with ErrUndone if it was undone before. If ctx ends earlier, the request remains. Without Run, the process
// ends after the drain: see [Join].
func (a *App) Drain(ctx context.Context, intent Intent) error {
	if err := intent.check(); err != nil {
		return err
	}
	at := a.present.Load()
	if !at.begun() {
		a.requestStop(&StopError{Reason: "the application asked", intent: intent})
	}
	var err error
	select {
	case <-at.draining:
	case <-at.undone:
		err = ErrUndone
	case <-a.life.Done():
		err = ErrClosed
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if at.begun() && !errors.Is(err, ErrUndone) {
		return nil
	}
	return err
}
