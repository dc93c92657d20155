package health

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/spot"
)

// Totals is the status of a cache, with the counters that only the metrics show.
type Totals struct {
	api.Cache
	AgeMs *uint64 // since it was last current; nil if it never can be
	Rows  Rows
	Spots spot.Counts // since this node began to lead
}

// Totals returns those of all caches, or nothing unless this node leads.
func (t *Task) Totals() (all []Totals) {
	var leads bool
	t.locked(func(view) { leads = t.caches != nil })
	if !leads {
		return nil
	}

	for _, status := range t.Status("") {
		totals := Totals{Cache: status}
		t.locked(func(v view) {
			m, exists := v.Mapping(status.Name)
			if exists {
				totals.AgeMs = t.ageMs(v, m)
			}
			if status.RowsFrom != "" {
				totals.Rows = t.Rows(m)
			}
			if status.SpotChecks != nil {
				totals.Spots = t.Spots.SpotChecks(m).Term
			}
		})
		all = append(all, totals)
	}
	return all
}
