package httpapi

import (
	"context"
	"net/http"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

func listDead(v view, q *RowListing, p *page) api.DeadLetters {
	out := api.DeadLetters{Dead: []api.DeadLetter{}}
	v.DeadLetters(rowAfter(p, q.Mapping), func(d fsm.DeadLetter) bool {
		wanted, later := rowWanted(q.Mapping, d.Mapping)
		take, further := p.row(rowKey(d.Mapping, d.PK), wanted)
		if take {
			out.Dead = append(out.Dead, sized(p, deadOf(v, d)))
		}
		return further && later
	})
	out.Page = p.headOfRows(v)
	return out
}

func deadOf(v view, d fsm.DeadLetter) api.DeadLetter {
	return api.DeadLetter{Mapping: d.Mapping, PK: v.rowShown(d.Mapping, d.PK), Token: d.Token, AgeMs: v.since(d.BuriedAt), Attempts: d.Attempts, Failure: d.Failure, Detail: d.Detail}
}

// replayDead and discardDead process the dead letters in several log entries, each of which is complete by itself.
func (s *Server) replayDead(ctx context.Context, b *api.ReplayDead) (*answer[api.Replayed], error) {
	step := uint64(0)
	if b.Rate > 0 {
		step = 1_000_000 / b.Rate
	}
	return s.eachDead(ctx, b, func(rows []fsm.RowRef, done int) fsm.Command {
		return fsm.ReplayEvents{Rows: rows, DelayMs: uint64(done) * step / 1000, StepMicros: step, WallMs: wallMs()}
	})
}

func (s *Server) discardDead(ctx context.Context, b *api.ReplayDead) (*answer[api.Replayed], error) {
	if b.Rate != 0 {
		return nil, invalid("body.rate", "is only for a replay")
	}
	return s.eachDead(ctx, b, func(rows []fsm.RowRef, _ int) fsm.Command {
		return fsm.DiscardEvents{Rows: rows, WallMs: wallMs(), Miss: true}
	})
}

func (s *Server) eachDead(ctx context.Context, b *api.ReplayDead, command func(rows []fsm.RowRef, done int) fsm.Command) (*answer[api.Replayed], error) {
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	if err := permit(ctx, access.Operate, scopeName(b.Filter.Mapping)); err != nil {
		return nil, err
	}
	wanted, err := s.deadWanted(ctx, b.Filter)
	if err != nil {
		return nil, err
	}
	out := &answer[api.Replayed]{Status: http.StatusOK}
	rows := s.findDead(wanted, &out.Body)
	out.Index = s.revision()
	if b.DryRun {
		return out, nil
	}
	for len(rows) > 0 {
		n := min(len(rows), fsm.ReplayBatchMax)
		r, err := s.propose(ctx, fsm.Op{Command: command(rows[:n], out.Body.Changed)})
		if err != nil {
			return nil, err
		}
		out.Body.Changed += int(r.Outbox.Settled)
		out.Index, rows = r.Index, rows[n:]
	}
	return out, nil
}

// deadFilter is a filter whose row is in canonical form.
type deadFilter struct {
	api.DeadFilter
	row string
}

func (f deadFilter) fits(d fsm.DeadLetter) bool {
	return (f.Mapping == "" || f.Mapping == d.Mapping) && (f.Failure == "" || f.Failure == d.Failure) && (f.row == "" || f.row == d.PK)
}

func (s *Server) deadWanted(ctx context.Context, f api.DeadFilter) (deadFilter, error) {
	switch {
	case !f.All && f.Mapping == "" && f.Failure == "":
		return deadFilter{}, invalid("body.filter", "is empty: set mapping, failure or all (on the command line, --mapping, --failure or --all)")
	case f.All && (f.Mapping != "" || f.Failure != "" || len(f.PK) > 0):
		return deadFilter{}, invalid("body.filter.all", "cannot be combined with mapping, failure or pk")
	case len(f.PK) > 0 && f.Mapping == "":
		return deadFilter{}, invalid("body.filter.pk", "requires mapping")
	}
	out := deadFilter{DeadFilter: f}
	if f.Mapping == "" {
		return out, nil
	}
	names := rowNames{s: s, known: map[string]fsm.Mapping{}}
	if _, err := names.mapping(ctx, f.Mapping); err != nil {
		return out, err
	}
	if len(f.PK) > 0 {
		ref, err := names.wholeRef(ctx, "body.filter", f.Mapping, f.PK)
		if err != nil {
			return out, err
		}
		out.row = ref.PK
	}
	return out, nil
}

func (s *Server) findDead(wanted deadFilter, found *api.Replayed) []fsm.RowRef {
	var rows []fsm.RowRef
	s.view(func(v view) {
		v.DeadLetters(fsm.RowRef{Mapping: wanted.Mapping}, func(d fsm.DeadLetter) bool {
			if wanted.Mapping != "" && strings.Compare(d.Mapping, wanted.Mapping) > 0 {
				return false
			}
			if wanted.fits(d) {
				rows = append(rows, fsm.RowRef{Mapping: d.Mapping, PK: d.PK})
				if found.Sample == nil {
					sample := deadOf(v, d)
					found.Sample = &sample
				}
			}
			return true
		})
	})
	found.Matched = len(rows)
	return rows
}
