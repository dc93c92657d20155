package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
)

// Election returns the election of a name. It is a lock with a value, so all operations on locks also work on it.
func (l *locking) Election(name string) *Election { return &Election{locking: l, name: name} }

// Election is a lock whose holder is the leader.
type Election struct {
	locking *locking
	name    string
}

// Campaign waits until this candidate is the leader, as [Session.Lock] waits for a lock. Observers see the value, such
// as the leader's address.
//
// It logs and retries whatever an operator can fix, such as a refused access token. It fails only if ctx ends, the instance
// or the session has ended, or the arguments are invalid. With NoWait, WaitAtMost or FailOnDeadlock, it fails as those say.
// A Client without a Logger returns every refusal, because nobody would learn why it waits.
//
// It also fails if the access token lacks the permission for an election in which this Client has never been a candidate. That is
// rather a mistake of a new release, whose rollout should fail. But with the context of [App.Go] for work that is not [Essential], it
// goes on trying, because an error would only end that work for good.
func (e *Election) Campaign(ctx context.Context, value string, opts ...LockOption) (*Leadership, error) {
	candidacies := &e.locking.client.candidacies
	opts = append(slices.Clip(opts), Value(value), alsoOnQueued(func() { candidacies.add(e.name) }))
	var warnings sparse
	for {
		l, err := e.locking.Lock(ctx, e.name, opts...)
		if err == nil {
			candidacies.add(e.name)
			return &Leadership{l}, nil
		}
		if !e.mayTryAgain(ctx, err, opts) {
			return nil, withCause(ctx, err)
		}

		if warnings.next(unheardEvery) > 0 {
			e.locking.client.log.Warn("cannot campaign; retrying", "election", e.name, "error", err)
		}
		if pause(ctx, jittered(backoffMax)+pauseAfterRefusal(err)) != nil {
			return nil, withCause(ctx, err)
		}
	}
}

// mayTryAgain reports whether a campaign can still succeed after an error, and its caller is willing to wait.
func (e *Election) mayTryAgain(ctx context.Context, err error, opts []LockOption) bool {
	c := e.locking.client
	o, _ := c.lockOptions(ctx, opts) // err has the same error
	isCallersChoice := o.limited || errors.As(err, new(*DeadlockError))
	leadsAlready := o.owned && errors.Is(err, refusal(api.CodeLockHeld))
	wasNeverAllowed := errors.Is(err, refusal(api.CodeForbidden)) && !c.candidacies.mayHave(e.name) && !wouldFailUnnoticed(ctx)
	isCallersMistake := leadsAlready || wasNeverAllowed || errors.Is(err, ErrLockOptions) || invalidRequest(err)
	isOver := ctx.Err() != nil || c.life.Err() != nil || errors.Is(err, ErrStopping)
	if isCallersChoice || isCallersMistake || isOver || c.silent || c.local != nil {
		return false
	}

	// An instance registers again, but a session that has ended stays so.
	if e.locking.regained != nil {
		return e.locking.regained(ctx)
	}
	lease, err := e.locking.current()
	return err == nil && lease.err() == nil
}

// candidaciesMax is the largest number of elections that a Client remembers.
const candidaciesMax = 1024

// candidacies has the elections in which the cluster has accepted a Client as a candidate. They belong to the Client, because a loop
// may ask for a new Election each time.
type candidacies struct {
	mu    sync.Mutex
	names map[string]bool
}

func (c *candidacies) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil {
		c.names = map[string]bool{}
	}
	if len(c.names) < candidaciesMax {
		c.names[name] = true
	}
}

// mayHave reports whether a name was added. Once the limit is reached, any name may have been.
func (c *candidacies) mayHave(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.names[name] || len(c.names) == candidaciesMax
}

// Leader returns the present leader. See [Client.Leader].
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	return e.locking.client.Leader(ctx, e.name)
}

// Observe returns the present and all later leaders. See [Client.Observe].
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return e.locking.client.Observe(ctx, e.name)
}

// Leadership is the lock of an elected leader. Its Done is closed before the cluster can elect another one, or by the
// next keepalive if an operator takes the lock by force or hands it off. Its Token fences what the leader writes.
type Leadership struct{ *Lock }

// Proclaim changes the value that observers see.
func (l *Leadership) Proclaim(ctx context.Context, value string) error {
	return l.change(ctx, api.OpProclaim, api.Proclaim{Session: l.lease.session, Name: l.Name(), Token: l.Token(), Value: value})
}

// Resign passes the leadership to the first waiting candidate. It is the same as Unlock.
func (l *Leadership) Resign(ctx context.Context) error { return l.Unlock(ctx) }

// ResignTo passes the leadership to the candidate with the given session. See [Lock.HandOff].
func (l *Leadership) ResignTo(ctx context.Context, to string) error { return l.HandOff(ctx, to) }

// Leader describes the leader of an election.
type Leader struct {
	Session    string // empty: there is no leader
	Owner      string
	Value      string
	Token      uint64
	Candidates int    // number of waiting candidates
	Index      uint64 // revision of the state that was read
}

func leaderOf(e api.Election) Leader {
	l := Leader{Index: e.Index, Candidates: e.Candidates}
	if e.Leader != nil {
		l.Session, l.Owner, l.Value, l.Token = e.Leader.Session, e.Leader.Owner, e.Leader.Value, e.Leader.Token
	}
	return l
}

// same reports whether an observer has already seen this leader and value.
func (l Leader) same(other Leader) bool {
	return l.Session == other.Session && l.Token == other.Token && l.Value == other.Value
}

// Leader returns the present leader of an election.
func (c *Client) Leader(ctx context.Context, election string) (Leader, error) {
	if c.local != nil {
		return c.local.leader(election), nil
	}
	var now api.Election
	if err := c.doUnlessAway(ctx, call{method: http.MethodGet, path: "/v1/elections?name=" + url.QueryEscape(election), answer: &now}); err != nil {
		return Leader{}, fmt.Errorf("leader of %q: %w", election, err)
	}
	return leaderOf(now), nil
}
