package claim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/health"
	"github.com/quiescehq/quiesce/internal/leader"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

const (
	lookWithin    = 2 * time.Second
	proposeWithin = 10 * time.Second

	// A stopped cache waits this long for a rival that has vanished, whose leader may only have to put its claim back.
	putBackWithin = 3 * renewEvery

	causeRival = "another cache has used its keys"
)

// watch keeps the claims of one target for one term. Its fields belong to one goroutine.
type watch struct {
	keeper *Keeper
	name   string
	target *rediscache.Target

	register  register
	looked    time.Time            // when the last look succeeded
	revisions map[string]uint64    // of the caches at that look
	caches    map[string]*standing // by name
	firstSeen map[string]time.Time // for each owner, the time of renewal that this term saw first
}

// standing holds the state of one cache's claim between two looks.
type standing struct {
	since     int64
	rival     health.Claim
	rivalSeen time.Time
	spoiled   bool // a rival may have written its keys since the last reconciliation was asked for
}

func (k *Keeper) newWatch(target string) *watch {
	return &watch{keeper: k, name: target, target: k.Targets[target], caches: map[string]*standing{}, firstSeen: map[string]time.Time{}}
}

// step looks at the claims if that is due.
func (w *watch) step(ctx context.Context) {
	wanted, revisions := w.keeper.wanted(w.name)
	unchanged := maps.Equal(revisions, w.revisions) && !w.keeper.awaitsTakeOver(wanted)
	if unchanged && time.Since(w.looked) < renewEvery {
		return
	}
	began := time.Now()
	err := w.look(ctx, wanted)
	denied := rediscache.LacksRight(err)
	if err == nil || denied {
		w.looked = began
		w.revisions = revisions
	}
	w.keeper.publish(w.name, w.view(wanted, denied))
	w.repair(ctx)
}

// look reads the claims, decides which of the own caches stop, and writes their claims.
func (w *watch) look(ctx context.Context, wanted []Claim) (err error) {
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	owner := w.keeper.owner(w.name)
	maps.DeleteFunc(w.caches, func(name string, _ *standing) bool {
		return !slices.ContainsFunc(wanted, func(c Claim) bool { return c.Cache == name })
	})
	for range readsMax {
		read, err := readRegister(ctx, w.target, w.register)
		if err != nil {
			return err
		}
		w.register = read
		for other := range read.claims {
			if _, seen := w.firstSeen[other]; !seen {
				w.firstSeen[other] = read.Renewed[other]
			}
		}
		if len(wanted) == 0 && read.claims[owner] == nil {
			return nil
		}
		others := read.others(owner)
		takingOver := slices.DeleteFunc(slices.Clone(wanted), func(c Claim) bool { return !w.keeper.takesOver(c.Cache) })
		for i := range wanted {
			w.judge(&wanted[i], others)
		}
		written, err := read.write(ctx, w.target, owner, wanted)
		if err != nil {
			return err
		}
		if written {
			for _, former := range read.replacedBy(owner, wanted) {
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

// judge completes a claim with its age, and with whether its cache must stop.
func (w *watch) judge(c *Claim, others []Other) {
	s := w.caches[c.Cache]
	known := s != nil
	if !known {
		s = w.recall(*c, others)
		w.caches[c.Cache] = s
	}
	rivals := slices.DeleteFunc(slices.Clone(others), func(other Other) bool { return !c.rivals(other.Claim) || c.replaces(other) })
	if w.keeper.takesOver(c.Cache) {
		for _, rival := range rivals {
			s.since = min(s.since, rival.Since-1)
		}
		s.spoiled = s.spoiled || s.rival.Stopped
		s.rival = health.Claim{}
	}
	c.Since = s.since
	now := w.verdict(*c, s.rival.Stopped, rivals)
	if now.Rival != "" {
		s.rivalSeen = time.Now()
	} else if s.rival.Stopped && time.Since(s.rivalSeen) < putBackWithin {
		now = s.rival
	}
	if now != s.rival && now.Rival != "" {
		w.keeper.Logger.Warn("another cache uses the same keys", "mapping", c.Cache, "other", now.Rival, "stopped", now.Stopped)
	}
	if known && now != s.rival {
		s.spoiled = true
	}
	s.rival = now
	c.Stopped = now.Stopped
}

// recall returns what Redis says about a cache that this term has not seen yet.
func (w *watch) recall(c Claim, others []Other) *standing {
	for _, stored := range w.register.claims[w.keeper.owner(w.name)] {
		if stored.Cache == c.Cache {
			return &standing{since: stored.Since, rival: health.Claim{Rival: "another cache", Stopped: stored.Stopped}, rivalSeen: time.Now()}
		}
	}
	for _, other := range others {
		if c.replaces(other) {
			return &standing{since: other.Since}
		}
	}
	return &standing{since: w.register.Now.UnixMilli()}
}

// verdict returns the rival that matters most: one for which the cache stops, or else one that has not stopped yet.
func (w *watch) verdict(c Claim, wasStopped bool, rivals []Other) (found health.Claim) {
	for _, rival := range rivals {
		active := w.isActive(c, rival)
		prevails := rival.precedes(c) && !rival.Stopped
		if prevails && (active || wasStopped) {
			return health.Claim{Rival: rival.String(), Stopped: true}
		}
		mattersMore := found.Rival == "" || !rival.Stopped
		if active && mattersMore {
			found = health.Claim{Rival: rival.String(), RivalStopped: rival.Stopped}
		}
	}
	return found
}

// isActive reports whether a rival's cluster is at work. A twin may be the cache's own former claim, so it must be seen to be renewed.
func (w *watch) isActive(c Claim, rival Other) bool {
	if c.isTwinOf(rival.Claim) && !w.register.Renewed[rival.owner].After(w.firstSeen[rival.owner]) {
		return false
	}
	return rival.Age < activeFor
}

// repair has the caches reconciled whose keys are their own again.
func (w *watch) repair(ctx context.Context) {
	for name, s := range w.caches {
		alone := s.rival.Rival == "" || s.rival.RivalStopped
		if !s.spoiled || !alone {
			continue
		}
		_, err := leader.Propose(ctx, w.keeper.Log, proposeWithin, fsm.ObserveTable{Mapping: name, Need: causeRival})
		s.spoiled = err != nil
	}
}

func (w *watch) view(wanted []Claim, denied bool) *view {
	v := &view{denied: denied, rivals: map[string]health.Claim{}, own: wanted}
	for name, s := range w.caches {
		v.rivals[name] = s.rival
	}
	for _, other := range w.register.others(w.keeper.owner(w.name)) {
		isFormer := slices.ContainsFunc(wanted, func(c Claim) bool { return c.replaces(other) })
		if other.Living() && !other.Stopped && !isFormer {
			v.others = append(v.others, other.Claim)
		}
	}
	return v
}
