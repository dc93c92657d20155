package health

import (
	"cmp"
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/explain"
)

// observeIncidents adds the failures of a cache's servers.
func (t *Task) observeIncidents(f *Facts) {
	// A failure of the cache's own work says nothing once none is left, and no further attempt would clear it.
	m, busy := f.Mapping, ""
	if _, fansOut := f.State.FanOutUpTo(m.Name, f.State.Token()); fansOut || f.State.Pending(m.Name) > 0 || f.Unfinished.ID != 0 {
		busy = m.Name
	}

	f.TargetIncident = t.Incident(fsm.ServerTarget, m.Target, busy)
	for _, source := range m.AllSources() {
		f.SourceIncident = cmp.Or(f.SourceIncident, t.Incident(fsm.ServerSource, source, busy))
	}
	if f.Way.Name != api.WayBinlog && f.Way.Name != api.WayDirect {
		f.OutboxIncident = t.OutboxIncident(m.Source)
		f.SourceIncident = cmp.Or(f.SourceIncident, f.OutboxIncident)
	}
}

// withIncident names the failing server in what has ended a quick barrier.
func (t *Task) withIncident(f *Facts, found *finding) *finding {
	t.observeIncidents(f)
	status := api.Cache{Reason: found.reason, Why: found.why}
	f.blameIncident(&status)

	blamed := *found
	blamed.why = status.Why
	blamed.incident = status.Incident
	return &blamed
}

// targetFailing returns a finding while Redis fails, even if no change waits, because the next one would not arrive.
func (f *Facts) targetFailing() *finding {
	if f.TargetIncident == nil {
		return nil
	}
	return behind(api.CacheTargetSilent, "", "") // blameIncident has the words
}

// blameIncident names the failing server in a status whose reason is only a symptom. The state and the reason stay.
func (f *Facts) blameIncident(status *api.Cache) {
	var cause *api.Incident
	keepsSymptom := f.Mapping.Sharded() // its sentence names the shard

	switch status.Reason {
	case api.CacheTargetSilent:
		cause = f.TargetIncident
	case api.CacheSourceSilent, api.CacheChangesUnread, api.CacheWayBroken, api.CacheTableUnchecked:
		cause = f.SourceIncident
	case api.CacheEventsPending, api.CacheCatchingUp, api.CacheNotSpotChecked:
		cause = cmp.Or(f.TargetIncident, f.SourceIncident)
	case api.CacheNeedsRepair, api.CacheOutboxFull:
		cause = cmp.Or(f.TargetIncident, f.SourceIncident)
		keepsSymptom = true // the repair is still needed after the incident
	case api.CacheChangesMissed:
		if f.OutboxIncident != nil { // a repair would not last
			cause = f.SourceIncident
		}
		keepsSymptom = true
	}
	if cause == nil {
		return
	}

	// A status has one incident, but an operator who has fixed one server should not be surprised by the other.
	blamed := *cause
	for _, other := range []*api.Incident{f.SourceIncident, f.TargetIncident} {
		if other != nil && other != cause {
			blamed.Cause += fmt.Sprintf("; %s %s is failing too", other.Kind, other.Server)
		}
	}

	why := explain.IncidentCause(blamed)
	if keepsSymptom && status.Why != "" {
		why = status.Why + "; " + why
	}

	status.Incident = &blamed
	status.Incident.Next = cmp.Or(cause.Next, f.checkCommand())
	status.Why, status.Next = why, status.Incident.Next
	status.Routine = false
}
