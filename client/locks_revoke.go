package client

import (
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// Revocation is an operator's request to release a lock.
type Revocation struct {
	Reason string
	Until  time.Time // when the lock counts as lost, a little before the cluster takes it away
}

// Revoked is closed when an operator asks for the lock. End the work and unlock before Revocation().Until. After that
// time Done is closed, too, because the cluster takes the lock away.
func (h *hold) Revoked() <-chan struct{} {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	return h.revokedLocked()
}

func (h *hold) revokedLocked() chan struct{} {
	if h.revoked == nil {
		h.revoked = make(chan struct{})
	}
	return h.revoked
}

// Revocation returns the reason and deadline after Revoked was closed. Before, it returns the zero value.
func (h *hold) Revocation() Revocation {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	asked := h.revocation
	if !asked.Until.IsZero() {
		asked.Until = time.Now().Add(asked.Until.Sub(h.lease.now())) // callers compare it with time.Now
	}
	return asked
}

// revokeLocked stores the revocations from a keepalive's answer. Their time counts from the sending of the keepalive.
// Each keepalive repeats them, and the last one is valid, because an operator may have changed the time.
func (l *lease) revokeLocked(sent time.Time, asked []api.Revocation) {
	for _, r := range asked {
		for h := range l.held {
			if h.has(r.Name, r.Token) {
				within := time.Duration(r.TakenInMs) * time.Millisecond
				h.revokeLocked(Revocation{Reason: r.Reason, Until: sent.Add(within - min(within, l.ttl)/leaseMargin)})
			}
		}
	}
}

func (h *hold) has(name string, token uint64) bool {
	return slices.ContainsFunc(h.grants, func(g api.Grant) bool { return g.Token == token && g.Name == name })
}

func (h *hold) revokeLocked(r Revocation) {
	if h.revocation.Until.IsZero() {
		close(h.revokedLocked())
		h.taking = time.AfterFunc(h.lease.nextCheck(r.Until), h.takeAway)
	} else {
		h.taking.Reset(h.lease.nextCheck(r.Until))
	}
	h.revocation = r
}

// takeAway marks a hold as lost that was not released in time. It is released anyway, because it may contain other
// names.
func (h *hold) takeAway() {
	l := h.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, held := l.held[h]; !held {
		return
	}
	if left := l.nextCheck(h.revocation.Until); left > 0 {
		h.taking.Reset(left)
		return
	}
	l.dropLocked(h)
	h.end(ErrLockRevoked)
	l.lapsed = append(l.lapsed, h)
}

// keepOnly ends the holds with a grant that is missing in a keepalive's answer. A very large answer has no list.
// The other names of such a hold are released with the next keepalive, which gives the work time to stop.
func (l *lease) keepOnly(held *api.Held) {
	if held == nil {
		return
	}
	missing := func(g api.Grant) bool {
		_, listed := slices.BinarySearch(held.Tokens, g.Token)
		return !listed && g.Token <= held.UpTo
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for h := range l.held {
		if h.handOffs.Load() > 0 || !slices.ContainsFunc(h.grants, missing) {
			continue
		}
		l.dropLocked(h)
		h.end(ErrLockTaken)
		if len(h.grants) > 1 {
			l.lapsed = append(l.lapsed, h)
		}
	}
}
