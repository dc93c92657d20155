package fsm

import (
	"cmp"
	"slices"
)

// progress holds the facts about a step of a restart that the present instances do not show.
type progress struct {
	tallies
	Failed   []uint64       `cbor:"30,keyasint,omitempty" json:",omitempty"` // incarnations that have counted as a failure
	Spared   []uint64       `cbor:"31,keyasint,omitempty" json:",omitempty"` // starts of the processes whose drain was undone
	Lost     []lostInstance `cbor:"32,keyasint,omitempty" json:",omitempty"` // outdated instances that may still be running
	Recycled []life         `cbor:"33,keyasint,omitempty" json:",omitempty"` // new instances that have ended as planned, in that order

	Unrecovered []string `cbor:"34,keyasint,omitempty" json:",omitempty"` // names of the failed instances that the service still lacks
	Overtaken   []string `cbor:"35,keyasint,omitempty" json:",omitempty"` // ids of starting instances for which no other may stand in
}

// tallies is the part of a progress that can be compared with ==.
type tallies struct {
	// These are set when the step begins.
	CanarySize   int  `cbor:"1,keyasint,omitempty"` // without the suspects
	SuspectsJoin bool `cbor:"2,keyasint,omitempty"` // the canary is complete only when no outdated suspect is left
	IsIdle       bool `cbor:"3,keyasint,omitempty"` // the service was stopped on purpose, so it wants no instance
	CompleteAt   int  `cbor:"4,keyasint,omitempty"` // the serving instances before the first drain if none was lacking, and otherwise 0

	// A batch is the canary or a wave. It ends when nothing is owed.
	Stopped          int    `cbor:"5,keyasint,omitempty"`  // drains that the step has asked for
	Owed             int    `cbor:"6,keyasint,omitempty"`  // those drains for which no new instance has become available yet
	InBatch          int    `cbor:"7,keyasint,omitempty"`  // drains of the present batch
	BatchHasSuspects bool   `cbor:"8,keyasint,omitempty"`  // one of them was that of a suspect
	Proven           int    `cbor:"9,keyasint,omitempty"`  // census.proven at the last count
	Standbys         int    `cbor:"11,keyasint,omitempty"` // that the step has stopped
	LastCanary       uint64 `cbor:"12,keyasint,omitempty"` // the last token before the observation; later instances are not observed

	// A platform may run more instances than were declared, and an operator may remove some without lowering the declared size.
	Due      int `cbor:"10,keyasint,omitempty"` // new instances that should run by now: those at the start, and one for each serving one stopped
	Removed  int `cbor:"22,keyasint,omitempty"` // instances of the declared size that were removed, and that nothing has made up for
	Declared int `cbor:"23,keyasint,omitempty"` // the declared size, if it has not changed since the step began, and otherwise 0

	// The wait for instances that are missing.
	DueAt      uint64 `cbor:"13,keyasint,omitempty"` // cluster time at which it ends; 0 if the step does not wait
	LeastWork  int    `cbor:"14,keyasint,omitempty"` // the least work that was left since it began
	IsExtended bool   `cbor:"21,keyasint,omitempty"` // for an instance that was starting
	EndedEarly string `cbor:"15,keyasint,omitempty"` // the name of the last new instance that ended before it was ready
	Shortage   string `cbor:"16,keyasint,omitempty"` // describes the instances that did not come, if that was the last failure

	Failures   int `cbor:"17,keyasint,omitempty"`
	Exits      int `cbor:"18,keyasint,omitempty"` // of new instances, without a known reason
	Excused    int `cbor:"19,keyasint,omitempty"` // missing instances for which the step waits no longer
	ScaledAway int `cbor:"20,keyasint,omitempty"` // SIGTERMs that were taken for a scale-down
}

type lostInstance struct {
	_        struct{} `cbor:",toarray"`
	ID, Name string
}

// life is the time during which a worker ran under one name. Started and Ended are values of the token counter.
type life struct {
	_              struct{} `cbor:",toarray"`
	Name           string
	Started, Ended uint64
	CountsUntil    uint64 // cluster time by which the next process should be available
}

// clone returns a copy, because stored values do not change. A nil progress gives an empty one.
func (g *progress) clone() *progress {
	if g == nil {
		return &progress{}
	}
	return &progress{tallies: g.tallies, Failed: slices.Clone(g.Failed), Spared: slices.Clone(g.Spared), Lost: slices.Clone(g.Lost),
		Recycled: slices.Clone(g.Recycled), Unrecovered: slices.Clone(g.Unrecovered), Overtaken: slices.Clone(g.Overtaken)}
}

func (g *progress) equal(other *progress) bool {
	return other != nil && g.tallies == other.tallies && slices.Equal(g.Failed, other.Failed) && slices.Equal(g.Spared, other.Spared) &&
		slices.Equal(g.Lost, other.Lost) && slices.Equal(g.Recycled, other.Recycled) && slices.Equal(g.Unrecovered, other.Unrecovered) &&
		slices.Equal(g.Overtaken, other.Overtaken)
}

// member describes a live instance, as far as the rules need it.
type member struct {
	id, name string
	started  uint64

	isAvailable, isStopping, isSuspect bool
	isOutOfService                     bool // it is not ready, fails its ready check, or is paused
	isUnsettled                        bool // it has only just started, and the next seconds show whether it serves or stands by
	hasServed, mayBeNew                bool
}

// isWaitingStandby reports whether an outdated instance may be a standby that no rollout has restarted yet.
func (m member) isWaitingStandby() bool { return !m.hasServed && !m.isSuspect && !m.mayBeNew }

// census is the present state of a service in a restart.
type census struct {
	Service
	wanted   int // new instances that must be available at the end
	surplus  int // new instances that are due besides, because the platform runs more than were declared
	standbys int // new instances that must run besides, and need not be ready

	outdated       []member // in the order in which they stop
	kept           int      // outdated instances that are available, and not stopping
	stopping       int      // outdated instances that were asked to stop
	queued         int      // those of them that the rollout has asked, and that wait for the budget
	suspects       int      // outdated suspects
	neverReady     int      // outdated instances that have never been ready, such as standbys
	leavingUnready int      // those of them that were asked to stop
	waitingUnready int      // those of them that were not, and may be standbys
	awaitedUntil   uint64   // until when an outdated instance is awaited that was lost

	fresh     []member // the new instances
	available int      // new instances that are available
	proven    int      // the same, but with workers that are between two planned restarts
	coming    int      // new instances that wait for min_ready_ms, or that somebody has paused or is stopping
	failing   int      // new instances that have been ready, and fail their ready check
	standing  int      // new instances that have run for min_ready_ms without being ready; counted only if there are standbys
	starting  []string // the ids of the other new instances that have never been ready
	overtaken int      // those of them for which no other may stand in
	silent    []string // the ids of those that would be standing if they showed a sign of life

	isCanaryInterrupted bool   // an instance that is being observed is paused, failing or stopping
	changesAt           uint64 // cluster time at which a count may change without a command; 0: never
}

// down returns how many instances count against the canary or the wave.
func (c census) down() int { return max(c.overtaken, c.wanted+c.surplus-c.kept-c.proven) }

// lacking returns how many new instances have yet to prove themselves.
func (c census) lacking() int {
	return max(c.overtaken, c.wanted+c.surplus-c.proven, c.wanted+c.standbys-c.proven-c.standing)
}

// isProofInDoubt reports whether the count relies on recycled workers while a new instance is stopping. That instance will not end as
// planned, and may be the one that has followed such a worker.
func (c census) isProofInDoubt() bool {
	return c.proven > c.available && slices.ContainsFunc(c.fresh, func(m member) bool { return m.isStopping })
}

// missing returns how many instances the platform has yet to start, or to get ready.
func (c census) missing() int {
	present := len(c.outdated) + max(c.proven, c.available+c.coming) // a worker that is coming back may be proven already
	withStandbys := c.wanted + c.standbys - present - c.standing

	// A standby whose turn has not come is not among those that the step has stopped, and so makes up for none of them.
	onlyStandbys := min(c.standbys-c.standing, withStandbys+c.waitingUnready)
	return max(c.overtaken, c.wanted+c.surplus-present, withStandbys, onlyStandbys)
}

// takeCensus counts the instances of the step's service, and updates the tallies that follow from the counts.
func (r restartRun) takeCensus() (c census) {
	c.Service, _ = r.s.services.get(r.step.Service)
	record, _ := r.s.records.get(c.Name)
	c.standbys = record.Standbys

	spared, serving := 0, 0
	r.s.Members(c.Name, func(v Instance) bool {
		m := member{id: v.ID, name: v.Name, started: v.started(), isAvailable: v.Available() && v.Crash == "", isStopping: v.Ticket != 0,
			isSuspect: record.suspects(v), isOutOfService: v.outOfService() || v.State == InstancePaused, hasServed: v.Served, mayBeNew: v.MayBeNew}
		if m.hasServed && !m.isStopping {
			serving++
		}

		isRestarting := m.isStopping && !v.removed()
		switch {
		case !r.p.isOutdated(r.step, v):
			r.countNew(&c, &v, m)
		case isRestarting || !slices.Contains(r.Spared, m.started):
			c.countOutdated(m)
			if v.State == InstanceQueued && v.Rollout == r.p.ID {
				c.queued++
			}
		case v.Served:
			spared++
		default:
			c.standing++
		}
		return true
	})
	slices.SortStableFunc(c.outdated, inStopOrder)

	if r.Stopped == 0 {
		if r.CompleteAt = serving; serving < r.s.expected(c.Service) {
			r.CompleteAt = 0
		}
	}
	r.markUnsettled(&c)

	for _, lost := range r.Lost {
		v, _ := r.s.instances.get(lost.ID)
		c.awaitedUntil = max(c.awaitedUntil, v.AwaitedUntil)
	}
	r.countRecycled(&c)

	r.Overtaken = slices.DeleteFunc(r.Overtaken, func(id string) bool { return !slices.Contains(c.starting, id) })
	c.overtaken = len(r.Overtaken)

	// A service that runs wants at least one instance, so that no rollout succeeds without having seen its release.
	if !r.IsIdle {
		c.wanted = max(1, r.s.expected(c.Service)) - spared
	}
	r.updateTallies(&c)
	return c
}

func (c *census) countOutdated(m member) {
	c.outdated = append(c.outdated, m)
	switch {
	case m.isStopping:
		c.stopping++
	case m.isAvailable:
		c.kept++
	}

	if m.isSuspect {
		c.suspects++
	}
	if m.hasServed {
		return
	}

	c.neverReady++
	switch {
	case m.isStopping:
		c.leavingUnready++
	case m.isWaitingStandby():
		c.waitingUnready++
	}
}

// markUnsettled marks the outdated instances that must not stop yet. One that waits for min_ready_ms would need no room in the budget,
// although it is healthy. One that is not ready beside a complete service may be a standby.
func (r restartRun) markUnsettled(c *census) {
	for i := range c.outdated {
		m := &c.outdated[i]
		switch {
		case m.isAvailable || m.isStopping:
		case !m.isOutOfService:
			m.isUnsettled = !m.isSuspect && c.kept > 0
		case !m.hasServed && r.CompleteAt > 0 && r.Stopped == 0:
			v, _ := r.s.instances.get(m.id)
			if settlesAt := v.History[0].At + standbyAfterMs; r.s.counters.Now < settlesAt {
				m.isUnsettled, c.changesAt = true, sooner(c.changesAt, settlesAt)
			}
		}
	}
}

func (r restartRun) countNew(c *census, v *Instance, m member) {
	c.fresh = append(c.fresh, m)
	switch {
	case m.isAvailable:
		c.available++
	case !v.Served && c.standbys > 0 && r.hasLasted(c, *v):
		c.standing++
	case !v.Served:
		c.starting = append(c.starting, v.ID)
	case v.Failing != "":
		c.failing++
	case !slices.Contains(r.Failed, v.Incarnation):
		c.coming++
	}

	isObserved := v.Counted && m.started <= r.LastCanary
	c.isCanaryInterrupted = c.isCanaryInterrupted || (isObserved && !m.isAvailable)
}

// hasLasted reports whether an instance that is not ready has run for min_ready_ms.
func (r restartRun) hasLasted(c *census, v Instance) bool {
	dueAt := v.History[0].At + c.MinReadyMs
	switch {
	case r.s.counters.Now < dueAt:
		c.changesAt = sooner(c.changesAt, dueAt)
		return false
	case v.ProvesLife && v.SeenAt < dueAt:
		c.silent = append(c.silent, v.ID)
		return false
	}
	return true
}

// inStopOrder puts instances that do not serve first, because they use the budget that the others need. Then come the suspects. The
// youngest of them runs the release of the last attempt, so each retry takes the same instances.
func inStopOrder(a, b member) int {
	rank := func(m member) int {
		switch {
		case m.isOutOfService && m.hasServed: // it may hold the lock for which a standby waits
			return 0
		case m.isOutOfService:
			return 1
		case m.isSuspect:
			return 2
		}
		return 3
	}

	if rank(a) == rank(b) && (a.isSuspect || b.isSuspect) {
		return cmp.Compare(b.started, a.started)
	}
	return cmp.Compare(rank(a), rank(b))
}

// countRecycled sets c.proven. Many workers that recycle themselves are rarely all available at once. But processes that ran at the
// same time cannot have replaced each other. So it is enough that they were all alive at one moment, that each became available, and
// that each has since ended only as planned. A name that comes back continues its life.
func (r restartRun) countRecycled(c *census) {
	c.proven = c.available
	if len(r.Recycled) == 0 {
		return
	}

	live := make(map[string]member, len(c.fresh))
	for _, m := range c.fresh {
		live[m.name] = m
	}
	r.Recycled = slices.DeleteFunc(r.Recycled, func(l life) bool {
		return l.CountsUntil <= r.s.counters.Now && !live[l.Name].isAvailable
	})

	var starts, ends []uint64
	for _, l := range r.Recycled {
		starts = append(starts, l.Started)
		if !live[l.Name].isAvailable {
			ends = append(ends, l.Ended)
			c.changesAt = sooner(c.changesAt, l.CountsUntil)
		}
		delete(live, l.Name)
	}
	for _, m := range c.fresh {
		if _, isFirstLife := live[m.name]; isFirstLife && m.isAvailable {
			starts = append(starts, m.started)
		}
	}

	// The most were alive just before one of them ended.
	slices.Sort(starts)
	for endedBefore, end := range ends {
		startedBefore, _ := slices.BinarySearch(starts, end+1)
		c.proven = max(c.proven, startedBefore-endedBefore)
	}
}

func (r restartRun) updateTallies(c *census) {
	// Whoever changes the declared size has counted the removed instances in it. The platform may also have replaced one.
	if int(c.Replicas) != r.Declared {
		r.Declared, r.Removed = 0, 0
	}
	r.Removed = max(0, min(r.Removed, c.wanted-1, c.wanted-c.kept-max(r.Due, c.proven)))
	c.wanted -= r.Removed

	// An instance for which the step has stopped waiting may have come after all.
	r.Excused = max(0, min(r.Excused, c.wanted+c.standbys-c.kept-c.proven-c.standing))
	excusedStandbys := min(r.Excused, max(0, c.standbys-c.standing))
	c.standbys -= excusedStandbys
	c.wanted = max(0, c.wanted-(r.Excused-excusedStandbys))

	// If more instances have been available together than were declared, stopping one must still count against the canary.
	record, _ := r.s.records.get(c.Name)
	c.surplus = max(0, min(c.kept+r.Due-c.wanted, record.highest()-r.s.expected(c.Service)))

	// A tolerated failure excuses a missing instance at once, but only until the service has recovered from it.
	r.Unrecovered = slices.DeleteFunc(r.Unrecovered, func(name string) bool {
		v, live := r.s.Named(c.Name, name)
		return live && v.Available() && v.Crash == ""
	})
	excusable := max(0, min(c.missing(), c.wanted-1))
	r.Unrecovered = r.Unrecovered[max(0, len(r.Unrecovered)-excusable):]
	fromSurplus := min(c.surplus, len(r.Unrecovered))
	c.surplus, c.wanted = c.surplus-fromSurplus, c.wanted-(len(r.Unrecovered)-fromSurplus)

	gained := max(0, c.proven-r.Proven)
	r.Owed, r.Proven = max(0, min(r.Owed-gained, c.down())), c.proven
	if r.Owed == 0 {
		r.InBatch, r.BatchHasSuspects = 0, false
	}
}

// isIdle reports whether a service has no instance because it was stopped on purpose, or has never run. Otherwise its platform is
// about to start one.
func (s *services) isIdle(service Service) bool {
	if s.members.count(service.Name) > 0 {
		return false
	}

	record, _ := s.records.get(service.Name)
	isDownSinceFailure := record.Suspicion != nil && s.missing(service) > 0
	missesLost := slices.ContainsFunc(s.mayStillRun(service.Name), func(v Instance) bool { return s.missed(service, v) })
	if isDownSinceFailure || missesLost {
		return false
	}

	ended := s.lastEnded(service.Name)
	if len(ended) == 0 {
		return true
	}
	last := ended[0]
	isRestarting := last.AwaitedUntil != 0 && !last.signalled()
	wasAccepted := last.Counted && s.expected(service) == 0
	return !isRestarting && (last.Crash == "" || wasAccepted)
}

// lastEnded returns the ended instances of a service that the state still has, the latest first.
func (s *services) lastEnded(service string) (ended []Instance) {
	s.instances.ascend("", func(_ string, v Instance) bool {
		if v.Service == service && !v.State.Live() {
			ended = append(ended, v)
		}
		return true
	})
	slices.SortFunc(ended, func(a, b Instance) int {
		return cmp.Or(cmp.Compare(b.EndedAt, a.EndedAt), cmp.Compare(b.Incarnation, a.Incarnation))
	})
	return ended
}

// missedLost returns the outdated instances that are lost and that nothing has replaced, as service/name.
func (r restartRun) missedLost(service Service) (names []string) {
	for _, lost := range r.Lost {
		if v, known := r.s.instances.get(lost.ID); known && r.s.missed(service, v) {
			names = append(names, service.Name+"/"+lost.Name)
		}
	}
	return names
}

// sooner returns the earlier of two cluster times, of which 0 means never.
func sooner(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// started returns the first incarnation of the instance's process.
func (v Instance) started() uint64 { return cmp.Or(v.FirstIncarnation, v.Incarnation) }

// latestStart returns the latest incarnation with which the instance's process may have started.
func (v Instance) latestStart() uint64 {
	if v.MayBeNew {
		return v.Incarnation
	}
	return v.started()
}

// outOfService reports whether a live instance does not serve, so that it may stop without room in the budget.
func (v Instance) outOfService() bool { return v.Failing != "" || v.State == InstanceRegistered }
