package libraries

import (
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	peer "github.com/go-redis/cache/v9"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/quiescetest"
)

// BenchmarkHit reports the time of a hit as a multiple of GET and json.Unmarshal. The readers take turns, so that a change
// in the machine's speed affects all of them.
func BenchmarkHit(b *testing.B) {
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError)) // these caches have no instance, and would say so
	model := *randomArticle(rand.New(rand.NewPCG(1, 1)), "lamp")
	model.CreatedAt, model.UpdatedAt = time.Now(), time.Now()
	b.Run("article/1", func(b *testing.B) { compareHits(b, 1, model) })
	b.Run("article/32", func(b *testing.B) { compareHits(b, 32, model) })
	b.Run("two fields/1", func(b *testing.B) { compareHits(b, 1, tag{1, "lamp"}) })
}

func compareHits[V any](b *testing.B, readers int, value V) {
	const turn = 100
	ctx, cancel := context.WithTimeout(b.Context(), time.Hour) // a request has a deadline
	defer cancel()
	rdb := redis.NewClient(&redis.Options{Addr: services.OwnRedis(b).Addr})
	defer rdb.Close()
	cache, err := redisquiesce.NewCache(rdb)
	must(b, err)
	defer cache.Close()
	cluster := quiescetest.New()
	must(b, cluster.Adopt("values", "default:{id}", "strict:{id}", "any:{a|b|c}"))
	quiescetest.PublishWatermarks(b, cluster, rdb)
	time.Sleep(100 * time.Millisecond) // so that all loads begin after the first watermark
	typed := func(template string, options ...redisquiesce.TypedOption) func() error {
		values, err := redisquiesce.NewTyped(cache, template, time.Hour, func(context.Context, int) (V, error) { return value, nil }, options...)
		must(b, err)
		return func() error {
			_, err := values.Get(ctx, 1)
			return err
		}
	}
	bound := redisquiesce.MaxStale(5 * time.Second) // the default of an attached client
	text, err := json.Marshal(value)
	must(b, err)
	must(b, rdb.Set(ctx, "json:1", text, time.Hour).Err())
	other := peer.New(&peer.Options{Redis: rdb})
	must(b, other.Set(&peer.Item{Ctx: ctx, Key: "peer:1", Value: &value}))

	reads := []func() error{
		func() error {
			text, _ := rdb.Get(ctx, "json:1").Bytes()
			return json.Unmarshal(text, new(V))
		},
		typed("default:{id}", bound),
		func() error { return other.Get(ctx, "peer:1", new(V)) },
		typed("unbounded:{id}", redisquiesce.MaxStale(0)),
		typed("strict:{id}", redisquiesce.Strict()),
		typed("dependent:{id}", bound, redisquiesce.DependsOn("any:a", "any:b", "any:c")),
	}
	took := make([]float64, len(reads))
	for b.Loop() {
		for i, read := range reads {
			began := time.Now()
			var all sync.WaitGroup
			for range readers {
				all.Go(func() {
					for range turn {
						if err := read(); err != nil {
							b.Error(err)
						}
					}
				})
			}
			all.Wait()
			took[i] += time.Since(began).Seconds()
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1e6*took[0]/float64(b.N*turn*readers), "json-µs")
	b.ReportMetric(took[1]/took[0], "typed/json")
	b.ReportMetric(took[2]/took[0], "go-redis-cache/json")
	b.ReportMetric(took[1]/took[3], "typed/unbounded")
	b.ReportMetric(took[4]/took[1], "strict/typed")
	b.ReportMetric(took[5]/took[1], "dependent/typed")
	if stats := cache.Stats(); stats.Loads+stats.Direct > 10 {
		b.Errorf("not only hits were measured: %+v", stats)
	}
}
