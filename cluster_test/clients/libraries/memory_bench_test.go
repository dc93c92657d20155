package libraries

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/quiescetest"
)

const benchRows = 1_000

type smallRow struct {
	ID, Stock  int64
	Name, Text string
}

// contender is one way to cache the keys NAME:ID.
type contender[V any] struct {
	name string
	get  func(context.Context, int) (V, error)
}

// contenders returns the ways to cache one loader. They reach the server at addr.
func contenders[V any](b *testing.B, server *services.RedisServer, addr string, load func(context.Context, int) (V, error)) []contender[V] {
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelError)) // these caches have no instance, and would say so
	cluster := quiescetest.New()
	must(b, cluster.Adopt("values", "typed:{id}", "memory:{id}", "stale:{id}"))
	quiescetest.PublishWatermarks(b, cluster, services.GoRedis(server))
	time.Sleep(100 * time.Millisecond) // so that all loads begin after the first watermark

	rdb := redis.NewClient(&redis.Options{Addr: addr})
	b.Cleanup(func() { _ = rdb.Close() })
	typed := func(name string, memory int64, allowStale time.Duration) contender[V] {
		cache, err := redisquiesce.NewCache(rdb, redisquiesce.InMemory(memory))
		must(b, err)
		b.Cleanup(cache.Close)
		values, err := redisquiesce.NewTyped(cache, name+":{id}", time.Hour, load, redisquiesce.MaxStale(5*time.Second), redisquiesce.AllowStale(allowStale))
		must(b, err)
		return contender[V]{name, values.Get}
	}

	aside, err := rueidisaside.NewClient(rueidisaside.ClientOption{ClientOption: rueidis.ClientOption{InitAddress: []string{addr}}})
	must(b, err)
	b.Cleanup(aside.Close)
	withJSON := func(ctx context.Context, id int) (value V, err error) {
		text, err := aside.Get(ctx, time.Hour, "rueidis:"+strconv.Itoa(id), func(ctx context.Context, _ string) (string, error) {
			loaded, _ := load(ctx, id)
			text, err := json.Marshal(loaded)
			return string(text), err
		})
		if err == nil {
			err = json.Unmarshal([]byte(text), &value)
		}
		return value, err
	}

	return []contender[V]{typed("typed", 0, 0), typed("memory", 64<<20, 0), typed("stale", 64<<20, time.Second), {"rueidis", withJSON}}
}

// BenchmarkMemoryRates reports the reads a second of each contender. They take turns, so that a change in the machine's speed affects all.
func BenchmarkMemoryRates(b *testing.B) {
	model := *randomArticle(rand.New(rand.NewPCG(1, 1)), "lamp")
	model.CreatedAt, model.UpdatedAt = time.Now(), time.Now()
	for _, readers := range []int{1, 64} {
		b.Run(fmt.Sprint("row/", readers), func(b *testing.B) { compareRates(b, readers, smallRow{7, 12, "lamp", strings.Repeat("x", 160)}) })
		b.Run(fmt.Sprint("model/", readers), func(b *testing.B) { compareRates(b, readers, model) })
		b.Run(fmt.Sprint("page/", readers), func(b *testing.B) { compareRates(b, readers, smallRow{7, 12, "lamp", strings.Repeat("x", 20_000)}) })
	}
}

func compareRates[V any](b *testing.B, readers int, value V) {
	server := services.OwnRedis(b)
	all := contenders(b, server, server.Addr, func(context.Context, int) (V, error) { return value, nil })
	for _, pause := range []time.Duration{0, 0, 1100 * time.Millisecond} { // a load, a copy, and the read after which its header is enough
		time.Sleep(pause)
		for _, c := range all {
			for i := range benchRows {
				_, err := c.get(b.Context(), i)
				must(b, err)
			}
		}
	}
	redisSeconds := func() (sum float64) {
		for _, field := range []string{"used_cpu_sys", "used_cpu_user"} {
			n, err := strconv.ParseFloat(server.Info("cpu", field), 64)
			must(b, err)
			sum += n
		}
		return sum
	}

	totals := make([]struct{ reads, seconds, redisSeconds float64 }, len(all))
	for b.Loop() {
		for i, c := range all {
			before := redisSeconds()
			began := time.Now()
			totals[i].reads += c.readFor(b, readers, 200*time.Millisecond)
			totals[i].seconds += time.Since(began).Seconds()
			totals[i].redisSeconds += redisSeconds() - before
		}
	}

	b.ReportMetric(0, "ns/op")
	for i, c := range all {
		b.ReportMetric(totals[i].reads/totals[i].seconds, c.name+"/s")
	}
	for i, c := range all[:2] {
		b.ReportMetric(1e6*totals[i].redisSeconds/totals[i].reads, c.name+"-redis-µs/read")
	}
}

// readFor reads random rows for a time, and returns the number of reads.
func (c contender[V]) readFor(b *testing.B, readers int, d time.Duration) float64 {
	var reads atomic.Int64
	var running sync.WaitGroup
	until := time.Now().Add(d)
	for range readers {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(b.Context(), time.Minute) // a request has a deadline
			defer cancel()
			for ; time.Now().Before(until); reads.Add(10) {
				for range 10 {
					if _, err := c.get(ctx, rand.N(benchRows)); err != nil {
						b.Error(err)
					}
				}
			}
		})
	}
	running.Wait()
	return float64(reads.Load())
}

// BenchmarkMemoryStaleReads counts the stale values among reads that follow an acknowledged invalidation, which is what a barrier waits for.
func BenchmarkMemoryStaleReads(b *testing.B) {
	const reads = 200
	for _, distance := range []time.Duration{0, 4 * time.Millisecond} {
		b.Run(fmt.Sprint(reads, " reads/", distance), func(b *testing.B) {
			server := services.OwnRedis(b)
			var version atomic.Int64
			load := func(context.Context, int) (int64, error) { return version.Load(), nil }
			all := contenders(b, server, harness.Distant(b, server.Addr, distance), load)

			for b.Loop() {
				for _, c := range all {
					stale := 0.0
					for id := range reads {
						_, _ = c.get(b.Context(), id) // a load
						_, _ = c.get(b.Context(), id) // a hit, which may be kept
						want := version.Add(1)
						server.Do("DEL", fmt.Sprint(c.name, ":", id))
						got, err := c.get(b.Context(), id)
						must(b, err)
						if got != want {
							stale++
						}
					}
					b.ReportMetric(stale, c.name)
				}
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkMemoryBurst lets 300 readers of a new instance read one value of 500 kB together, and reports how often Redis sends it.
func BenchmarkMemoryBurst(b *testing.B) {
	const readers, pageBytes = 300, 500_000
	server := services.OwnRedis(b)
	server.Do("SET", "page", strings.Repeat("x", pageBytes))
	server.Do("CONFIG", "RESETSTAT")

	for b.Loop() {
		cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.InMemory(64<<20))
		must(b, err)
		var running sync.WaitGroup
		start := make(chan struct{})
		for range readers {
			running.Go(func() {
				<-start
				if _, err := cache.Fetch(b.Context(), "page", time.Hour, nil); err != nil {
					b.Error(err)
				}
			})
		}
		close(start)
		running.Wait()
		cache.Close()
	}

	sent, err := strconv.ParseFloat(server.Info("stats", "total_net_output_bytes"), 64)
	must(b, err)
	b.ReportMetric(sent/pageBytes/float64(b.N), "fetches/burst")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkMemoryHeap reads ten times as much data as the limit, and reports the growth of the live heap as a multiple of the limit.
func BenchmarkMemoryHeap(b *testing.B) {
	const limit = 4 << 20
	liveHeap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}

	for _, size := range []int{200, 33_000} {
		b.Run(fmt.Sprint(size, " bytes"), func(b *testing.B) {
			server := services.OwnRedis(b, "--enable-debug-command", "local")
			server.Do("DEBUG", "POPULATE", 10*limit/size+100, "key", size)
			before := liveHeap()
			cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.InMemory(limit))
			if err != nil {
				b.Fatal(err)
			}
			defer cache.Close()

			for b.Loop() {
				for first := 0; first < 10*limit/size; first += 100 {
					keys := make([]string, 100)
					for i := range keys {
						keys[i] = fmt.Sprint("key:", first+i)
					}
					if _, err := cache.FetchMany(b.Context(), keys, time.Hour, nil); err != nil {
						b.Fatal(err)
					}
				}
			}
			time.Sleep(time.Second) // until then, the runtime may keep the stopped timer of the last pipeline, and with it that pipeline's values
			b.ReportMetric((liveHeap()-before)/limit, "heap/limit")
			b.ReportMetric(float64(cache.Stats().MemoryBytes)/limit, "counted/limit")
		})
	}
}
