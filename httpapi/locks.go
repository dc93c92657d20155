package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// acquireOp is the acquire operation in a batch. It returns the ticket of a wait at once.
func (s *Server) acquireOp() operation[api.AcquireLocks, api.Acquired] {
	return operation[api.AcquireLocks, api.Acquired]{s: s, name: api.OpAcquire,
		command: func(_ context.Context, c call[api.AcquireLocks]) (fsm.Command, error) {
			if c.body.Ticket != 0 {
				return nil, invalid("body.ticket", "a batch cannot resume a wait: send the ticket to /v1/locks/acquire")
			}
			return acquireCommand(c.body)
		},
		answer: s.acquired,
	}
}

func (s *Server) acquired(r fsm.Result) (api.Acquired, int) {
	if r.Lock.Ticket != 0 {
		out := api.Acquired{Ticket: r.Lock.Ticket, Position: r.Lock.Position, Deadlock: s.cycle(r.Lock.Ticket)}
		s.rep.View(func(st *fsm.State) { out.Holder, out.HolderToken = holderFor(st, out.Ticket) })
		return out, http.StatusAccepted
	}
	return api.Acquired{Grants: grantsOf(r.Lock.Grants), Unconfirmed: r.Lock.Unconfirmed}, http.StatusOK
}

func grantsOf(granted []fsm.GrantedTo) []api.Grant {
	out := make([]api.Grant, len(granted))
	for i, g := range granted {
		out[i] = api.Grant{Name: g.Name, Token: g.Token}
		if g.Count > 1 {
			out[i].Count = g.Count
		}
	}
	return out
}

var lockModes = map[string]fsm.LockMode{"": fsm.Exclusive, api.ModeExclusive: fsm.Exclusive, api.ModeShared: fsm.Shared, api.ModePermits: fsm.Permits}

func modeName(m fsm.LockMode) string {
	return [...]string{fsm.Exclusive: api.ModeExclusive, fsm.Shared: api.ModeShared, fsm.Permits: api.ModePermits}[m]
}

func acquireCommand(b *api.AcquireLocks) (fsm.Command, error) {
	switch {
	case b.Session == "":
		return nil, invalid("body.session", "is required unless ticket is set")
	case len(b.Locks) == 0:
		return nil, invalid("body.locks", "is required unless ticket is set")
	}
	if p := checkID("body.session", b.Session); p != nil {
		return nil, p
	}
	if p := checkOwnerAndValue(b.Owner, b.Value); p != nil {
		return nil, p
	}
	c := fsm.AcquireLock{Session: b.Session, Owner: b.Owner, WaitMs: b.WaitMs, ClaimMs: b.ClaimMs, Reentrant: b.Reentrant, DelayMs: b.LockDelayMs, HoldMs: b.HoldAtLeastMs,
		Value: b.Value, Wants: make([]fsm.LockWant, len(b.Locks))}
	c.Confirm = b.Confirm && (c.HoldMs > 0 || c.DelayMs > 0) // otherwise a confirmation would change nothing
	for i, l := range b.Locks {
		w, p := want(fmt.Sprintf("body.locks[%d]", i), l)
		if p != nil {
			return nil, p
		}
		if c.HoldMs > 0 && w.Mode != fsm.Exclusive {
			return nil, invalid("body.hold_at_least_ms", "goes with exclusive locks only")
		}
		for _, other := range c.Wants[:i] {
			if other.Name == w.Name {
				return nil, invalid("body.locks", strconv.Quote(w.Name)+" appears twice")
			}
		}
		c.Wants[i] = w
	}
	return c, nil
}

func checkOwnerAndValue(owner, value string) *refusal {
	if owner != "" {
		if p := checkNewName("body.owner", owner); p != nil {
			return p
		}
	}
	if len(value) > api.ValueBytesMax {
		return invalid("body.value", fmt.Sprintf("has %d bytes; the limit is %d", len(value), api.ValueBytesMax))
	}
	return nil
}

func want(field string, l api.LockWanted) (fsm.LockWant, *refusal) {
	w := fsm.LockWant{Name: l.Name, Mode: lockModes[l.Mode], Permits: l.Permits, Limit: l.Limit}
	if p := checkNewName(field+".name", l.Name); p != nil {
		return w, p
	}
	switch {
	case w.Mode != fsm.Permits && (w.Permits != 0 || w.Limit != 0):
		return w, invalid(field, "permits and limit require mode permits")
	case w.Mode == fsm.Permits && w.Limit == 0:
		return w, invalid(field+".limit", "is required with mode permits")
	case w.Mode == fsm.Permits && w.Permits > w.Limit:
		return w, invalid(field+".permits", fmt.Sprintf("%d is more than the limit of %d", w.Permits, w.Limit))
	case w.Mode == fsm.Permits && w.Permits == 0:
		w.Permits = 1
	}
	return w, nil
}

func (s *Server) releaseLock() operation[api.ReleaseLocks, nothing] {
	return operation[api.ReleaseLocks, nothing]{s: s, name: api.OpRelease,
		command: func(_ context.Context, c call[api.ReleaseLocks]) (fsm.Command, error) { return releaseCommand(c.body) },
	}
}

func releaseCommand(b *api.ReleaseLocks) (fsm.Command, error) {
	held, err := heldLocks(b.Locks)
	return fsm.ReleaseLock{Session: b.Session, Locks: held, Unused: b.Unused}, err
}

func heldLocks(grants []api.Grant) ([]fsm.HeldLock, error) {
	out := make([]fsm.HeldLock, len(grants))
	for i, l := range grants {
		if p := checkName(fmt.Sprintf("body.locks[%d].name", i), l.Name); p != nil {
			return nil, p
		}
		out[i] = fsm.HeldLock{Name: l.Name, Token: l.Token}
	}
	return out, nil
}

func (s *Server) confirmLock() operation[api.ConfirmLocks, nothing] {
	return operation[api.ConfirmLocks, nothing]{s: s, name: api.OpConfirm,
		command: func(_ context.Context, c call[api.ConfirmLocks]) (fsm.Command, error) {
			held, err := heldLocks(c.body.Locks)
			return fsm.ConfirmLock{Session: c.body.Session, Locks: held}, err
		},
	}
}

func (s *Server) cancelWait() operation[api.CancelWait, nothing] {
	return operation[api.CancelWait, nothing]{s: s, name: api.OpCancelWait,
		command: func(_ context.Context, c call[api.CancelWait]) (fsm.Command, error) {
			return fsm.CancelTicket{ID: c.body.Ticket, Reason: c.body.Reason, WallMs: wallMs()}, nil
		},
	}
}

func (s *Server) downgradeLock() operation[api.DowngradeLock, nothing] {
	return operation[api.DowngradeLock, nothing]{s: s, name: api.OpDowngrade,
		command: func(_ context.Context, c call[api.DowngradeLock]) (fsm.Command, error) {
			return fsm.DowngradeLock{Session: c.body.Session, Name: c.body.Name, Token: c.body.Token}, named("body.name", c.body.Name)
		},
	}
}

func (s *Server) handOffLock() operation[api.HandOffLock, api.HandedOff] {
	return operation[api.HandOffLock, api.HandedOff]{s: s, name: api.OpHandOff,
		command: func(_ context.Context, c call[api.HandOffLock]) (fsm.Command, error) {
			return fsm.HandOffLock{Session: c.body.Session, Name: c.body.Name, Token: c.body.Token, To: c.body.To}, named("body.name", c.body.Name)
		},
		answer: func(r fsm.Result) (api.HandedOff, int) {
			to := r.Lock.Taken[0]
			return api.HandedOff{Session: to.Session, Token: to.Token, Ticket: r.Lock.Ticket}, http.StatusOK
		},
	}
}

func (s *Server) forceReleaseLock() operation[api.ForceReleaseLock, api.Taken] {
	return operation[api.ForceReleaseLock, api.Taken]{s: s, name: api.OpForceRelease, answer: taken,
		command: func(_ context.Context, c call[api.ForceReleaseLock]) (fsm.Command, error) {
			b := c.body
			return fsm.ForceReleaseLock{Name: b.Name, Token: b.Token, Reason: b.Reason, By: b.By, WallMs: wallMs(), EndDelay: true}, named("body.name", b.Name)
		},
	}
}

func taken(r fsm.Result) (api.Taken, int) {
	out := api.Taken{Grants: make([]api.TakenGrant, len(r.Lock.Taken))}
	for i, t := range r.Lock.Taken {
		out.Grants[i] = api.TakenGrant{Session: t.Session, Owner: t.Owner, Token: t.Token}
	}
	return out, http.StatusOK
}

// named is checkName with the result as an error.
func named(field, name string) error {
	if p := checkName(field, name); p != nil {
		return p
	}
	return nil
}

// escort returns the claims to log together with a release, so that the next holder needs no second commit. They are
// for waits that will probably be granted and whose requests wait at this node. A claim without a grant is refused,
// which does no harm. A grant without a claim is claimed when its request wakes.
func (s *Server) escort(c fsm.Command) []fsm.Op {
	var names []string
	switch c := c.(type) {
	case fsm.ReleaseLock:
		for _, l := range c.Locks {
			names = append(names, l.Name)
		}
	case fsm.HandOffLock:
		names = append(names, c.Name)
	default:
		return nil
	}
	var claims []fsm.Op
	s.rep.View(func(st *fsm.State) {
		for _, name := range names {
			if st.Waiting(name) == 0 {
				continue
			}
			st.Queue(name, func(t fsm.Ticket) bool {
				if s.parked.has(t.ID) {
					claims = append(claims, fsm.Op{Command: fsm.ClaimTicket{ID: t.ID}})
				}
				return len(claims) < escortMax && t.Acquire.Wants[0].Mode != fsm.Exclusive // no wait after an exclusive one can be granted
			})
		}
	})
	return claims
}

// escortMax is the largest number of claims with one release. Further waiters claim their grants themselves.
const escortMax = 16

// cycle returns the deadlock that a new ticket has completed, if any, and logs it.
func (s *Server) cycle(ticket uint64) []api.WaitFor {
	var out []api.WaitFor
	s.view(func(v view) { out = v.waitsFor(v.Cycle(ticket)) })
	if len(out) == 0 {
		return nil
	}
	s.metrics.deadlocks.Inc()
	var names []string
	for _, w := range out {
		names = append(names, w.Name)
	}
	s.log.Warn("deadlock: these waits block each other until one times out or is cancelled", "ticket", ticket, "locks", strings.Join(names, ", "))
	return out
}

func (v view) waitsFor(cycle []fsm.WaitFor) []api.WaitFor {
	out := make([]api.WaitFor, len(cycle))
	for i, w := range cycle {
		out[i] = api.WaitFor{Ticket: w.Ticket, Session: w.Session, SessionName: v.sessionName(w.Session),
			Owner: w.Owner, Name: w.Name,
			BlockedBy: w.BlockedBy, BlockedByName: v.sessionName(w.BlockedBy), BlockedByTurn: w.ByTurn}
	}
	return out
}

// validateLock is a read with a body, because lock names are not part of paths. It is always linearizable.
func (s *Server) validateLock(ctx context.Context, in *api.ValidateLock) (*answer[api.LockValidity], error) {
	if p := checkName("body.name", in.Name); p != nil {
		return nil, p
	}
	if err := permit(ctx, access.Read, in.Name); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	out := &answer[api.LockValidity]{Status: http.StatusOK}
	s.view(func(v view) {
		out.Index = v.Revision()
		g, valid := v.Grant(in.Name, in.Token)
		if !valid {
			v.Grants(in.Name, func(newer fsm.Grant) bool { g = newer; return true })
		}
		out.Body = api.LockValidity{Valid: valid, Holder: g.Session, Token: g.Token}
	})
	out.Body.LeaseRemainingMs, _ = s.rep.LeaseRemaining(out.Body.Holder)
	return out, nil
}

type lockListing struct {
	Named
	Name    string `query:"name" maxLength:"256" doc:"Only this lock"`
	Session string `query:"session" maxLength:"64" doc:"Only locks that this session holds or waits for, each with only its grants and waits"`
}

func (q *lockListing) only() string { return q.Name }

func (s *Server) listLocks(v view, q *lockListing, p *page) api.Locks {
	if q.Session != "" {
		return s.listLocksOfSession(v, q, p)
	}
	out := api.Locks{Locks: []api.Lock{}}
	if q.Name != "" {
		known := v.Holders(q.Name)+v.Waiting(q.Name) > 0 || v.DelayedUntil(q.Name) > 0
		if take, _ := p.named(q.Name, q.Prefix); take && known {
			out.Locks = append(out.Locks, s.lockOf(v, q.Name))
		}
		out.Page = p.head()
		return out
	}
	for from, again := max(p.after, q.Prefix), true; again; {
		again = false
		v.LockNames(from, func(name string) bool {
			if !p.sees(name) {
				from, again = p.next(name + "\x00")
				return false
			}
			take, further := p.named(name, q.Prefix)
			if take {
				out.Locks = append(out.Locks, sized(p, s.lockOf(v, name)))
			}
			return further
		})
	}
	out.Page = p.head()
	return out
}

func (s *Server) lockOf(v view, name string) api.Lock {
	out := api.Lock{Name: name, HoldersTotal: v.Holders(name), Waiting: v.Waiting(name), DelayRemainingMs: v.until(v.DelayedUntil(name)), HeldOn: v.HeldOn(name)}
	out.InUse, out.Limit = v.InUse(name)
	v.Grants(name, func(g fsm.Grant) bool {
		out.Mode = modeName(g.Mode)
		out.Holders = append(out.Holders, s.holderOf(v, g))
		return len(out.Holders) < api.QueueShownMax
	})
	v.Queue(name, func(t fsm.Ticket) bool {
		out.Queue = append(out.Queue, waitOf(v, name, t))
		return len(out.Queue) < api.QueueShownMax
	})
	return out
}

func (s *Server) holderOf(v view, g fsm.Grant) api.Holder {
	out := api.Holder{Session: g.Session, SessionName: v.sessionName(g.Session), Owner: g.Owner, Token: g.Token,
		Permits: g.Permits, HeldMs: v.since(g.GrantedAt), Value: g.Value,
		RevokeReason: g.RevokeReason, Unconfirmed: g.Unconfirmed}
	if g.Count > 1 {
		out.Count = g.Count
	}
	if g.RevokeAt != 0 {
		out.RevokedInMs = max(1, v.until(g.RevokeAt))
	}
	out.LeaseRemainingMs, _ = s.rep.LeaseRemaining(g.Session)
	if t, ok := v.Ticket(g.Ticket); ok {
		out.Unclaimed = t.State == fsm.TicketGranted && !t.Claimed
	}
	return out
}

func waitOf(v view, name string, t fsm.Ticket) api.Wait {
	out := api.Wait{Ticket: t.ID, Session: t.Session(), SessionName: v.sessionName(t.Session()),
		Owner: t.Acquire.Owner, RemainingMs: v.until(t.Until)}
	for _, w := range t.Acquire.Wants {
		if w.Name == name {
			out.Mode, out.Permits = modeName(w.Mode), w.Permits
		}
		if len(t.Acquire.Wants) > 1 {
			out.Names = append(out.Names, w.Name)
		}
	}
	return out
}

func (s *Server) listDeadlocks(ctx context.Context, in *Consistent) (*answer[api.Deadlocks], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	who, out := exchangeOf(ctx).who(), &answer[api.Deadlocks]{Status: http.StatusOK, Body: api.Deadlocks{Cycles: []api.Deadlock{}}}
	s.view(func(v view) {
		cycles, cut := v.Deadlocks()
		for _, c := range cycles {
			if slices.ContainsFunc(c, func(w fsm.WaitFor) bool { return !who.rights.Cover(access.Read, w.Name) }) {
				continue
			}
			out.Body.Cycles = append(out.Body.Cycles, api.Deadlock{Waits: v.waitsFor(c)})
		}
		out.Index, out.Body.Cut = v.Revision(), cut
	})
	out.Body.Index = out.Index
	return out, nil
}
