package adopt

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/util/tempo"
)

// An application may cache user:ANN as a visitor has typed it, because MySQL finds the row ann for it. No change of that row names the
// key. So the Scout keeps reading the keys of a cache whose columns ignore case, and looks up those that are not in lower case. It
// reports such a key, and deletes it if [orphan.FateOfSpelling] allows that.
//
// A key is only reported at the next look. Until then, it may just be the former key of a row whose case has changed.
//
// A cached empty result is never reported, because an application that compares exactly has rightly found no row. It is deleted if the
// table has changed lately, because its row may then be younger than the key.

const (
	caseLookEvery  = 6 * time.Second
	caseRoundEvery = 30 * time.Second // while the looks find nothing
	caseRestFactor = 10               // a rest lasts at least this many times as long as the look before it

	// A look reads the rows of at most caseLookKeys keys, and the check wants no more keys while as many wait. If the scan goes on for
	// other readers, the check keeps up to caseWaitingMax, and later passes bring the others.
	caseLookKeys   = 1_000
	caseWaitingMax = 100_000
)

// caseScan is the progress of that check.
type caseScan struct {
	round
	waiting   []string // the keys that may be misspelled, in the order of their arrival, so that each gets its turn
	isWaiting map[string]bool
	lookDue   time.Time
	finder    *OrphanFinder // nil until a key has to be looked up
	suspects  []string      // the keys that the last look has found and not deleted

	// These are from the beginning of this round, and of the last one whose keys have all been looked up.
	atBeginning, checked tableActivity
}

// tableActivity changes whenever a table may have got new rows.
type tableActivity struct {
	deliveries  uint64
	repair      uint64 // the last one, which stands for the changes that were missed
	isInherited bool   // this leader has not seen the cache from its beginning
}

func (w *watch) activity() tableActivity {
	now := tableActivity{deliveries: w.Delivered(w.record.Name), isInherited: w.isInherited}
	if last := w.record.Compared; last != nil && last.Repaired {
		now.repair = last.Reconciliation
	}
	return now
}

// checkCases takes a look if one is due, and takes keys for the next ones.
func (w *watch) checkCases(ctx context.Context) []keyscan.Reader {
	x, spec := &w.cases, w.rule.Spec()
	if !w.rule.HasOtherSpellings() || spec.AcceptSpellings {
		w.logMisspelled(ctx, nil)
		return nil
	}
	if w.Rows.Servers[spec.Source] == nil {
		return nil
	}

	// An earlier leader may have found this key, and the scan can take minutes to meet it again.
	if logged := w.record.Misspelled; logged != "" && len(x.suspects) == 0 {
		x.suspects = []string{logged}
	}
	if len(x.waiting)+len(x.suspects) > 0 && time.Now().After(x.lookDue) {
		w.lookAtCases(ctx)
	}

	if x.beginIfDue() && len(x.waiting) == 0 {
		x.checked, x.atBeginning = x.atBeginning, w.activity()
	}

	perSecond := uint64(keyscan.Routine)
	if len(x.waiting) >= caseLookKeys {
		perSecond = 0
	}
	return w.during(&x.round, perSecond, w.noteCases)
}

func (w *watch) noteCases(_ context.Context, batch keyscan.Batch, isComplete bool) {
	x := &w.cases
	for _, key := range batch.Keys {
		if w.rule.MayBeOtherSpelling(key) {
			x.add(key)
		}
	}

	if isComplete {
		x.end(tempo.Of(caseRoundEvery))
		x.finder = nil // the table may have grown too large for a lookup without an index
	}
}

func (x *caseScan) add(key string) {
	if x.isWaiting == nil {
		x.isWaiting = map[string]bool{}
	}
	if !x.isWaiting[key] && len(x.waiting) < caseWaitingMax {
		x.waiting, x.isWaiting[key] = append(x.waiting, key), true
	}
}

// lookAtCases looks up the suspects and some further keys.
func (w *watch) lookAtCases(ctx context.Context) {
	x, began, beganMs := &w.cases, time.Now(), w.Log.Now()
	candidates := x.waiting[:min(len(x.waiting), caseLookKeys)]
	fates, absences, err := w.misspelledAmong(ctx, slices.Concat(x.suspects, candidates))
	x.lookDue = time.Now().Add(max(tempo.Of(caseLookEvery), caseRestFactor*time.Since(began)))
	if err != nil { // the deliveries report a server that does not answer
		x.finder = nil
		return
	}

	x.waiting = x.waiting[len(candidates):]
	for _, key := range candidates {
		delete(x.isWaiting, key)
	}
	if w.activity() != x.checked && !w.deleteKeys(ctx, absences) {
		for _, key := range absences {
			x.add(key)
		}
	}

	if len(fates) > 0 { // the application may store more such keys, so a round comes just before the next look
		x.due = x.lookDue.Add(-time.Second)
	}
	w.judgeCases(ctx, fates, beganMs)
}

// judgeCases reports the suspects that are still misspelled at a cluster time, and deletes those that it may.
func (w *watch) judgeCases(ctx context.Context, fates map[string]orphan.Fate, atMs uint64) {
	x := &w.cases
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
		finding := spot.Spelling{Key: confirmed[0], FoundAt: atMs, IsPermanent: len(left) > 0}
		w.show(func(found *findings) { found.spelling, found.spellingIndex = finding, w.record.Index })
	}

	w.logMisspelled(ctx, left)

	// A key that stays is found again by each look, however long the scan takes to return to it.
	if !w.deleteKeys(ctx, due) {
		left = append(left, due...)
	}
	x.suspects = append(fresh, left[:min(len(left), OrphanBatchMax)]...)
}

// logMisspelled keeps one of the keys that need a person in the record, so that the next leader's barriers are false from the start.
func (w *watch) logMisspelled(ctx context.Context, keys []string) {
	key := ""
	if len(keys) > 0 {
		key = keys[0]
	}
	if key == w.record.Misspelled || slices.Contains(keys, w.record.Misspelled) {
		return
	}

	_, _ = leader.Propose(ctx, w.Log, proposeWithin, observe.Misspelled(w.record, key)) // after a failure, the next look finds the same difference
}

// misspelledAmong returns the fates of those keys that spell a row in another way, and count. absences has the empty results among
// the others.
func (w *watch) misspelledAmong(ctx context.Context, keys []string) (_ map[string]orphan.Fate, absences []string, err error) {
	x := &w.cases
	if x.finder == nil {
		if x.finder, err = NewOrphanFinder(ctx, w.Rows, w.target, w.rule); err != nil {
			return nil, nil, err
		}
	}
	x.finder.Others = slices.DeleteFunc(w.cachesOf(w.record.Target), func(c Cache) bool { return c.Name == w.record.Name })
	clear(x.finder.ofOthers) // those caches may have changed

	var found []string
	slices.Sort(keys)
	for batch := range slices.Chunk(slices.Compact(keys), OrphanBatchMax) {
		_, misspelled, err := x.finder.withoutRow(ctx, batch)
		if err != nil {
			return nil, nil, err
		}
		found = append(found, misspelled...)
	}
	return x.finder.fatesOf(ctx, found)
}

// deleteKeys deletes keys by their names, and reports whether it has. An event would name a row, and so would take the keys of the
// other templates along. Pauses and claims hold as for an event.
func (w *watch) deleteKeys(ctx context.Context, keys []string) bool {
	if len(keys) == 0 {
		return true
	}

	m, mayDelete := w.record, false
	w.Log.View(func(state *fsm.State) {
		now, exists := state.Mapping(m.Name) // a new version may keep these keys
		mayDelete = exists && now.Index == m.Index && !w.Holds(now) && !state.Paused(now)
	})
	if !mayDelete {
		return false
	}

	sweep, err := w.target.BeginSweep(ctx)
	if err != nil {
		return false
	}
	defer sweep.Close()

	_, err = sweep.Unlink(ctx, keys)
	w.Deleted(m.Target)
	return err == nil
}
