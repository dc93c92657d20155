package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
)

const (
	rowsPerUpdate = 1_000
	keysPerRead   = 1_000
	pollEvery     = 10 * time.Millisecond
	followMax     = 5 * time.Minute // until a cache has followed a load

	loggedCommits = "Binlog_cache_use" // the number of transactions that MySQL has written to its binary log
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

// steady updates one row after another on a schedule. It times each write, and its way from COMMIT to Redis.
func (b *bench) steady(ctx context.Context, f follower) (r steadyResult, err error) {
	n := b.writes()
	arrivals, err := b.servers.Listen(ctx, orders.KeyPrefix, 1, n)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, arrivals.Close(ctx)) }()
	commitsBefore, err := b.servers.Status(ctx, loggedCommits)
	if err != nil {
		return r, err
	}
	committed, took := make([]time.Time, n), make([]time.Duration, n)
	stop := f.profile(partSteady)
	used, began := b.servers.Watch(f.pids...), time.Now()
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
	commits, uncounted := b.servers.Status(ctx, loggedCommits)
	r = steadyResult{write: load.NewSample(took, 0), cores: own / seconds, mysqlCores: mysql / seconds, redisCores: redis / seconds,
		otherCommitsPerSecond: float64(commits-commitsBefore-n) / seconds}
	if err = errors.Join(err, unmeasured, uncounted); err != nil || len(f.pids) == 0 {
		return r, err
	}
	r.lag, err = arrivals.Since(ctx, committed)
	return r, err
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
	used, began := b.servers.Watch(f.pids...), time.Now()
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
		values, err := b.readKeys(ctx, first)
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

// readKeys returns the cached values of up to keysPerRead rows from an id on.
func (b *bench) readKeys(ctx context.Context, first int) ([]any, error) {
	var keys []string
	for id := first; id <= min(first+keysPerRead-1, b.rows); id++ {
		keys = append(keys, orders.Key(id))
	}
	return b.servers.Cache.MGet(ctx, keys...).Result()
}
