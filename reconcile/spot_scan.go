package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// The spot checks take their keys from the scan of the target. Its trail waits for caches that are behind, so that every key is
// compared. Its lead never waits, and gives each cache a sample, so that a large cache does not keep keys from the small ones.

const (
	// spotScanFactor is how many keys of a target are scanned for each row that a source may read. Scanning a key costs
	// much less, and many keys belong to no cache.
	spotScanFactor = 5

	// The caches take samples if a pass of the trail takes longer than spotScanSlow.
	spotScanSlow = 30 * time.Second

	spotsMayNotScan = "keys without a row are not looked for, because the Redis account lacks the commands scan and dbsize"
)

// spotScan is what the spot checks know of the scan of one target. spots.mu guards it.
type spotScan struct {
	thorough, sampling keyPasses
	samplesSince       time.Time // zero while the caches take no samples
}

// keyPasses is the progress of one cursor.
type keyPasses struct {
	keyscan.Pass
	isUnderWay bool
	lastPass   time.Duration
	lastBegan  time.Time // of the last complete pass
}

func (k *keyPasses) note(batch keyscan.Batch) {
	k.Pass, k.isUnderWay = batch.Pass, !batch.IsLast
	if batch.IsLast {
		k.lastPass, k.lastBegan = time.Since(batch.Began), batch.Began
	}
}

// passTime returns how long a pass takes, judging by an estimate in seconds, by this pass and by the last one.
func (k *keyPasses) passTime(seconds float64) time.Duration {
	if elapsed := time.Since(k.Began); k.isUnderWay && elapsed > spotRest {
		seconds = max(seconds, elapsed.Seconds()*float64(max(k.Size, k.Looked))/float64(max(1, k.Looked)))
	}
	return max(time.Duration(seconds*float64(time.Second)), k.lastPass, keyscan.TrailRest)
}

// takers returns the caches that take keys from the scan of a target. The caller holds spots.mu.
func (s *spots) takers(target string) (takers []*spotShared) {
	for _, c := range s.caches {
		if c.target == target && c.rule != nil {
			takers = append(takers, c)
		}
	}
	return takers
}

// SpotReaders returns the readers that must get every key of a target. They want no keys while one of them is behind.
func (t *Task) SpotReaders(target string) (readers []keyscan.Reader) {
	t.spots.mu.Lock()
	defer t.spots.mu.Unlock()

	takers := t.spots.takers(target)
	if len(takers) == 0 {
		delete(t.spots.scans, target)
		return nil
	}
	scan := t.spots.scans[target]
	if scan == nil {
		scan = &spotScan{}
		t.spots.scans[target] = scan
	}
	scan.estimate(takers, float64(t.config.SpotRowsPerSecond))

	perSecond := uint64(spotScanFactor * t.config.SpotRowsPerSecond)
	beginsWhenAllAreCompared := !scan.thorough.isUnderWay && scan.samplesSince.IsZero()
	for _, c := range takers {
		isFull := len(c.scanned) >= max(c.window, spotWindowMin)
		if isFull || (beginsWhenAllAreCompared && len(c.scanned) > 0) {
			perSecond = 0
		}
		readers = append(readers, t.spots.readerOf(c, func(rows [][]string) { c.scanned = append(c.scanned, rows...) }))
	}
	return append(readers, t.spots.driver(perSecond, scan.thorough.note))
}

// SampleReaders returns the readers that keep only the latest keys of a target.
func (t *Task) SampleReaders(target string) (readers []keyscan.Reader) {
	t.spots.mu.Lock()
	defer t.spots.mu.Unlock()

	scan := t.spots.scans[target]
	if scan == nil || scan.samplesSince.IsZero() {
		return nil
	}

	for _, c := range t.spots.takers(target) {
		readers = append(readers, t.spots.readerOf(c, func(rows [][]string) {
			c.sampled = append(c.sampled, rows...)
			c.sampled = c.sampled[max(0, len(c.sampled)-c.window):]
		}))
	}

	perSecond := uint64(spotScanFactor * t.config.SpotRowsPerSecond)
	if !scan.sampling.isUnderWay && time.Since(scan.sampling.lastBegan) < spotRest {
		perSecond = 0
	}
	return append(readers, t.spots.driver(perSecond, func(batch keyscan.Batch) {
		if batch.Began.After(scan.samplesSince) { // an earlier pass may have stood still, which says nothing about the pace
			scan.sampling.note(batch)
		}
	}))
}

// readerOf returns a reader that passes the rows of a cache's keys to add. The caller holds spots.mu, and so does that of add.
func (s *spots) readerOf(c *spotShared, add func(rows [][]string)) keyscan.Reader {
	rule := c.rule
	return keyscan.Reader{Prefixes: rule.Prefixes(), Take: func(_ context.Context, batch keyscan.Batch) {
		rows := tuplesAmong(rule, batch.Keys)
		s.locked(func() {
			switch {
			case batch.Err == nil:
				c.report.Unseen = ""
				add(rows)
			case rediscache.LacksRight(batch.Err):
				c.report.Unseen = spotsMayNotScan
			}
		})
	}}
}

// driver returns a reader without keys, which sets the rate for all caches. It calls note with spots.mu held.
func (s *spots) driver(perSecond uint64, note func(keyscan.Batch)) keyscan.Reader {
	return keyscan.Reader{PerSecond: perSecond, Take: func(_ context.Context, batch keyscan.Batch) {
		if batch.Err == nil {
			s.locked(func() { note(batch) })
		}
	}}
}

// tuplesAmong returns the tuples of those keys that fit a mapping.
func tuplesAmong(rule *mapping.Mapping, keys []string) (tuples [][]string) {
	for _, key := range keys {
		if tuple, fits := rule.Parse(key); fits {
			tuples = append(tuples, tuple)
		}
	}
	return tuples
}

// estimate tells each cache how long it takes until a key has been scanned and compared, and decides whether they take samples.
func (s *spotScan) estimate(takers []*spotShared, rowsPerSecond float64) {
	var keys uint64
	waiting := 0 // at most, for their turns
	for _, c := range takers {
		waiting += max(c.window, 2*spotWindowMin)
		if c.rule.Spec().Fills() {
			keys += c.keys()
		}
	}

	scanning := float64(s.thorough.Size) / (spotScanFactor * rowsPerSecond)
	queued := time.Duration(float64(waiting) / rowsPerSecond * float64(time.Second))
	pass := s.thorough.passTime(scanning+float64(keys)/rowsPerSecond) + queued
	samplingPass := s.sampling.passTime(scanning) + 2*queued // every other turn may go to the cache that holds up the trail

	samples := len(takers) > 1 && pass > spotScanSlow
	if !samples {
		s.sampling, s.samplesSince = keyPasses{}, time.Time{}
	} else if s.samplesSince.IsZero() {
		s.samplesSince = time.Now()
	}

	for _, c := range takers {
		own := pass
		if fitsSample := 2*c.keys() <= uint64(c.turn); samples && fitsSample { // one turn compares what both cursors have found
			own = min(pass, samplingPass)
		}
		c.scannedSince = s.thorough.lastBegan
		c.keysWithin = own + own/4 + spotVerdict
		if c.report.Unseen != "" {
			c.keysWithin = 0
		}
	}
}

// keys returns about as many keys as the cache can have.
func (c *spotShared) keys() uint64 { return c.rows * uint64(c.rule.KeyCount()) }

// compareSomeKeys compares the cache's keys among the first ones of its target, which are all keys of a small target. It
// returns their cost in rows.
func (c *mappingSpotChecks) compareSomeKeys(ctx context.Context) (int, error) {
	target := c.task.Targets[c.record.Target]
	scanner := rediscache.Scanner{Target: target, Pattern: patternOf(c.table.mapping.Prefixes()), Strides: true}
	var rows [][]string
	looked := 0
	err := scanner.Run(ctx, func(batch rediscache.Scanned) bool {
		looked += max(int(batch.Looked), 1)
		rows = append(rows, tuplesAmong(c.table.mapping, batch.Keys)...)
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
