package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"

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
func (e *Election) Campaign(ctx context.Context, value string, opts ...LockOption) (*Leadership, error) {
	l, err := e.locking.Lock(ctx, e.name, append(opts[:len(opts):len(opts)], Value(value))...)
	if err != nil {
		return nil, err
	}
	return &Leadership{l}, nil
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
