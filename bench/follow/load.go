package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/system"
)

const (
	rowsPerUpdate = 1_000
	keysPerRead   = 1_000
	pollEvery     = 10 * time.Millisecond
	arrivalMax    = 30 * time.Second
)

// steadyResult describes single updates at a fixed rate.
type steadyResult struct {
	write, lag            load.Sample
	cores                 float64 // of the follower
	mysqlCores            float64
	redisCores            float64
	otherCommitsPerSecond float64 // in MySQL, beyond those of the application
}

// bulkResult describes an update of all rows. The processor times are in microseconds for each row.
type bulkResult struct {
	rate                    float64
	ownUs, mysqlUs, redisUs float64
	redisMB                 float64
}

// watch measures the processor time of some processes from its start.
type watch struct {
	pids   []int
	before time.Duration
	err    error
}

func startWatch(pids ...int) watch {
	before, err := system.CPU(pids...)
	return watch{pids: pids, before: before, err: err}
}

func (w watch) used() (time.Duration, error) {
	now, err := system.CPU(w.pids...)
	return now - w.before, errors.Join(w.err, err)
}

// watchAll returns a function that returns the processor seconds of the follower, MySQL and Redis since this call.
func (b *bench) watchAll(f follower) func() (own, mysql, redis float64, err error) {
	mysqlPID, redisPID := b.servers.PIDs()
	watches := [...]watch{startWatch(f.pids...), startWatch(mysqlPID), startWatch(redisPID)}
	return func() (own, mysql, redis float64, err error) {
		var seconds [len(watches)]float64
		for i, w := range watches {
			used, failure := w.used()
			seconds[i], err = used.Seconds(), errors.Join(err, failure)
		}
		return seconds[0], seconds[1], seconds[2], err
	}
}

// steady updates one row after another on a schedule. It times each write, and its way from COMMIT to Redis.
func (b *bench) steady(ctx context.Context, f follower) (r steadyResult, err error) {
	n := b.writes()
	arrivals, err := b.listen(ctx, n)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, arrivals.close(ctx)) }()
	commitsBefore, err := b.loggedCommits(ctx)
	if err != nil {
		return r, err
	}
	committed, took := make([]time.Time, n), make([]time.Duration, n)
	stop := f.profile(partSteady)
	used, began := b.watchAll(f), time.Now()
	err = load.Paced(ctx, n, b.rate, func(ctx context.Context, k int) error {
		sent := time.Now()
		err := b.servers.Exec(ctx, "UPDATE "+b.tableOf(k+1)+" SET total = total + 1 WHERE id = "+strconv.Itoa(k+1))
		committed[k] = time.Now()
		took[k] = committed[k].Sub(sent)
		return err
	})
	seconds := time.Since(began).Seconds()
	own, mysql, redis, unmeasured := used()
	stop()
	commits, uncounted := b.loggedCommits(ctx)
	r = steadyResult{write: load.NewSample(took, 0), cores: own / seconds, mysqlCores: mysql / seconds, redisCores: redis / seconds,
		otherCommitsPerSecond: float64(commits-commitsBefore-n) / seconds}
	if err = errors.Join(err, unmeasured, uncounted); err != nil || len(f.pids) == 0 {
		return r, err
	}
	r.lag, err = arrivals.since(ctx, committed)
	return r, err
}

// loggedCommits returns the number of transactions that MySQL has written to its binary log.
func (b *bench) loggedCommits(ctx context.Context) (n int, err error) {
	var name string
	err = b.servers.DB.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Binlog_cache_use'").Scan(&name, &n)
	return n, err
}

// arrivals notes when Redis announces the first write to the key of each row.
type arrivals struct {
	at    []atomic.Pointer[time.Time]
	close func(context.Context) error
}

func (b *bench) listen(ctx context.Context, rows int) (*arrivals, error) {
	const setting = "notify-keyspace-events"
	cache := b.servers.Cache
	if err := cache.ConfigSet(ctx, setting, "E$").Err(); err != nil {
		return nil, err
	}
	events := cache.Subscribe(ctx, "__keyevent@0__:set")
	if _, err := events.Receive(ctx); err != nil {
		return nil, errors.Join(err, events.Close())
	}
	a := &arrivals{at: make([]atomic.Pointer[time.Time], rows)}
	var listener sync.WaitGroup
	listener.Go(func() {
		for {
			message, err := events.ReceiveMessage(ctx)
			if err != nil {
				return
			}
			if id, err := strconv.Atoi(strings.TrimPrefix(message.Payload, orders.KeyPrefix)); err == nil && id >= 1 && id <= rows {
				a.at[id-1].CompareAndSwap(nil, new(time.Now()))
			}
		}
	})
	a.close = func(ctx context.Context) error {
		defer listener.Wait()
		return errors.Join(events.Close(), cache.ConfigSet(ctx, setting, "").Err())
	}
	return a, nil
}

// since waits for all keys, and returns how long after its commit each was written.
func (a *arrivals) since(ctx context.Context, committed []time.Time) (load.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, arrivalMax)
	defer cancel()
	lags := make([]time.Duration, len(committed))
	for k := range committed {
		for a.at[k].Load() == nil {
			if err := load.Wait(ctx, pollEvery); err != nil {
				return load.Sample{}, fmt.Errorf("%s was not written: %w", orders.Key(k+1), err)
			}
		}
		lags[k] = a.at[k].Load().Sub(committed[k])
	}
	return load.NewSample(lags, 0), nil
}

// newStatus returns a text that no row has had. All have the same length.
func newStatus() string { return "s" + strconv.FormatInt(time.Now().UnixNano(), 10) }

// bulk changes every row, and measures the time until every key has the new value.
func (b *bench) bulk(ctx context.Context, f follower) (r bulkResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	status := newStatus()
	stop := f.profile(partBulk)
	defer stop()
	used, began := b.watchAll(f), time.Now()
	if err := b.updateAll(ctx, status); err != nil {
		return r, err
	}
	// Reading all keys would cost Redis as much as writing them, so the clock stops when a sample has arrived.
	if err := b.awaitSample(ctx, status); err != nil {
		return r, err
	}
	took := time.Since(began)
	own, mysql, redis, err := used()
	if err != nil {
		return r, err
	}
	for id := 1; ; {
		if id, err = b.firstWithout(ctx, id, status); err != nil {
			return r, err
		}
		if id == 0 {
			break
		}
		took = time.Since(began) // a key outside the sample is late
		if err := load.Wait(ctx, pollEvery); err != nil {
			return r, fmt.Errorf("%s does not get its new value: %w", orders.Key(id), err)
		}
	}
	memory, err := b.servers.Cache.InfoMap(ctx, "memory").Result()
	if err != nil {
		return r, err
	}
	bytes, err := strconv.ParseFloat(memory["Memory"]["used_memory"], 64)
	perRow := 1e6 / float64(b.rows)
	return bulkResult{rate: float64(b.rows) / took.Seconds(), ownUs: own * perRow, mysqlUs: mysql * perRow, redisUs: redis * perRow,
		redisMB: bytes / 1e6}, err
}

// awaitSample waits until about every thousandth key contains a text.
func (b *bench) awaitSample(ctx context.Context, text string) error {
	const step = 997
	for id := b.rows; id > 0; id -= step {
		for !strings.Contains(b.servers.Cache.Get(ctx, orders.Key(id)).Val(), text) {
			if err := load.Wait(ctx, pollEvery); err != nil {
				return fmt.Errorf("%s does not get its new value: %w", orders.Key(id), err)
			}
		}
	}
	return nil
}

// firstWithout returns the first row from an id on whose key does not contain a text, or 0 if there is none.
func (b *bench) firstWithout(ctx context.Context, from int, text string) (int, error) {
	for first := from; first <= b.rows; first += keysPerRead {
		var keys []string
		for id := first; id <= min(first+keysPerRead-1, b.rows); id++ {
			keys = append(keys, orders.Key(id))
		}
		values, err := b.servers.Cache.MGet(ctx, keys...).Result()
		if err != nil {
			return 0, err
		}
		for i, value := range values {
			if cached, _ := value.(string); !strings.Contains(cached, text) {
				return first + i, nil
			}
		}
	}
	return 0, nil
}
