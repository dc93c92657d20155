package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	// A turn compares a few windows of neighbouring rows, which one statement reads. With many caches the windows are fewer and
	// smaller, so that each cache gets its turn sooner.
	spotWindowMax, spotWindowMin = 100, 50
	spotWindowsMax               = 5

	spotRest      = 10 * time.Second       // shortest time between two passes over a table, and the pause after a failure
	spotRefresh   = 500 * time.Millisecond // between two readings of the mappings
	spotLoadEvery = 3 * time.Second        // between two checks of the load
	spotPoll      = 10 * time.Millisecond  // while somebody waits for a look
	spotTimeout   = 10 * time.Second       // for all that one turn does
	spotQuickTurn = 500 * time.Millisecond // twice as much still fits well into the default timeout of a statement

	// Rows above this size use the budget up faster.
	spotRowBytes = 2 << 10

	// A look that somebody has asked for compares up to spotWholeRows, or fewer large ones. Such looks have their own budget, which may be saved
	// up to spotBurstRows. Without it they compare one window.
	spotWholeRows   = 1_000
	spotWholeWithin = spotTimeout / 4 // it ends early after that, as among thousands of nearly empty shards
	spotBurstRows   = 10 * spotWholeRows

	spotUnaskedMax = 10 // such looks in one step, if nobody waits for them

	spotBusyShare = 8 // the turns for rows take at most this part of the time, and so do those for keys
)

// spotter makes the spot checks of one source. Its fields belong to the goroutine of run.
type spotter struct {
	task   *Task
	name   string
	caches []*mappingSpotChecks
	burst  *rate.Limiter

	refreshed  time.Time
	rowsDue    time.Time           // the next turn for rows
	keysDue    time.Time           // and that for keys
	heavyUntil time.Time           // caches with large rows wait until then
	fullest    bool                // whether the next turn for keys goes to the cache that has most of them
	loads      map[string]spotHold // by target
}

// spotHold is the result of a check of the load, or of a failure of the target.
type spotHold struct {
	until time.Time
	why   string // empty if spot checks may go on
}

func newSpotter(t *Task, source string) *spotter {
	return &spotter{task: t, name: source, loads: map[string]spotHold{},
		burst: rate.NewLimiter(rate.Limit(t.config.SpotRowsPerSecond), spotBurstRows)}
}

func (s *spotter) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.task.spots.wake[s.name]:
			s.refreshed = time.Time{}
		case <-timer.C:
		}
		timer.Reset(s.step(ctx))
	}
}

// step does what is due, and returns the time until the next step.
func (s *spotter) step(ctx context.Context) time.Duration {
	if time.Since(s.refreshed) >= spotRefresh {
		s.refresh()
	}

	wait, unasked := spotRefresh, 0
	for _, c := range s.caches {
		if c.suspended || ctx.Err() != nil {
			continue
		}

		asked, wanted := c.urgent()
		if wanted && !asked { // nobody waits for it, so it yields to the load and to other work
			unasked++
			wanted = unasked <= spotUnaskedMax && s.admits(ctx, c)
		}
		if asked || wanted {
			s.attempt(ctx, c, func(ctx context.Context) error { return s.lookNow(ctx, c) })
		}

		if len(c.suspects) > 0 || !c.confirmingSince.IsZero() || c.exampleLogged != c.isWrong() {
			s.attempt(ctx, c, c.revisit)
			wait = min(wait, c.untilRevisit())
		}
	}

	untilRows := s.takeTurn(ctx, &s.rowsDue, s.compareRows)
	untilKeys := s.takeTurn(ctx, &s.keysDue, s.compareKeys)
	return min(wait, untilRows, untilKeys)
}

// takeTurn takes a turn if it is due, and returns the time until the next one. turn returns how many windows it has used.
func (s *spotter) takeTurn(ctx context.Context, due *time.Time, turn func(context.Context) (windows int)) time.Duration {
	began := time.Now()
	if began.Before(*due) {
		return due.Sub(began)
	}

	windows := turn(ctx)
	if windows == 0 {
		return spotRefresh
	}
	*due = began.Add(max(time.Duration(windows)*s.windowEvery(), spotBusyShare*time.Since(began)))
	return time.Until(*due)
}

// perMapping returns the rows that each cache could have in a turn, so that all get one within spotRest.
func (s *spotter) perMapping() int {
	return s.task.config.SpotRowsPerSecond * int(spotRest.Seconds()) / max(1, len(s.caches))
}

// window returns the number of rows in one window.
func (s *spotter) window() int { return min(max(s.perMapping(), spotWindowMin), spotWindowMax) }

// windows returns the number of windows in one turn, which uses the rows of at most a second.
func (s *spotter) windows() int {
	rows := min(s.perMapping(), s.task.config.SpotRowsPerSecond)
	return min(max(rows/spotWindowMax, 1), spotWindowsMax)
}

// windowsFor returns that for one cache. It is one if its rows are large, or may be.
func (s *spotter) windowsFor(c *mappingSpotChecks) int {
	if c.heavy() || c.rowBytes == 0 {
		return 1
	}
	return s.windows()
}

func (s *spotter) windowEvery() time.Duration {
	return time.Duration(s.window()) * time.Second / time.Duration(s.task.config.SpotRowsPerSecond)
}

// spotRecord is what the state says about one cache.
type spotRecord struct {
	fsm.Mapping
	needed  bool
	servers uint64 // rises when its source or target is another one
}

// refresh follows the mappings of the source.
func (s *spotter) refresh() {
	s.refreshed = time.Now()
	var records []spotRecord
	s.task.Log.View(func(state *fsm.State) { records = spotRecords(state, s.name) })

	former := map[string]*mappingSpotChecks{}
	for _, c := range s.caches {
		former[c.record.Name] = c
	}

	s.caches = s.caches[:0]
	for _, record := range records {
		c := former[record.Name]
		hasLostValues := c != nil && c.record.Index != record.Index && s.task.onlyInvalidates(record.Mapping)
		if c == nil || c.record.Revision != record.Revision || hasLostValues {
			if s.task.withoutSpots(record.Mapping) != "" {
				continue
			}
			c = newMappingSpotChecks(s.task, record)
		}

		delete(former, record.Name)
		c.follow(record)
		s.caches = append(s.caches, c)
	}

	s.task.spots.locked(func() {
		for name, c := range former {
			if s.task.spots.caches[name] == c.shared {
				delete(s.task.spots.caches, name)
			}
		}
		for _, c := range s.caches {
			c.shared.window = s.window() * s.windows()
			c.shared.turn = c.window(s.window()) * s.windowsFor(c)
			c.shared.rowsWithin = c.sweep.within(c.window(s.window()), s.windowsFor(c), s.windowEvery()*time.Duration(s.windows()*len(s.caches)))
		}
	})
}

func spotRecords(state *fsm.State, source string) (records []spotRecord) {
	from, _ := state.Server(fsm.ServerSource, source)
	state.Mappings("", func(m fsm.Mapping) bool {
		if m.Source == source {
			to, _ := state.Server(fsm.ServerTarget, m.Target)
			_, needed := state.NeedOf(m.Name)
			records = append(records, spotRecord{m, needed, max(from.Index, to.Index)})
		}
		return true
	})
	return records
}

// compareRows compares the next windows of one table, and returns their number.
func (s *spotter) compareRows(ctx context.Context) (used int) {
	var next *mappingSpotChecks
	now := time.Now()
	for _, c := range s.caches {
		if s.isReady(c) && !now.Before(c.sweep.restUntil) && (next == nil || c.rowsDue().Before(next.rowsDue())) {
			next = c
		}
	}
	if next == nil {
		return 0
	}

	next.rowsTurn = now
	if !s.admits(ctx, next) {
		return 1
	}

	s.attempt(ctx, next, func(ctx context.Context) (err error) {
		windows := s.windowsFor(next)
		if err := next.sweep.divide(ctx, next.table, windows, s.windowEvery()); err != nil {
			return err
		}

		began := time.Now()
		_, used, err = next.compareWindows(ctx, s.window(), windows)
		if err == nil {
			next.growWindow(time.Since(began))
		}
		return err
	})

	s.charge(next)
	return max(used, 1)
}

// compareKeys compares some keys of one cache. That counts as a whole turn, so that the scan finds enough keys for the next one.
func (s *spotter) compareKeys(ctx context.Context) (used int) {
	next := s.nextForKeys()
	if next == nil {
		return 0
	}

	next.keysTurn = time.Now()
	windows := s.windowsFor(next)
	if s.admits(ctx, next) {
		s.attempt(ctx, next, func(ctx context.Context) error { return next.compareScanned(ctx, windows*next.window(s.window())) })
		s.charge(next)
	}
	return windows
}

// isReady reports whether a cache may take a turn.
func (s *spotter) isReady(c *mappingSpotChecks) bool {
	now := time.Now()
	return !c.suspended && !now.Before(c.pausedUntil) && (!c.heavy() || !now.Before(s.heavyUntil))
}

// nextForKeys returns alternately the cache that has waited longest, and the one that holds up the scan. It is nil if none has keys.
func (s *spotter) nextForKeys() (next *mappingSpotChecks) {
	s.fullest = !s.fullest
	s.task.spots.locked(func() {
		for _, c := range s.caches {
			waiting := len(c.shared.scanned)
			switch {
			case !s.isReady(c), waiting+len(c.shared.sampled)+len(c.shared.changed) == 0:
			case next == nil:
				next = c
			case s.fullest && max(waiting, len(next.shared.scanned)) >= c.shared.window:
				if waiting > len(next.shared.scanned) {
					next = c
				}
			case c.keysTurn.Before(next.keysTurn):
				next = c
			}
		}
	})
	return next
}

// rowsDue orders the turns. A cache that is known to be wrong yields to others, because damage seldom hits only one.
func (c *mappingSpotChecks) rowsDue() time.Time {
	if c.exampleLogged {
		return c.rowsTurn.Add(spotRest)
	}
	return c.rowsTurn
}

// charge makes caches with large rows wait for as long as the bytes of the last turn would have taken in small rows.
func (s *spotter) charge(c *mappingSpotChecks) {
	if c.heavy() {
		perSecond := s.task.config.SpotRowsPerSecond * spotRowBytes
		s.heavyUntil = time.Now().Add(time.Duration(c.bytesRead) * time.Second / time.Duration(perSecond))
	}
	c.bytesRead = 0
}

// admits reports whether the load of a cache's servers allows a look.
func (s *spotter) admits(ctx context.Context, c *mappingSpotChecks) bool {
	hold := s.loads[c.record.Target]
	if time.Now().After(hold.until) {
		ctx, cancel := context.WithTimeout(ctx, spotTimeout)
		defer cancel()
		hold = spotHold{until: time.Now().Add(spotLoadEvery)}
		if overload := s.task.gauge.overload(ctx, c.record.Mapping, c.table.source, s.task.Targets[c.record.Target]); overload != "" {
			hold.why = "the servers are busy: " + overload
		}
		s.loads[c.record.Target] = hold
	}

	if hold.why != "" {
		c.noteHindrance(hold.why)
	}
	return hold.why == ""
}

// attempt runs work on a cache, and pauses the cache after a failure.
func (s *spotter) attempt(ctx context.Context, c *mappingSpotChecks, work func(context.Context) error) {
	if time.Now().Before(c.pausedUntil) {
		return
	}

	bounded, cancel := context.WithTimeout(ctx, spotTimeout)
	defer cancel()
	err := work(bounded)
	if err == nil || ctx.Err() != nil {
		c.publish()
		return
	}

	code := waitCode(err)
	if failed, is := errors.AsType[*failure](fatal(err)); is {
		code = fsm.Reconciliation{State: fsm.ReconciliationFailed, Reason: failed.reason}.FailureCode()
	}

	if errors.Is(err, context.DeadlineExceeded) {
		c.shrinkWindow()
	}

	c.failures++
	c.pausedUntil = time.Now().Add(pause.Doubled(spotRefresh, spotRest, c.failures-1))
	why := fmt.Sprintf("the servers could not be read (%s)", code)
	if c.noteHindrance(why) {
		s.task.Logger.Info("a spot check failed; retrying", "mapping", c.record.Name, "error", err)
	}

	if code == "target_unreachable" { // so that the other caches of this target do not each wait for a timeout
		s.loads[c.record.Target] = spotHold{until: time.Now().Add(spotRest), why: why}
	}
	if code == "table_changed" {
		s.task.Tables(bounded, c.record.Name)
	}
}

// lookNow makes a look that does not wait for its turn. If its budget allows, it compares a small cache whole.
func (s *spotter) lookNow(ctx context.Context, c *mappingSpotChecks) error {
	began := time.Now()
	read, limit := 0, spotWindowMin
	whole := s.burst.Tokens() >= 2*spotWholeRows
	if whole {
		limit = spotWholeRows
		c.sweep.rewindIfSmall(limit)
	}
	defer func() { s.burst.ReserveN(time.Now(), min(read, max(0, int(s.burst.Tokens())))) }()

	turnsMax := limit / min(spotWindowMin, c.windowMax)
	for turns := 0; turns <= turnsMax && read <= limit; turns++ {
		n, _, err := c.compareWindows(ctx, min(limit, spotWindowMax), 1)
		read += max(n, n*c.rowBytes/spotRowBytes)
		if err != nil {
			return err
		}
		whole = whole && time.Since(began) < spotWholeWithin
		if !whole || c.sweep.seenSince().After(began) {
			break
		}
	}

	if whole && read <= limit {
		n, err := c.compareSomeKeys(ctx)
		read += n
		if err != nil {
			return err
		}
	}

	c.bytesRead = 0 // this look has its own budget
	c.beginConfirming(began)
	return nil
}

// compareWindows compares the next rows of the table with their keys. It returns their number, and that of the windows that it has used.
func (c *mappingSpotChecks) compareWindows(ctx context.Context, window, windows int) (compared, used int, err error) {
	began := time.Now()
	rows, used, err := c.sweep.read(ctx, c.table, c.window(window), windows)
	if err != nil {
		return 0, used, err
	}

	if err := c.compareRows(ctx, rows); err != nil {
		c.sweep.unread()
		return 0, used, err
	}
	c.looked(began, len(rows))
	return len(rows), used, nil
}

// compareScanned compares keys that the scan of the target has found, and those that did not follow a change.
func (c *mappingSpotChecks) compareScanned(ctx context.Context, most int) error {
	var scanned, changed [][]string
	c.task.spots.locked(func() {
		n := min(len(c.shared.scanned), most)
		scanned = c.shared.scanned[:n:n]
		c.shared.scanned = c.shared.scanned[n:]

		sample := c.shared.sampled[:min(len(c.shared.sampled), most-n)]
		scanned = append(scanned, sample...)
		c.shared.sampled = nil

		changed = c.shared.changed
		c.shared.changed = nil
	})

	if err := c.suspect(ctx, changed, false); err != nil {
		return err
	}
	return c.compareKeys(ctx, scanned)
}

// compareKeys looks for the rows of keys. If keys may be absent, it also compares their values, because a sweep through
// the table finds few of them.
func (c *mappingSpotChecks) compareKeys(ctx context.Context, keys [][]string) error {
	rule := c.table.mapping.KeysOnly()
	valuesToo := !c.table.mapping.Spec().Fills()
	if valuesToo {
		rule = c.table.mapping
	}

	slices.SortFunc(keys, compareTuples)
	keys = slices.CompactFunc(keys, slices.Equal) // a row may have several keys, and a key may be scanned twice
	for some := range slices.Chunk(keys, mysql.BatchRowsMax) {
		found, err := c.queue.Comparer.ReadRows(ctx, rule, some)
		if err != nil {
			return err
		}

		var rows []mapping.Row
		var orphans [][]string
		for _, key := range some {
			switch row := found[mapping.EncodeKey(key)]; {
			case compare.IsMissing(row):
				orphans = append(orphans, key)
			case valuesToo:
				rows = append(rows, *row)
			}
		}

		if err := errors.Join(c.compareRows(ctx, rows), c.suspect(ctx, orphans, true)); err != nil {
			return err
		}
		c.task.spots.locked(func() { c.shared.count(len(rows)+len(orphans), 0) })
	}
	return nil
}
