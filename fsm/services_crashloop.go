package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// A crash loop is derived from the rows of ended instances. Those are deleted after ten minutes, so the leader also logs each loop.
// Only NoteCrashLoop is replayed; the rules in this file may change freely.

const (
	crashLoopDeaths = 3
	crashLoopLifeMs = 60_000 // an instance must live for at least so long to end a loop

	toolLoopLastsMs = 24 * 60 * 60 * 1000 // long enough for a person to see it

	usualLeaseMs = 10_000 // the default TTL of an instance

	// An instance that has stopped in order during an outage of the cluster is found to be lost so soon after the next election.
	lossOfOutageWithinMs = 60_000
)

// Deaths is a series of instances of which each has started after the one before had died. Its times are cluster time.
type Deaths struct {
	Count   int    `cbor:"1,keyasint"`
	FirstAt uint64 `cbor:"2,keyasint"`

	// These describe the last instance.
	Name      string `cbor:"3,keyasint"`
	Crash     string `cbor:"4,keyasint,omitempty"` // empty if it was lost
	StartedAt uint64 `cbor:"5,keyasint"`
	EndedAt   uint64 `cbor:"6,keyasint"`
}

// isFollowedAt reports whether an instance that has started at some time may be the replacement of the last one.
func (d Deaths) isFollowedAt(started uint64) bool {
	// A loss is recorded up to a lease after the death. Instances that were started together have not replaced each other.
	mayBeLostAlready := d.Crash == "" && started+usualLeaseMs >= d.EndedAt && started >= d.StartedAt+usualLeaseMs/2
	return started >= d.EndedAt || mayBeLostAlready
}

// NoteCrashLoop stores the crash loop of a service, or deletes it if Deaths is zero.
type NoteCrashLoop struct {
	Service string `cbor:"1,keyasint"`
	Deaths  Deaths `cbor:"2,keyasint"`
}

func (NoteCrashLoop) kind() Kind { return kindNoteCrashLoop }

func (c NoteCrashLoop) apply(s *services) Result {
	if !s.services.has(c.Service) {
		return refuse(CodeServiceNotFound, "no such service")
	}

	s.record(c.Service, func(r *Record) {
		r.CrashLoop = nil
		if c.Deaths != (Deaths{}) {
			r.CrashLoop = &c.Deaths
		}
	})
	return Result{}
}

// CrashLoop reports whether the instances of a service die again and again, and explains it. now is the cluster time.
func (s *services) CrashLoop(service string, now uint64) (Why, bool) {
	loop := s.loopOf(service, now)
	if loop.Count == 0 {
		return Why{}, false
	}

	last := Instance{Service: service, Name: loop.Name, Crash: loop.Crash}
	next := "Look for a panic in the log of " + service + "/" + loop.Name + ", and for the OOM killer in that of its machine."
	if loop.Crash == "" {
		next += " A tool that ends on purpose must say so, as the SDK's Leave does, because Close alone looks like a failing start."
	}
	if loop.Crash == "" && s.members.count(service) == 0 {
		next += " If it has finished, end this with: quiesce service rm " + text.Shell(service)
	}
	return Why{Text: fmt.Sprintf("Instances of %s have died %d times in a row.", service, loop.Count), Since: loop.FirstAt, Next: next,
		Children: []Why{{Text: last.describeFailure() + ".", Since: loop.EndedAt, Past: true}}}, true
}

// UnnotedCrashLoops returns the commands that bring the stored crash loops up to date.
func (s *services) UnnotedCrashLoops(now uint64) (commands []Command) {
	s.Records(func(r Record) bool {
		if loop := s.loopOf(r.Service, now); loop != r.storedLoop() && s.services.has(r.Service) {
			commands = append(commands, NoteCrashLoop{Service: r.Service, Deaths: loop})
		}
		return true
	})
	return commands
}

func (r Record) storedLoop() Deaths {
	if r.CrashLoop == nil {
		return Deaths{}
	}
	return *r.CrashLoop
}

// loopOf returns the deaths of a service's crash loop, or zero if it has none.
func (s *services) loopOf(service string, now uint64) Deaths {
	record, _ := s.records.get(service)
	series := record.storedLoop()
	for _, v := range s.recentDeaths(service, now) {
		// Instances that were killed together count once.
		if started := v.History[0].At; series.isFollowedAt(started) && v.EndedAt > series.EndedAt {
			series = Deaths{Count: series.Count + 1, FirstAt: cmp.Or(series.FirstAt, v.EndedAt), Name: v.Name, Crash: v.Crash,
				StartedAt: started, EndedAt: v.EndedAt}
		}
	}

	if series.Count < crashLoopDeaths || s.hasRecovered(service, series, now) || s.wasShutDownSince(service, series.EndedAt) {
		return Deaths{}
	}

	// Nothing is missing if no instance has ever served or was declared, so it may well have been a tool.
	declared, _ := s.services.get(service)
	mayBeTool := series.Crash == "" && s.expected(declared) == 0
	if mayBeTool && now >= series.EndedAt+toolLoopLastsMs {
		return Deaths{}
	}
	return series
}

// hasRecovered reports whether an instance has lived after the last death. Silence alone proves nothing, because the supervisor may have
// given up.
func (s *services) hasRecovered(service string, series Deaths, now uint64) bool {
	return slices.ContainsFunc(slices.Concat(s.members[service], s.ended[service]), func(v *Instance) bool {
		lived := minus(cmp.Or(v.EndedAt, now), max(v.History[0].At, series.EndedAt))
		if v.History[0].At <= series.StartedAt {
			// It has never been affected. Kubernetes waits for up to five minutes before it starts the dying instance again.
			return lived >= instanceKeepMs
		}

		// Under another name, it may be a worker or a job beside the one that dies. Then the next death must be overdue too.
		hasFinished := v.State == InstanceLeft && !v.hasDied() && v.EndedAt > series.EndedAt && (v.Name == series.Name || series.isOverdue(now))
		return hasFinished || lived >= max(crashLoopLifeMs, 2*(series.EndedAt-series.StartedAt))
	})
}

// isOverdue reports whether twice the usual time between the deaths has passed since the last one. It does so before the rows of the
// instances that have ended meanwhile are deleted.
func (d Deaths) isOverdue(now uint64) bool {
	usual := (d.EndedAt - d.FirstAt) / uint64(d.Count-1)
	return now >= d.EndedAt+min(max(crashLoopLifeMs, 2*usual), instanceKeepMs-crashLoopLifeMs)
}

func (s *services) wasShutDownSince(service string, since uint64) (was bool) {
	s.NewestRollouts(0, func(p Rollout) bool {
		isShutdown := p.Rules.Intent == RolloutShutdown && p.State == RolloutSucceeded
		was = isShutdown && p.EndedAt >= since && slices.ContainsFunc(p.Steps, func(step RolloutStep) bool { return step.Service == service })
		return !was
	})
	return was
}

// hasDied reports whether an instance has ended badly although nobody had asked it to stop.
func (v *Instance) hasDied() bool {
	if v.Crash != "" {
		return !v.hasExitedCleanly()
	}
	return v.State == InstanceLost && v.Ticket == 0
}

// mayBeLostByOutage reports whether an instance was lost just after an election that it had started before.
func (s *services) mayBeLostByOutage(v *Instance) (may bool) {
	s.terms.ascend(0, func(_, electedAt uint64) bool {
		may = v.History[0].At < electedAt && electedAt <= v.EndedAt && v.EndedAt <= electedAt+lossOfOutageWithinMs
		return !may
	})
	return may && v.Crash == ""
}

// recentDeaths returns the instances of a service that have lately died, in the order of their ends.
func (s *services) recentDeaths(service string, now uint64) (deaths []*Instance) {
	for _, v := range s.ended[service] {
		if v.hasDied() && now < v.EndedAt+instanceKeepMs && !s.mayBeLostByOutage(v) {
			deaths = append(deaths, v)
		}
	}
	if len(deaths) == 0 {
		return nil
	}

	// A process that was only cut off has registered again.
	type process struct {
		name    string
		started uint64
	}
	latest := map[process]uint64{}
	for _, v := range slices.Concat(s.ended[service], s.members[service]) {
		if v.FirstIncarnation != 0 {
			p := process{v.Name, v.FirstIncarnation}
			latest[p] = max(latest[p], v.Incarnation)
		}
	}
	deaths = slices.DeleteFunc(deaths, func(v *Instance) bool { return latest[process{v.Name, v.started()}] > v.Incarnation })

	slices.SortFunc(deaths, func(a, b *Instance) int {
		return cmp.Or(cmp.Compare(a.EndedAt, b.EndedAt), cmp.Compare(a.Incarnation, b.Incarnation))
	})
	return deaths
}
