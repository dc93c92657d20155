package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// vouch says that the cache pages is current as of a moment. It does so twice, because the first write may only learn what Redis has.
func (w *marked) vouch(moment time.Time) {
	for range 2 {
		w.watch.publishedAt = time.Time{}
		w.watch.publish(w.t.Context(), []watermark.Freshness{{Cache: "pages", Revision: 1, Spec: mapping.Spec{Mode: mapping.Invalidate}, AsOf: moment}})
	}
}

func watermarkIn(server *services.RedisServer, key string) int64 {
	var marks api.Watermarks
	_ = json.Unmarshal([]byte(server.HGet(key, "solo/cache")), &marks)
	return marks.Caches["pages"].AsOfMs
}

// wantAdvance vouches for the present moment, and returns the new watermark.
func (w *marked) wantAdvance(server *services.RedisServer) int64 {
	w.t.Helper()
	before := watermarkIn(server, api.WatermarksKey)
	time.Sleep(readingGap)
	w.look()
	moment := time.Now()
	w.vouch(moment)
	after := watermarkIn(server, api.WatermarksKey)
	if after <= before || after > moment.UnixMilli() {
		w.t.Fatalf("the watermark went from %d to %d for the moment %d", before, after, moment.UnixMilli())
	}
	return after
}

func (w *marked) wantStandstill(server *services.RedisServer, want int64, moment time.Time, when string) {
	w.t.Helper()
	w.vouch(moment)
	if got := watermarkIn(server, api.WatermarksKey); got != want {
		w.t.Errorf("%s, the watermark went from %d to %d", when, want, got)
	}
}

func TestWatermark_IsNeverAheadOfTheTruth(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	early := time.Now()
	saved := w.wantAdvance(server)
	w.wantStandstill(server, saved, early, "after a late write")
	w.wantStandstill(server, saved, time.Time{}, "without a barrier")
	server.Do("SAVE")

	server.Do("CONFIG", "SET", "maxmemory", 1)
	w.wantAdvance(server)

	server.Kill()
	server.Start()
	unnoticed := time.Now()
	w.wantStandstill(server, saved, unnoticed, "before an older dump was noticed")
	w.look()
	w.wantStandstill(server, saved, unnoticed, "for a barrier from before the loss was noticed")
	last := w.wantAdvance(server)

	w.watch.task.Leads = func(context.Context) error { return errors.New("deposed") }
	w.wantStandstill(server, last, time.Now().Add(time.Second), "with a former leader")
}

func TestWatermark_WaitsForTheRepairOfAFlush(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	w.wantAdvance(server)
	server.Do("FLUSHALL")
	unnoticed := time.Now()
	w.wantStandstill(server, 0, unnoticed, "before a flush was noticed")
	w.look()
	w.wantStandstill(server, 0, unnoticed, "for a barrier from before the flush was noticed")
	w.wantAdvance(server)
}

func TestWatermark_TakesOneCommandForAnyNumberOfCaches(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	w.wantAdvance(server)
	caches := make([]watermark.Freshness, 200)
	for i := range caches {
		caches[i] = watermark.Freshness{Cache: fmt.Sprint("cache", i), AsOf: time.Now()}
	}
	server.Do("CONFIG", "RESETSTAT")
	w.watch.publishedAt = time.Time{}
	w.watch.publish(t.Context(), caches)
	for _, command := range []string{"evalsha", "hset"} {
		if stats := server.Info("commandstats", "cmdstat_"+command); !strings.HasPrefix(stats, "calls=1,") {
			t.Errorf("%s: got %q, want 1 call", command, stats)
		}
	}
}

func TestWatermark_FollowsAFailoverOfSentinel(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	set := services.OwnSentinels(t)
	w := newMarked(t, rediscache.Config{Kind: rediscache.Sentinel, Addrs: set.Addrs, MasterName: set.Name})
	w.wantAdvance(set.Primary)
	next := set.Replica
	set.Failover()
	harness.Until(t, "the new primary", func() bool {
		w.look()
		return w.watch.previous.Servers[0].Addr == next.Addr
	})
	w.wantAdvance(next)
}
