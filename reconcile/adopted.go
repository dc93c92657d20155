package reconcile

import (
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file has what the comparisons of an adopted cache learn about its values, for the status.

const otherMembersMax = 20

// relapsesOf returns the memory that the spot checks and the reconciliations of a mapping's revision share.
func (t *Task) relapsesOf(revision uint64) *compare.Relapses {
	present := map[uint64]bool{}
	t.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			present[m.Revision] = true
			return true
		})
	})

	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.relapses, func(known uint64, _ *compare.Relapses) bool { return !present[known] })
	if t.relapses[revision] == nil {
		t.relapses[revision] = &compare.Relapses{}
	}
	return t.relapses[revision]
}

// noteOtherMembers looks in one value of a window for members that are not compared.
func (c *mappingSpotChecks) noteOtherMembers(rows []mapping.Row, results []compare.Result) {
	at := slices.IndexFunc(results, func(r compare.Result) bool { return r.Verdict == mapping.Equal || r.Verdict == mapping.Stale })
	if at < 0 || !c.table.mapping.Foreign() {
		return
	}

	all := slices.Concat(c.otherMembers, c.queue.Comparer.Inspect(&rows[at], &results[at]).Others)
	slices.Sort(all)
	all = slices.Compact(all)
	c.otherMembers = all[:min(len(all), otherMembersMax)]
}

// relapsedColumns returns the columns whose differences have come back, until all rows have been seen without one.
func (c *mappingSpotChecks) relapsedColumns() []string {
	columns := c.queue.Relapses.Columns()
	switch {
	case len(columns) == 0:
		c.relapsedAt = time.Time{}
	case c.relapsedAt.IsZero(): // a reconciliation has found them
		c.relapsedAt = time.Now()
	case c.sweep.seenSince().After(c.relapsedAt) && !c.awaitsVerdict() && !c.suspended:
		c.queue.Relapses.Recover()
		return nil
	}
	return columns
}
