package adopt

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

// An application may cache user:ANN as a visitor has typed it, because MySQL finds the row ann for it. No change of that row names the
// key. So the Scout keeps scanning the keys of a cache whose columns ignore case, and looks up those that are not in lower case. It
// reports such a key, and deletes it if [orphan.FateOfSpelling] allows that.
//
// A key is only reported at the next look. Until then, it may just be the former key of a row whose case has changed.

const (
	caseSliceFor    = 500 * time.Millisecond
	caseRestMin     = 6 * time.Second
	caseRestIfClean = 30 * time.Second // after a whole scan without a finding
	caseRestFactor  = 10               // a rest lasts at least this many times as long as the look before it
)

// caseScan is the progress of that scan.
type caseScan struct {
	due      time.Time
	cursor   uint64
	finder   *OrphanFinder // nil until a key has to be looked up
	suspects []string      // the keys that the last look has found and not deleted
	hasMet   bool          // this scan has found such a key
}

// misspelling holds the last finding for one version of a mapping's record.
type misspelling struct {
	index uint64
	spot.Spelling
}

// OtherSpelling returns the last key that was found in a spelling that no change of its row invalidates, or the zero value.
func (s *Scout) OtherSpelling(m fsm.Mapping) spot.Spelling {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.misspelled[m.Name]; known.index == m.Index {
		return known.Spelling
	}
	return spot.Spelling{}
}

// scanCases takes one look.
func (s *Scout) scanCases(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, x *caseScan) {
	began, rest := time.Now(), caseRestMin
	defer func() { x.due = time.Now().Add(max(tempo.Of(rest), caseRestFactor*time.Since(began))) }()

	var candidates []string
	take := func(keys []string) bool {
		candidates = append(candidates, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !rule.MayBeOtherSpelling(key) })...)
		return len(candidates) < OrphanBatchMax
	}
	cursor, ended, err := scan(ctx, target, commonPattern(rule.Spec().TemplatePatterns()), x.cursor, began.Add(caseSliceFor), take)
	if err != nil { // the deliveries report a server that does not answer
		return
	}
	if err := s.judgeCases(ctx, target, m, rule, x, candidates); err != nil {
		x.finder = nil
		return
	}

	x.cursor = cursor
	if ended && !x.hasMet {
		rest = caseRestIfClean
	}
	if ended {
		x.hasMet = false
		x.finder = nil // the table may have grown too large for a lookup without an index
	}
}

// judgeCases looks up the suspects and some further keys. It reports the suspects that are still misspelled, and deletes those that it may.
func (s *Scout) judgeCases(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, x *caseScan,
	candidates []string,
) error {
	finding := spot.Spelling{FoundAt: s.Log.Now()}
	fates, err := s.misspelledAmong(ctx, target, m, rule, x, slices.Concat(x.suspects, candidates))
	if err != nil {
		return err
	}
	x.hasMet = x.hasMet || len(fates) > 0

	var fresh, due, left []string
	for _, key := range slices.Sorted(maps.Keys(fates)) {
		switch {
		case !slices.Contains(x.suspects, key):
			fresh = append(fresh, key)
		case fates[key] == orphan.Delete:
			due = append(due, key)
		default:
			left = append(left, key)
		}
	}

	// A key that stays is the better example, because it needs a person.
	if confirmed := slices.Concat(left, due); len(confirmed) > 0 {
		finding.Key, finding.IsPermanent = confirmed[0], len(left) > 0
		s.mu.Lock()
		s.misspelled[m.Name] = misspelling{index: m.Index, Spelling: finding}
		s.mu.Unlock()
	}

	// A key that stays is found again by each look, however long the scan takes to return to it.
	if !s.deleteKeys(ctx, target, m, due) {
		left = append(left, due...)
	}
	x.suspects = append(fresh, left[:min(len(left), OrphanBatchMax)]...)
	return nil
}

// misspelledAmong returns the fates of those keys that spell a row in another way, and count.
func (s *Scout) misspelledAmong(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, x *caseScan,
	keys []string,
) (_ map[string]orphan.Fate, err error) {
	if len(keys) == 0 {
		return nil, nil
	}
	if x.finder == nil {
		if x.finder, err = NewOrphanFinder(ctx, s.Rows, target, rule); err != nil {
			return nil, err
		}
	}
	x.finder.Others = slices.DeleteFunc(s.cachesOf(m.Target), func(c Cache) bool { return c.Name == m.Name })
	clear(x.finder.ofOthers) // those caches may have changed

	var found []string
	slices.Sort(keys)
	for batch := range slices.Chunk(slices.Compact(keys), OrphanBatchMax) {
		_, misspelled, err := x.finder.withoutRow(ctx, batch)
		if err != nil {
			return nil, err
		}
		found = append(found, misspelled...)
	}
	return x.finder.fatesOf(ctx, found)
}

// deleteKeys deletes keys by their names, and reports whether it has. An event would name a row, and so would take the keys of the
// other templates along. Pauses and claims hold as for an event.
func (s *Scout) deleteKeys(ctx context.Context, target *rediscache.Target, m fsm.Mapping, keys []string) bool {
	if len(keys) == 0 {
		return true
	}

	mayDelete := false
	s.Log.View(func(state *fsm.State) {
		now, exists := state.Mapping(m.Name) // a new version may keep these keys
		mayDelete = exists && now.Index == m.Index && !s.Holds(now) && !state.Paused(now)
	})
	if !mayDelete {
		return false
	}

	sweep, err := target.BeginSweep(ctx)
	if err != nil {
		return false
	}
	defer sweep.Close()

	_, err = sweep.Unlink(ctx, keys)
	s.Deleted(m.Target)
	return err == nil
}
