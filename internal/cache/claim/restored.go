package claim

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

// A cluster that has restored another one's backup may replace that cluster, or be a copy of it. Its caches are idle at first: they
// write nothing, and have no claim in Redis, so the original does not even notice them.

// restoreState is the state of a cache from such a backup. It begins as observing:
//
//	observing -> yielding   the original renews its claim
//	observing -> yielding   the original is silent, but may only be restarting: the cache has another MySQL server, and perhaps its Redis
//	observing -> replacing  the original has been silent for some seconds, and the cache is no such copy
type restoreState uint8

const (
	observing restoreState = iota // it is idle until it knows what has become of the original
	yielding                      // it is idle until a person lets it take the keys over
	replacing                     // it writes, but still gives way if the original comes back
)

func restoreStateOf(stored fsm.Claim) restoreState {
	switch {
	case !stored.Idle:
		return replacing
	case stored.Rival != "":
		return yielding
	}
	return observing
}

// signsOfLife is what Redis shows of the original of an idle cache. For some seconds it is neither active nor silent.
type signsOfLife struct {
	name           string
	hasClaim       bool
	active, silent bool
}

// decideIdle returns the verdict on an idle cache. It changes the stored part of its claim if there is a decision.
func (w *watch) decideIdle(ctx context.Context, c Claim, s *standing, source string) observe.Claim {
	original := w.signsOfOriginal(c, s.stored.Origin)
	state := restoreStateOf(s.stored)
	switch {
	case original.active:
		state = yielding
		s.rivalAlive = time.Now()
		s.stored.Rival = original.name
	case original.silent && state == observing:
		state = w.stateAfterSilence(ctx, s.stored, source, original.hasClaim)
	}

	verdict := observe.Claim{Stopped: true, Restored: true}
	switch state {
	case replacing:
		s.stored.Idle = false
		return observe.Claim{}
	case yielding:
		s.stored.Rival = cmp.Or(s.stored.Rival, original.name)
		verdict.Rival = s.stored.Rival
		verdict.RivalSilent = original.silent && time.Since(s.rivalAlive) > livingFor
	}
	return verdict
}

func (w *watch) signsOfOriginal(c Claim, origin string) signsOfLife {
	original, age := w.originalOf(c, origin)
	if original == nil {
		awaitsNoClaim := w.denied || time.Since(w.emptySince) > putBackWithin
		return signsOfLife{name: Claim{Cluster: origin, Cache: c.Cache, Table: c.Table}.String(), silent: awaitsNoClaim}
	}
	claim := original.Claim
	return signsOfLife{name: claim.String(), hasClaim: true, active: w.wasRenewed(*original) && age < activeFor, silent: age > replacedAfter}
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

// stateAfterSilence lets a cache yield if it could write other rows into its original's Redis. It goes on observing if a server
// does not answer.
func (w *watch) stateAfterSilence(ctx context.Context, stored fsm.Claim, source string, hasClaim bool) restoreState {
	position, err := w.keeper.Sources[source].Position(ctx)
	if err != nil {
		return observing
	}
	if stored.Source == "" || serverOf(stored.Source) == serverOf(position.Life) {
		return replacing
	}
	identity, err := w.target.Identity(ctx)
	if err != nil {
		return observing
	}
	sharesRedis := slices.ContainsFunc(identity.Servers, func(server rediscache.Server) bool {
		return strings.Contains(stored.Target, server.Addr+"=") || strings.Contains(stored.Target, server.Life())
	})
	if sharesRedis || hasClaim {
		return yielding
	}
	return replacing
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
