package quiescetest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	target       = "cache"
	publishEvery = 20 * time.Millisecond
)

// Adopt declares a cache of a table, under the table's name, whose keys an application fills. This cluster never removes a key.
func (c *Cluster) Adopt(table string, templates ...string) error {
	spec := api.MappingSpec{Source: Source, Target: target, Table: table, PrimaryKey: []string{"id"}, Mode: string(mapping.Invalidate), Keys: templates}
	return c.Call(http.MethodPut, "/v1/mappings/"+url.PathEscape(table), spec, nil)
}

// Redis is any client of go-redis. This package does not import that library.
type Redis[R Reply] interface {
	Do(ctx context.Context, args ...any) R
}

// Reply is a *redis.Cmd.
type Reply interface {
	Err() error
	Int64Slice() ([]int64, error)
}

// PublishWatermarks writes the watermarks of all caches to a Redis until t ends, so that a test can see how its typed caches bound
// the age of their values. Without this call, the cluster says that it has no watermarks, and typed caches trust every hit.
//
// A watermark is renewed every 20 ms, so a short MaxStale works. It stands still after LoseLeader, and while its cache is paused or
// has a pending event.
func PublishWatermarks[R Reply](t testing.TB, c *Cluster, rdb Redis[R]) {
	t.Helper()
	p := &publisher{node: c.node, do: func(ctx context.Context, args ...any) Reply { return rdb.Do(ctx, args...) }}
	if err := p.publish(t.Context()); err != nil {
		t.Fatalf("publish watermarks: %v", err)
	}
	c.node.publishes.Store(true)
	var running sync.WaitGroup
	running.Go(func() {
		leader.Every(t.Context(), publishEvery, nil, func(ctx context.Context) {
			_ = p.publish(ctx) // the test may have stopped its Redis
		})
	})
	t.Cleanup(running.Wait)
}

// PublishesWatermarks implements httpapi.Caches.
func (c caches) PublishesWatermarks() bool { return c.node.publishes.Load() }

type publisher struct {
	node *node
	do   func(ctx context.Context, args ...any) Reply
	last api.Watermarks
}

func (p *publisher) publish(ctx context.Context) error {
	clock, err := p.do(ctx, "TIME").Int64Slice()
	if err != nil || !p.node.Leader().Self {
		return err
	}
	nowMs := clock[0]*1000 + clock[1]/1000

	next := api.Watermarks{Caches: map[string]api.Watermark{}}
	p.node.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			var asOfMs int64
			if statusOf(s, m).State == api.CacheInStep {
				asOfMs = nowMs
			}
			cache := watermark.Freshness{Revision: m.Revision, Spec: mapping.SpecOf(m.Spec)}
			next.Caches[m.Name] = cache.Watermark(p.last.Caches[m.Name], asOfMs, nowMs)
			return true
		})
	})
	p.last = next

	text, _ := json.Marshal(next) // it has only texts and numbers
	if err := p.do(ctx, "HSETNX", api.WatermarksKey, api.UnconfirmedField, nowMs-1).Err(); err != nil {
		return err
	}
	return p.do(ctx, "HSET", api.WatermarksKey, p.node.ClusterID()+"/"+target, text).Err()
}
