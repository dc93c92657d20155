package client

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

var (
	// ErrLockLost means that the lock's lease may have expired at the cluster, so that another client may hold the
	// lock.
	ErrLockLost = errors.New("client: the lock may be lost: its lease could not be renewed in time")
	// ErrLockRevoked means that the lock was revoked, and not released in time. It is an ErrLockLost, too.
	ErrLockRevoked error = takenError("client: the lock is lost: it was revoked, and not released in time")
	// ErrLockTaken means that the cluster no longer has the lock for this holder, as after a forced release or a hand-off
	// by an operator. Another client may already hold it. It is an ErrLockLost, too.
	ErrLockTaken error = takenError("client: the lock was taken away by a forced release, a hand-off or a revocation at short notice")
	// ErrUnlocked means that the lock was released by Unlock.
	ErrUnlocked = errors.New("client: the lock was given back")
)

// takenError is an ErrLockLost with a text of its own, because the lease was renewed in time.
type takenError string

func (e takenError) Error() string { return string(e) }
func (takenError) Unwrap() error   { return ErrLockLost }

// leaseMargin determines how long before the end of the lease, or of a revocation, a lock counts as lost here.
// Goroutines that wait for Lock.Done need that time to stop.
const leaseMargin = 10 // TTL / leaseMargin

// leaseChecks is how often per TTL the clock is checked, which is twice in the margin: timers stop while the machine is
// suspended.
const leaseChecks = 20 // TTL / leaseChecks

// lease is the local view of a session's lease, with the holds that depend on it.
//
// Its deadline counts from the sending of the last acknowledged keepalive. The cluster counts from the later receipt,
// so the lease ends here first. If the lease is renewed after it has ended here, locks that were given up meanwhile
// stay lost.
type lease struct {
	session string
	ttl     time.Duration
	now     func() time.Time // leaseNow outside tests

	mu     sync.Mutex
	until  time.Time
	timer  *time.Timer
	held   map[*hold]struct{}
	taken  uint64  // number of holds so far
	lapsed []*hold // lost here, but the cluster may still have them for this session
	strays strays
	ended  error
	done   chan struct{} // closed by end
}

func newLease(now func() time.Time, session string, ttl time.Duration, sent time.Time) *lease {
	l := &lease{session: session, ttl: ttl, now: now, held: map[*hold]struct{}{}, done: make(chan struct{})}
	l.until = sent.Add(ttl - ttl/leaseMargin)
	l.mu.Lock() // lapse may run before newLease returns
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(l.nextCheck(l.until), l.lapse)
	return l
}

// nextCheck returns how long a timer may wait that must notice a moment in time.
func (l *lease) nextCheck(moment time.Time) time.Duration {
	return min(moment.Sub(l.now()), l.ttl/leaseChecks)
}

// renew extends the lease and marks revoked locks. It returns the holds that were given up earlier and must be released
// now.
func (l *lease) renew(sent time.Time, remaining time.Duration, asked []api.Revocation) []*hold {
	l.mu.Lock()
	defer l.mu.Unlock()
	until := sent.Add(min(remaining, l.ttl) - l.ttl/leaseMargin)
	if l.ended != nil || !until.After(l.until) {
		return nil
	}
	// A lease may have ended by the clock although its timer has not fired yet. It must not become valid again with its
	// locks.
	if !l.now().Before(l.until) {
		l.giveUpLocked(ErrLockLost)
	}
	l.until = until
	l.timer.Reset(l.nextCheck(until))
	l.revokeLocked(sent, asked)
	lapsed := l.lapsed
	l.lapsed = nil
	return lapsed
}

// lapse runs when the timer fires. It ends the lease if its time has passed.
func (l *lease) lapse() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return
	}
	if left := l.nextCheck(l.until); left > 0 {
		l.timer.Reset(left)
		return
	}
	l.giveUpLocked(ErrLockLost)
}

func (l *lease) giveUpLocked(why error) {
	for h := range l.held {
		l.dropLocked(h)
		h.end(why)
		l.lapsed = append(l.lapsed, h)
	}
}

// end ends the lease for good: the session is gone or was closed.
func (l *lease) end(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return
	}
	l.ended = why
	l.timer.Stop()
	l.giveUpLocked(ErrLockLost)
	l.lapsed = nil
	close(l.done)
}

func (l *lease) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

func (l *lease) aliveLocked() bool { return l.ended == nil && l.now().Before(l.until) }

// add adds a granted hold to the lease. It returns false if the lease has ended meanwhile, or if a sweep may end the grants.
func (l *lease) add(h *hold) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.acceptsLocked(h.grants) || !l.aliveLocked() {
		return false
	}
	l.taken++
	h.order = l.taken
	l.held[h] = struct{}{}
	return true
}

// drop removes a hold that is being released.
func (l *lease) drop(h *hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropLocked(h)
	l.lapsed = slices.DeleteFunc(l.lapsed, func(other *hold) bool { return other == h })
}

func (l *lease) dropLocked(h *hold) {
	delete(l.held, h)
	if h.taking != nil {
		h.taking.Stop()
	}
}

// owe stores a lost hold that could not be released. The next renewal tries again.
func (l *lease) owe(h *hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.lapsed = append(l.lapsed, h)
	}
}

// newestFirst returns the holds in the order in which to release them.
func (l *lease) newestFirst() []*hold {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Keys(l.held), func(a, b *hold) int { return cmp.Compare(b.order, a.order) })
}

func (l *lease) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.held)
}
