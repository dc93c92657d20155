package outbox

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// oldestScanMax limits the search for a mapping's oldest event. Events are in the order of their next attempt, so the
// result is exact if there are no more than this.
const oldestScanMax = 2_000

// Stats has the present numbers. Totals count since the process started. Breakers is empty on a node that does not
// lead.
type Stats struct {
	Mappings []MappingStats // by name
	Breakers []BreakerStats // by kind, name and table
}

// MappingStats are the figures of one mapping.
type MappingStats struct {
	Mapping    string
	Pending    int
	OldestMs   uint64 // age of the oldest pending event, in cluster time
	InFlight   int    // events in a batch
	Delivered  uint64 // settled because they were applied
	Superseded uint64 // settled because Redis had a newer token already
	Failed     uint64 // logged failures, including those that do not count as attempts
	Dead       int
	Blocked    string // why its events are not delivered: one of the Blocked constants, or ""

	// The rows that were delivered or superseded, by where their values came from.
	FromBinlog, FromSelect uint64
}

// tally has the task's counters for one mapping.
type tally struct {
	inFlight                      int
	delivered, superseded, failed uint64
	fromBinlog, fromSelect        uint64
	blocked                       string    // as of the last plan
	guardsUntil                   time.Time // see KeepGuards
}

func (t *Task) tallyLocked(mapping string) *tally {
	counted := t.tallies[mapping]
	if counted == nil {
		counted = &tally{}
		t.tallies[mapping] = counted
	}
	return counted
}

// noteBlocked stores the reasons that a plan found, for Share.
func (t *Task) noteBlocked(found map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, why := range found {
		t.tallyLocked(name).blocked = why
	}
}

func (t *Task) claimed(mapping string, rows int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tallyLocked(mapping).inFlight += rows
}

// concluded counts a batch. Results that may not have been logged are counted when the delivery is repeated.
func (t *Task) concluded(done *report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	counted := t.tallyLocked(done.rule.name)
	counted.inFlight -= len(done.events)
	if !done.final || done.proposeErr != nil {
		return
	}
	for i := range done.items {
		switch done.items[i].state {
		case itemApplied:
			counted.delivered++
			counted.countOrigin(done.items[i].origin)
		case itemSuperseded:
			counted.superseded++
			counted.countOrigin(done.items[i].origin)
		case itemFailed, itemDead:
			counted.failed++
		}
	}
}

func (t *tally) countOrigin(o origin) {
	switch o {
	case originImage:
		t.fromBinlog++
	case originSelect, originCaller:
		t.fromSelect++
	}
}

// Stats returns the present numbers from the state and the run. Do not call it within Log.View.
func (t *Task) Stats() Stats {
	stats := Stats{Mappings: t.pendingStats(), Breakers: t.Breakers()}
	t.mu.Lock()
	for i := range stats.Mappings {
		m := &stats.Mappings[i]
		if counted := t.tallies[m.Mapping]; counted != nil {
			m.InFlight, m.Delivered, m.Superseded, m.Failed = counted.inFlight, counted.delivered, counted.superseded, counted.failed
			m.FromBinlog, m.FromSelect = counted.fromBinlog, counted.fromSelect
		}
	}
	t.mu.Unlock()
	return stats
}

// Breakers returns the breakers of the run. Unlike Stats, it does not read the state.
func (t *Task) Breakers() []BreakerStats {
	t.mu.Lock()
	r := t.current
	t.mu.Unlock()
	if r == nil {
		return nil
	}
	return r.breakerStats()
}

// pendingStats reads the state separately for each mapping, so that each reading is short.
func (t *Task) pendingStats() []MappingStats {
	var records []fsm.Mapping
	t.parts.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool { records = append(records, m); return true })
	})
	out := make([]MappingStats, len(records))
	for i, m := range records {
		out[i] = MappingStats{Mapping: m.Name, Blocked: t.blocked(m)}
		now := t.parts.Log.Now()
		t.parts.Log.View(func(s *fsm.State) {
			out[i].Pending, out[i].Dead, out[i].OldestMs = s.Pending(m.Name), s.Dead(m.Name), oldestMs(s, m.Name, now)
		})
	}
	return out
}

func oldestMs(s *fsm.State, mapping string, now uint64) uint64 {
	oldest, seen := now, 0
	s.DueEvents(mapping, math.MaxUint64, func(e fsm.Event) bool {
		oldest = min(oldest, e.EnqueuedAt)
		seen++
		return seen < oldestScanMax
	})
	return now - oldest
}

// blocked returns the reason that follow would find, without a run.
func (t *Task) blocked(record fsm.Mapping) string {
	compiled, err := t.parts.compile(record)
	switch {
	case record.Changed != "":
		return BlockedTableChanged
	case err != nil:
		return BlockedMappingBroken
	case t.parts.Targets[record.Target] == nil:
		return BlockedTargetMissing
	case compiled.NeedsRow() && t.parts.sourceOf(record) == nil:
		return BlockedSourceMissing
	}
	return ""
}

// Share returns one mapping's numbers without reading the state, so it may be called within Log.View. Pending, Dead and
// OldestMs are not set. Blocked is as of the last time that deliveries were planned.
func (t *Task) Share(mapping string) MappingStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := MappingStats{Mapping: mapping}
	if counted := t.tallies[mapping]; counted != nil {
		out.InFlight, out.Delivered, out.Superseded, out.Failed, out.Blocked = counted.inFlight, counted.delivered, counted.superseded, counted.failed, counted.blocked
		out.FromBinlog, out.FromSelect = counted.fromBinlog, counted.fromSelect
	}
	return out
}

// Claimed reports whether a delivery of the row is running. It may be called within Log.View.
func (t *Task) Claimed(row fsm.RowRef) bool {
	t.mu.Lock()
	r := t.current
	t.mu.Unlock()
	if r == nil {
		return false
	}
	r.ledger.mu.Lock()
	defer r.ledger.mu.Unlock()
	return r.ledger.claimed(row)
}

func (r *run) breakerStats() []BreakerStats {
	r.mu.Lock()
	circuits := make([]*circuit, 0, len(r.circuits))
	for _, p := range r.circuits {
		circuits = append(circuits, p)
	}
	r.mu.Unlock()
	out := make([]BreakerStats, len(circuits))
	for i, p := range circuits {
		out[i] = p.stats()
	}
	slices.SortFunc(out, func(a, b BreakerStats) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Table, b.Table))
	})
	return out
}
