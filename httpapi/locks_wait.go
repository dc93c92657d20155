package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	// A wait ends at the first log entry after its deadline, and the leader writes an entry at least once a second. A
	// request waits this much longer than requested, to return the outcome instead of a ticket.
	ticketLateness = 3 * time.Second
	// How often a waiting request checks whether its node still leads.
	leadRecheck = 500 * time.Millisecond
	claimMax    = 5 * time.Second

	// Requests that continue a wait for at least togetherFrom end at a multiple of togetherEvery. Each must prove that this node
	// still leads, and those that end together share one round of questions to the other nodes.
	togetherFrom  = time.Second
	togetherEvery = 100 * time.Millisecond
)

// acquire takes locks, waits for them, or continues a wait. The wait itself is in the log, and survives the connection,
// this request and this node.
func (s *Server) acquire(ctx context.Context, b *api.AcquireLocks) (*answer[api.Acquired], error) {
	if b.Ticket != 0 {
		return s.reattach(ctx, b)
	}
	key, p := exchangeOf(ctx).key()
	if p != nil {
		return nil, p
	}
	command, err := acquireCommand(b)
	if err != nil {
		return nil, err
	}
	return s.acquireBy(ctx, b, fsm.Op{Command: command, Key: key})
}

func (s *Server) acquireBy(ctx context.Context, b *api.AcquireLocks, op fsm.Op) (*answer[api.Acquired], error) {
	r, err := s.propose(ctx, op)
	if err != nil {
		return nil, err
	}
	if r.Lock.Ticket == 0 {
		return s.granted(r.Index, b.Session, 0, r.Lock.Grants, r.Lock.Unconfirmed), nil
	}
	if cycle := s.cycle(r.Lock.Ticket); cycle != nil {
		out := parked(r.Lock.Ticket, r.Lock.Position, r.Index) // the caller decides whether to wait anyway
		out.Body.Deadlock = cycle
		return out, nil
	}
	return s.park(ctx, r.Lock.Ticket, min(api.ParkMaxMs*time.Millisecond, time.Duration(b.WaitMs)*time.Millisecond+ticketLateness))
}

func (s *Server) reattach(ctx context.Context, b *api.AcquireLocks) (*answer[api.Acquired], error) {
	hasOptions := b.ClaimMs != 0 || b.Reentrant || b.LockDelayMs != 0 || b.HoldAtLeastMs != 0 || b.Confirm || b.Value != ""
	if b.Session != "" || b.Owner != "" || len(b.Locks) != 0 || hasOptions {
		return nil, invalid("body.ticket", "can be combined with wait_ms only")
	}
	patience := api.ParkMaxMs * time.Millisecond
	if b.WaitMs > 0 {
		patience = min(patience, time.Duration(b.WaitMs)*time.Millisecond)
	}
	// If this node sees the ticket waiting, it will also see its end. Only an immediate answer needs a linearizable
	// read: that the ticket is unknown, which may be wrong on a new leader that has not applied all entries, or how the
	// wait has ended.
	var t fsm.Ticket
	var of fsm.Session
	look := func() {
		s.rep.View(func(st *fsm.State) {
			t, _ = st.Ticket(b.Ticket)
			of, _ = st.Session(t.Session())
		})
	}
	if look(); t.State != fsm.TicketWaiting || !s.rep.Leader().Self {
		if err := s.fresh(ctx, api.Linearizable); err != nil {
			return nil, err
		}
		look()
	}
	if of.ID != "" && of.Token != exchangeOf(ctx).who().Token {
		return nil, problem(api.CodeTicketNotFound, "the wait belongs to another access token")
	}
	return s.park(ctx, b.Ticket, endingTogether(time.Now(), patience))
}

// endingTogether lengthens a wait that begins now by less than togetherEvery.
func endingTogether(now time.Time, patience time.Duration) time.Duration {
	if patience < togetherFrom || patience > api.ParkMaxMs*time.Millisecond-togetherEvery {
		return patience
	}
	end := now.Add(patience + togetherEvery - 1)
	return end.Truncate(togetherEvery).Sub(now)
}

// park returns how a wait ended. It returns the ticket if the patience, the leadership or this node ends first.
func (s *Server) park(ctx context.Context, id uint64, patience time.Duration) (*answer[api.Acquired], error) {
	changed, stop := s.rep.Watch("tickets", strconv.FormatUint(id, 10))
	defer stop()
	s.parked.add(id)
	defer s.parked.remove(id)
	timer := time.NewTimer(patience)
	defer timer.Stop()
	lost, leave := s.leading.await()
	defer leave()
	for {
		var t fsm.Ticket
		var grants []fsm.GrantedTo
		var index uint64
		var found bool
		s.rep.View(func(st *fsm.State) {
			t, found = st.Ticket(id)
			grants, index = st.Granted(t), st.Revision()
		})
		if !found {
			return nil, refusedBy(fsm.Result{Code: fsm.CodeTicketNotFound, Detail: fmt.Sprintf("no such ticket: %d; the wait ended minutes ago, or a backup was restored since", id), Index: index})
		}
		if t.State != fsm.TicketWaiting {
			return s.ended(ctx, t, index, grants)
		}
		select {
		case <-changed:
			continue
		case <-lost:
		case <-timer.C:
		case <-s.draining:
		case <-ctx.Done():
		}
		return s.queued(ctx, id), nil
	}
}

// queued returns the state of a wait: its position in the queue, and who holds what it waits for. A node that cannot prove
// that it leads returns only the ticket, because another leader may have granted the lock since.
func (s *Server) queued(ctx context.Context, id uint64) *answer[api.Acquired] {
	ctx, cancel := context.WithTimeout(ctx, leadRecheck)
	defer cancel()
	if s.fresh(ctx, api.Linearizable) != nil {
		return parked(id, 0, s.revision())
	}
	var out *answer[api.Acquired]
	s.rep.View(func(st *fsm.State) {
		out = parked(id, st.Position(id), st.Revision())
		out.Body.Holder, out.Body.HolderToken = holderFor(st, id)
	})
	return out
}

// holderFor returns a session that holds what a ticket waits for, and the token of its grant. There is none if the
// ticket only waits for its turn.
func holderFor(st *fsm.State, id uint64) (session string, token uint64) {
	t, _ := st.Ticket(id)
	for _, w := range t.Acquire.Wants {
		st.Grants(w.Name, func(g fsm.Grant) bool { session, token = g.Session, g.Token; return false })
		if session != "" {
			break
		}
	}
	return session, token
}

func parked(ticket uint64, position int, index uint64) *answer[api.Acquired] {
	return &answer[api.Acquired]{Status: http.StatusAccepted, Index: index, Body: api.Acquired{Ticket: ticket, Position: position}}
}

func (s *Server) granted(index uint64, session string, ticket uint64, grants []fsm.GrantedTo, unconfirmed bool) *answer[api.Acquired] {
	out := &answer[api.Acquired]{Status: http.StatusOK, Index: index}
	out.Body = api.Acquired{Grants: grantsOf(grants), Ticket: ticket, Unconfirmed: unconfirmed}
	out.Body.LeaseRemainingMs, _ = s.rep.LeaseRemaining(session)
	return out
}

// tickets has the waits whose requests wait at this node, with their numbers of requests.
type tickets struct {
	mu sync.Mutex
	n  map[uint64]int
}

func (t *tickets) add(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n[id]++
}

func (t *tickets) remove(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.n[id]--; t.n[id] == 0 {
		delete(t.n, id)
	}
}

func (t *tickets) has(id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.n[id] > 0
}

// locksOf returns the names that a ticket waits for.
func locksOf(t fsm.Ticket) string {
	names := make([]string, len(t.Acquire.Wants))
	for i, w := range t.Acquire.Wants {
		names[i] = strconv.Quote(w.Name)
	}
	if len(names) == 1 {
		return "lock " + names[0]
	}
	return "locks " + strings.Join(names, ", ")
}

// ended returns the outcome of an ended wait.
func (s *Server) ended(ctx context.Context, t fsm.Ticket, index uint64, grants []fsm.GrantedTo) (*answer[api.Acquired], error) {
	over := func(code api.Code, detail string) (*answer[api.Acquired], error) {
		p := problem(code, detail)
		p.Index = index
		return nil, p
	}
	switch t.State {
	case fsm.TicketGranted:
		return s.claim(ctx, t, index, grants)
	case fsm.TicketTimedOut:
		p := problem(api.CodeLockWaitTimeout, "timed out waiting for "+locksOf(t))
		p.Index = index
		s.rep.View(func(st *fsm.State) { p.Holder, p.Token = holderFor(st, t.ID) })
		return nil, p
	case fsm.TicketSessionGone:
		return over(api.CodeSessionNotFound, "the session "+t.Session()+" expired or was closed while it waited for "+locksOf(t))
	case fsm.TicketCancelled:
		return over(api.CodeWaitCancelled, "the wait for "+locksOf(t)+" was cancelled; if an operator did that, GET /v1/audit has the reason")
	case fsm.TicketUnclaimed:
		return over(api.CodeTicketEnded, "granted, but not collected within claim_ms: "+locksOf(t))
	case fsm.TicketReleased:
		return over(api.CodeTicketEnded, "granted, and released or lost since: "+locksOf(t))
	}
	return nil, s.bug(ctx, fmt.Errorf("ticket %d has the unknown state %v", t.ID, t.State))
}

// claim commits that the owner collects its grant, and returns the grant afterwards. Answering without waiting for the
// commit would be faster, but a node that no longer leads, or that is later than claim_ms, could then return a lock
// that already belongs to the next waiter. If the claim fails, the answer is the ticket, with which the caller finds
// the grant at any node.
func (s *Server) claim(ctx context.Context, t fsm.Ticket, index uint64, grants []fsm.GrantedTo) (*answer[api.Acquired], error) {
	if t.Claimed {
		return s.granted(index, t.Session(), t.ID, grants, t.Acquire.Confirm), nil
	}
	ctx, cancel := context.WithTimeout(ctx, claimMax)
	defer cancel()
	results, err := s.rep.Propose(ctx, fsm.Op{Command: fsm.ClaimTicket{ID: t.ID}})
	if err != nil {
		return parked(t.ID, 0, index), nil
	}
	if results[0].Refused() {
		return nil, refusedBy(results[0])
	}
	return s.granted(results[0].Index, t.Session(), t.ID, results[0].Lock.Grants, t.Acquire.Confirm), nil
}
