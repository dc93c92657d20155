package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

func (s *Server) newCleanup() operation[api.NewCleanup, api.CleanupID] {
	return operation[api.NewCleanup, api.CleanupID]{s: s, name: api.OpNewCleanup,
		command: func(ctx context.Context, c call[api.NewCleanup]) (fsm.Command, error) {
			return s.cleanupCommand(ctx, *c.body)
		},
		answer: func(r fsm.Result) (api.CleanupID, int) { return api.CleanupID{ID: r.Cleanup.ID}, http.StatusOK },
	}
}

// cleanupCommand checks the request for a cleanup, and returns its command.
func (s *Server) cleanupCommand(ctx context.Context, b api.NewCleanup) (fsm.NewCleanup, error) {
	isRecorded := s.namesFormerKeys(b)
	if p := s.checkPatterns("body.patterns", b.Patterns); p != nil && !isRecorded {
		return fsm.NewCleanup{}, p
	}
	if p := checkReason(b.Reason); p != nil {
		return fsm.NewCleanup{}, p
	}
	if err := s.knownTarget(ctx, b.Target); err != nil {
		return fsm.NewCleanup{}, err
	}

	command := fsm.NewCleanup{Target: b.Target, Patterns: b.Patterns, DelayMs: b.DelayMs, DryRun: b.DryRun, Reason: b.Reason, Mapping: b.Mapping, WallMs: wallMs()}
	if len(b.Templates) > 0 {
		if b.Mapping == "" {
			return fsm.NewCleanup{}, invalid("body.templates", "need a mapping, whose table has their columns")
		}
		command.Templates = b.Templates
	}
	if isRecorded {
		command = command.AllowingAnyBeginning()
	}
	return command, nil
}

// namesFormerKeys reports whether a cleanup is that of some recorded former keys, whose template may begin with a column.
func (s *Server) namesFormerKeys(b api.NewCleanup) bool {
	var all []api.FormerKeys
	if b.Mapping != "" {
		s.view(func(v view) { all = health.FormerKeys(v.State, b.Mapping) })
	}
	return slices.ContainsFunc(all, func(f api.FormerKeys) bool {
		return f.Target == b.Target && slices.Equal(f.Templates, b.Templates) && slices.Equal(f.Patterns, b.Patterns)
	})
}

// checkPatterns refuses patterns without a literal beginning, because a bare * would remove every key in the cache. It
// also refuses patterns that match guards, which cleanups never remove.
func (s *Server) checkPatterns(field string, patterns []string) *refusal {
	guards := s.guardPrefixes()
	for _, p := range patterns {
		for _, prefix := range guards {
			if strings.HasPrefix(p, prefix) {
				return invalid(field, strconv.Quote(p)+" names guards, which keep older writes out of the cache: they expire by themselves")
			}
		}
		if len(p) > api.PatternBytesMax {
			return invalid(field, "must have at most 256 bytes each")
		}
		if i := strings.IndexAny(p, `*?[\`); i >= 0 && i < api.PatternLiteralMin || len(p) < api.PatternLiteralMin {
			return invalid(field, strconv.Quote(p)+" must have at least 2 literal bytes before the first of * ? [ \\")
		}
	}
	return nil
}

// guardPrefixes returns the prefixes of guards: those of mappings and of the SDK's fences by default, and those that
// mappings set.
func (s *Server) guardPrefixes() []string {
	prefixes := []string{"qg:", "qf:"}
	s.view(func(v view) {
		v.Mappings("", func(m fsm.Mapping) bool {
			var spec struct {
				GuardPrefix string `json:"guard_prefix"`
			}
			if json.Unmarshal(m.Spec, &spec) == nil && spec.GuardPrefix != "" {
				prefixes = append(prefixes, spec.GuardPrefix)
			}
			return true
		})
	})
	return prefixes
}

// knownTarget refuses a target that is in no node's configuration.
func (s *Server) knownTarget(ctx context.Context, name string) error {
	known := false
	look := func() {
		s.view(func(v view) {
			v.Nodes(func(n fsm.Node) bool {
				for _, t := range n.Targets {
					known = known || t.Name == name
				}
				return !known
			})
		})
	}
	if look(); known {
		return nil
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return err
	}
	if look(); !known {
		return problem(api.CodeServerUnknown, "no node has the target "+strconv.Quote(name)+" in its configuration")
	}
	return nil
}

func (s *Server) cancelCleanup() operation[nothing, nothing] {
	return operation[nothing, nothing]{s: s, name: api.OpCancelCleanup,
		command: func(_ context.Context, c call[nothing]) (fsm.Command, error) {
			return fsm.CancelCleanup{ID: number(c.subject), WallMs: wallMs()}, nil
		},
	}
}

func listCleanups(v view, _ *Listing, p *page) api.Cleanups {
	out := api.Cleanups{Cleanups: []api.Cleanup{}}
	v.NewestCleanups(p.before(), func(x fsm.Cleanup) bool {
		take, further := p.row(keyOf(x.ID), true)
		if take {
			out.Cleanups = append(out.Cleanups, sized(p, cleanupOf(v, x)))
		}
		return further
	})
	out.Page = p.head()
	return out
}

func findCleanup(v view, id string) (api.Cleanup, uint64, fsm.Code) {
	x, ok := v.Cleanup(number(id))
	if !ok {
		return api.Cleanup{}, 0, fsm.CodeCleanupNotFound
	}
	return cleanupOf(v, x), 0, ""
}

func cleanupOf(v view, x fsm.Cleanup) api.Cleanup {
	out := api.Cleanup{ID: x.ID, Target: x.Target, Patterns: x.Patterns, Service: x.Service, DryRun: x.DryRun, Reason: x.Reason, State: string(x.State), Why: x.Why,
		Pattern: x.Pattern, Scanned: x.Scanned, Matched: x.Matched, Removed: x.Removed, Spared: x.Spared, AgeMs: v.since(x.CreatedAt), Index: x.Index}

	out.Samples = v.samplesShown(x)
	if x.State == fsm.CleanupWaiting {
		out.DueInMs = v.until(x.DueAt)
	}
	if !v.showsKeysOf(x.Target) && !v.showsKeysOf(x.Mapping) {
		hideKeysOfCleanup(&out)
	}
	return out
}

// Transactions.

func (s *Server) transactions(ctx context.Context, in *Consistent) (*answer[api.Transactions], error) {
	if err := s.fresh(ctx, in.Consistency); err != nil {
		return nil, err
	}
	out := &answer[api.Transactions]{Status: http.StatusOK, Index: s.revision(), Body: s.cfg.Transactions.Transactions(ctx)}
	who := exchangeOf(ctx).who()
	out.Body.Transactions = slices.DeleteFunc(out.Body.Transactions, func(t api.Transaction) bool { return !who.rights.Cover(access.Operate, t.Source) })
	out.Body.Sources = slices.DeleteFunc(out.Body.Sources, func(t api.TransactionSource) bool { return !who.rights.Cover(access.Operate, t.Source) })
	if out.Body.Transactions == nil {
		out.Body.Transactions = []api.Transaction{}
	}
	if out.Body.Sources == nil {
		out.Body.Sources = []api.TransactionSource{}
	}
	return out, nil
}

func (s *Server) killTransaction(ctx context.Context, in *api.KillTransaction) (*answer[api.KillVerdict], error) {
	id := exchangeOf(ctx).gin.Param("id")
	if len(id) > api.NameBytesMax {
		return nil, invalid("path.id", "must have at most 256 bytes")
	}
	if p := checkReason(in.Reason); p != nil {
		return nil, p
	}
	exchangeOf(ctx).concerns(id, in.Reason)
	if thread := number(id); thread != 0 {
		return nil, s.threadIsNoID(ctx, thread)
	}
	source, _, _ := strings.Cut(id, ".")
	if err := permit(ctx, access.Operate, source); err != nil {
		return nil, err
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	var err error
	out := &answer[api.KillVerdict]{Status: http.StatusOK, Index: s.revision()}
	out.Body, err = s.cfg.Transactions.KillTransaction(ctx, id, in.Reason)
	switch {
	case err == nil:
		return out, nil
	case errors.Is(err, ErrTransactionNotFound):
		return nil, problem(api.CodeTrxNotFound, "no long transaction has the id "+id+": it may have ended")
	case errors.Is(err, ErrSourceUnreachable):
		return nil, s.unreached(api.CodeSourceUnreachable, err)
	}
	return nil, s.bug(ctx, err)
}

// threadIsNoID returns the refusal for a caller who has named a transaction by its MySQL thread. That is not enough for a kill,
// because the thread may have begun another transaction since.
func (s *Server) threadIsNoID(ctx context.Context, thread uint64) error {
	listed, err := s.transactions(ctx, &Consistent{Consistency: api.Linearizable})
	if err != nil {
		return err
	}

	for _, t := range listed.Body.Transactions {
		if t.Thread == thread {
			return problem(api.CodeTrxNotFound, fmt.Sprintf("%d is a MySQL thread id; use the id of its transaction, which is %s", thread, t.ID))
		}
	}
	return problem(api.CodeTrxNotFound, fmt.Sprintf("%d is no transaction id; `quiesce transaction ls` shows ids of the form SOURCE.THREAD.TRANSACTION", thread))
}
