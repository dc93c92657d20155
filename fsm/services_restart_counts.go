package fsm

import (
	"cmp"
	"slices"
)

// member describes a live instance, as far as the rules need it.
type member struct {
	id, name string
	started  uint64

	isAvailable, isStopping, isSuspect bool
	isOutOfService                     bool // it is not ready, fails its ready check, or is paused
	isWarmingUp                        bool // it has only just started, and the next seconds show whether it serves or stands by
	hasServed, mayBeNew                bool
}

// isWaitingStandby reports whether an outdated instance may be a standby that no rollout has restarted yet.
func (m member) isWaitingStandby() bool { return !m.hasServed && !m.isSuspect && !m.mayBeNew }

// instanceCounts is the present state of a service in a restart.
type instanceCounts struct {
	Service
	goal

	expected, highest int // the instances that the budget expects, and the most that have been available together
	spared            int // instances that an undo has taken out of the rollout, or that had its release and are paused
	completeAt        int // see tallies
	stillOwed         int // tallies.Owed, without the instances that have proved themselves since the last count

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
	silent    []string // the ids of those that would be standing if they showed a sign of life

	overtakenIDs []string // the starting instances for which no other may stand in
	recycled     []life   // see progress; without those that count no longer

	isCanaryInterrupted bool   // an instance that is being observed is paused, failing or stopping
	changesAt           uint64 // cluster time at which a count may change without a command; 0: never
}

func (c instanceCounts) overtaken() int { return len(c.overtakenIDs) }

// down returns how many instances count against the canary or the wave.
func (c instanceCounts) down() int { return max(c.overtaken(), c.wanted+c.surplus-c.kept-c.proven) }

// lacking returns how many new instances have yet to prove themselves.
func (c instanceCounts) lacking() int {
	return max(c.overtaken(), c.wanted+c.surplus-c.proven, c.wanted+c.standbys-c.proven-c.standing)
}

// isProofInDoubt reports whether the count relies on recycled workers while a new instance is stopping. That instance will not end as
// planned, and may be the one that has followed such a worker.
func (c instanceCounts) isProofInDoubt() bool {
	return c.proven > c.available && slices.ContainsFunc(c.fresh, func(m member) bool { return m.isStopping })
}

// missing returns how many instances the platform has yet to start, or to get ready.
func (c instanceCounts) missing() int {
	present := len(c.outdated) + max(c.proven, c.available+c.coming) // a worker that is coming back may be proven already
	withStandbys := c.wanted + c.standbys - present - c.standing

	// A standby whose turn has not come is not among those that the step has stopped, and so makes up for none of them.
	onlyStandbys := min(c.standbys-c.standing, withStandbys+c.waitingUnready)
	return max(c.overtaken(), c.wanted+c.surplus-present, withStandbys, onlyStandbys)
}

// countInstances counts the instances of the step's service. It changes nothing.
func (r restartRun) countInstances() (c instanceCounts) {
	c.Service, _ = r.s.services.get(r.step.Service)
	record, _ := r.s.records.get(c.Name)
	c.standbys = record.Standbys
	c.expected, c.highest = r.s.expected(c.Service), record.highest()

	serving := 0
	c.outdated = make([]member, 0, r.s.members.count(c.Name))
	for _, v := range r.s.members[c.Name] {
		m := member{id: v.ID, name: v.Name, started: v.started(), isAvailable: v.Available() && v.Crash == "", isStopping: v.Ticket != 0,
			isSuspect: record.Suspicion != nil && record.suspects(*v), isOutOfService: v.outOfService() || v.State == InstancePaused, hasServed: v.Served, mayBeNew: v.MayBeNew}
		if m.hasServed && !m.isStopping {
			serving++
		}

		isRestarting := m.isStopping && !v.removed()
		isPausedBystander := r.p.KnowsPast && v.State == InstancePaused && v.Served && v.latestStart() < r.step.Since &&
			record.Suspicion != nil && record.Suspicion.clears(*v) // so this is a rollback
		switch isOutdated := r.p.isOutdated(r.step, v); {
		case isPausedBystander && !isOutdated:
			c.spared++
		case !isOutdated:
			r.countNew(&c, v, m)
		case isRestarting || !slices.Contains(r.Spared, m.started):
			c.countOutdated(m)
			if v.State == InstanceQueued && v.Rollout == r.p.ID {
				c.queued++
			}
		case v.Served:
			c.spared++
		default:
			c.standing++
		}
	}
	if !slices.IsSortedFunc(c.outdated, inStopOrder) {
		slices.SortStableFunc(c.outdated, inStopOrder)
	}

	switch {
	case r.Stopped > 0:
		c.completeAt = r.CompleteAt
	case serving >= c.expected:
		c.completeAt = serving
	}
	r.markWarmingUp(&c)

	for _, lost := range r.Lost {
		v, _ := r.s.instances.get(lost.ID)
		c.awaitedUntil = max(c.awaitedUntil, v.AwaitedUntil)
	}
	r.countRecycled(&c)
	c.stillOwed = max(0, r.Owed-max(0, c.proven-r.Proven))

	c.overtakenIDs = slices.DeleteFunc(slices.Clone(r.Overtaken), func(id string) bool { return !slices.Contains(c.starting, id) })
	c.unrecovered = slices.DeleteFunc(slices.Clone(r.Unrecovered), func(name string) bool {
		v, live := r.s.Named(c.Name, name)
		return live && v.Available() && v.Crash == ""
	})
	return c.withGoal(r.progress, r.s.counters.Now)
}

func (c *instanceCounts) countOutdated(m member) {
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

// markWarmingUp marks the outdated instances that must not stop yet. One that waits for min_ready_ms would need no room in the budget,
// although it is healthy. One that is not ready beside a complete service may be a standby.
func (r restartRun) markWarmingUp(c *instanceCounts) {
	for i := range c.outdated {
		m := &c.outdated[i]
		switch {
		case m.isAvailable || m.isStopping:
		case !m.isOutOfService:
			m.isWarmingUp = !m.isSuspect && c.kept > 0
		case !m.hasServed && c.completeAt > 0 && r.Stopped == 0:
			v, _ := r.s.instances.get(m.id)
			if warmedUpAt := v.History[0].At + standbyAfterMs; r.s.counters.Now < warmedUpAt {
				m.isWarmingUp, c.changesAt = true, sooner(c.changesAt, warmedUpAt)
			}
		}
	}
}

func (r restartRun) countNew(c *instanceCounts, v *Instance, m member) {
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
func (r restartRun) hasLasted(c *instanceCounts, v Instance) bool {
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
func (r restartRun) countRecycled(c *instanceCounts) {
	c.proven = c.available
	c.recycled = slices.Clone(r.Recycled)
	if len(c.recycled) == 0 {
		return
	}

	live := make(map[string]member, len(c.fresh))
	for _, m := range c.fresh {
		live[m.name] = m
	}
	c.recycled = slices.DeleteFunc(c.recycled, func(l life) bool {
		return l.CountsUntil <= r.s.counters.Now && !live[l.Name].isAvailable
	})

	var starts, ends []uint64
	for _, l := range c.recycled {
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
func (v *Instance) started() uint64 { return cmp.Or(v.FirstIncarnation, v.Incarnation) }

// latestStart returns the latest incarnation with which the instance's process may have started.
func (v *Instance) latestStart() uint64 {
	if v.MayBeNew {
		return v.Incarnation
	}
	return v.started()
}

// outOfService reports whether a live instance does not serve, so that it may stop without room in the budget.
func (v *Instance) outOfService() bool { return v.Failing != "" || v.State == InstanceRegistered }
