package claim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

const (
	lookWithin    = 2 * time.Second
	proposeWithin = 10 * time.Second
	// A cluster that is at work puts its claims back within this time after Redis has lost them.
	putBackWithin = 3 * renewEvery

	causeRival = "another cache has used its keys"
)

// watch keeps the claims of one target for one term. Its fields belong to one goroutine.
type watch struct {
	keeper *Keeper
	name   string
	target rediscache.Target

	register   register
	denied     bool                   // the account may not use it
	looked     time.Time              // when the last look succeeded
	emptySince time.Time              // of the first look, or of the last one that found that Redis had lost claims
	records    map[string]fsm.Mapping // of the caches at the last look
	caches     map[string]*standing   // by name
	firstSeen  map[string]time.Time   // for each owner, the time of renewal that this term saw first
}

// standing holds the state of one cache's claim between two looks.
type standing struct {
	since   int64
	rival   observe.Claim
	spoiled bool // a rival may have written its keys since the last reconciliation was asked for

	stored fsm.Claim // what the log should have
	logged fsm.Claim // what it has

	rivalSeen  time.Time // when Redis last had the claim for which it has stopped; zero if Redis has lost claims since
	rivalAlive time.Time // when that claim was last known to be renewed
}

func (k *Keeper) newWatch(target string) *watch {
	return &watch{keeper: k, name: target, target: k.Targets[target], caches: map[string]*standing{}, firstSeen: map[string]time.Time{}}
}

// step looks at the claims if that is due.
func (w *watch) step(ctx context.Context) {
	wanted, records := w.keeper.wanted(w.name)
	sameRevision := func(a, b fsm.Mapping) bool { return a.Revision == b.Revision }
	isUndecided := func(c Claim) bool { return records[c.Cache].Claim.Idle && records[c.Cache].Claim.Rival == "" }
	isUrgent := !maps.EqualFunc(records, w.records, sameRevision) || w.keeper.awaitsTakeOver(wanted) || slices.ContainsFunc(wanted, isUndecided)
	if !isUrgent && time.Since(w.looked) < tempo.Of(renewEvery) {
		return
	}
	began := time.Now()
	w.forgetChanged(records)
	err := w.look(ctx, wanted, records)
	if err == nil {
		w.looked = began
		w.records = records
	}
	seen := w.view(wanted)
	seen.isRead = !w.emptySince.IsZero()
	w.keeper.publish(w.name, seen)
	w.log(ctx)
}

// forgetChanged forgets the caches that are gone, and those whose stop has ended because they have got other keys.
func (w *watch) forgetChanged(records map[string]fsm.Mapping) {
	maps.DeleteFunc(w.caches, func(name string, _ *standing) bool { return records[name].Name == "" })
	for name, s := range w.caches {
		if records[name].Revision != w.records[name].Revision && records[name].Claim == (fsm.Claim{}) && s.logged.Holds() {
			w.caches[name] = &standing{since: w.register.Now.UnixMilli()}
		}
	}
}

// look reads the claims, decides which of the own caches stop, and writes their claims. Without the right to do that, it decides
// as if there were none.
func (w *watch) look(ctx context.Context, wanted []Claim, records map[string]fsm.Mapping) error {
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()

	owner := w.keeper.owner(w.name)
	w.releaseIdle(wanted)
	for range readsMax {
		if err := w.read(ctx); err != nil {
			return err
		}

		takingOver := slices.DeleteFunc(slices.Clone(wanted), func(c Claim) bool { return !w.keeper.takesOver(c.Cache) })
		for i := range wanted {
			w.judge(ctx, &wanted[i], records[wanted[i].Cache])
		}

		own := slices.DeleteFunc(slices.Clone(wanted), func(c Claim) bool { return w.caches[c.Cache].stored.Idle })
		written, err := w.write(ctx, own)
		if err != nil {
			return err
		}

		if written {
			for _, former := range w.register.replacedBy(owner, own) {
				cluster, target, _ := strings.Cut(former, "/")
				_ = w.target.RemoveEpochOf(ctx, cluster, target) // one that stays does no harm
			}
			for _, c := range takingOver {
				w.keeper.takeOvers.Delete(c.Cache)
			}
			return nil
		}
	}
	return errBusy
}

// read reads the claims, and notes whether Redis has lost any since the last look.
func (w *watch) read(ctx context.Context) error {
	read, err := readRegister(ctx, w.target, w.register)
	w.denied = rediscache.LacksRight(err)
	if err != nil && !w.denied {
		return err
	}
	if w.denied {
		read.Now = time.Now()
	}

	wasEmptied := read.Version == "" && w.register.Version != ""
	if w.emptySince.IsZero() || wasEmptied {
		w.emptySince = time.Now()
	}

	w.register = read
	for other := range read.claims {
		if _, seen := w.firstSeen[other]; !seen {
			w.firstSeen[other] = read.Renewed[other]
		}
	}

	if read.claims[w.keeper.owner(w.name)] == nil {
		for _, s := range w.caches {
			s.rivalSeen = time.Time{}
		}
	}
	return nil
}

// write reports whether the claims were still as they had been read.
func (w *watch) write(ctx context.Context, own []Claim) (bool, error) {
	owner := w.keeper.owner(w.name)
	if w.denied || (len(own) == 0 && w.register.claims[owner] == nil) {
		return true, nil
	}
	written, err := w.register.write(ctx, w.target, owner, own)
	if w.denied = rediscache.LacksRight(err); w.denied {
		return true, nil
	}
	return written, err
}

// judge completes a claim with its age, and with whether its cache must stop.
func (w *watch) judge(ctx context.Context, c *Claim, record fsm.Mapping) {
	others := w.register.others(w.keeper.owner(w.name))
	s := w.caches[c.Cache]
	known := s != nil
	if !known {
		s = w.recall(*c, record.Claim, others)
		w.caches[c.Cache] = s
	}
	if w.keeper.takesOver(c.Cache) {
		s.takeOver(*c, others)
	}

	wasIdle := s.stored.Idle
	var now observe.Claim
	if wasIdle {
		now = w.decideIdle(ctx, *c, s, record.Source)
		s.since = w.sinceOf(*c, others)
	}
	c.Since = s.since
	c.Origin = s.stored.Origin
	if !s.stored.Idle {
		now = w.verdict(*c, s, others)
	}

	changed := now.Rival != s.rival.Rival || now.Stopped != s.rival.Stopped || now.RivalStopped != s.rival.RivalStopped
	if changed && now.Rival != "" {
		w.keeper.Logger.Warn("another cache uses the same keys", "mapping", c.Cache, "other", now.Rival, "stopped", now.Stopped)
	}
	if changed && known && !wasIdle {
		s.spoiled = true
	}

	s.rival = now
	c.Stopped = now.Stopped
}

// takeOver makes a claim precede those of all present rivals.
func (s *standing) takeOver(c Claim, others []Other) {
	for _, other := range others {
		if c.rivals(other.Claim) {
			s.since = min(s.since, other.Since-1)
		}
	}
	s.spoiled = s.spoiled || s.stored.Holds()
	s.rival = observe.Claim{}
	s.stored = fsm.Claim{}
}

// recall returns what the log and Redis say about a cache that this term has not seen yet.
func (w *watch) recall(c Claim, logged fsm.Claim, others []Other) *standing {
	s := &standing{since: w.sinceOf(c, others), stored: logged, logged: logged}
	for _, own := range w.register.claims[w.keeper.owner(w.name)] {
		if own.Cache != c.Cache {
			continue
		}
		s.since = own.Since
		if own.Stopped && slices.EqualFunc(own.Keys, c.Keys, mapping.KeySpace.Meets) {
			s.stored.Rival = cmp.Or(s.stored.Rival, "another cache")
		}
	}
	return s
}

// sinceOf returns the age of a new claim, which is that of the one that it replaces.
func (w *watch) sinceOf(c Claim, others []Other) int64 {
	for _, other := range others {
		if c.replaces(other) {
			return other.Since
		}
	}
	return w.register.Now.UnixMilli()
}

// verdict returns the rival that matters most: one for which the cache stops, or else one that has not stopped yet. It changes the
// stored part of the claim when the cache stops or goes on.
func (w *watch) verdict(c Claim, s *standing, others []Other) (found observe.Claim) {
	c.Stopped = s.stored.Rival != ""
	for _, rival := range others {
		if !c.rivals(rival.Claim) || c.replaces(rival) {
			continue
		}

		active := w.isActive(c, rival)
		prevails := rival.precedes(c) && !rival.Stopped
		if prevails && (active || c.Stopped) {
			s.stored.Rival = rival.String()
			s.rivalSeen = time.Now()
			if active {
				s.rivalAlive = time.Now()
			}
			return observe.Claim{Rival: s.stored.Rival, Stopped: true, RivalSilent: !rival.Living()}
		}

		mattersMore := found.Rival == "" || !rival.Stopped
		if active && mattersMore {
			found = observe.Claim{Rival: rival.String(), RivalStopped: rival.Stopped}
		}
	}

	if c.Stopped && !w.rivalWasRemoved(s) {
		isGone := time.Since(w.emptySince) > putBackWithin && time.Since(s.rivalAlive) > livingFor
		return observe.Claim{Rival: s.stored.Rival, Stopped: true, RivalSilent: isGone}
	}
	s.stored.Rival = ""
	return found
}

// rivalWasRemoved reports whether a person has removed the cache for which one has stopped: its cluster was at work, and its claim
// has gone while the others stayed. Even that does not make a copy of that cluster go on.
func (w *watch) rivalWasRemoved(s *standing) bool {
	wasAtWork := !s.rivalSeen.IsZero() && s.rivalSeen.Sub(s.rivalAlive) < activeFor
	return wasAtWork && s.stored.Origin == "" && time.Since(s.rivalSeen) > putBackWithin
}

// isActive reports whether a rival's cluster is at work. A twin may be the cache's own former claim, so it must be seen to be renewed.
func (w *watch) isActive(c Claim, rival Other) bool {
	if c.isTwinOf(rival.Claim) && !w.wasRenewed(rival) {
		return false
	}
	return rival.Age < activeFor
}

func (w *watch) wasRenewed(other Other) bool {
	return w.register.Renewed[other.owner].After(w.firstSeen[other.owner])
}

// log stores what must outlast this term, and has the caches reconciled whose keys are their own again.
func (w *watch) log(ctx context.Context) {
	for name, s := range w.caches {
		command := fsm.ObserveTable{Mapping: name}
		if s.stored != s.logged {
			command.Claim = new(s.stored)
		}
		alone := !s.rival.Stopped && (s.rival.Rival == "" || s.rival.RivalStopped)
		if s.spoiled && alone {
			command.Need = causeRival
		}
		if command.Claim == nil && command.Need == "" {
			continue
		}
		if _, err := leader.Propose(ctx, w.keeper.Log, proposeWithin, command); err == nil { // otherwise the next look does it
			s.logged = s.stored
			s.spoiled = s.spoiled && !alone
		}
	}
}

func (w *watch) view(wanted []Claim) *view {
	v := &view{denied: w.denied, rivals: map[string]observe.Claim{}, own: wanted}
	for name, s := range w.caches {
		v.rivals[name] = s.rival
	}
	for _, other := range w.register.others(w.keeper.owner(w.name)) {
		isOvertaken := func(c Claim) bool { return !c.Stopped && c.rivals(other.Claim) && c.precedes(other.Claim) }
		isFormer := slices.ContainsFunc(wanted, func(c Claim) bool { return c.replaces(other) || isOvertaken(c) })
		if other.Living() && !other.Stopped && !isFormer {
			v.others = append(v.others, other.Claim)
		}
	}
	return v
}
