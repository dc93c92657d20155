package adopt

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

// An application may cache user:ANN as a visitor has typed it, because MySQL finds the row ann for it. No change of that row names the
// key. So the Scout keeps scanning the keys of a cache whose columns ignore case, and looks up those that are not in lower case. It has
// such a key invalidated, and reports it until a whole scan has met none.
//
// A key is only reported at the next look. Until then, it may just be the former key of a row whose case has changed.

const (
	caseSliceFor    = 500 * time.Millisecond
	caseRestMin     = 6 * time.Second
	caseRestIfClean = 30 * time.Second // after a whole scan without a finding
	caseRestFactor  = 10               // a rest lasts at least this many times as long as the look before it
	caseReportedFor = time.Minute      // at least, because the application will probably store such a key again
)

// caseScan is the progress of that scan.
type caseScan struct {
	due      time.Time
	cursor   uint64
	finder   *OrphanFinder // nil until a key has to be looked up
	suspects []string      // of the last look

	example   string // the key that is reported, or ""
	metAt     time.Time
	metInScan bool
}

// misspelling holds the misspelled key that the Scout has found for one version of a mapping's record.
type misspelling struct {
	index uint64
	key   string
}

// OtherSpelling returns a key that Redis has had lately, and whose spelling no change of its row invalidates. It returns "" if there was none.
func (s *Scout) OtherSpelling(m fsm.Mapping) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.misspelled[m.Name]; known.index == m.Index {
		return known.key
	}
	return ""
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
	found, err := s.misspelledAmong(ctx, target, m, rule, x, slices.Concat(x.suspects, candidates))
	if err != nil {
		x.finder = nil
		return
	}

	var confirmed, suspects []string
	for _, key := range found {
		if slices.Contains(x.suspects, key) {
			confirmed = append(confirmed, key)
		} else if len(suspects) < OrphanBatchMax {
			suspects = append(suspects, key)
		}
	}
	x.suspects = suspects
	x.cursor = cursor
	x.conclude(confirmed, ended)
	if ended {
		x.finder = nil // the table may have grown too large for a lookup without an index
	}
	if ended && x.example == "" && len(suspects) == 0 {
		rest = caseRestIfClean
	}

	s.mu.Lock()
	s.misspelled[m.Name] = misspelling{index: m.Index, key: x.example}
	s.mu.Unlock()
	s.invalidate(ctx, m, rule, confirmed)
}

// conclude decides which key is reported after a look.
func (x *caseScan) conclude(confirmed []string, hasEnded bool) {
	if len(confirmed) > 0 {
		x.example = confirmed[0]
		x.metAt = time.Now()
	}
	x.metInScan = x.metInScan || len(confirmed)+len(x.suspects) > 0
	if !hasEnded {
		return
	}

	if !x.metInScan && time.Since(x.metAt) > tempo.Of(caseReportedFor) {
		x.example = ""
	}
	x.metInScan = false
}

// misspelledAmong returns those of some keys that exist, and spell a row in another way.
func (s *Scout) misspelledAmong(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, x *caseScan,
	keys []string,
) (found []string, err error) {
	if len(keys) == 0 {
		return nil, nil
	}
	if x.finder == nil {
		if x.finder, err = NewOrphanFinder(ctx, s.rows, target, rule); err != nil {
			return nil, err
		}
	}
	x.finder.Others = slices.DeleteFunc(s.cachesOf(m.Target), func(c Cache) bool { return c.Name == m.Name })
	clear(x.finder.ofOthers) // those caches may have changed

	slices.Sort(keys)
	for batch := range slices.Chunk(slices.Compact(keys), OrphanBatchMax) {
		_, misspelled, err := x.finder.withoutRow(ctx, batch)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(misspelled, rule.Spec().Keeps)...)
	}
	return keysWhose(ctx, target, found, func(value mapping.Actual) bool { return isRemovable(rule, value) })
}

// invalidate enqueues an event for each key, as if a row had its spelling. So pauses and claims hold as for any change. An event also
// removes the keys of the other templates. If one of them is under keep, the key is only reported.
func (s *Scout) invalidate(ctx context.Context, m fsm.Mapping, rule *mapping.Mapping, keys []string) {
	var rows []fsm.RowRef
	for _, key := range keys {
		if tuple, _ := rule.Parse(key); !slices.ContainsFunc(rule.DeliveredKeys(tuple), rule.Spec().Keeps) {
			rows = append(rows, fsm.RowRef{Mapping: m.Name, PK: rule.EventKey(tuple)})
		}
	}
	if len(rows) == 0 {
		return
	}

	events := fsm.EventsOf(rows)
	events.Drop = true
	_, _ = leader.Propose(ctx, s.log, proposeWithin, events) // after a failure, the next scan meets the keys again
}
