package reconcile

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A question about keys without a row ends by itself when each of them has been seen to be gone, or has got a row and then an event. The
// row may have come without one, as from a dump, so it does not show that its key is fresh. A key that appears later cannot have missed a
// change, so visitors who keep creating others do not prolong the question. A key whose expiry is extended stays.
//
// The reconciliation remembers the names of the keys. If they are too many, or a former leader has asked, it goes through Redis once more,
// and awaits one batch after another. That scan cannot tell which keys have got a row since the question, so a last one looks for
// late rows. A question thus costs one further scan in each term however long it lasts, and one at its end.

const (
	recheckEveryMin = 2 * time.Second
	recheckEveryMax = 30 * time.Second
	recheckRest     = 20 // a pause lasts at least this many times as long as the reading before it

	orphanPageKeys   = 1_000
	orphanPageWithin = 500 * time.Millisecond
	orphanScanRate   = 20_000 // keys that Redis examines in a second, when nobody waits for the result
)

func asksAboutOrphans(p fsm.Reconciliation) bool {
	return p.ApprovalFor == fsm.ApproveOrphans && p.State == fsm.ReconciliationAwaitingApproval
}

// awaitOrphans ends a question when its keys are gone. keys is nil if they are not known. It returns when ctx ends at the latest.
func (t *Task) awaitOrphans(ctx context.Context, record fsm.Reconciliation, keys []string) {
	remembered := t.memoryOf(record.ID)
	for {
		p, err := t.orphanReader(ctx, record)
		if err == nil {
			p.memory = remembered
		}
		if err == nil && keys != nil {
			err = p.awaitGone(ctx, keys)
		} else if err == nil {
			if err = p.awaitAllGone(ctx); err == nil {
				err = p.repairAllLateRows(ctx)
			}
		}

		answer := fsm.ApproveReconciliation{ID: record.ID, Keep: true, Gone: true, WallMs: uint64(time.Now().UnixMilli())}
		if err == nil {
			if result, err := p.propose(ctx, answer); err == nil && !result.Refused() {
				p.logger.Info("the keys that awaited approval are gone or are being repaired, so the reconciliation is done")
				return
			}
			keys = []string{}
		}

		// The mapping or its table may have changed.
		if pause.For(ctx, recheckEveryMax) != nil {
			return
		}
	}
}

// orphanReader returns a reconciliation that reads by the same rules as the given one, and logs no checkpoint.
func (t *Task) orphanReader(ctx context.Context, record fsm.Reconciliation) (*reconciliation, error) {
	p := &reconciliation{values: &t.values, config: t.config, log: t.Log, logger: t.Logger.With("reconciliation", record.ID, "mapping", record.Mapping),
		progress: &progress{}, memory: &recollection{}, logged: record, removals: t.removals, limits: &t.limits, gauge: t.gauge}
	if err := p.prepare(ctx, t.Parts); err != nil {
		return nil, err
	}

	if err := p.seekOrphans(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *reconciliation) awaitAllGone(ctx context.Context) error {
	var keys []string
	for at := (fsm.KeyCursor{}); !ended(at); {
		page, next, err := p.orphanPage(ctx, at, orphanScanRate)
		if err != nil {
			return err
		}
		at = next
		for _, found := range page {
			keys = append(keys, found.Key)
		}

		if len(keys) >= questionKeysMax || ended(at) {
			if err := p.awaitGone(ctx, keys); err != nil {
				return err
			}
			keys = nil
		}
	}
	return nil
}

// repairAllLateRows goes through all keys, and repairs those whose rows this leader has not compared.
func (p *reconciliation) repairAllLateRows(ctx context.Context) error {
	for at := (fsm.KeyCursor{}); !ended(at); {
		keys, next, err := p.keyPage(ctx, at, cmp.Or(p.logged.RateMax, orphanScanRate))
		if err != nil {
			return err
		}
		at = next

		found, err := p.comparer.RowsOf(ctx, keys)
		if err != nil {
			return err
		}
		if _, err := p.repairLateRows(ctx, found); err != nil {
			return err
		}
	}
	return nil
}

// repairArrived enqueues an event for each row that has arrived for one of the doubted keys.
func (p *reconciliation) repairArrived(ctx context.Context, keys []string) error {
	found, err := p.comparer.RowsOf(ctx, keys)
	if err != nil {
		return err
	}

	rows := make([]fsm.RowRef, len(found))
	for i, x := range found {
		rows[i] = x.Ref
	}
	return p.enqueueRepairs(ctx, rows)
}

// awaitGone returns nil when each key has been absent at some time, or has got a row and an event.
func (p *reconciliation) awaitGone(ctx context.Context, keys []string) error {
	for since := time.Now(); ; {
		if err := p.admit(ctx); err != nil {
			return err
		}

		began := time.Now()
		wait := min(max(time.Since(since)/10, recheckEveryMin), recheckEveryMax)
		var left []string
		for batch := range slices.Chunk(keys, orphanPageKeys) {
			found, err := p.comparer.OrphansAmong(ctx, batch)
			if err != nil {
				return err
			}

			isOrphan := func(key string) bool {
				return slices.ContainsFunc(found, func(x compare.Orphan) bool { return x.Key == key })
			}
			if len(found) < len(batch) {
				if err := p.repairArrived(ctx, slices.DeleteFunc(slices.Clone(batch), isOrphan)); err != nil {
					return err
				}
			}

			// A visitor may soon create the same key again, so the next reading comes right after an expiry.
			for _, x := range found {
				left = append(left, x.Key)
				if x.Value.TTLMillis != mapping.NoExpiry {
					wait = min(wait, time.Duration(x.Value.TTLMillis+1)*time.Millisecond)
				}
			}
		}

		if keys = left; len(keys) == 0 {
			return nil
		}
		if err := pause.For(ctx, max(wait, min(recheckRest*time.Since(began), recheckEveryMax))); err != nil {
			return err
		}
	}
}

// orphanPage scans the next keys, and returns those without a row.
func (p *reconciliation) orphanPage(ctx context.Context, at fsm.KeyCursor, perSecond uint64) ([]compare.Orphan, fsm.KeyCursor, error) {
	keys, next, err := p.keyPage(ctx, at, perSecond)
	if err != nil {
		return nil, at, err
	}

	found, err := p.comparer.OrphansAmong(ctx, keys)
	return found, next, err
}

// keyPage scans the next keys. After a restart of the target, it begins with the first key.
func (p *reconciliation) keyPage(ctx context.Context, at fsm.KeyCursor, perSecond uint64) ([]string, fsm.KeyCursor, error) {
	scanner := rediscache.Scanner{Target: p.target, Pattern: patternOf(p.mapping.Prefixes()), Cursor: at.Cursor, Life: at.Life}
	defer scanner.Close()

	var keys []string
	var looked uint64
	began := time.Now()
	err := p.retry(ctx, laneScan, func() error {
		return scanner.Run(ctx, func(batch rediscache.Scanned) bool {
			keys = append(keys, batch.Keys...)
			looked += batch.Looked
			isWithinRate := perSecond == 0 || looked < perSecond
			return len(keys) < orphanPageKeys && time.Since(began) < orphanPageWithin && isWithinRate
		})
	})
	if err == nil && perSecond > 0 {
		err = pause.For(ctx, time.Duration(looked)*time.Second/time.Duration(perSecond))
	}
	return keys, fsm.KeyCursor{Life: scanner.Life, Cursor: scanner.Cursor}, err
}

// Orphan is a key without a row.
type Orphan struct {
	compare.Orphan
	IsSpared bool // the reconciliation asks about such keys, but an approval would not cover this one
}

// Orphans returns a page of the keys that have no row now, by the rules of a reconciliation. The first page has the zero cursor, and the
// last one returns a Cursor of 0. It only works while this node leads, and retries failures until ctx ends.
func (t *Task) Orphans(ctx context.Context, record fsm.Reconciliation, at fsm.KeyCursor) (keys []Orphan, next fsm.KeyCursor, err error) {
	p, err := t.orphanReader(ctx, record)
	if err != nil {
		return nil, at, err
	}

	var listed *listing
	if asksAboutOrphans(record) {
		p.memory = t.memoryOf(record.ID)
		listed = p.presentApproval().listed
	}

	found, next, err := p.orphanPage(ctx, at, 0)
	for _, x := range found {
		keys = append(keys, Orphan{Orphan: x, IsSpared: listed != nil && !listed.has(x.Key)})
	}
	return keys, next, err
}

// Covers returns the number of keys that an approval would cover, if this leader knows only some keys of a question. Otherwise it returns 0.
func (t *Task) Covers(record fsm.Reconciliation) uint64 {
	if !asksAboutOrphans(record) {
		return 0
	}
	if listed := t.memoryOf(record.ID).listingOf(record); !listed.isComplete {
		return max(1, listed.digests.size())
	}
	return 0
}
