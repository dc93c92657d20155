package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// When the cluster was out of reach, or was restored from a backup, the leases of all instances end together. If they
// all ended for that reason, Quiesce would cause an outage. So an instance ends only if the cluster shows that it was
// meant to, and otherwise registers again.

// rejoinWithin is the time over which lost instances spread their registrations.
const rejoinWithin = 2 * time.Second

// ExitWhenLost makes an instance end when its lease has ended, as one does that was replaced or forced: it refuses
// requests, and Run returns ExitLeftovers. By default it loses its locks, keeps serving and registers again. With this
// option, all instances that were cut off from the cluster end together when they reach it again.
func ExitWhenLost() Option { return set(func(o *options) { o.exitWhenLost = true }) }

// lapse gives up the lease and its locks, after the cluster has said that this incarnation has ended.
func (m *member) lapse() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lease != nil {
		m.lease.end(ErrSessionGone)
	}
	if m.state == api.StatePaused || (m.state == api.StateQueued && m.drain != nil) {
		m.carried = m.state
	}
	m.lease, m.known = nil, false
	m.mustAskFate, m.asked, m.toldFailing = true, time.Time{}, ""
	m.keys++
}

// askFate returns an ErrFenced if the ended incarnation was forced, removed or replaced. Otherwise it returns the time
// until the instance registers again.
func (m *member) askFate(ctx context.Context) (time.Duration, error) {
	query := url.Values{"service": {m.service}, "name": {m.app.options.name}}
	for {
		var page api.Instances
		if _, err := m.app.client.do(ctx, call{method: http.MethodGet, path: "/v1/instances?" + query.Encode(), answer: &page, retryFor: unreachableFor}); err != nil {
			return jittered(backoffMax), err
		}

		for _, v := range page.Instances {
			switch {
			case v.ID == m.id && (v.State == api.StateForced || v.State == api.StateLeft):
				return 0, fmt.Errorf("%w: it counts as %s", ErrFenced, v.State)
			case v.Incarnation > m.incarnation: // a restored backup may bring back earlier ones
				return 0, fmt.Errorf("%w: instance %s has taken its name", ErrFenced, v.ID)
			}
		}

		if page.Cursor == "" {
			break
		}
		query.Set("cursor", page.Cursor)
	}

	m.mustAskFate = false
	m.app.log.Warn("the lease has ended, and the locks with it; the instance keeps serving and registers again")
	return rand.N(rejoinWithin), nil
}

// carryOver asks again for the pause or the drain that the lost incarnation had. Until then the instance behaves as in
// that state.
func (m *member) carryOver(ctx context.Context) (err error) {
	m.mu.Lock()
	state, d := m.carried, m.drain
	m.mu.Unlock()
	switch {
	case state == "":
		return nil
	case state == api.StatePaused:
		err = m.wish(ctx, "pause", "it was paused when its lease ended")
	case d != nil:
		_, err = m.askDrain(ctx, d.request())
	}
	if unanswered(err) || saysFenced(err) {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.carried = ""
	m.tellLocked()
	return nil
}

// awaitLease waits for a lease that has not ended, and reports whether there is one. It does not wait for an instance
// that has ended.
func (m *member) awaitLease(ctx context.Context) bool {
	for {
		m.mu.Lock()
		l, changed, coming := m.lease, m.changed, !m.fenced && !m.leaving
		m.mu.Unlock()
		hasLiveLease := l != nil && l.err() == nil
		if !coming || hasLiveLease {
			return coming
		}
		select {
		case <-changed:
		case <-m.app.life.Done():
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// unanswered reports whether an error means that the cluster has neither accepted nor refused a request.
func unanswered(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)
}
