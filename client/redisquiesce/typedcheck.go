package redisquiesce

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"reflect"
	"time"
)

// The leader cannot read the values of a typed cache, so the cache checks again and again whether a hit equals a new load.
//
// A difference alone proves nothing, because the row may have changed a moment ago. So the check then passes a barrier, after
// which the cluster has removed the keys of all changes that the load can have seen. If the very same fill is still there,
// nobody was going to remove it.

const (
	checkEvery      = time.Second
	checkBarrierFor = 10 * time.Second
	askAgainAfter   = 5 * time.Second
)

func (t *Typed[K, V]) maybeCheck(key K, name string, stored []byte) {
	// A rollout needs a load each second, or the values of the former release would hide a broken loader.
	isJudged := t.o.checkShare > 0 && t.cache.app != nil && t.cache.app.IsJudged()
	isSampled := isJudged || rand.Float64() < t.o.checkShare
	if !isSampled || !t.checking.CompareAndSwap(false, true) {
		return
	}
	t.cache.inBackground(func(ctx context.Context) {
		defer t.checking.Store(false)
		t.check(ctx, key, name, stored)
	})
}

func (t *Typed[K, V]) check(ctx context.Context, key K, name string, stored []byte) {
	c := t.cache
	req := t.requestOf(key)
	req.allowStale = 0
	fresh, err := c.loadOne(ctx, req)
	if c.app != nil && ctx.Err() == nil {
		c.app.CountLoad(t.template, err != nil)
	}

	// The pause limits the checks, and lets a writer that removes its keys itself do so.
	if pause(ctx, checkEvery) != nil || err != nil || fresh.canceled {
		return
	}

	defer t.checks.Add(1)
	if bytes.Equal(contentsOf(stored).row, contentsOf(fresh.value).row) {
		return
	}
	field := t.difference(stored, fresh.value, t.ignoredColumns(ctx))
	if field == "" {
		return
	}

	delivered := c.passBarrier(ctx)
	if now := c.lookAgain(ctx, req)[0]; !bytes.Equal(now.stored, stored) {
		return
	}

	_ = c.Invalidate(ctx, name) // an error is counted, and a later check tries again
	if delivered {
		t.differences.Add(1)
		c.app.CountStale(t.template)
		t.warnOnce("a cached value was stale, and is removed: make sure that each row which the load reads invalidates its key or one of DependsOn, "+
			"and that the load depends only on its key, and not on a user or tenant in its context", field, "field", field)
	}
}

// passBarrier reports whether Redis is known to have every change from before the call.
func (c *Cache) passBarrier(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, checkBarrierFor)
	defer cancel()
	return c.app != nil && c.app.Client().Barrier(ctx) == nil
}

// difference returns the first field in which two stored values differ, or "" if only ignored columns do.
func (t *Typed[K, V]) difference(stored, fresh []byte, ignored ignoredColumns) string {
	const whole = "the whole value"
	old, existed, _ := t.decode(stored)
	now, exists, _ := t.decode(fresh)
	if existed != exists {
		return whole
	}

	if len(ignored.names)+len(ignored.nested) > 0 {
		ignored.clear(reflect.ValueOf(&old), 0)
		ignored.clear(reflect.ValueOf(&now), 0)
	}
	if t.codec.Equal(&old, &now) {
		return ""
	}
	return cmp.Or(t.codec.Difference(&old, &now), whole)
}
