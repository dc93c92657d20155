package errorrate

import (
	"maps"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	// During a rollout, the counts of all instances must be recent when a new one becomes available, because the next stop follows at once.
	reportWithinMs          = 20_000
	reportInRolloutWithinMs = 1_000

	// A doubt ends soon after the last report that has raised it. It holds a rollout for at most a minute, because many routes or
	// instances can keep raising new ones.
	doubtSeconds, holdSecondsMax = 3, 60

	sweepEverySeconds = 60
)

// Ledger has the counts that instances have reported to this node. The zero Ledger is empty, and its methods may be called
// from any goroutine, also within a view of the state.
type Ledger struct {
	mu        sync.Mutex
	instances map[string]*instance // by id
	services  map[string]*Series
	steps     map[stepKey]*step
	sweptAt   int64
}

type stepKey struct {
	rollout uint64
	service string
}

// step has what this node knows about one service in a rollout.
type step struct {
	Figures
	isJudged bool

	doubtSince, doubtEnd int64 // of the latest doubts about any of its instances; 0 if there were none

	baselines  map[bool]*Baseline // by route, and by totals; shared by the new instances for one second
	baselineAt int64
}

// Figures has the requests of a service during its step of a rollout.
type Figures struct{ New, Former Count }

// Action is what the leader should do to a rollout.
type Action int

// The actions. Hold also renews a hold.
const (
	Nothing Action = iota
	Hold
	Release
	Fail
)

// Finding is the result of a report.
type Finding struct {
	Verdict // about the instance that has reported
	Rollout uint64
	Action  Action
}

// ReportWithinMs returns how soon an instance of a service should send its next counts.
func ReportWithinMs(state *fsm.State, service string) uint64 {
	if state.JudgesErrors(service) {
		return reportInRolloutWithinMs
	}
	return reportWithinMs
}

// Note stores the report of an instance, whose lists must be equally long. If a rollout has started the instance, Note also judges it.
// The report may be nil.
func (l *Ledger) Note(state *fsm.State, nowMs uint64, v fsm.Instance, report *api.RequestsBySecond) Finding {
	if report == nil && !state.JudgesErrors(v.Service) {
		return Finding{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := int64(nowMs / 1000)
	l.sweep(state, now)

	var added Count
	if report != nil {
		var seconds Series
		seconds, added = entry(&l.instances, v.ID).store(now, *report)
		entry(&l.services, v.Service).addAll(seconds)
	}

	trial, isInRollout := state.TrialOf(v)
	if !isInRollout {
		return Finding{}
	}
	s := entry(&l.steps, stepKey{trial.Rollout, v.Service})
	found := Finding{Rollout: trial.Rollout}
	if trial.IsNew {
		s.New = s.New.plus(added)
		found.Verdict = l.judge(now, s, v.ID, trial)
	} else {
		s.Former = s.Former.plus(added)
	}

	found.Action = s.decide(nowMs, found.Verdict, trial)
	return found
}

func (l *Ledger) judge(now int64, s *step, id string, trial fsm.Trial) Verdict {
	serving, stopped := l.instancesOf(trial.Former), l.instancesOf(trial.Stopped)
	hasPredecessor := trial.IsAlone && len(stopped) > 0
	if hasPredecessor {
		serving = stopped[:1]
		s.Former = serving[0].total.All.total()
	}

	// Routes are compared only if both releases report them. The totals mean the same in every program.
	own := entry(&l.instances, id)
	byRoute := own.routes != nil && slices.ContainsFunc(serving, func(other *instance) bool { return other.routes != nil })

	if s.baselines == nil || s.baselineAt != now {
		s.baselines, s.baselineAt = map[bool]*Baseline{}, now
	}
	since := int64(trial.Since / 1000)
	judge := func(byRoute bool) Verdict {
		if s.baselines[byRoute] == nil && hasPredecessor {
			s.baselines[byRoute] = BaselineOfPredecessor(serving[0].compared(byRoute))
		} else if s.baselines[byRoute] == nil {
			s.baselines[byRoute] = NewBaseline(comparedOf(serving, byRoute), comparedOf(stopped, byRoute))
		}

		verdict := Judge(Evidence{Since: since, Now: now, New: own.compared(byRoute), Former: s.baselines[byRoute]})
		s.isJudged = s.isJudged || verdict.IsJudged
		return verdict
	}

	verdict := judge(byRoute)
	if byRoute && !verdict.IsWorse && own.losesManyCallers(since) {
		if ofAnswers := judge(false); ofAnswers.IsWorse || !verdict.IsInDoubt {
			return ofAnswers
		}
	}
	return verdict
}

func (l *Ledger) instancesOf(ids []string) (all []*instance) {
	for _, id := range ids {
		all = append(all, entry(&l.instances, id))
	}
	return all
}

func comparedOf(instances []*instance, byRoute bool) (all []Routes) {
	for _, one := range instances {
		if routes := one.compared(byRoute); routes != nil {
			all = append(all, routes)
		}
	}
	return all
}

// decide returns what follows from the verdict about one instance, and from the recent ones about the others.
func (s *step) decide(nowMs uint64, verdict Verdict, trial fsm.Trial) Action {
	if verdict.IsWorse {
		return Fail
	}

	now := int64(nowMs / 1000)
	if verdict.IsInDoubt {
		if now >= s.doubtEnd {
			s.doubtSince = now
		}
		s.doubtEnd = now + doubtSeconds
	}

	shouldHold := now < min(s.doubtEnd, s.doubtSince+holdSecondsMax)
	needsRenewal := trial.HeldUntil < nowMs+fsm.HoldMs/2
	isOwnHold := trial.HeldUntil != 0 && s.doubtEnd != 0 // that of a former leader lasts until this one has had time to judge
	switch {
	case shouldHold && needsRenewal && verdict.IsInDoubt:
		return Hold
	case !shouldHold && isOwnHold:
		return Release
	}
	return Nothing
}

// sweep forgets what the state has forgotten.
func (l *Ledger) sweep(state *fsm.State, now int64) {
	if now-l.sweptAt < sweepEverySeconds {
		return
	}
	l.sweptAt = now

	maps.DeleteFunc(l.instances, func(id string, own *instance) bool {
		v, exists := state.Instance(id)
		if !state.JudgesErrors(v.Service) {
			own.routes = nil
		}
		return !exists
	})
	maps.DeleteFunc(l.services, func(_ string, s *Series) bool { return now-s.Last > api.CountedSecondsMax })
	maps.DeleteFunc(l.steps, func(key stepKey, s *step) bool {
		s.baselines = nil
		_, exists := state.Rollout(key.rollout)
		return !exists
	})
}

// Figures returns the requests of a step of a rollout. It returns false unless this node has judged one of the new instances, or
// knows of their errors.
func (l *Ledger) Figures(rollout uint64, service string) (Figures, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.steps[stepKey{rollout, service}]; s != nil {
		return s.Figures, s.isJudged || s.New.Errors > 0
	}
	return Figures{}, false
}

// Outage returns the recent requests of a service if it has failed most of them for a minute, and otherwise nil.
func (l *Ledger) Outage(service string, nowMs uint64) *api.RequestCount {
	l.mu.Lock()
	defer l.mu.Unlock()
	series := l.services[service]
	if series == nil {
		return nil
	}

	if sum, isOutage := outage(*series, int64(nowMs/1000)); isOutage {
		return new(api.RequestCount(sum))
	}
	return nil
}

// entry returns the value of a key, and first adds a zero one if there is none.
func entry[M ~map[K]*V, K comparable, V any](in *M, key K) *V {
	if *in == nil {
		*in = M{}
	}
	if (*in)[key] == nil {
		(*in)[key] = new(V)
	}
	return (*in)[key]
}
