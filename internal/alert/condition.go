package alert

import (
	"cmp"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
)

// oldestLookedAt bounds the search for a mapping's oldest event, as in the API.
const oldestLookedAt = 100

// Notice is the body of a webhook.
type Notice struct {
	Kind           Kind           `json:"kind"`
	State          State          `json:"state"`
	Mapping        string         `json:"mapping"`
	Service        string         `json:"service,omitempty"` // only with CrashLoop, Outage, Rollout and Job
	Job            string         `json:"job,omitempty"`
	Source         string         `json:"source,omitempty"` // only with Blocker
	Cluster        string         `json:"cluster"`
	Node           string         `json:"node"` // that sends the notice
	At             time.Time      `json:"at"`   // wall clock of that node
	Count          uint64         `json:"count,omitempty"`
	LagMs          uint64         `json:"lag_ms,omitempty"`
	Classes        map[string]int `json:"classes,omitempty"` // of failure or of difference
	Reason         string         `json:"reason,omitempty"`  // why the cache is not in step, as in api.Cache
	Cause          string         `json:"cause,omitempty"`
	Reconciliation uint64         `json:"reconciliation,omitempty"`
	Rollout        uint64         `json:"rollout,omitempty"`
	Pending        int            `json:"pending,omitempty"`
	Text           string         `json:"text,omitempty"` // the same as a sentence

	Incident *api.Incident `json:"incident,omitempty"` // the failure of a server that holds the cache up

	began  time.Time // of the condition, as far as this leader knows
	group  string    // for Slack: identifies the cause, see byCause
	others []string  // for Slack: the further caches that have the same condition for the same cause
	why    api.Why   // the words of a notice that concerns no cache
}

// State is the state of a condition.
type State string

const (
	Firing   State = "firing"
	Resolved State = "resolved"
)

// subject identifies a condition.
type subject struct {
	kind Kind
	name string // of a mapping, a service, a job or a source
}

func (n Notice) subject() subject {
	if n.Kind == Job {
		return subject{Job, n.Service + " " + n.Job}
	}
	return subject{n.Kind, cmp.Or(n.group, n.Mapping, n.Service, n.Source)}
}

// conditions returns the conditions that hold for each mapping. lag is the shortest lag that any hook reports. now is
// the cluster time: that of the state stands still while nothing is logged.
func conditions(s *fsm.State, now uint64, lag time.Duration) map[subject]Notice {
	found := map[subject]Notice{}
	s.Mappings("", func(m fsm.Mapping) bool {
		add := func(n Notice) {
			n.Mapping, n.State = m.Name, Firing
			found[subject{n.Kind, m.Name}] = n
		}
		if dead := s.Dead(m.Name); dead > 0 {
			n := Notice{Kind: DeadLetter, Count: uint64(dead), Classes: map[string]int{}}
			for _, c := range s.DeadBy(m.Name) {
				n.Classes[c.Class] = c.Count
			}
			add(n)
		}
		if ms := oldestMs(s, now, m.Name); ms >= uint64(lag.Milliseconds()) {
			add(Notice{Kind: Lag, LagMs: ms, Pending: s.Pending(m.Name)})
		}
		if d, ok := s.NeedOf(m.Name); ok {
			add(Notice{Kind: Need, Cause: explain.Cause(d.Cause), Reconciliation: d.Reconciliation, LagMs: since(now, d.Since)})
		}
		return true
	})
	for mapping, p := range lastReconciliations(s) {
		_, isDeclared := s.Mapping(mapping) // the reconciliations of a removed cache stay in the history
		if n := p.Divergent(); n > 0 && isDeclared {
			found[subject{Divergence, mapping}] = Notice{Kind: Divergence, State: Firing, Mapping: mapping, Count: n, Reconciliation: p.ID, Classes: classes(p)}
		}
	}
	s.Reconciliations(0, func(p fsm.Reconciliation) bool {
		if p.State == fsm.ReconciliationAwaitingApproval { // a mapping has one unfinished reconciliation
			found[subject{AwaitingApproval, p.Mapping}] = Notice{Kind: AwaitingApproval, State: Firing, Mapping: p.Mapping, Count: p.Divergent(), Reconciliation: p.ID, Classes: classes(p), Cause: string(p.ApprovalFor)}
		}
		return true
	})
	s.Services("", func(v fsm.Service) bool {
		if loop, isDying := s.CrashLoop(v.Name, now); isDying {
			found[subject{CrashLoop, v.Name}] = Notice{Kind: CrashLoop, State: Firing, Service: v.Name, why: api.Why{Text: loop.Text}}
		}
		return true
	})
	for service, p := range s.FailedRollouts(now) {
		why := s.WhyRollout(p)
		found[subject{Rollout, service}] = Notice{Kind: Rollout, State: Firing, Service: service, Rollout: p.ID, why: api.Why{Text: why.Text, Next: why.Next}}
	}
	return found
}

// Reports has what the instances have told this node in their keepalives.
type Reports struct {
	// Outage returns the recent requests of a service if it fails most of them at some cluster time, and otherwise nil.
	Outage func(service string, now uint64) *api.RequestCount

	FailingJobs func(s *fsm.State, service string) []api.Job
}

// addReported adds the services that fail most of their requests, and the jobs that fail.
func addReported(found map[subject]Notice, s *fsm.State, now uint64, reports Reports) {
	s.Services("", func(v fsm.Service) bool {
		if recent := reports.Outage(v.Name, now); recent != nil {
			why := api.Why{Text: explain.Outage(v.Name, *recent).Text}
			found[subject{Outage, v.Name}] = Notice{Kind: Outage, State: Firing, Service: v.Name, why: why}
		}
		for _, job := range reports.FailingJobs(s, v.Name) {
			n := Notice{Kind: Job, State: Firing, Service: v.Name, Job: job.Name, Cause: job.Result, why: explain.FailingJob(v.Name, job)}
			found[n.subject()] = n
		}
		return true
	})
}

// lastReconciliations returns the last completed reconciliation of each mapping. There are at most
// fsm.ReconciliationsMax.
func lastReconciliations(s *fsm.State) map[string]fsm.Reconciliation {
	last := map[string]fsm.Reconciliation{}
	s.Reconciliations(0, func(p fsm.Reconciliation) bool {
		isDiscarded := p.Recheck && p.Divergent() > 0 // the next recheck deletes it
		if p.State == fsm.ReconciliationDone && !isDiscarded {
			last[p.Mapping] = p
		}
		return true
	})
	return last
}

func classes(p fsm.Reconciliation) map[string]int {
	out, c := map[string]int{}, p.Counts
	for name, n := range map[string]uint64{"stale": c.Stale, "missing": c.Missing - min(p.Filled, c.Missing), "wrong_type": c.WrongType, "no_ttl": c.NoTTL, "orphan": p.AllOrphans()} {
		if n > 0 {
			out[name] = int(n)
		}
	}
	return out
}

func oldestMs(s *fsm.State, now uint64, mapping string) (age uint64) {
	looked := 0
	s.DueEvents(mapping, ^uint64(0), func(e fsm.Event) bool {
		age = max(age, since(now, e.EnqueuedAt))
		looked++
		return looked < oldestLookedAt
	})
	s.FanOuts(mapping, "", func(f fsm.FanOut) bool {
		age = max(age, since(now, f.At))
		looked++
		return looked < oldestLookedAt
	})
	return age
}

func since(now, then uint64) uint64 { return now - min(then, now) }

// grew reports whether a condition is worse than in its last notice.
func grew(told, now Notice) bool {
	changed := now.Reconciliation != told.Reconciliation || now.Rollout != told.Rollout || now.Reason != told.Reason
	spread := !told.covers(now.Mapping) || slices.ContainsFunc(now.others, func(name string) bool { return !told.covers(name) })
	return changed || spread || now.Count > told.Count || (now.Kind == Lag && now.LagMs > 2*told.LagMs)
}
