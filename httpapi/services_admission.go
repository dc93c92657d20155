package httpapi

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// The leader admits registrations one after the other. The gap between two grows with the time that it needs to renew a
// lease. That time includes a round trip to the followers, so it rises when Raft's heartbeats are about to be late.
const (
	gapMin        = 500 * time.Microsecond
	gapMax        = 50 * time.Millisecond
	renewalCalm   = 20 * time.Millisecond // renewals up to this time slow nothing down
	renewalPerGap = 4                     // the gap grows by this part of what they take beyond it
	renewalsMean  = 64                    // about so many renewals make the mean
	renewalsStale = time.Second           // the mean is forgotten after this time without a renewal

	admitAhead  = 100 * time.Millisecond // a registration whose turn is this near does not wait
	admitWait   = time.Second            // one whose turn is further away is told when to come back
	comeBackMax = 10 * time.Second
)

// admission gives registrations their turns.
type admission struct {
	mu        sync.Mutex
	next      time.Time     // the first free turn
	promised  time.Time     // the last time at which a refused registration was told to come back
	renewal   time.Duration // moving mean
	renewedAt time.Time
}

// renewed records a renewal that ends now.
func (a *admission) renewed(begun time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.renewedAt = time.Now()
	a.renewal += (a.renewedAt.Sub(begun) - a.renewal) / renewalsMean
}

// turn returns how long a registration must wait: here if it is admitted, otherwise before it is sent again.
func (a *admission) turn() (wait time.Duration, admitted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if now.Sub(a.renewedAt) > renewalsStale {
		a.renewal = 0
	}
	gap := min(max(gapMin, (a.renewal-renewalCalm)/renewalPerGap), gapMax)
	a.next = latest(a.next, now)
	if wait = a.next.Sub(now); wait <= admitWait {
		a.next = a.next.Add(gap)
		return max(0, wait-admitAhead), true
	}
	back := latest(a.promised, a.next).Add(gap)
	if back.Sub(now) > comeBackMax {
		return comeBackMax - rand.N(comeBackMax/2), false
	}
	a.promised = back
	return back.Sub(now), false
}

// admitRegistration returns when a registration may be logged. One that was applied before passes at once: the instance
// that has the name is its own, and that lease is running. The registrations of a batch all take turns, but only the
// first waits.
func (s *Server) admitRegistration(ctx context.Context, b *api.RegisterInstance) *refusal {
	if s.repeated(ctx) {
		return nil
	}
	wait, admitted := s.admission.turn()
	if w := exchangeOf(ctx).gin.Writer.(*answerWriter); !w.admitted {
		if !admitted || pause.For(ctx, wait) != nil {
			p := problem(api.CodeOverloaded, "nothing was applied: more instances are registering than the leader admits at a time; send the request again after retry_after_ms")
			p.RetryAfterMs = uint64(wait.Milliseconds())
			return p
		}
		w.admitted = true
	}
	return s.nameFree(ctx, b)
}

// repeated reports whether the state has a result for the request's idempotency key. It then answers with that result,
// and applies nothing.
func (s *Server) repeated(ctx context.Context) (stored bool) {
	x := exchangeOf(ctx)
	if key, _ := x.key(); key != nil {
		s.rep.View(func(st *fsm.State) { stored = st.HasResult(*key, x.who().Caller) })
	}
	return stored
}
