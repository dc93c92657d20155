package keyscan

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

const (
	caches      = 10
	keysOfCache = 1_000
	callsInPass = caches*keysOfCache/rediscache.SweepKeysMax + 1
)

// rig moves the cursors of a real Redis step by step, so that no result depends on time.
type rig struct {
	*scan
	t     *testing.T
	redis *services.RedisServer
}

func newRig(t *testing.T) *rig {
	redis := services.OwnRedis(t)
	redis.Do("EVAL", "for n = 0, ARGV[1] * ARGV[2] - 1 do redis.call('SET', 'c' .. n % ARGV[1] .. ':' .. n, '') end return 0", 0, caches, keysOfCache)
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: redis.Addr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = target.Close() })
	return &rig{scan: newScan(target), t: t, redis: redis}
}

// collector wants the keys of one cache until it has had all of them.
type collector struct {
	Reader
	keys       map[string]bool
	isComplete bool
}

func (r *rig) collect(cache int, perSecond uint64) *collector {
	c, joined := &collector{keys: map[string]bool{}}, time.Now()
	c.Reader = Reader{Prefixes: []string{fmt.Sprintf("c%d:", cache)}, PerSecond: perSecond, Take: func(_ context.Context, batch Batch) {
		if batch.Err != nil {
			r.t.Fatal(batch.Err)
		}
		for _, key := range batch.Keys {
			c.keys[key] = true
		}
		if batch.Completes(joined) {
			c.isComplete, c.PerSecond = true, 0
		}
	}}
	return c
}

// move makes both cursors due, and lets each take a step.
func (r *rig) move(trailing *collector, leading ...*collector) {
	var readers []Reader
	for _, c := range leading {
		readers = append(readers, c.Reader)
	}
	r.leading.Store(newAudience(readers))
	r.trail.movedAt, r.lead.movedAt = time.Time{}, time.Time{}
	r.moveTrail(r.t.Context(), newAudience([]Reader{trailing.Reader}))

	// An offer from this step is never late, and the wait for a further one is over.
	r.latest.nextBy = time.Time{}
	for range len(r.offers) {
		o := <-r.offers
		if !o.nextBy.IsZero() {
			o.nextBy = o.nextBy.Add(time.Hour)
		}
		r.offers <- o
	}
	r.moveLead(r.t.Context(), newAudience(readers))
}

// finish moves until a collector is complete, and requires that it has had exactly its keys.
func (r *rig) finish(awaited, trailing *collector, leading ...*collector) {
	r.t.Helper()
	for moves := 0; !awaited.isComplete; moves++ {
		if moves > 2*callsInPass {
			r.t.Fatalf("the reader of %s has had %d keys, and no complete pass", awaited.Prefixes, len(awaited.keys))
		}
		r.move(trailing, leading...)
	}
	if len(awaited.keys) != keysOfCache {
		r.t.Errorf("the reader of %s has had %d keys, want %d", awaited.Prefixes, len(awaited.keys), keysOfCache)
	}
}

func TestScan_AllReadersShareOnePass(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	trailing := r.collect(0, 2_500)
	var leading []*collector
	for cache := range caches {
		leading = append(leading, r.collect(cache, Routine))
	}

	r.finish(trailing, trailing, leading...)
	calls := r.redis.Calls("scan")
	for _, c := range leading {
		r.finish(c, trailing, leading...)
	}

	if most := callsInPass + 1; r.redis.Calls("scan") != calls || calls > most {
		t.Errorf("Redis has had %d calls of SCAN, want at most %d", r.redis.Calls("scan"), most)
	}
}

func TestScan_TrailThatWaitsHoldsUpNoOtherReader(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	trailing, leading := r.collect(0, Routine), r.collect(1, Routine)
	r.move(trailing, leading)

	trailing.PerSecond = 0
	had := len(trailing.keys)
	r.finish(leading, trailing, leading)
	if len(trailing.keys) != had {
		t.Errorf("a reader that has wanted no keys has got %d", len(trailing.keys)-had)
	}

	trailing.PerSecond = Routine
	r.finish(trailing, trailing, leading)
}

func TestScan_ReaderThatJoinsLateGetsAWholePass(t *testing.T) {
	t.Parallel()
	for name, perSecond := range map[string]uint64{"it joins the trail": Routine, "it overtakes the trail": Hurried} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			trailing := r.collect(0, Routine)
			r.move(trailing)
			r.move(trailing)

			late := r.collect(1, perSecond)
			r.finish(late, trailing, late)
			if trailing.isComplete != (perSecond == Routine) {
				t.Errorf("the trail is complete: %v, want that only if the reader has followed it", trailing.isComplete)
			}
		})
	}
}
