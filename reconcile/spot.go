package reconcile

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Why a cache gets no spot checks.
const (
	spotsOff        = "spot checks are turned off"
	spotsInvalidate = "a node cannot compare the values that the application caches with the table"
	spotsUnfilled   = "spot checks begin after the first reconciliation of the whole table"
)

// spots has the spot checks of a Task. Each source has a goroutine that compares, and the scan of each target brings keys.
type spots struct {
	wake map[string]chan struct{} // by source; it does not change after New

	mu     sync.Mutex // taken within Log.View, never around it
	caches map[string]*spotShared
	scans  map[string]*spotScan // by target
}

// spotShared is the part of a cache's spot checks that several goroutines use. spots.mu guards it.
type spotShared struct {
	revision uint64
	report   spot.Report
	minutes  [60]minuteCounts
	asked    time.Time // somebody waits for a look that begins after this time

	// For the scan of its target. rule is nil while the cache takes no keys.
	target     string
	rule       *mapping.Mapping
	rows       uint64        // about as many as its table has
	window     int           // keys that it compares at once
	turn       int           // the same, or fewer if its rows are large
	scanned    [][]string    // the rows of keys that wait to be compared
	sampled    [][]string    // the same for the latest keys of the scan's lead
	changed    [][]string    // rows whose keys did not follow a recent change
	rowsWithin time.Duration // see spot.Report.Within
	keysWithin time.Duration

	scannedSince time.Time // the last complete pass of the scan's trail began then
}

// minuteCounts has the counts of one minute since the epoch.
type minuteCounts struct {
	minute int64
	spot.Counts
}

func newSpots(sources map[string]Source) *spots {
	s := &spots{wake: map[string]chan struct{}{}, caches: map[string]*spotShared{}, scans: map[string]*spotScan{}}
	for name := range sources {
		s.wake[name] = make(chan struct{}, 1)
	}
	return s
}

func (s *spots) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// runSpots starts the goroutines of the spot checks.
func (t *Task) runSpots(ctx context.Context, group *errgroup.Group) {
	t.spots.locked(func() {
		clear(t.spots.caches)
		clear(t.spots.scans)
	})
	if t.config.SpotRowsPerSecond == 0 {
		return
	}

	for name := range t.Sources {
		group.Go(func() error { return newSpotter(t, name).run(ctx) })
	}
}

// withoutSpots returns why a mapping gets no spot checks, or "".
func (t *Task) withoutSpots(m fsm.Mapping) string {
	switch {
	case t.config.SpotRowsPerSecond == 0:
		return spotsOff
	case t.onlyInvalidates(m):
		return spotsInvalidate
	case m.Compared == nil:
		return spotsUnfilled
	}
	return ""
}

func (t *Task) onlyInvalidates(m fsm.Mapping) bool {
	rule, err := t.compile(m)
	return err == nil && !readablePart(rule).NeedsRow()
}

// SpotChecks returns what the spot checks have seen of a cache. It may be called within Log.View.
func (t *Task) SpotChecks(m fsm.Mapping) (report spot.Report) {
	known := false
	t.spots.locked(func() {
		c := t.spots.caches[m.Name]
		if known = c != nil && c.revision == m.Revision; !known {
			return
		}

		report = c.report
		report.Within, report.RowsWithin = max(c.rowsWithin, c.keysWithin), c.rowsWithin
		now := time.Now().Unix() / 60
		for _, counts := range c.minutes {
			if now-counts.minute < int64(len(c.minutes)) {
				report.Hour.Rows += counts.Rows
				report.Hour.Different += counts.Different
			}
		}
	})

	if !known {
		report.Off = t.withoutSpots(m)
		report.NoValues = t.onlyInvalidates(m)
	}
	if !known && m.Spotted != nil { // an earlier leader has found it
		report.Wrong, report.Example = true, &spot.Example{Key: m.Spotted.Key, Class: m.Spotted.Class}
	}
	return report
}

// AskForSpotCheck asks for a look at a cache that begins after a moment. [spot.Report].Settled shows when that is done.
// It may be called within Log.View.
func (t *Task) AskForSpotCheck(m fsm.Mapping, after time.Time) {
	repeated := false
	t.spots.locked(func() {
		c := t.spots.caches[m.Name]
		if repeated = c != nil && !after.After(c.asked); c != nil && !repeated {
			c.asked = after
		}
	})

	if !repeated {
		leader.Wake(t.spots.wake[m.Source])
	}
}

// suspectChange has a row looked at whose keys did not follow a recent change.
func (s *spots) suspectChange(name string, key []string) {
	s.locked(func() {
		if c := s.caches[name]; c != nil && len(c.changed) < spotWindowMax {
			c.changed = append(c.changed, slices.Clone(key))
		}
	})
}

// count adds compared rows and confirmed differences. The caller holds spots.mu.
func (c *spotShared) count(rows, different int) {
	minute := time.Now().Unix() / 60
	slot := &c.minutes[minute%int64(len(c.minutes))]
	if slot.minute != minute {
		*slot = minuteCounts{minute: minute}
	}

	for _, counts := range []*spot.Counts{&slot.Counts, &c.report.Term} {
		counts.Rows += uint64(rows)
		counts.Different += uint64(different)
	}
}
