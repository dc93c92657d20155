package client

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// A stray is a grant or a wait that the cluster has for a session, although no caller in this process knows of it. A restore
// brings back those that have ended since the backup, and a request whose answer never comes may leave one. Keepalives
// would keep a stray grant for ever.
//
// Grants and tickets get their numbers from one counter. When strays have become possible, the lease draws a line at the
// counter. From then on it refuses each number up to the line that it does not have already: the caller whose answer was on
// its way queues up again. So a number up to the line that is unknown stays unknown, and a sweep can end it without any
// regard for requests in flight. Numbers above the line are never touched.

const (
	// restoreJumpMin is a rise of the counter that only a restore causes. A restore adds 2^32 to the backup's counter, which
	// may be behind the one that this client has seen.
	restoreJumpMin = 1 << 31
	// sweepFor limits one sweep. The next keepalive starts another.
	sweepFor = time.Minute
	// sweepPage is the largest page of locks that the cluster returns.
	sweepPage = "1000"
)

// strays has the numbers from which a lease finds its strays. lease.mu guards it.
type strays struct {
	newest     uint64              // highest number that the lease has seen
	line       uint64              // highest number that a stray can have
	tickets    map[uint64]struct{} // for which callers wait
	answerLost bool                // the next keepalive draws the line
	possible   bool                // no sweep has come up empty since the line was drawn
	sweeping   bool
}

// see notes a number from the cluster, and draws the line if the counter has jumped.
func (s *strays) see(number uint64) {
	if s.newest > 0 && number >= s.newest+restoreJumpMin {
		s.drawLine(number - restoreJumpMin)
	}
	s.newest = max(s.newest, number)
}

func (s *strays) drawLine(at uint64) {
	s.line = max(s.line, at)
	s.possible = true
}

// loseAnswer notes that the client has stopped repeating a request that may have left a grant with the session.
func (l *lease) loseAnswer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strays.answerLost = true
}

// addTicket notes that a caller waits for a ticket, until dropTicket. It returns false if a sweep may end the ticket.
func (l *lease) addTicket(ticket uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strays.see(ticket)
	if ticket <= l.strays.line {
		return false
	}
	if l.strays.tickets == nil {
		l.strays.tickets = map[uint64]struct{}{}
	}
	l.strays.tickets[ticket] = struct{}{}
	return true
}

func (l *lease) dropTicket(ticket uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.strays.tickets, ticket)
}

// acceptsLocked reports whether no sweep can end these grants. A reentrant owner gets a token that the lease has already.
func (l *lease) acceptsLocked(grants []api.Grant) bool {
	for _, g := range grants {
		l.strays.see(g.Token)
	}
	for _, g := range grants {
		if g.Token <= l.strays.line && !l.holdsLocked(g) {
			return false
		}
	}
	return true
}

func (l *lease) holdsLocked(g api.Grant) bool {
	for h := range l.held {
		if h.has(g.Name, g.Token) {
			return true
		}
	}
	return false
}

// sweep is one search for the strays of a lease.
type sweep struct {
	client *Client
	lease  *lease
	line   uint64
	known  map[uint64]bool // grants and tickets that the lease had before the search, which may end during it
}

// sweepIfDue starts a sweep if a keepalive's answer gives a reason. It runs in a goroutine that Client.Close waits for.
func (c *Client) sweepIfDue(l *lease, held *api.Held) {
	if held == nil {
		return
	}
	if s := l.beginSweep(held); s != nil {
		s.client = c
		c.joined.Go(s.run)
	}
}

// beginSweep returns nil if no sweep is due.
func (l *lease) beginSweep(held *api.Held) *sweep {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strays.see(held.UpTo)
	if l.strays.answerLost {
		l.strays.answerLost = false
		l.strays.drawLine(held.UpTo)
	}
	hasOldGrants := len(held.Tokens) > 0 && held.Tokens[0] <= l.strays.line
	mayBeDue := l.strays.possible || hasOldGrants
	if l.strays.sweeping || !mayBeDue {
		return nil
	}
	s := &sweep{lease: l, line: l.strays.line, known: l.knownLocked()}
	// A restored reentrant grant can have a count beyond its handles, and becomes a stray only when the last is unlocked.
	if !l.strays.possible && !slices.ContainsFunc(held.Tokens, s.isOrphaned) {
		return nil
	}
	l.strays.possible = false
	l.strays.sweeping = true
	return s
}

// knownLocked includes the holds that are lost, because their work gets until the next renewal to stop.
func (l *lease) knownLocked() map[uint64]bool {
	known := map[uint64]bool{}
	for ticket := range l.strays.tickets {
		known[ticket] = true
	}
	for _, h := range slices.AppendSeq(slices.Clone(l.lapsed), maps.Keys(l.held)) {
		for _, g := range h.grants {
			known[g.Token] = true
		}
	}
	return known
}

func (l *lease) endSweep(again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strays.sweeping = false
	l.strays.possible = l.strays.possible || again
}

func (s *sweep) isOrphaned(number uint64) bool { return number <= s.line && !s.known[number] }

// run ends the waits before the grants, so that no stray wait gets a lock that a stray grant frees. A sweep that finds
// something is repeated, because a list shows only so many holders and waits of a lock.
func (s *sweep) run() {
	ctx, cancel := context.WithTimeout(s.client.life, sweepFor)
	defer cancel()
	locks, err := s.list(ctx)
	if err != nil && s.client.life.Err() == nil {
		s.client.log.Warn("cannot look for locks that the session holds unknowingly; retrying", "session", s.lease.session, "error", err)
	}
	waits := s.cancelWaits(locks)
	grants := s.releaseGrants(locks)
	if waits+grants > 0 {
		s.client.log.Warn("ending locks and waits of the session that no caller knows of, as after a restore",
			"session", s.lease.session, "locks", grants, "waits", waits)
	}
	s.lease.endSweep(err != nil || waits+grants > 0)
}

// list returns the locks that have strays, each with only those.
func (s *sweep) list(ctx context.Context) ([]api.Lock, error) {
	query := url.Values{"session": {s.lease.session}, "limit": {sweepPage}}
	var own []api.Lock
	for {
		var page api.Locks
		if _, err := s.client.do(ctx, call{method: http.MethodGet, path: "/v1/locks?" + query.Encode(), answer: &page}); err != nil {
			return own, err
		}
		for _, lock := range page.Locks {
			lock.Holders = slices.DeleteFunc(lock.Holders, func(h api.Holder) bool { return !s.isOwnOrphan(h.Session, h.Token) })
			lock.Queue = slices.DeleteFunc(lock.Queue, func(w api.Wait) bool { return !s.isOwnOrphan(w.Session, w.Ticket) })
			if len(lock.Holders)+len(lock.Queue) > 0 {
				own = append(own, lock)
			}
		}
		if page.Cursor == "" {
			return own, nil
		}
		query.Set("cursor", page.Cursor)
	}
}

func (s *sweep) isOwnOrphan(session string, number uint64) bool {
	return session == s.lease.session && s.isOrphaned(number)
}

func (s *sweep) cancelWaits(locks []api.Lock) int {
	tickets := map[uint64]bool{} // a wait for several locks is in the queue of each
	for _, lock := range locks {
		for _, w := range lock.Queue {
			tickets[w.Ticket] = true
		}
	}
	for ticket := range tickets {
		newHold(s.client, s.lease).withdraw(ticket)
	}
	return len(tickets)
}

func (s *sweep) releaseGrants(locks []api.Lock) (released int) {
	for _, lock := range locks {
		for _, holder := range lock.Holders {
			released++
			for range max(1, holder.Count) {
				stray := newHold(s.client, s.lease)
				stray.grants = []api.Grant{{Name: lock.Name, Token: holder.Token}}
				stray.giveUp()
			}
		}
	}
	return released
}
