package httpapi

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/explain"
)

const whyNothingCovered = "the barrier covered nothing, because the access token may use no cache; " +
	"run `quiesce token allow TOKEN use:CACHE` for each cache whose tables this service changes"

func (s *Server) barrier(ctx context.Context, b *api.Barrier) (*answer[api.BarrierResult], error) {
	term := s.appliedTerm()
	caches, forbidden, err := s.coveredCaches(ctx, b.Caches)
	if err != nil {
		return nil, err
	}
	waiting, stop := s.untilDraining(ctx, time.Duration(b.WaitMs)*time.Millisecond)
	result, served := s.cfg.Caches.Barrier(waiting, caches)
	stop()
	if len(caches) == 0 && forbidden { // the caller may have changed the table of any cache
		result = api.BarrierResult{Empty: true, Reason: api.BarrierCoversNothing, Why: whyNothingCovered}
	}
	if result.Incident != nil {
		result.Incident = incidentShownTo(exchangeOf(ctx).who(), *result.Incident)
		result.Why += explain.IncidentEvidence(*result.Incident)
	}

	// This node must have led all the time, because another leader may have taken changes that it did not see.
	if err := s.fresh(ctx, api.Linearizable); err != nil {
		return nil, err
	}
	cutShort := !result.Current && s.isDraining()
	if !served || cutShort || s.appliedTerm() != term {
		return nil, problem(api.CodeNotApplied, "the leader is starting or stopping: send the request again")
	}
	return &answer[api.BarrierResult]{Index: s.revision(), Body: result}, nil
}

// coveredCaches returns the named caches, or without names all that the caller may use and that are not being removed.
// forbidden reports whether it has left out a cache that the caller may not use.
func (s *Server) coveredCaches(ctx context.Context, named []string) (caches []string, forbidden bool, err error) {
	if len(named) > 0 {
		return named, false, s.checkCaches(ctx, named)
	}

	who := exchangeOf(ctx).who()
	s.view(func(v view) {
		v.Mappings("", func(m fsm.Mapping) bool {
			switch {
			case m.IsBeingRemoved():
			case who.rights.Cover(access.Use, m.Name):
				caches = append(caches, m.Name)
			default:
				forbidden = true
			}
			return true
		})
	})
	return caches, forbidden, nil
}

// checkCaches returns an error unless the caller may use some caches, and all of them exist.
func (s *Server) checkCaches(ctx context.Context, names []string) error {
	if slices.ContainsFunc(names, func(name string) bool { return name == "" || len(name) > api.NameBytesMax }) {
		return invalid("body.caches", "must have only names of caches")
	}
	if err := permit(ctx, access.Use, names...); err != nil {
		return err
	}
	if s.absentCache(names) == nil {
		return nil
	}
	if err := s.fresh(ctx, api.Linearizable); err != nil { // only a confirmed leader knows all caches
		return err
	}
	return s.absentCache(names)
}

// absentCache returns the refusal for the first name that no cache has, or nil.
func (s *Server) absentCache(names []string) (err error) {
	s.view(func(v view) {
		for _, name := range names {
			if _, exists := v.Mapping(name); !exists {
				err = absent(fsm.CodeMappingNotFound, name, v.Revision())
				return
			}
		}
	})
	return err
}

func (s *Server) appliedTerm() (term uint64) {
	s.view(func(v view) { term = v.Term() })
	return term
}

// untilDraining returns a context that also ends after a time, and when the node begins to stop. The caller must call stop.
func (s *Server) untilDraining(ctx context.Context, within time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithTimeout(ctx, within)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-s.draining:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}
