package libraries

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/quiescetest"
)

const (
	fleetSize     = 8
	fleetKeys     = 10_000
	fleetDistance = 2 * time.Millisecond
)

type rowReader = func(context.Context, int) (smallRow, error)

// fleet has instances that cache the keys row:ID in one Redis. Each has its own clients, but all run in this process.
type fleet struct {
	*testing.B
	server *services.RedisServer
	addr   string
	writer *redisquiesce.Cache // is next to Redis, as a node would be
	loads  atomic.Int64
}

func newFleet(b *testing.B, distance time.Duration) *fleet {
	level := slog.SetLogLoggerLevel(slog.LevelError) // these caches have no instance, and would say so
	b.Cleanup(func() { slog.SetLogLoggerLevel(level) })
	f := &fleet{B: b, server: services.OwnRedis(b)}
	f.addr = harness.Distant(b, f.server.Addr, distance)
	cluster := quiescetest.New()
	must(b, cluster.Adopt("rows", "row:{id}"))
	quiescetest.PublishWatermarks(b, cluster, services.GoRedis(f.server))
	time.Sleep(100 * time.Millisecond) // so that all loads begin after the first watermark

	var err error
	f.writer, err = redisquiesce.NewCache(services.GoRedis(f.server))
	must(b, err)
	b.Cleanup(f.writer.Close)
	return f
}

func (f *fleet) typed(memory int64, load rowReader) *redisquiesce.Typed[int, smallRow] {
	rdb := redis.NewClient(&redis.Options{Addr: f.addr})
	f.Cleanup(func() { _ = rdb.Close() })
	cache, err := redisquiesce.NewCache(rdb, redisquiesce.InMemory(memory))
	must(f, err)
	f.Cleanup(cache.Close)

	rows, err := redisquiesce.NewTyped(cache, "row:{id}", time.Hour, load, redisquiesce.MaxStale(5*time.Second), redisquiesce.CheckShare(0))
	must(f, err)
	return rows
}

func (f *fleet) rueidis(load rowReader) rowReader {
	aside, err := rueidisaside.NewClient(rueidisaside.ClientOption{ClientOption: rueidis.ClientOption{InitAddress: []string{f.addr}}})
	must(f, err)
	f.Cleanup(aside.Close)

	return func(ctx context.Context, id int) (row smallRow, err error) {
		text, err := aside.Get(ctx, time.Hour, "row:"+strconv.Itoa(id), func(ctx context.Context, _ string) (string, error) {
			loaded, err := load(ctx, id)
			text, _ := json.Marshal(loaded) // it has only numbers and strings
			return string(text), err
		})
		if err == nil {
			err = json.Unmarshal([]byte(text), &row)
		}
		return row, err
	}
}

// instances returns the readers of some new instances.
func (f *fleet) instances(count int, kind string, source rowReader) (readers []rowReader) {
	load := func(ctx context.Context, id int) (smallRow, error) {
		f.loads.Add(1)
		return source(ctx, id)
	}
	for range count {
		switch kind {
		case "uncached":
			readers = append(readers, load)
		case "typed":
			readers = append(readers, f.typed(0, load).Get)
		case "memory":
			readers = append(readers, f.typed(64<<20, load).Get)
		case "rueidis":
			readers = append(readers, f.rueidis(load))
		}
	}
	return readers
}

func (f *fleet) info(section string, fields ...string) (sum float64) {
	for _, field := range fields {
		n, err := strconv.ParseFloat(f.server.Info(section, field), 64)
		must(f, err)
		sum += n
	}
	return sum
}

func (f *fleet) traffic() float64 {
	return f.info("stats", "total_net_input_bytes", "total_net_output_bytes")
}

func (f *fleet) megabytes() float64 { return f.info("memory", "used_memory") / 1e6 }

// atRate starts calls at fixed intervals, whether or not the earlier ones have ended. It returns their results in rising order.
func atRate(count int, interval time.Duration, call func(i int) time.Duration) []time.Duration {
	times, began := make([]time.Duration, count), time.Now()
	var calls sync.WaitGroup
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		calls.Go(func() { times[i] = call(i) })
	}
	calls.Wait()
	slices.Sort(times)
	return times
}

func (f *fleet) timed(read rowReader, id int) (smallRow, time.Duration) {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute) // a request has a deadline
	defer cancel()
	began := time.Now()
	row, err := read(ctx, id)
	if err != nil {
		f.Error(err)
	}
	return row, time.Since(began)
}

func (f *fleet) report(sorted []time.Duration) {
	f.ReportMetric(0, "ns/op")
	f.ReportMetric(sorted[len(sorted)/2].Seconds()*1000, "median-ms")
	f.ReportMetric(sorted[len(sorted)*99/100].Seconds()*1000, "p99-ms")
	f.ReportMetric(float64(f.loads.Swap(0)), "loads")
}

// openRows creates a table, and returns a near pool and a loader that is as far from MySQL as from Redis.
func openRows(b *testing.B) (*sql.DB, rowReader) {
	dsn := services.Require(b).MySQLDSN
	near := services.Open(b, dsn)
	services.Exec(b, near, "CREATE TABLE items (id INT PRIMARY KEY AUTO_INCREMENT, stock INT, text TEXT)")
	services.Exec(b, near, "INSERT INTO items (stock, text) VALUES "+strings.Repeat(", (0, REPEAT('x', 180))", fleetKeys)[1:])

	config, err := mysql.ParseDSN(dsn)
	must(b, err)
	config.Addr = harness.Distant(b, config.Addr, fleetDistance)
	far := services.Open(b, config.FormatDSN())
	far.SetMaxOpenConns(64)
	far.SetMaxIdleConns(64)
	return near, func(ctx context.Context, id int) (row smallRow, err error) {
		err = far.QueryRowContext(ctx, "SELECT id, stock, text FROM items WHERE id = ?", id+1).Scan(&row.ID, &row.Stock, &row.Text)
		return row, err
	}
}

// BenchmarkFleet reads keys of skewed popularity 1,000 times a second from a warm Redis. Every hundredth read follows a write of its row.
// A read is stale if it lacks a write whose invalidation Redis had acknowledged, which is what a barrier waits for.
func BenchmarkFleet(b *testing.B) {
	const reads, readsPerWrite = 20_000, 100
	for _, kind := range []string{"uncached", "typed", "memory", "rueidis"} {
		b.Run(kind, func(b *testing.B) {
			f := newFleet(b, fleetDistance)
			db, load := openRows(b)
			instances := f.instances(fleetSize, kind, load)
			popularity := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.1, 1, fleetKeys-1)
			ids := make([]int, reads)
			for i := range ids {
				ids[i] = int(popularity.Uint64())
			}

			var stale atomic.Int64
			var confirmed [fleetKeys]atomic.Int64
			read := func(i, id int) time.Duration {
				oldest := confirmed[id].Load()
				row, took := f.timed(instances[i%fleetSize], id)
				if row.Stock < oldest {
					stale.Add(1)
				}
				return took
			}
			write := func(id int) {
				services.Exec(b, db, "UPDATE items SET stock = stock + 1 WHERE id = ?", id+1)
				if kind == "rueidis" {
					f.server.Do("DEL", fmt.Sprint("row:", id))
				} else if kind != "uncached" {
					must(b, f.writer.Invalidate(b.Context(), fmt.Sprint("row:", id)))
				}
				confirmed[id].Add(1)
			}

			// The warm-up has no fixed rate, because a busy machine cannot keep up with 1,000 misses a second.
			const warmers = 4 * fleetSize
			var warming sync.WaitGroup
			for first := range warmers {
				warming.Go(func() {
					for id := first; id < fleetKeys; id += warmers {
						read(id, id)
					}
				})
			}
			warming.Wait()

			for b.Loop() {
				f.loads.Store(0)
				before := f.traffic()
				f.report(atRate(reads, time.Millisecond, func(i int) time.Duration {
					if i%readsPerWrite == 0 {
						write(ids[i])
					}
					return read(i, ids[i])
				}))
				b.ReportMetric(float64(stale.Swap(0)), "stale")
				b.ReportMetric((f.traffic()-before)/reads, "redis-B/read")
				b.ReportMetric(f.megabytes(), "redis-MB")
			}
		})
	}
}

// BenchmarkBusyValue reads one value 100 times a second in all. Its load takes 100 ms, and it is invalidated ten times a second.
func BenchmarkBusyValue(b *testing.B) {
	for _, size := range []int{fleetSize, 40} {
		b.Run(fmt.Sprint(size, " instances"), func(b *testing.B) {
			f := newFleet(b, fleetDistance)
			instances := f.instances(size, "typed", func(context.Context, int) (smallRow, error) {
				time.Sleep(100 * time.Millisecond)
				return smallRow{}, nil
			})
			for b.Loop() {
				times := atRate(800, 10*time.Millisecond, func(i int) time.Duration {
					if i%10 == 0 {
						must(b, f.writer.Invalidate(b.Context(), "row:1"))
					}
					_, took := f.timed(instances[i%size], 1)
					return took
				})
				f.report(times)
				b.ReportMetric(slices.Max(times).Seconds()*1000, "max-ms")
			}
		})
	}
}

func loadAtOnce(context.Context, int) (smallRow, error) {
	return smallRow{Text: strings.Repeat("x", 180)}, nil
}

// BenchmarkDistantHit compares the median hits from memory and from Redis, with one caller and with eight.
func BenchmarkDistantHit(b *testing.B) {
	for _, c := range []struct {
		distance time.Duration
		callers  int
	}{{fleetDistance, 1}, {fleetDistance, 8}, {20 * time.Millisecond, 1}, {20 * time.Millisecond, 8}} {
		distance, callers := c.distance, c.callers
		b.Run(fmt.Sprint(distance, "/", callers), func(b *testing.B) {
			f := newFleet(b, distance)
			median := func(read rowReader) float64 {
				f.timed(read, 1)
				times := make([]time.Duration, callers*int(time.Second/distance))
				var running sync.WaitGroup
				for own := range slices.Chunk(times, len(times)/callers) {
					running.Go(func() {
						for i := range own {
							time.Sleep(rand.N(distance)) // so that the callers do not fall into step
							_, own[i] = f.timed(read, 1)
						}
					})
				}
				running.Wait()
				slices.Sort(times)
				return times[len(times)/2].Seconds()
			}
			for b.Loop() {
				b.ReportMetric(median(f.typed(1<<20, loadAtOnce).Get)/median(f.typed(0, loadAtOnce).Get), "memory/redis")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkBulkUpdate invalidates 4,000 rows that each of 40 instances has read, until each instance has loaded one of them again.
func BenchmarkBulkUpdate(b *testing.B) {
	const size, rows = 40, 4_000
	ids, keys := make([]int, rows), make([]string, rows)
	for id := range rows {
		ids[id], keys[id] = id, fmt.Sprint("row:", id)
	}

	for _, memory := range []int64{0, 64 << 20} {
		b.Run(fmt.Sprint("InMemory(", memory, ")"), func(b *testing.B) {
			f := newFleet(b, 0)
			var instances []*redisquiesce.Typed[int, smallRow]
			for range size {
				instances = append(instances, f.typed(memory, loadAtOnce))
				f.timed(instances[len(instances)-1].Get, 0)
			}
			for b.Loop() {
				for _, instance := range instances {
					for part := range slices.Chunk(ids, redisquiesce.FetchKeysMax) {
						_, err := instance.GetMany(b.Context(), part, nil)
						must(b, err)
					}
				}
				time.Sleep(3 * time.Second) // Redis shrinks the buffers of idle connections
				b.ReportMetric(f.megabytes(), "redis-MB")

				traffic, cpu, began := f.traffic(), f.info("cpu", "used_cpu_sys", "used_cpu_user"), time.Now()
				must(b, f.writer.Invalidate(b.Context(), keys...))
				for id, instance := range instances {
					f.timed(instance.Get, id)
				}
				b.ReportMetric(time.Since(began).Seconds()*1000, "update-ms")
				b.ReportMetric((f.info("cpu", "used_cpu_sys", "used_cpu_user")-cpu)*1000, "redis-cpu-ms")
				b.ReportMetric((f.traffic()-traffic)/rows, "redis-B/row")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
