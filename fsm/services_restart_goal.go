package fsm

// goal is what a step wants at its end, with the corrections that still apply.
type goal struct {
	wanted   int // new instances that must be available
	surplus  int // new instances that are due besides, because the platform runs more than were declared
	standbys int // new instances that must run besides, and need not be ready
	deferred int // instances that are wanted besides, once no outdated one is left

	declared, removed, excused, absent int      // see tallies
	unrecovered                        []string // see progress
}

// withGoal is rule 3. It returns the counts with their goal, which begins with the expected number of instances. Each correction depends on
// those before it.
func (c instanceCounts) withGoal(g *progress, now uint64) instanceCounts {
	// A service that runs wants at least one instance, so that no rollout succeeds without having seen its release.
	if !g.IsIdle {
		c.wanted = max(1, c.expected) - c.spared
	}

	c.leaveOutRemoved(g)
	c.leaveOutExcused(g)
	c.addSurplus(g)
	c.deferAbsent(g, now)
	c.leaveOutUnrecovered()
	return c
}

// leaveOutRemoved corrects for instances that an operator has removed without lowering the declared size. If one of 5 declared instances is
// drained with the intent remove, the step wants 4, until the platform replaces it.
func (c *instanceCounts) leaveOutRemoved(g *progress) {
	if int(c.Replicas) != g.Declared { // whoever changes the declared size has counted the removed instances in it
		return
	}

	c.declared = g.Declared
	c.removed = max(0, min(g.Removed, c.wanted-1, c.wanted-c.kept-max(g.Due, c.proven)))
	c.wanted -= c.removed
}

// leaveOutExcused corrects for instances for which the step has stopped waiting. If one of 5 has not come back and HaltAfter is 2, the step
// wants 4. If it comes after all, the step wants 5 again.
func (c *instanceCounts) leaveOutExcused(g *progress) {
	c.excused = max(0, min(g.Excused, c.wanted+c.standbys-c.kept-c.proven-c.standing))
	excusedStandbys := min(c.excused, max(0, c.standbys-c.standing))
	c.standbys -= excusedStandbys
	c.wanted = max(0, c.wanted-(c.excused-excusedStandbys))
}

// addSurplus corrects for a platform that runs more instances than were declared. If 2 are declared and 3 run, stopping one must still
// count against the canary, so the step wants 2 and a surplus of 1.
func (c *instanceCounts) addSurplus(g *progress) {
	c.surplus = max(0, min(c.kept+g.Due-c.wanted, c.highest-c.expected))
}

// deferAbsent corrects for instances that were missing before the step. If one of 5 hosts is down and the budget allows 2, the step wants 4
// until it has restarted those, and only then misses the fifth. It first waits for an instance that has only just ended.
func (c *instanceCounts) deferAbsent(g *progress, now uint64) {
	c.absent = max(0, min(g.Absent, c.down()-c.stillOwed))
	leavesRoom := c.absent < min(c.wanted, c.expected-c.required(c.expected))
	if leavesRoom && len(c.outdated) > 0 && now >= g.AbsentAt {
		c.deferred = c.absent
		c.wanted -= c.absent
	}
}

// leaveOutUnrecovered corrects for tolerated failures. If one of 5 new instances crashes and HaltAfter is 2, the step wants 4 at once, but
// only until the service has recovered.
func (c *instanceCounts) leaveOutUnrecovered() {
	excusable := max(0, min(c.missing(), c.wanted-1))
	c.unrecovered = c.unrecovered[max(0, len(c.unrecovered)-excusable):]

	fromSurplus := min(c.surplus, len(c.unrecovered))
	c.surplus -= fromSurplus
	c.wanted -= len(c.unrecovered) - fromSurplus
}
