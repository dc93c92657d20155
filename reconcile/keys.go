package reconcile

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// orphansRemembered is the number of keys without a row that are remembered, because SCAN may return a key twice and it must
// count once. Further keys may be counted twice.
const orphansRemembered = 1 << 20

// keyPhase is the second phase of a reconciliation. It scans the target's keys for those without a row. It belongs to
// one goroutine.
type keyPhase struct {
	*reconciliation

	at     fsm.KeyCursor // after the last key that was scanned; the counts belong to its Life
	window keyWindow
	known  map[uint64]struct{} // hashes of keys that were suspected in this Life
	seed   maphash.Seed

	// The keys that are not orphans, until their rows were checked for being late.
	withRow   []compare.RowOfKey
	dismissed []string

	missLogged bool // see noteLeftOrphans
	deletions
	cascaded cascadedRows
	approval approval
	question question
}

// compareKeys scans the keys from the last checkpoint to the end. If removing orphan keys needs an approval, it asks
// for that.
func (p *reconciliation) compareKeys(ctx context.Context, parts Parts) error {
	k, err := newKeyPhase(p)
	if err != nil {
		return err
	}
	p.joinPass()
	if err := k.seekOrphans(ctx); err != nil {
		return err
	}
	k.cascaded = k.newCascadedRows()
	k.deletions = deletions{holds: parts.Holds, deleted: parts.Deleted}
	if err := k.begin(ctx); err != nil {
		return err
	}
	err = k.run(ctx)
	if errors.Is(err, errMayNotScan) {
		p.blind = true
		return nil
	}
	if err != nil {
		return err
	}
	return k.conclude(ctx)
}

func newKeyPhase(p *reconciliation) (*keyPhase, error) {
	spec := p.mapping.Spec()
	k := &keyPhase{reconciliation: p, at: p.logged.Scan, known: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
	switch {
	case p.logged.From != "" || p.logged.To != "" || p.logged.SamplePPM%1_000_000 != 0:
		return nil, &failure{"not_comparable: keys without a row have no place in a range or a sample of the table"}
	case slices.Contains(p.mapping.Prefixes(), "") && spec.OwnsPrefix:
		return nil, &failure{"not_comparable: a key template begins with a column, so no prefix is the cache's own"}
	}
	k.approval = p.presentApproval()
	k.question = newQuestion()
	k.suspects.WaitingMax = p.config.OpenMax
	k.suspects.WithoutRelay = p.needed()
	if p.seeksLateRows() {
		k.suspects.HasRow = func(found compare.RowOfKey) { k.withRow = append(k.withRow, found) }
	}
	return k, nil
}

// patternOf returns a pattern that matches the keys with any of the prefixes.
func patternOf(prefixes []string) string {
	return mapping.PrefixPattern(rediscache.CommonPrefix(prefixes))
}

// begin logs that the rows are done, so that no later leader reads them again.
func (k *keyPhase) begin(ctx context.Context) error {
	k.samples = len(k.logged.Samples)
	k.saved = time.Now()
	k.progress.update(func(shown *Progress) { shown.Phase = fsm.ReconciliationKeys })
	if k.logged.Phase == fsm.ReconciliationKeys {
		return nil
	}
	return k.logKeys(ctx, fsm.CheckpointKeys{ID: k.logged.ID})
}

// ended reports whether a cursor is after the last key. It is 0 before the first key, too, but then Life is not set
// yet.
func ended(c fsm.KeyCursor) bool { return c.Life != "" && c.Cursor == 0 }

func (k *keyPhase) run(ctx context.Context) error {
	for {
		if err := k.confirmDue(ctx); err != nil {
			return err
		}
		if err := k.deleteDue(ctx); err != nil {
			return err
		}
		if err := k.invalidateCascaded(ctx); err != nil {
			return err
		}
		if err := k.checkLateRows(ctx); err != nil {
			return err
		}
		over := ended(k.at)
		if err := k.checkpointIfDue(ctx, over); err != nil {
			return err
		}
		switch {
		case over && len(k.window.parts) == 0:
			return nil
		case over || k.suspects.Len() >= k.config.OpenMax:
			if err := k.sleep(ctx); err != nil {
				return err
			}
		default:
			if err := k.scanPart(ctx); err != nil {
				return err
			}
		}
	}
}

// checkLateRows repairs the late rows among those that the last keys have led to. It must come before a checkpoint passes these keys.
func (k *keyPhase) checkLateRows(ctx context.Context) error {
	found, err := k.comparer.RowsOf(ctx, k.dismissed)
	if err != nil {
		return err
	}
	differing, err := k.repairLateRows(ctx, append(found, k.withRow...))
	k.withRow, k.dismissed = nil, nil

	// The count outlasts this leader, and keeps a dry run from ending the doubt.
	if differing > 0 {
		k.window.parts[0].counts.InFlight += uint64(differing)
	}
	return err
}

// sleep waits until a suspect is old enough, or the relay may have read further.
func (k *keyPhase) sleep(ctx context.Context) error {
	k.progress.wait(laneJudge, waitConfirming)
	defer k.progress.wait(laneJudge, "")
	return pause.For(ctx, k.untilDue())
}

func (k *keyPhase) untilDue() time.Duration {
	wait := k.suspects.UntilDue()
	if k.window.closed() {
		wait = min(wait, max(0, k.config.CheckpointEvery-time.Since(k.saved)))
	}
	return wait
}

// partKeys is the number of keys that are collected before their rows are read. The rows are read in the table's order,
// because SCAN returns keys in random order, and in a table larger than memory each row would be on another page. With
// a rate the number is smaller, so that pauses stay short.
func (k *keyPhase) partKeys() int {
	most := k.config.PartKeys
	if k.logged.RateMax > 0 {
		most = min(most, rowsAtATime(int(min(k.logged.RateMax, perSecondMax))))
	}
	if k.config.KeysPerSecond > 0 {
		most = min(most, rowsAtATime(k.config.KeysPerSecond))
	}
	return most
}

// scanPart scans the next keys and reads their rows.
func (k *keyPhase) scanPart(ctx context.Context) error {
	if _, err := k.mappingRecord(); err != nil {
		return err
	}
	if isFirst := k.at.Cursor == 0; !isFirst {
		if err := k.awaitTurn(ctx); err != nil {
			return err
		}
	}
	if err := k.admit(ctx); err != nil {
		return err
	}
	part := &keyPart{}
	var keys []string
	var stopped error
	var began time.Time
	take := func(batch rediscache.Scanned) (more bool) {
		if k.at.Life != "" && k.at.Life != batch.Life {
			k.restart()
			*part = keyPart{}
			keys = nil
		}
		k.at = fsm.KeyCursor{Life: batch.Life, Cursor: batch.Cursor}
		part.counts.Looked += batch.Looked
		keys = append(keys, batch.Keys...)
		stopped = k.spend(ctx, len(batch.Keys), len(batch.Keys))
		return stopped == nil && len(keys) < k.partKeys() && time.Since(began) < k.config.CheckpointEvery
	}
	limit := k.config.limitOf(&k.limits.targets, k.declared.Target)
	err := k.retry(ctx, laneJudge, func() error {
		return limit.run(ctx, func() error {
			began = time.Now()
			return k.unlessOptional(k.keys.Run(ctx, take))
		})
	})
	if ended(k.at) {
		k.endTurn()
	}
	if err := cmp.Or(err, stopped); err != nil {
		return err
	}
	part.cursor = k.at
	if err := k.judgePart(ctx, part, keys); err != nil {
		return err
	}
	k.window.add(part)
	return nil
}

// errMayNotScan ends the phase for a mapping that does not own its prefix. Its account has not been asked to allow SCAN, so
// waiting for that right would never end.
var errMayNotScan = &failure{"target_denied: the account may not use SCAN"}

func (k *keyPhase) unlessOptional(err error) error {
	if rediscache.LacksRight(err) && !k.mapping.Spec().OwnsPrefix {
		return errMayNotScan
	}
	return err
}

// restart forgets the keys of the target's former Life. Removed keys are still counted, because their number was approved once.
func (k *keyPhase) restart() {
	k.logger.Info("the target restarted; its keys are scanned again")
	clear(k.known)
	k.approval = k.presentApproval()
	k.question = newQuestion()
	k.suspects.Clear()
	k.window = keyWindow{anew: true}
}

// judgePart parses keys, and reads the rows of those that belong to the mapping.
func (k *keyPhase) judgePart(ctx context.Context, part *keyPart, keys []string) error {
	done := func(s *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
		k.count(part, s, outcome, seen)
	}
	var suspects []*compare.Suspect
	for _, key := range keys {
		part.counts.Matched++
		tuple, ok := k.mapping.ParseInAnyCase(key)
		if !ok {
			part.counts.Foreign++
			continue
		}
		suspects = append(suspects, &compare.Suspect{Key: key, Tuple: tuple, Ref: k.comparer.Ref(tuple), Done: done})
	}
	slices.SortFunc(suspects, func(a, b *compare.Suspect) int { return compareTuples(a.Tuple, b.Tuple) })
	for some := range slices.Chunk(suspects, mysql.BatchRowsMax) {
		added, foreign, err := k.suspects.AddOrphans(ctx, some, k.remember)
		if err != nil {
			return err
		}
		part.open += added
		part.counts.Foreign += uint64(foreign)
	}
	k.progress.update(func(shown *Progress) { shown.Rows += uint64(len(keys)) })
	return nil
}

// remember stores a key. It returns false if the key was already stored.
func (k *keyPhase) remember(key string) bool {
	h := maphash.String(k.seed, key)
	if _, twice := k.known[h]; twice {
		return false
	}
	if len(k.known) < orphansRemembered {
		k.known[h] = struct{}{}
	}
	return true
}

// count adds the outcome of a suspected key to its part.
func (k *keyPhase) count(part *keyPart, s *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
	part.open--
	isLastLook := k.needed() || k.endsDoubt // nothing else would look at this key
	if outcome == compare.InFlight && isLastLook && seen.MayBeOrphan() {
		outcome = compare.Confirmed
	}
	if outcome != compare.Confirmed && k.seeksLateRows() {
		k.dismissed = append(k.dismissed, s.Key)
	}
	switch {
	case outcome == compare.InFlight:
		part.counts.InFlight++
	case outcome == compare.Confirmed && k.cascaded.parents.Prove(s.Key, seen.Held()):
		part.decided.Deleted++
		k.cascaded.due = append(k.cascaded.due, s.Ref)
	case outcome == compare.Confirmed && k.isAdopted(), seen.IsKept():
		k.countAdopted(part, s, seen)
	case outcome == compare.Confirmed:
		k.countWritten(part, s, seen)
	case seen.Foreign:
		part.counts.Foreign++
	}
}

// exampleKey returns an orphan key to be shown, if the reconciliation has room for it.
func (k *keyPhase) exampleKey(s *compare.Suspect, seen *compare.Reading) *fsm.Difference {
	if k.samples >= fsm.SamplesMax {
		return nil
	}
	k.samples++
	return new(k.sampleOf(s, seen))
}

func (k *keyPhase) sampleOf(s *compare.Suspect, seen *compare.Reading) fsm.Difference {
	return fsm.Difference{PK: s.Ref.PK, Key: s.Key, Class: spot.ClassOrphan, Actual: k.mapping.ShowActual(seen.Held(), fsm.SampleBytesMax)}
}

// compareTuples approximates the order of the table: shorter numbers are smaller, and other texts are compared by their
// bytes. Only the speed depends on it.
func compareTuples(a, b []string) int {
	return slices.CompareFunc(a, b, func(x, y string) int {
		if isDigits(x) && isDigits(y) {
			return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y))
		}
		return strings.Compare(x, y)
	})
}

func isDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}
