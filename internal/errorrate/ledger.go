package errorrate

import (
	"maps"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	// During a rollout, the counts of all instances must be recent when a new one becomes available, because the next stop follows at once.
	reportWithinMs          = 20_000
	reportInRolloutWithinMs = 1_000

	// delaySecondsMax is how late a report may seem before the ledger concludes that the instance's clock has stood still.
	delaySecondsMax = 10

	sweepEverySeconds = 60
)

// Ledger has the counts that instances have reported to this node. The zero Ledger is empty, and its methods may be called
// from any goroutine, also within a view of the state.
type Ledger struct {
	mu        sync.Mutex
	instances map[string]*instance // by id
	services  map[string]*Series
	steps     map[step]*Figures
	sweptAt   int64
}

type instance struct {
	all, oneConnection Series

	reported int64 // the last second that it has reported, by its own clock
	offset   int64 // from its clock to the cluster's
}

type step struct {
	rollout uint64
	service string
}

// Figures has the requests of a service during its step of a rollout.
type Figures struct {
	New, Former Count
	isJudged    bool
}

// Finding is the result of a report.
type Finding struct {
	Verdict
	Rollout uint64 // that must fail, if the verdict says so
}

// ReportWithinMs returns how soon an instance of a service should send its next counts.
func ReportWithinMs(state *fsm.State, service string) uint64 {
	if state.JudgesErrors(service) {
		return reportInRolloutWithinMs
	}
	return reportWithinMs
}

// Note stores the report of an instance, whose lists must be equally long. If a rollout has started the instance, Note also judges it.
func (l *Ledger) Note(state *fsm.State, nowMs uint64, v fsm.Instance, report api.RequestsBySecond) Finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := int64(nowMs / 1000)
	l.sweep(state, now)
	added := l.store(now, v, report)

	trial, isInRollout := state.TrialOf(v)
	if !isInRollout {
		return Finding{}
	}
	figures := entry(&l.steps, step{trial.Rollout, v.Service})
	if !trial.IsNew {
		figures.Former = figures.Former.plus(added)
		return Finding{}
	}

	evidence := l.evidence(v.ID, trial)
	verdict := Judge(evidence)

	figures.New = figures.New.plus(added)
	figures.isJudged = figures.isJudged || verdict.IsJudged
	if past := evidence.Predecessor.total(); past.Requests > 0 {
		figures.Former = past
	}
	return Finding{Verdict: verdict, Rollout: trial.Rollout}
}

func (l *Ledger) evidence(id string, trial fsm.Trial) Evidence {
	own := l.instances[id]
	e := Evidence{New: own.all.since(int64(trial.Since / 1000)), OneConnection: own.oneConnection, FormerInstances: len(trial.Former)}
	if trial.IsAlone && len(trial.Stopped) > 0 {
		e.Predecessor = l.seriesOf(trial.Stopped[0])
		return e
	}

	for _, id := range trial.Former {
		e.Former.addAll(l.seriesOf(id))
	}
	for _, id := range trial.Stopped {
		e.Stopped = append(e.Stopped, l.seriesOf(id))
	}
	return e
}

// store adds the seconds that an instance has not reported before, and returns their sum.
func (l *Ledger) store(now int64, v fsm.Instance, report api.RequestsBySecond) (added Count) {
	own, service := entry(&l.instances, v.ID), entry(&l.services, v.Service)

	// The last second of a report has just ended. The report that has arrived soonest shows best when that was.
	last := int64(report.Last)
	offset := now - 1 - last
	isFirst := len(own.all.Counts) == 0
	if isFirst || offset < own.offset || offset > own.offset+delaySecondsMax {
		own.offset = offset
	}

	for i := range report.Requests {
		second := last - int64(len(report.Requests)-1-i)
		if second <= own.reported && !isFirst {
			continue
		}

		count := countAt(report.CountsBySecond, i)
		own.all.add(second+own.offset, count)
		service.add(second+own.offset, count)
		added = added.plus(count)
		if report.OneConnection != nil {
			own.oneConnection.add(second+own.offset, countAt(*report.OneConnection, i))
		}
	}
	own.reported = max(own.reported, last)
	return added
}

func countAt(counts api.CountsBySecond, i int) Count {
	return Count{Requests: uint64(counts.Requests[i]), Errors: uint64(counts.Errors[i])}
}

func (l *Ledger) seriesOf(id string) Series {
	if known := l.instances[id]; known != nil {
		return known.all
	}
	return Series{}
}

// sweep forgets what the state has forgotten.
func (l *Ledger) sweep(state *fsm.State, now int64) {
	if now-l.sweptAt < sweepEverySeconds {
		return
	}
	l.sweptAt = now

	maps.DeleteFunc(l.instances, func(id string, _ *instance) bool {
		_, exists := state.Instance(id)
		return !exists
	})
	maps.DeleteFunc(l.services, func(_ string, s *Series) bool { return now-s.Last > api.CountedSecondsMax })
	maps.DeleteFunc(l.steps, func(s step, _ *Figures) bool {
		_, exists := state.Rollout(s.rollout)
		return !exists
	})
}

// Figures returns the requests of a step of a rollout. It returns false unless this node has judged one of the new instances.
func (l *Ledger) Figures(rollout uint64, service string) (Figures, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if figures := l.steps[step{rollout, service}]; figures != nil {
		return *figures, figures.isJudged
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
func entry[K comparable, V any](in *map[K]*V, key K) *V {
	if *in == nil {
		*in = map[K]*V{}
	}
	if (*in)[key] == nil {
		(*in)[key] = new(V)
	}
	return (*in)[key]
}
