package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func (s *Server) enqueueEvents() operation[api.EnqueueEvents, api.Enqueued] {
	return operation[api.EnqueueEvents, api.Enqueued]{s: s, name: api.OpEnqueue,
		command: func(ctx context.Context, c call[api.EnqueueEvents]) (fsm.Command, error) {
			rows, spans, err := s.rowsOf(ctx, c.body.Events)
			if err != nil {
				return nil, err
			}
			return fsm.EnqueueEvents{Events: rows, Spans: spans}, nil
		},
		answer: func(r fsm.Result) (api.Enqueued, int) {
			return api.Enqueued{Events: tokensOf(r.Outbox.Tokens)}, http.StatusOK
		},
	}
}

func tokensOf(tokens []fsm.EventToken) []api.EventToken {
	out := make([]api.EventToken, 0, len(tokens))
	for _, t := range tokens {
		out = append(out, api.EventToken{Token: t.Token, Coalesced: t.Coalesced})
	}
	return out
}

// waitEvent waits until a row's event is delivered or dead.
func (s *Server) waitEvent(ctx context.Context, b *api.WaitEvent) (*answer[api.EventOutcome], error) {
	if err := permit(ctx, access.Use, b.Mapping); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	key := b.PK
	if len(b.Key) > 0 {
		key = b.Key
	}
	ref, err := rowNames{s: s, known: map[string]fsm.Mapping{}}.ref(ctx, "body", b.Mapping, key)
	if err != nil {
		return nil, err
	}
	changed, stop := s.rep.Watch("events", ref.Mapping+"\x00"+ref.PK)
	defer stop()
	patience := time.NewTimer(time.Duration(b.WaitMs) * time.Millisecond)
	defer patience.Stop()
	lost, leave := s.leading.await()
	defer leave()
	for {
		out := &answer[api.EventOutcome]{Status: http.StatusOK}
		s.view(func(v view) {
			out.Body.State, out.Index = eventState(v, ref, b.Token), v.Revision()
		})
		if out.Body.State != api.EventPending {
			return out, nil
		}
		select {
		case <-changed:
			continue
		case <-patience.C:
		case <-lost:
		case <-s.draining:
		case <-ctx.Done():
		}
		return out, nil
	}
}

// eventState returns the state of the event with a token. The state does not store completed events, so an issued token
// without an event means that it is done.
func eventState(v view, ref fsm.RowRef, token uint64) string {
	if token > v.Token() {
		return api.EventUnknown
	}
	if _, pending := v.Event(ref); pending {
		return api.EventPending
	}
	if d, dead := v.DeadLetter(ref); dead && d.Token >= token {
		return api.EventDead
	}
	return api.EventDone
}

type eventListing struct {
	RowListing
	State string `query:"state" enum:"pending" default:"pending"`
}

func (s *Server) listEvents(v view, q *eventListing, p *page) api.Events {
	out := api.Events{Events: []api.Event{}}
	held := s.held(v)
	v.Events(rowAfter(p, q.Mapping), func(e fsm.Event) bool {
		wanted, later := rowWanted(q.Mapping, e.Mapping)
		take, further := p.row(rowKey(e.Mapping, e.PK), wanted)
		if take {
			out.Events = append(out.Events, sized(p, s.eventOf(v, e, held(e.Mapping))))
		}
		return further && later
	})
	out.Page = p.headOfRows(v)
	return out
}

// eventOf returns an event as the API shows it. It also calls the Outbox, which must not read the state meanwhile,
// because the caller is reading it.
func (s *Server) eventOf(v view, e fsm.Event, blocked string) api.Event {
	out := api.Event{Mapping: e.Mapping, PK: v.rowShown(e.Mapping, e.PK), State: api.EventPending, Blocked: blocked, Token: e.Token, AgeMs: v.since(e.EnqueuedAt),
		Attempts: e.Attempts, NextInMs: v.until(e.NextAt), Failure: e.Failure, Detail: e.Detail, Reconciliation: e.Reconciliation}
	if s.cfg.Outbox.Sent(fsm.RowRef{Mapping: e.Mapping, PK: e.PK}) {
		out.State, out.Blocked = api.EventSent, ""
	}
	return out
}

// held returns a function that returns what blocks the events of a mapping. It determines that once per mapping.
func (s *Server) held(v view) func(mapping string) string {
	known := map[string]string{}
	return func(mapping string) string {
		why, ok := known[mapping]
		if !ok {
			why = s.heldUp(v, mapping, s.cfg.Outbox.Delivery(mapping))
			known[mapping] = why
		}
		return why
	}
}

func (s *Server) heldUp(v view, mapping string, d Delivery) string {
	switch m, ok := v.Mapping(mapping); {
	case ok && v.Paused(m):
		return api.BlockedPaused
	case m.Changed != "":
		return api.BlockedTableChanged
	}
	return d.Blocked
}

func (s *Server) outboxStats(ctx context.Context, in *Consistent) (*answer[api.OutboxStats], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	out := &answer[api.OutboxStats]{Status: http.StatusOK}
	who := exchangeOf(ctx).who()
	s.view(func(v view) { out.Body = s.statsOf(v) })
	out.Index = out.Body.Index
	out.Body.Breakers, out.Body.Relays = s.cfg.Outbox.Breakers(), s.cfg.Relays.Relays()
	s.addEvidence(&out.Body)
	hidden := func(name string) bool { return !who.rights.Cover(access.Read, scopeName(name)) }
	out.Body.Captures = slices.DeleteFunc(out.Body.Captures, func(c api.Capture) bool { return hidden(c.Source) })
	out.Body.Mappings = slices.DeleteFunc(out.Body.Mappings, func(m api.MappingOutbox) bool { return hidden(m.Mapping) })
	out.Body.Relays = slices.DeleteFunc(out.Body.Relays, func(r api.Relay) bool { return hidden(r.Source) })
	out.Body.Breakers = slices.DeleteFunc(out.Body.Breakers, func(b api.Breaker) bool { return hidden(b.Name) })
	out.Body.Pauses = slices.DeleteFunc(out.Body.Pauses, func(p api.OutboxPause) bool { return hidden(p.Mapping + p.Source + p.Target) })
	return out, nil
}

func (s *Server) statsOf(v view) api.OutboxStats {
	out := api.OutboxStats{Index: v.Revision(), Pending: v.PendingCount(), Prepared: v.PreparedCount(), Dead: v.DeadCount(),
		Mappings: []api.MappingOutbox{}, Pauses: []api.OutboxPause{}}
	v.Mappings("", func(m fsm.Mapping) bool {
		d := s.cfg.Outbox.Delivery(m.Name)
		x := api.MappingOutbox{Mapping: m.Name, Pending: v.Pending(m.Name), Dead: v.Dead(m.Name), LagMs: lagOf(v, m.Name), Delivered: d.Delivered,
			Superseded: d.Superseded, Failed: d.Failed, Blocked: s.heldUp(v, m.Name, d), DeadBy: map[string]int{}}
		for _, c := range v.DeadBy(m.Name) {
			x.DeadBy[c.Class] = c.Count
		}
		if need, ok := v.NeedOf(m.Name); ok {
			x.NeedsReconciliation = needOf(v, need)
		}
		v.FanOuts(m.Name, "", func(fsm.FanOut) bool {
			x.FanOuts++
			return true
		})
		out.FanOuts += x.FanOuts
		out.LagMs = max(out.LagMs, x.LagMs)
		out.Mappings = append(out.Mappings, x)
		return true
	})
	v.Pauses(func(p fsm.Pause) bool {
		out.Pauses = append(out.Pauses, api.OutboxPause{OutboxScope: scopeOf(p), Reason: p.Reason, SinceMs: v.since(p.At), Index: p.Index})
		return true
	})
	return out
}

func needOf(v view, d fsm.Need) *api.NeedsReconciliation {
	out := &api.NeedsReconciliation{SinceMs: v.since(d.Since), Cause: explain.Cause(d.Cause), CauseCode: string(d.Cause.Code()),
		Reconciliation: d.Reconciliation}
	switch p, ok := v.Unfinished(d.Mapping); {
	case ok && p.ID == d.Reconciliation:
		out.AwaitsApproval = p.State == fsm.ReconciliationAwaitingApproval
	case ok:
		out.Behind = p.ID
	}
	return out
}

func scopeOf(p fsm.Pause) api.OutboxScope {
	var out api.OutboxScope
	switch p.Scope {
	case fsm.PauseAll:
		out.All = true
	case fsm.PauseMapping:
		out.Mapping = p.Name
	case fsm.PauseTarget:
		out.Target = p.Name
	case fsm.PauseSource:
		out.Source = p.Name
	}
	return out
}

// lagLooked is how many of a mapping's events are checked to find the oldest, in the order of their due times. Events
// without a failed attempt are due in the order of their age, so an older one can only be missed if the whole backlog
// has failed.
const lagLooked = 100

func lagOf(v view, mapping string) uint64 {
	lag, looked := uint64(0), 0
	v.DueEvents(mapping, ^uint64(0), func(e fsm.Event) bool {
		lag = max(lag, v.since(e.EnqueuedAt))
		looked++
		return looked < lagLooked
	})
	return lag
}

// Pauses and nudges.

func (s *Server) pauseOutbox() operation[api.PauseOutbox, nothing] {
	return operation[api.PauseOutbox, nothing]{s: s, name: api.OpPauseOutbox,
		command: func(_ context.Context, c call[api.PauseOutbox]) (fsm.Command, error) {
			scope, name, p := oneScope(c.body.OutboxScope)
			if p == nil {
				p = cmp.Or(checkReason(c.body.Reason), s.checkServer("source", c.body.Source, nodeSources), s.checkServer("target", c.body.Target, nodeTargets))
			}
			if p != nil {
				return nil, p
			}
			return fsm.PauseOutbox{Scope: scope, Name: name, Reason: c.body.Reason, WallMs: wallMs()}, nil
		},
	}
}

// checkServer refuses the name of a source or a target if the nodes have only other ones, because its pause would stop nothing.
func (s *Server) checkServer(kind, name string, serversOf func(fsm.Node) []fsm.NodeServer) *refusal {
	var known []string
	s.view(func(v view) {
		v.Nodes(func(n fsm.Node) bool {
			known = append(known, serverNames(serversOf(n))...)
			return true
		})
	})
	if name == "" || len(known) == 0 || slices.Contains(known, name) {
		return nil
	}
	return invalid("body."+kind, fmt.Sprintf("must be a %s of the nodes, and %s is none; quiesce %[1]s ls lists them", kind, name))
}

func (s *Server) resumeOutbox() operation[api.OutboxScope, nothing] {
	return operation[api.OutboxScope, nothing]{s: s, name: api.OpResumeOutbox,
		command: func(_ context.Context, c call[api.OutboxScope]) (fsm.Command, error) {
			scope, name, p := oneScope(*c.body)
			if p != nil {
				return nil, p
			}
			return fsm.ResumeOutbox{Scope: scope, Name: name, WallMs: wallMs()}, nil
		},
	}
}

// oneScope requires exactly one field, because an empty body is a mistake and does not mean everything.
func oneScope(sc api.OutboxScope) (scope fsm.PauseScope, name string, p *refusal) {
	named := 0
	for _, x := range []struct {
		scope fsm.PauseScope
		name  string
		given bool
	}{{fsm.PauseAll, "", sc.All}, {fsm.PauseMapping, sc.Mapping, sc.Mapping != ""}, {fsm.PauseTarget, sc.Target, sc.Target != ""},
		{fsm.PauseSource, sc.Source, sc.Source != ""}} {
		if x.given {
			scope, name = x.scope, x.name
			named++
		}
	}
	if named != 1 {
		return "", "", invalid("body", "must have exactly one of all, mapping, target and source")
	}
	if name != "" {
		return scope, name, checkSlug("body."+string(scope), name)
	}
	return scope, "", nil
}

func (s *Server) nudge(ctx context.Context, in *api.Nudge) (*answer[nothing], error) {
	if p := checkSlug("body.source", in.Source); p != nil {
		return nil, p
	}
	if !s.cfg.Relays.Nudge(in.Source) {
		if err := s.fresh(ctx, api.Linearizable); err != nil {
			return nil, err // another node may lead now
		}
		return nil, problem(api.CodeServerUnknown, "no relay runs, because "+mapping.NoOutbox(in.Source))
	}
	return &answer[nothing]{Index: s.revision()}, nil
}
