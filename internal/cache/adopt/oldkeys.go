package adopt

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A key from before an adoption may be stale, and nothing shows that if its value cannot be compared. Such a key is harmless once it has
// expired. So the Scout reads the expiries of all these keys once, and logs the latest.

// expiryRetryAfter is the rest after a failure.
const expiryRetryAfter = 10 * time.Second

// expiryScan is the progress of that scan.
type expiryScan struct {
	due          time.Time
	cursor       uint64
	longestMs    int64
	hasPermanent bool
	finder       *OrphanFinder // nil until a key has to be looked up
}

// scanExpiries goes on with the scan for a while.
func (s *Scout) scanExpiries(ctx context.Context, target *rediscache.Target, m fsm.Mapping, rule *mapping.Mapping, x *expiryScan) {
	spec := rule.Spec()
	isVerifiable := func(key string) bool {
		at := rule.TemplateOf(key)
		return at < 0 || slices.Contains(spec.Compare, spec.Templates()[at])
	}

	var failed error
	take := func(keys []string) bool {
		if keys, failed = s.withoutOtherData(ctx, target, rule, x, slices.DeleteFunc(slices.Clone(keys), isVerifiable)); failed == nil {
			failed = x.add(ctx, target, rule, keys)
		}
		return failed == nil && !x.hasPermanent
	}
	cursor, ended, err := scan(ctx, target, commonPattern(spec.TemplatePatterns()), x.cursor, time.Now().Add(sliceFor), take)

	switch {
	case cmp.Or(err, failed) != nil: // the cursor may have passed keys that were not read
		*x = expiryScan{due: time.Now().Add(expiryRetryAfter)}
	case x.hasPermanent:
		*x = expiryScan{due: time.Now().Add(rescoutEvery)}
	case ended:
		// If this is not logged, the next scan tries again.
		_, _ = leader.Propose(ctx, s.Log, proposeWithin, observe.OldKeysExpire(m, uint64(x.longestMs)))
		*x = expiryScan{due: time.Now().Add(expiryRetryAfter)}
	default:
		x.cursor = cursor
	}
}

// withoutOtherData leaves out the keys that are under keep and have no row, such as a counter. A pattern can cover a whole template, so
// any other key under keep is a cached row, and may be stale.
func (s *Scout) withoutOtherData(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping, x *expiryScan,
	keys []string,
) (_ []string, err error) {
	spec := rule.Spec()
	kept := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !spec.Keeps(key) })
	if len(kept) == 0 || s.Rows.Servers[spec.Source] == nil {
		return keys, nil
	}
	if x.finder == nil {
		if x.finder, err = NewOrphanFinder(ctx, s.Rows, target, rule); err != nil {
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
func (x *expiryScan) add(ctx context.Context, target *rediscache.Target, rule *mapping.Mapping, keys []string) error {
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
