package fsm

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/feature"
	"github.com/quiescehq/quiesce/internal/text"
)

// An instance has crashed if it ends although nobody has asked it to stop. Only its own process can tell that from a deliberate
// exit, so it reports the cause with its drain or with its exit. A process that dies without a report is lost instead.

func (c DrainInstance) level() int { return levelIf(c.Crash != "", feature.Level7) }

func (c DrainInstance) reduced(level int) Command {
	if level < feature.Level7 {
		c.Crash = ""
	}
	return c
}

func (c FinishInstance) level() int {
	return max(levelIf(c.Crash != "", feature.Level7), levelIf(c.Intent != "", feature.Level8))
}

func (c FinishInstance) reduced(level int) Command {
	if level < feature.Level8 {
		c.Intent = ""
	}
	if level < feature.Level7 {
		c.Crash = ""
	}
	return c
}

// recordCrash records the crash of a live instance, if there is a cause, and returns the instance afterwards. The caller must
// reconsider its service.
func (s *services) recordCrash(v Instance, cause string) Instance {
	wasAskedToStop := v.Ticket != 0
	if cause == "" || wasAskedToStop {
		return v
	}

	v.Crash = text.Clip(cause, ReasonBytesMax)
	v = s.putInstance(v)
	s.record(v.Service, func(r *Record) {
		r.Crashes++
		r.LastCrash = v.describeFailure()
		r.LastCrashAt = s.counters.Now
	})

	s.rolloutSawFailure(v)
	return v
}

// describeFailure returns a sentence about an instance that has crashed, or was lost or forced.
func (v Instance) describeFailure() string {
	name := v.Service + "/" + v.Name
	switch {
	case v.Crash != "":
		return name + " crashed with " + v.Crash
	case v.State == InstanceForced:
		return name + " did not stop in time"
	}
	return name + " was lost, so it has died, hangs or is cut off"
}

// rolloutSawFailure counts an instance that has crashed, or was lost or forced, against the restart of its service. That includes
// a service whose step is over, because the later services may depend on it.
func (s *services) rolloutSawFailure(v Instance) {
	p, working := s.rollouts.get(s.working[v.Service])
	if !working || !p.FollowsReplacements {
		return
	}
	at := slices.IndexFunc(p.Steps, func(step RolloutStep) bool { return step.Service == v.Service })
	if !p.Steps[at].Begun || !p.blames(p.Steps[at], v) {
		return
	}

	p = p.own()
	p.Failure = text.Clip(v.describeFailure(), ErrorBytesMax)
	targets := p.Steps[p.Step].Targets
	i := slices.IndexFunc(targets, func(t RolloutTarget) bool { return t.ID == v.ID || t.Successor == v.ID })
	if i >= 0 && targets[i].State == TargetPending && !p.JudgesNew {
		p.Failure = text.Clip("before its restart, "+p.Failure, ErrorBytesMax)
	}
	if i >= 0 {
		targets[i].State = TargetFailed
		targets[i].Why = p.Failure
	} else {
		p.Strays++
	}
	s.putRollout(p)

	if at != p.Step {
		s.reconsider(p.Steps[p.Step].Service)
	}
}

// crashingNames returns the names of the step's instances that have crashed in the last minutes.
func (r *rolloutRun) crashingNames() map[string]bool {
	record, _ := r.s.records.get(r.step.Service)
	if !r.p.FollowsReplacements || record.Crashes == 0 {
		return nil
	}

	names := map[string]bool{}
	r.s.instances.ascend("", func(_ string, v Instance) bool {
		if v.Service == r.step.Service && v.Crash != "" {
			names[v.Name] = true
		}
		return true
	})
	return names
}

// failCrashedService counts a failure for a step that finds nothing to restart, because its service is between two crashes.
func (r *rolloutRun) failCrashedService() {
	record, _ := r.s.records.get(r.step.Service)
	r.p.Strays++
	r.p.Failure = text.Clip("no instance is running, and "+record.LastCrash, ErrorBytesMax)
}

// crashShownForMs is how long the explanation of a service mentions its last crash.
const crashShownForMs = 60 * 60 * 1000

// whyCrashed returns the last crash of a service, if that is recent.
func (s *services) whyCrashed(service string) []Why {
	r, _ := s.records.get(service)
	if r.Crashes == 0 || s.counters.Now > r.LastCrashAt+crashShownForMs {
		return nil
	}
	return []Why{{Text: "Most recently, " + r.LastCrash + ".", Since: r.LastCrashAt, Past: true, Next: "Look at its log."}}
}
