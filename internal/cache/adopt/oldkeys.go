package adopt

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A key from before an adoption may be stale, and nothing shows that if its value cannot be compared. Such a key is harmless once it has
// expired. So the Scout reads the expiries of all these keys once, and logs the latest.

// expiryRetryAfter is the rest after a failure.
const expiryRetryAfter = 10 * time.Second

// expiryScan is the progress of that check.
type expiryScan struct {
	round
	isRepeated   bool // an earlier round has met a key without an expiry
	longestMs    int64
	hasPermanent bool
	finder       *OrphanFinder // nil until a key has to be looked up
}

// readExpiries takes keys for as long as the end of the old ones is unknown.
func (w *watch) readExpiries() []keyscan.Reader {
	x := &w.expiries
	if w.record.OldKeysUntil != fsm.TokenMax {
		*x = expiryScan{}
		return nil
	}
	x.beginIfDue()
	return w.during(&x.round, rateFor(!x.isRepeated), w.noteExpiries)
}

func (w *watch) noteExpiries(ctx context.Context, batch keyscan.Batch, isComplete bool) {
	x, spec := &w.expiries, w.rule.Spec()
	isVerifiable := func(key string) bool {
		at := w.rule.TemplateOf(key)
		return at < 0 || slices.Contains(spec.Compare, spec.Templates()[at])
	}
	keys, err := w.withoutOtherData(ctx, slices.DeleteFunc(batch.Keys, isVerifiable))
	if err == nil {
		err = x.add(ctx, w.target, w.rule, keys)
	}

	restFor := func(rest time.Duration) {
		*x = expiryScan{due: time.Now().Add(rest), isRepeated: x.isRepeated || x.hasPermanent}
	}
	switch {
	case err != nil: // the round has missed these keys
		restFor(expiryRetryAfter)
	case x.hasPermanent:
		restFor(rescoutEvery)
	case isComplete:
		// If this is not logged, the next round tries again.
		_, _ = leader.Propose(ctx, w.Log, proposeWithin, observe.OldKeysExpire(w.record, uint64(x.longestMs)))
		restFor(expiryRetryAfter)
	}
}

// withoutOtherData leaves out the keys that are under keep and have no row, such as a counter. A pattern can cover a whole template, so
// any other key under keep is a cached row, and may be stale.
func (w *watch) withoutOtherData(ctx context.Context, keys []string) (_ []string, err error) {
	x, spec := &w.expiries, w.rule.Spec()
	kept := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !spec.Keeps(key) })
	if len(kept) == 0 || w.Rows.Servers[spec.Source] == nil {
		return keys, nil
	}
	if x.finder == nil {
		if x.finder, err = NewOrphanFinder(ctx, w.Rows, w.target, w.rule); err != nil {
			return nil, err
		}
	}

	for batch := range slices.Chunk(kept, OrphanBatchMax) {
		others, misspelled, err := x.finder.withoutRow(ctx, batch)
		if err != nil {
			return nil, err
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(others, key) && !slices.Contains(misspelled, key) })
	}
	return keys, nil
}

// add notes the expiries of some keys. It reads a value only if its key outlasts all earlier ones.
func (x *expiryScan) add(ctx context.Context, target rediscache.Target, rule *mapping.Mapping, keys []string) error {
	outlasts := func(value mapping.Actual) bool {
		return isRemovable(rule, value) && (value.TTLMillis == mapping.NoExpiry || value.TTLMillis > x.longestMs)
	}
	keys, err := keysWhose(ctx, target, keys, outlasts)
	if err != nil {
		return err
	}

	values, err := peek(ctx, target, keys)
	for _, value := range values {
		if outlasts(value) && !orphan.IsTyped(value) {
			x.hasPermanent = x.hasPermanent || value.TTLMillis == mapping.NoExpiry
			x.longestMs = max(x.longestMs, value.TTLMillis)
		}
	}
	return err
}
