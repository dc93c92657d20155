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
	"github.com/quiescehq/quiesce/internal/mapping"
)

// fenceTable is the table for the fences of transactions. See docs/triggers.md.
const fenceTable = "quiesce_fence"

// preparedID returns the public id of prepared events.
func preparedID(id uint64) string { return fsm.PreparedID(id) }

func parsePrepared(id string) (uint64, *refusal) {
	digits, ok := strings.CutPrefix(id, "p")
	n, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil || preparedID(n) != id {
		return 0, problem(api.CodePreparedNotFound, "no such prepared events: "+id)
	}
	return n, nil
}

func (s *Server) prepareEvents() operation[api.PrepareEvents, api.Prepared] {
	return operation[api.PrepareEvents, api.Prepared]{s: s, name: api.OpPrepare,
		command: func(ctx context.Context, c call[api.PrepareEvents]) (fsm.Command, error) {
			rows, spans, err := s.rowsOf(ctx, c.body.Events)
			if err != nil {
				return nil, err
			}
			source := ""
			s.rep.View(func(st *fsm.State) {
				m, _ := st.Mapping(c.body.Events[0].Mapping)
				source = m.Source
			})
			if !s.cfg.Relays.Serves(source) {
				return nil, problem(api.CodeServerUnknown, fmt.Sprintf(
					"node %s could not find out whether the transaction was committed, because %s", s.cfg.Node, mapping.NoOutbox(source)))
			}
			s.checkFences(ctx, source)

			ttl := c.body.TTLMs
			if ttl == 0 {
				ttl = api.PreparedDefaultMs
			}
			return fsm.PrepareEvents{Source: source, Events: rows, Spans: spans, TTLMs: ttl, Instance: c.body.Instance}, nil
		},
		answer: func(r fsm.Result) (api.Prepared, int) {
			return api.Prepared{ID: preparedID(r.Prepared.ID), ExpiresInMs: r.Prepared.TTLMs, Warning: s.fenceWarning(r.Prepared.Source),
				Fence: api.Fence{Source: r.Prepared.Source, Table: fenceTable, ID: fsm.FenceID(s.rep.ClusterID(), r.Prepared.ID)}}, http.StatusOK
		},
	}
}

// checkFences records whether a source lacks a usable fence table, and logs when that begins. It is no reason to refuse prepared
// events, because a caller that submits or cancels them needs no fence.
func (s *Server) checkFences(ctx context.Context, source string) {
	if !s.cfg.Relays.LacksFences(ctx, source) {
		s.fenceless.Delete(source)
		return
	}

	if _, wasKnown := s.fenceless.LoadOrStore(source, struct{}{}); !wasKnown {
		s.log.Warn("events are prepared without a usable fence table", "source", source, "detail", s.fenceWarning(source))
	}
}

// fenceWarning returns the warning for a source that had no usable fence table at its last check, or "".
func (s *Server) fenceWarning(source string) string {
	if _, lacks := s.fenceless.Load(source); !lacks {
		return ""
	}
	return fmt.Sprintf("the source %s has no table %s that its outbox account can use, so events that are neither submitted nor cancelled "+
		"keep their cache behind. To create it and grant its use, run: %s", source, fenceTable, mapping.OutboxCommand(source))
}

// fenceNotices returns the warnings that applications have got with prepared events, and that still apply.
func (s *Server) fenceNotices(ctx context.Context) (notices []string) {
	for key := range s.fenceless.Range {
		source := key.(string)
		if !exchangeOf(ctx).who().rights.Cover(access.Read, source) {
			continue
		}

		s.checkFences(ctx, source)
		if warning := s.fenceWarning(source); warning != "" {
			notices = append(notices, "Applications prepare events, but "+warning)
		}
	}
	slices.Sort(notices)
	return notices
}

// endPrepared returns the operation submit or cancel.
func (s *Server) endPrepared(name, state string, command func(id uint64, ownOnly bool) fsm.Command) operation[nothing, api.PreparedEnd] {
	return operation[nothing, api.PreparedEnd]{s: s, name: name,
		command: func(ctx context.Context, c call[nothing]) (fsm.Command, error) {
			id, p := parsePrepared(c.subject)
			if p != nil {
				return nil, p
			}
			return command(id, !s.operatesPrepared(exchangeOf(ctx).who(), id)), nil
		},
		answer: func(r fsm.Result) (api.PreparedEnd, int) {
			if !r.Prepared.Ended {
				return api.PreparedEnd{State: api.PreparedOver}, http.StatusOK
			}
			return api.PreparedEnd{State: state, Events: tokensOf(r.Prepared.Tokens)}, http.StatusOK
		},
	}
}

// operatesPrepared reports whether a caller may end prepared events that are not its own.
func (s *Server) operatesPrepared(who caller, id uint64) (may bool) {
	if who.rights.Any(access.Operate) {
		s.view(func(v view) { may = v.visible(who, access.Operate, "prepared", preparedID(id)) })
	}
	return may
}

func submitPrepared(id uint64, ownOnly bool) fsm.Command {
	return fsm.SubmitPrepared{ID: id, OwnOnly: ownOnly}
}

func cancelPrepared(id uint64, ownOnly bool) fsm.Command {
	return fsm.CancelPrepared{ID: id, OwnOnly: ownOnly}
}

func listPrepared(v view, _ *Listing, p *page) api.PreparedList {
	out := api.PreparedList{Prepared: []api.PreparedEvents{}}
	from, _ := strconv.ParseUint(p.after, 10, 64)
	v.AllPrepared(from, func(x fsm.Prepared) bool {
		take, further := p.row(keyOf(x.ID), true)
		if take {
			out.Prepared = append(out.Prepared, api.PreparedEvents{ID: preparedID(x.ID), Source: x.Source, Events: len(x.Events), Instance: x.Instance,
				AgeMs: v.since(x.CreatedAt), ProbeIn: v.until(x.ProbeAt), Probes: x.Probes, Index: x.Index})
		}
		return further
	})
	out.Page = p.head()
	return out
}
