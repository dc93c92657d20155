package claim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/health"
)

// A cluster that has restored another one's backup may replace that cluster, or be a copy of it. Its caches are idle at first: they
// write nothing, and have no claim in Redis, so the original does not even notice them. An idle cache
//
//   - stops if the original renews its claim;
//   - stops if it has another MySQL server, but may have the same Redis, because the original may only be restarting;
//   - and otherwise begins, when the original has been silent for some seconds. It still gives way if that comes back.

// decideIdle returns the verdict on an idle cache. It changes the stored part of its claim if there is a decision.
func (w *watch) decideIdle(ctx context.Context, c Claim, s *standing, source string) health.Claim {
	origin := Claim{Cluster: s.stored.Origin, Cache: c.Cache, Table: c.Table}
	original, age := w.originalOf(c, s.stored.Origin)
	if original != nil {
		origin = original.Claim
	}
	if original != nil && w.wasRenewed(*original) && age < activeFor {
		s.rivalAlive = time.Now()
		s.stored.Rival = origin.String()
	}
	awaitsNoClaim := w.denied || time.Since(w.emptySince) > putBackWithin
	isSilent := age > replacedAfter || original == nil && awaitsNoClaim
	if isSilent && s.stored.Rival == "" {
		isCopy, known := w.mayBeCopy(ctx, s.stored, source, original != nil)
		if isCopy {
			s.stored.Rival = origin.String()
		}
		s.stored.Idle = isCopy || !known
	}
	if !s.stored.Idle {
		return health.Claim{}
	}
	isGone := isSilent && s.stored.Rival != "" && time.Since(s.rivalAlive) > livingFor
	return health.Claim{Rival: s.stored.Rival, Stopped: true, Restored: true, RivalSilent: isGone}
}

// originalOf returns the newest claim that may be that of the cache's original, and its age. That cluster may have been recovered
// since the backup, and then has another id.
func (w *watch) originalOf(c Claim, origin string) (original *Other, age time.Duration) {
	for _, other := range w.register.others(w.keeper.owner(w.name)) {
		isRelated := other.Cluster == origin || c.isTwinOf(other.Claim)
		usesKeys := !other.Stopped && c.sharesKeysWith(other.Claim)
		isNewest := original == nil || other.Age < age
		if isRelated && usesKeys && isNewest {
			original = &other
			age = other.Age
		}
	}
	return original, age
}

// mayBeCopy reports whether a cache could write other rows into its original's Redis. known is false if a server did not answer.
func (w *watch) mayBeCopy(ctx context.Context, stored fsm.Claim, source string, hasClaim bool) (isCopy, known bool) {
	position, err := w.keeper.Sources[source].Position(ctx)
	if err != nil {
		return false, false
	}
	if stored.Source == "" || serverOf(stored.Source) == serverOf(position.Life) {
		return false, true
	}
	identity, err := w.target.Identity(ctx)
	if err != nil {
		return false, false
	}
	for _, server := range identity.Servers {
		if strings.Contains(stored.Target, server.Addr+"=") || strings.Contains(stored.Target, server.Life()) {
			return true, true
		}
	}
	return hasClaim, true
}

// releaseIdle lets the other idle caches of a target begin, once a person has said for one of them that the original is gone.
func (w *watch) releaseIdle(wanted []Claim) {
	saysItIsGone := func(c Claim) bool {
		s := w.caches[c.Cache]
		return s != nil && s.stored.Idle && s.rival.RivalSilent && w.keeper.takesOver(c.Cache)
	}
	if !slices.ContainsFunc(wanted, saysItIsGone) {
		return
	}
	for name, s := range w.caches {
		if s.stored.Idle && s.rival.RivalSilent {
			w.keeper.TakeOver(name)
		}
	}
}
