package cluster_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// This file has what the tests of faults share: the tokens that were given, holders that are kept alive, and holders
// that are not.

const (
	holderTTL   = 12 * time.Second
	keepEvery   = 250 * time.Millisecond
	releasePoll = 20 * time.Millisecond

	keepalivesPerTTL = 6 // attempts
)

// ledger has every fencing token that a client received.
type ledger struct {
	mu     sync.Mutex
	given  map[uint64]string
	high   uint64
	last   time.Time     // when the last token was received
	silent time.Duration // total time without a token. Clients always request some, so there was no leader
	faults []string
}

// note adds a token that was given for a lock. floor was the highest known token when the lock was requested.
func (l *ledger) note(token uint64, name string, floor uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.given == nil {
		l.given = map[uint64]string{}
	}
	if other, twice := l.given[token]; twice {
		l.faults = append(l.faults, fmt.Sprintf("token %d was given for %s and for %s", token, other, name))
	}
	if token <= floor {
		l.faults = append(l.faults, fmt.Sprintf("token %d was given for %s after somebody had seen %d", token, name, floor))
	}
	now := time.Now()
	if gap := now.Sub(l.last); !l.last.IsZero() && gap > silence {
		l.silent += gap
	}
	l.given[token], l.high, l.last = name, max(l.high, token), now
}

// silence is longer than the time between two requests of draw.
const silence = 10 * loadPace

// leaderless returns for how long there can have been no leader so far.
func (l *ledger) leaderless() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.silent
}

// highest returns the highest token that a client received.
func (l *ledger) highest() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.high
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.given)
}

func (l *ledger) check(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fault := range l.faults[:min(len(l.faults), complaintsMax)] {
		t.Error(fault)
	}
	t.Logf("%d tokens, the last %d", len(l.given), l.high)
}

// take acquires a free lock through any node, and adds its token.
func (l *ledger) take(c *harness.Cluster, session, name string) uint64 {
	floor := l.highest()
	token := acquire(c, session, name)
	l.note(token, name, floor)
	return token
}

// ask repeats a request until a node answers it.
func ask(ctx context.Context, k *harness.Caller, method, path string, body, into any) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadRetry)
	defer cancel()
	answer, err := k.Do(ctx, harness.Request{Method: method, Path: path, Body: body})
	if err == nil {
		err = answer.Into(into)
	}
	return answer.Status, err
}

// draw acquires new locks until ctx ends, through one node first. The session must outlive the test.
func (l *ledger) draw(ctx context.Context, c *harness.Cluster, first *harness.Node, session string) {
	caller := c.Caller(first)
	pace := time.NewTicker(loadPace)
	defer pace.Stop()
	for {
		select {
		case <-pace.C:
		case <-ctx.Done():
			return
		}
		name, floor := "drawn/"+rand.Text(), l.highest()
		var got api.Acquired
		_, err := ask(ctx, caller, http.MethodPost, "/v1/locks/acquire", api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}}, &got)
		switch {
		case ctx.Err() != nil:
		case err != nil || len(got.Grants) != 1:
			l.mu.Lock()
			l.faults = append(l.faults, fmt.Sprintf("%s: %+v %v", name, got, err))
			l.mu.Unlock()
		default:
			l.note(got.Grants[0].Token, name, floor)
		}
	}
}

// living is a session that is kept alive, and the lock that it holds.
type living struct {
	t             *testing.T
	c             *harness.Cluster
	session, lock string
	token         uint64
	stop          func()

	mu     sync.Mutex
	kept   int
	lapsed bool // no keepalive was acknowledged for a whole TTL
	fault  error
}

func keepAlive(t *testing.T, c *harness.Cluster, tokens *ledger, ttl time.Duration) *living {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &living{t: t, c: c, session: openSession(c, ttl), lock: "live/" + rand.Text()}
	acknowledged := time.Now()
	l.token = tokens.take(c, l.session, l.lock)
	var joined sync.WaitGroup
	l.stop = func() { cancel(); joined.Wait() }
	t.Cleanup(l.stop)
	joined.Go(func() { l.keep(ctx, ttl, acknowledged) })
	return l
}

func (l *living) keep(ctx context.Context, ttl time.Duration, acknowledged time.Time) {
	caller := l.c.Caller()
	every := time.NewTicker(keepEvery)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		sent := time.Now()
		var leases api.SessionLeases
		within, done := context.WithTimeout(ctx, loadRetry)
		answer, err := caller.Do(within, harness.Request{Method: http.MethodPost, Path: "/v1/sessions/keepalive", Body: api.KeepaliveSessions{IDs: []string{l.session}},
			Limit: ttl / keepalivesPerTTL}) // a process that is killed while it writes to the disk keeps its connections for seconds
		done()
		if err == nil {
			err = answer.Into(&leases)
		}
		since := time.Since(acknowledged)
		l.mu.Lock()
		switch {
		case ctx.Err() != nil:
		case err == nil && leases.Sessions[0].Gone && since >= ttl:
			l.lapsed = true
		case err == nil && leases.Sessions[0].Gone:
			l.fault = fmt.Errorf("gone %s after a keepalive was sent that was acknowledged, the TTL is %s", since, ttl)
		case err != nil:
			l.fault = fmt.Errorf("a keepalive, %s after the last: %w", since, err)
		default:
			l.kept++
			acknowledged = sent
		}
		over := l.lapsed || l.fault != nil
		l.mu.Unlock()
		if over {
			return
		}
	}
}

// check fails the test if the session has lost its lock.
func (l *living) check() {
	l.t.Helper()
	l.mu.Lock()
	fault, lapsed := l.fault, l.lapsed
	l.mu.Unlock()
	if fault != nil {
		l.t.Fatalf("the live holder: %v", fault)
	}
	if lapsed {
		l.t.Log("the live holder shows nothing: no keepalive was acknowledged for as long as its TTL")
		return
	}
	var v api.LockValidity
	l.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/validate", Body: api.ValidateLock{Name: l.lock, Token: l.token}}, &v)
	if !v.Valid {
		l.t.Fatalf("the live holder lost its lock: %+v", v)
	}
}

func (l *living) end() {
	l.t.Helper()
	l.check()
	l.stop()
	if l.kept == 0 {
		l.t.Error("no keepalive was acknowledged")
	}
	l.t.Logf("%d keepalives were acknowledged", l.kept)
}

// dead is a session that gets no more keepalives, and the lock that it holds.
type dead struct {
	t      *testing.T
	c      *harness.Cluster
	lock   string
	ttl    time.Duration
	before time.Time // when its last keepalive was sent
	after  time.Time // when that was answered
	heir   *heir     // waits for the lock
	late   func() time.Duration
}

// heir waits until it gets a lock, even if leaders and connections are lost.
type heir struct {
	done  chan struct{}
	token uint64
	at    time.Time // when it received the grant
	err   error
}

func inherit(t *testing.T, c *harness.Cluster, session, name string) *heir {
	h := &heir{done: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); <-h.done })
	go func() {
		defer close(h.done)
		h.wait(ctx, c.Caller(), api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}, WaitMs: uint64(lockWait.Milliseconds())})
	}()
	return h
}

func (h *heir) wait(ctx context.Context, caller *harness.Caller, ask api.AcquireLocks) {
	for {
		var got api.Acquired
		answer, err := caller.Do(ctx, harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: ask, Parks: lockWait})
		if err == nil {
			err = answer.Into(&got)
		}
		switch {
		case err == nil && len(got.Grants) == 1:
			h.token, h.at = got.Grants[0].Token, time.Now()
			return
		case err != nil || got.Ticket == 0:
			h.err = fmt.Errorf("answered %d %s: %w", answer.Status, answer.Body, err)
			return
		}
		ask = api.AcquireLocks{Ticket: got.Ticket, WaitMs: uint64(lockWait.Milliseconds())}
	}
}

func (h *heir) granted() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// leaveDead opens a session, acquires a lock for it, and renews it once, so that the current leader has seen it alive.
// After that the session gets no keepalives. Another session waits for the lock.
func leaveDead(t *testing.T, c *harness.Cluster, tokens *ledger, ttl time.Duration) *dead {
	t.Helper()
	d := &dead{t: t, c: c, lock: "dead/" + rand.Text(), ttl: ttl}
	session, heir := openSession(c, ttl), openSession(c, longSession)
	tokens.take(c, session, d.lock)
	d.before = time.Now()
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions/keepalive", Body: api.KeepaliveSessions{IDs: []string{session}}}, nil)
	d.after, d.late = time.Now(), harness.Lateness(t)
	d.heir = inherit(t, c, heir, d.lock)
	return d
}

// awaitEnd waits until the other session has the lock, and checks that this was neither too early nor too late.
// leaderless is the longest time for which there may have been no leader.
func (d *dead) awaitEnd(leaderless time.Duration) {
	d.t.Helper()
	latest := 2*d.ttl + leaderless + lateBy
	every := time.NewTicker(20 * time.Millisecond)
	defer every.Stop()
	for waits := true; waits; {
		select {
		case <-d.heir.done:
			waits = false
		case <-every.C:
			if since := time.Since(d.after); since > latest+d.late() {
				d.t.Fatalf("%s after its last keepalive a dead holder with a TTL of %s has its lock", since, d.ttl)
			}
		}
	}
	if d.heir.err != nil {
		d.t.Fatalf("who waited for the lock of a dead holder: %v", d.heir.err)
	}
	took := d.heir.at.Sub(d.before)
	d.t.Logf("a dead holder with a TTL of %s lost its lock after %s, up to %s of them without a leader", d.ttl, took.Round(time.Millisecond), leaderless.Round(time.Millisecond))
	if took < d.ttl {
		d.t.Errorf("a holder lost its lock %s after its last keepalive was sent, the TTL is %s", took, d.ttl)
	}
}

// gone reports whether a session has ended.
func gone(t *testing.T, c *harness.Cluster, session string) bool {
	t.Helper()
	var leases api.SessionLeases
	status, err := ask(t.Context(), c.Caller(), http.MethodPost, "/v1/sessions/keepalive", api.KeepaliveSessions{IDs: []string{session}}, &leases)
	if err != nil {
		t.Fatal(fmt.Errorf("a keepalive answered %d: %w", status, err))
	}
	return leases.Sessions[0].Gone
}
