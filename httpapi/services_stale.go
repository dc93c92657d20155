package httpapi

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

const (
	// staleValuesMin is how many stale values of one template need attention. A single one may be the result of a rare race.
	staleValuesMin = 3

	// staleReportKeptFor is longer than the time between two keepalives. It ends the reports that a former leader has got.
	staleReportKeptFor = time.Minute
)

// staleReports has the stale values that instances have reported with their last keepalives. They are only in the leader's memory.
type staleReports struct {
	mu sync.Mutex
	of map[string]map[string]staleReport // by service and instance
}

type staleReport struct {
	at    time.Time
	found []api.StaleValues
}

func (r *staleReports) note(v fsm.Instance, found []api.StaleValues, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(found) == 0 {
		delete(r.of[v.Service], v.ID)
		return
	}

	if r.of == nil || len(r.of) > fsm.ServicesMax { // the next keepalives send them again
		r.of = map[string]map[string]staleReport{}
	}
	if r.of[v.Service] == nil {
		r.of[v.Service] = map[string]staleReport{}
	}
	if _, isKnown := r.of[v.Service][v.ID]; !isKnown {
		r.forgetOld(v.Service, now)
	}
	r.of[v.Service][v.ID] = staleReport{now, found}
}

func (r *staleReports) forgetOld(service string, now time.Time) {
	maps.DeleteFunc(r.of[service], func(_ string, report staleReport) bool { return now.Sub(report.at) > staleReportKeptFor })
}

// troubling returns the templates for which the instances of a service keep finding stale values.
func (r *staleReports) troubling(service string, now time.Time) (all []api.StaleValues) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetOld(service, now)

	counts := map[string]uint64{}
	for _, report := range r.of[service] {
		for _, found := range report.found {
			counts[found.Template] += found.Count
		}
	}
	for _, template := range slices.Sorted(maps.Keys(counts)) {
		if counts[template] >= staleValuesMin && len(all) < api.StaleTemplatesMax {
			all = append(all, api.StaleValues{Template: template, Count: counts[template]})
		}
	}
	return all
}
