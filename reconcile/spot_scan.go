package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

const (
	spotScanEvery = 250 * time.Millisecond

	// spotScanFactor is how many keys of a target are scanned for each row that a source may read. Scanning a key costs
	// much less, and many keys belong to no cache.
	spotScanFactor = 5

	// If a pass over all keys takes longer than spotScanSlow, a second scan gives each cache a sample meanwhile.
	spotScanSlow = 30 * time.Second

	spotsMayNotScan = "keys without a row are not looked for, because the Redis account lacks the commands scan and dbsize"
)

// spotScanner scans the keys of one target for all its caches, which then look for their rows. Its fields belong to the
// goroutine of run.
type spotScanner struct {
	task   *Task
	name   string
	target Target

	thorough keyScan // waits for caches that are behind, so that every key is compared
	sampling keyScan // never waits, so that a large cache does not keep keys from the small ones

	size uint64 // keys of the target
}

// keyScan is a position in the keys of a target.
type keyScan struct {
	rediscache.Scanner
	began     time.Time // of this pass
	looked    uint64    // in this pass
	notBefore time.Time
	lastPass  time.Duration
	lastBegan time.Time // of the last complete pass
}

// passTime returns how long a pass over some keys takes, judging by an estimate in seconds, by this pass and by the last one.
func (k *keyScan) passTime(keys uint64, seconds float64) time.Duration {
	if elapsed := time.Since(k.began); k.Cursor != 0 && elapsed > spotRest {
		seconds = max(seconds, elapsed.Seconds()*float64(max(keys, k.looked))/float64(max(1, k.looked)))
	}
	return max(time.Duration(seconds*float64(time.Second)), k.lastPass, spotRest)
}

// taker is a cache that takes keys from the scan.
type taker struct {
	shared   *spotShared
	rule     *mapping.Mapping
	prefixes []string
}

// fitsSample reports whether one turn compares all keys of the cache that both scans have found. The caller holds spots.mu.
func (t taker) fitsSample() bool {
	return 2*t.shared.rows*uint64(t.rule.KeyCount()) <= uint64(t.shared.turn)
}

func (s *spotScanner) run(ctx context.Context) error {
	for pause.For(ctx, spotScanEvery) == nil {
		s.step(ctx)
	}
	return nil
}

func (s *spotScanner) step(ctx context.Context) {
	takers, waiting, full := s.takers()
	if len(takers) == 0 {
		s.thorough = keyScan{}
		return
	}

	pass, samplingPass := s.passTimes(takers)
	samples := len(takers) > 1 && pass > spotScanSlow

	var err error
	inMidPass := s.thorough.Cursor != 0
	mayBeginPass := waiting == 0 || samples
	mayScan := inMidPass || mayBeginPass
	if mayScan && !full {
		err = s.advance(ctx, &s.thorough, takers)
	}

	if !samples {
		s.sampling = keyScan{} // the time in which it stands still says nothing about its pace
	} else if err == nil {
		err = s.advance(ctx, &s.sampling, takers)
	}
	if err != nil {
		s.thorough.notBefore, s.sampling.notBefore = time.Now().Add(spotRest), time.Now().Add(spotRest)
	}

	s.task.spots.locked(func() {
		for _, t := range takers {
			if rediscache.LacksRight(err) {
				t.shared.report.Unseen = spotsMayNotScan
			}
			t.shared.scannedSince = s.thorough.lastBegan
			own := pass
			if samples && t.fitsSample() {
				own = min(pass, samplingPass)
			}
			if t.shared.keysWithin = own + own/4 + spotVerdict; t.shared.report.Unseen != "" {
				t.shared.keysWithin = 0
			}
		}
	})
}

// takers returns the caches of the target, the number of keys that wait for them, and whether one of them has enough.
func (s *spotScanner) takers() (takers []taker, waiting int, full bool) {
	s.task.spots.locked(func() {
		for _, c := range s.task.spots.caches {
			if c.target == s.name && c.rule != nil {
				takers = append(takers, taker{c, c.rule, c.rule.Prefixes()})
				waiting += len(c.scanned)
				full = full || len(c.scanned) >= max(c.window, spotWindowMin)
			}
		}
	})
	return takers, waiting, full
}

// passTimes returns how long it takes until a key has been scanned and compared, for each of the two scans.
func (s *spotScanner) passTimes(takers []taker) (thorough, sampling time.Duration) {
	var keys uint64
	waiting := 0 // at most, for their turns
	s.task.spots.locked(func() {
		for _, t := range takers {
			waiting += max(t.shared.window, 2*spotWindowMin)
			if t.rule.Spec().Fills() {
				keys += t.shared.rows * uint64(t.rule.KeyCount())
			}
		}
	})

	perSecond := float64(s.task.config.SpotRowsPerSecond)
	scanning := float64(s.size) / (spotScanFactor * perSecond)
	queued := time.Duration(float64(waiting) / perSecond * float64(time.Second))
	// Every other turn may go to the cache that holds up the thorough scan.
	return s.thorough.passTime(s.size, scanning+float64(keys)/perSecond) + queued, s.sampling.passTime(s.size, scanning) + 2*queued
}

// advance scans the next keys, if the budget allows, and gives them to their caches.
func (s *spotScanner) advance(ctx context.Context, scan *keyScan, takers []taker) error {
	began := time.Now()
	if began.Before(scan.notBefore) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, spotTimeout)
	defer cancel()
	scan.Target = s.target
	scan.Pattern = patternOf(prefixesOf(takers))
	defer scan.Close()

	perSecond := uint64(spotScanFactor * s.task.config.SpotRowsPerSecond)
	former := scan.Scanner
	var looked uint64
	err := scan.Run(ctx, func(batch rediscache.Scanned) bool {
		fromFirstKey := former.Cursor == 0 || former.Life != batch.Life
		if looked == 0 && fromFirstKey {
			scan.began = began
			scan.looked = 0
		}
		looked += max(batch.Looked, 1)
		scan.looked += batch.Looked
		full := s.give(batch.Keys, takers, scan == &s.thorough)
		return !full && looked < perSecond/2
	})
	if err != nil {
		return err
	}

	s.size = scan.Size
	scan.notBefore = began.Add(time.Duration(looked) * time.Second / time.Duration(perSecond))
	if scan.Cursor == 0 {
		scan.notBefore = slices.MaxFunc([]time.Time{scan.notBefore, scan.began.Add(spotRest)}, time.Time.Compare)
		scan.lastPass, scan.lastBegan = time.Since(scan.began), scan.began
	}
	return nil
}

func prefixesOf(takers []taker) (prefixes []string) {
	for _, t := range takers {
		prefixes = append(prefixes, t.prefixes...)
	}
	return prefixes
}

// give passes keys to their caches. It reports whether the thorough scan has to wait for one of them now.
func (s *spotScanner) give(keys []string, takers []taker, thorough bool) (full bool) {
	rows := make([][][]string, len(takers))
	byPrefix, lengths := map[string][]int{}, []int(nil)
	for i, t := range takers {
		for _, prefix := range t.prefixes {
			byPrefix[prefix], lengths = append(byPrefix[prefix], i), append(lengths, len(prefix))
		}
	}
	slices.Sort(lengths)
	lengths = slices.Compact(lengths)

	for _, key := range keys {
		for _, length := range lengths {
			for _, i := range byPrefix[key[:min(length, len(key))]] {
				if tuple, ok := takers[i].rule.Parse(key); ok {
					rows[i] = append(rows[i], tuple)
				}
			}
		}
	}

	s.task.spots.locked(func() {
		for i, t := range takers {
			c, own := t.shared, rows[i]
			c.report.Unseen = ""
			if thorough {
				c.scanned = append(c.scanned, own...)
				full = full || len(c.scanned) >= c.window
				continue
			}
			c.sampled = append(c.sampled, own...)
			c.sampled = c.sampled[max(0, len(c.sampled)-c.window):]
		}
	})
	return full
}

// compareSomeKeys compares the cache's keys among the first ones of its target, which are all keys of a small target. It
// returns their cost in rows.
func (c *mappingSpotChecks) compareSomeKeys(ctx context.Context) (int, error) {
	target := c.task.Targets[c.record.Target]
	scanner := rediscache.Scanner{Target: target, Pattern: patternOf(c.table.mapping.Prefixes()), Strides: true}
	var rows [][]string
	looked := 0
	err := scanner.Run(ctx, func(batch rediscache.Scanned) bool {
		looked += max(int(batch.Looked), 1)
		for _, key := range batch.Keys {
			if tuple, ok := c.table.mapping.Parse(key); ok {
				rows = append(rows, tuple)
			}
		}
		return len(rows) <= spotWholeRows && looked < spotScanFactor*spotWholeRows
	})
	scanner.Close()

	if rediscache.LacksRight(err) {
		c.task.spots.locked(func() { c.shared.report.Unseen = spotsMayNotScan })
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return max(len(rows), looked/spotScanFactor), c.compareKeys(ctx, rows)
}
