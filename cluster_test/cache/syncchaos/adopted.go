package syncchaos

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Readers fill the adopted cache themselves. The readers with leases share one row, which changes all the time. Each slow reader
// has a row of its own, which changes once. It stores the old value seconds later, without a lease. Quiesce cannot read the values,
// so no spot check finds that key: only a repeat or a repair removes it.
//
// Drafts, carts and counters that exist only in Redis lie among those keys. After a gap, a repair asks whether it may delete them.

const (
	adopted       = "adopted" // the table and its cache
	adoptedPrefix = adopted + ":"
	opaqueFormat  = "\x00\x01opaque %d"

	repeatAfter = 4900 * time.Millisecond // below 5 s, so package tempo leaves it as it is in every tier
	storeWithin = repeatAfter - 200*time.Millisecond
	slowMin     = time.Second
	slowMax     = 4 * time.Second
	slowEvery   = 200 * time.Millisecond // a new slow reader begins
	settlePoll  = 250 * time.Millisecond

	leasedRow     = 0
	leasedReaders = 2
	leasedPaceMax = 300 * time.Millisecond
	leasedLoadMax = 200 * time.Millisecond // so that the other reader often changes the row during a load
)

// adoption runs the readers of the adopted cache, and records what they see. They skip whatever fails, because servers are often down.
type adoption struct {
	cluster *client.Client
	db      *sql.DB
	redis   *redis.Client // without retries, so no SET arrives after its answer

	stopReading, stopChecking func() // each joins its goroutines

	planted   *bystanders.Keys
	operator  *harness.Caller
	questions atomic.Int64 // that the operator has answered

	mu      sync.Mutex
	fills   []lateFill
	fetches []observation          // after true barriers
	settled map[string]observation // of the late fills, by key
}

// lateFill is an old value that a slow reader has stored in time, so the promise covers it.
type lateFill struct {
	key             string
	changed, stored time.Time // when MySQL and Redis answered
}

// observation is a look at a key that must not have an old value, unless Redis has lost data within the period.
type observation struct {
	period
	key string
	old bool
}

func adoptedKey(id int) string { return adoptedPrefix + strconv.Itoa(id) }

// declareAdopted creates the table, and adopts its keys.
func (w *world) declareAdopted() {
	w.t.Helper()
	w.exec("CREATE TABLE adopted (id INT PRIMARY KEY, n BIGINT NOT NULL)", fmt.Sprintf("INSERT INTO adopted VALUES (%d, 0)", leasedRow))
	spec, err := json.Marshal(map[string]any{"source": writer.Source, "target": "cache", "table": adopted, "primary_key": []string{"id"},
		"way": "binlog", "mode": "invalidate", "key": adoptedPrefix + "{id}", "repeat_after_ms": repeatAfter.Milliseconds()})
	if err != nil {
		w.t.Fatal(err)
	}
	w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/caches/" + adopted, Body: api.CacheRequest{Adopt: true, Spec: spec}}, nil)
}

// startAdoption starts the readers of the adopted cache, and the checks of their late fills.
func (w *world) startAdoption() *adoption {
	w.t.Helper()
	cluster, err := client.New(w.c.Config())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(cluster.Close)
	a := &adoption{cluster: cluster, db: services.Open(w.t, w.mysql.MySQLDSN), settled: map[string]observation{}}
	a.db.SetMaxOpenConns(poolMax)
	a.redis = redis.NewClient(&redis.Options{Addr: w.redis.Addr, DisableIdentity: true, Protocol: 2, DialerRetries: 1, MaxRetries: -1})
	w.t.Cleanup(func() { _ = a.redis.Close() }) // the server ends as well

	a.planted, a.operator = &bystanders.Keys{Client: services.GoRedis(w.redis)}, w.c.Caller()
	template := bystanders.Template{Text: adoptedPrefix + "{id}", Numeric: true, Row: fmt.Sprintf(opaqueFormat, 0)}
	if err := a.planted.Plant(w.t.Context(), template); err != nil {
		w.t.Fatal(err)
	}

	readers := []func(context.Context){a.keepReadingSlowly}
	for range leasedReaders {
		cache, err := redisquiesce.NewCache(a.redis, redisquiesce.CacheLog(slog.New(slog.DiscardHandler)))
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(cache.Close)
		readers = append(readers, func(ctx context.Context) { a.keepFetching(ctx, cache) })
	}
	a.stopReading = w.background(readers...)
	a.stopChecking = w.background(a.keepChecking, a.keepAnswering)
	return a
}

func (a *adoption) keepFetching(ctx context.Context, cache *redisquiesce.Cache) {
	for pause.For(ctx, rand.N(leasedPaceMax)) == nil {
		if seen, err := a.fetchAfterBarrier(ctx, cache); err == nil {
			a.mu.Lock()
			a.fetches = append(a.fetches, seen)
			a.mu.Unlock()
		}
	}
}

// fetchAfterBarrier changes the shared row, and reads it through the cache if a barrier says true.
func (a *adoption) fetchAfterBarrier(ctx context.Context, cache *redisquiesce.Cache) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, queryWithin)
	defer cancel()
	began := time.Now()
	if err := a.changeRow(ctx, leasedRow); err != nil {
		return observation{}, err
	}
	committed, err := a.readRow(ctx, leasedRow)
	if err != nil {
		return observation{}, err
	}
	if err := a.cluster.Barrier(ctx, adopted); err != nil {
		return observation{}, err
	}
	key := adoptedKey(leasedRow)
	value, err := cache.Fetch(ctx, key, time.Hour, a.loadShared)
	if err != nil {
		return observation{}, err
	}
	var cached int64
	_, _ = fmt.Sscanf(string(value), opaqueFormat, &cached) // a value of another form counts as old
	return observation{period: period{began, time.Now()}, key: key, old: cached < committed}, nil
}

func (a *adoption) loadShared(ctx context.Context) ([]byte, error) {
	n, err := a.readRow(ctx, leasedRow)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, opaqueFormat, n), pause.For(ctx, rand.N(leasedLoadMax))
}

func (a *adoption) keepReadingSlowly(ctx context.Context) {
	var readers sync.WaitGroup
	defer readers.Wait()
	for id := leasedRow + 1; pause.For(ctx, slowEvery) == nil; id++ {
		readers.Go(func() {
			if fill, err := a.readSlowly(ctx, id); err == nil {
				a.mu.Lock()
				a.fills = append(a.fills, fill)
				a.mu.Unlock()
			}
		})
	}
}

// readSlowly reads a new row, changes it, and stores the old value later. It returns an error unless Redis has confirmed that in time.
func (a *adoption) readSlowly(ctx context.Context, id int) (lateFill, error) {
	deadline := time.Now().Add(storeWithin)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if _, err := a.db.ExecContext(ctx, fmt.Sprintf("INSERT INTO adopted VALUES (%d, 0)", id)); err != nil {
		return lateFill{}, err
	}
	old, err := a.readRow(ctx, id)
	if err != nil {
		return lateFill{}, err
	}
	if err := a.changeRow(ctx, id); err != nil {
		return lateFill{}, err
	}
	fill := lateFill{key: adoptedKey(id), changed: time.Now()}
	if err := pause.For(ctx, slowMin+rand.N(slowMax-slowMin)); err != nil {
		return lateFill{}, err
	}
	err = a.redis.Set(ctx, fill.key, fmt.Sprintf(opaqueFormat, old), 0).Err()
	fill.stored = time.Now()
	if fill.stored.After(deadline) { // the client waits for a paused Redis beyond the deadline
		return lateFill{}, context.DeadlineExceeded
	}
	return fill, err
}

func (a *adoption) keepChecking(ctx context.Context) {
	for pause.For(ctx, settlePoll) == nil {
		a.checkSettled(ctx)
	}
}

func (a *adoption) keepAnswering(ctx context.Context) {
	for pause.For(ctx, settlePoll) == nil {
		a.answerQuestion(ctx)
	}
}

// answerQuestion sends the request of quiesce reconciliation keep, if a repair of the cache awaits approval. No row is ever deleted, so
// each key without a row is a planted one. The answer holds only for this repair, so nothing protects those keys from the next one.
func (a *adoption) answerQuestion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, repeatAfter)
	defer cancel()
	status, err := a.cluster.CacheStatus(ctx, adopted)
	if err != nil || status.Reason != api.CacheAwaitsApproval {
		return
	}

	path := "/v1/reconciliations/" + bystanders.IDIn(status.Next) + "/approve"
	response, err := a.operator.Do(ctx, harness.Request{Method: http.MethodPost, Path: path, Body: api.ApproveReconciliation{Keep: true}})
	if err == nil && response.Into(nil) == nil {
		a.questions.Add(1)
	}
}

// checkSettled looks at the keys of the late fills whose changes SETTLED AS OF has newly passed.
func (a *adoption) checkSettled(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, repeatAfter)
	defer cancel()
	asked := time.Now()
	status, err := a.cluster.CacheStatus(ctx, adopted)
	if err != nil || status.SettledAgeMs == nil {
		return
	}
	settledAsOf := asked.Add(-time.Duration(*status.SettledAgeMs+1) * time.Millisecond) // never later than the leader's time
	for _, fill := range a.unchecked() {
		if !fill.changed.Before(settledAsOf) {
			continue
		}
		found, err := a.redis.Exists(ctx, fill.key).Result()
		if err != nil {
			return
		}
		a.mu.Lock()
		a.settled[fill.key] = observation{period: period{fill.stored, time.Now()}, key: fill.key, old: found > 0}
		a.mu.Unlock()
	}
}

// unchecked returns the late fills that still wait for SETTLED AS OF.
func (a *adoption) unchecked() (fills []lateFill) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, fill := range a.fills {
		if _, checked := a.settled[fill.key]; !checked {
			fills = append(fills, fill)
		}
	}
	return fills
}

// outcome returns what the check of a late fill has found, if it has happened.
func (a *adoption) outcome(fill lateFill) (seen observation, checked bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	seen, checked = a.settled[fill.key]
	return seen, checked
}

func (a *adoption) readRow(ctx context.Context, id int) (n int64, err error) {
	err = a.db.QueryRowContext(ctx, "SELECT n FROM adopted WHERE id = "+strconv.Itoa(id)).Scan(&n)
	return n, err
}

func (a *adoption) changeRow(ctx context.Context, id int) error {
	_, err := a.db.ExecContext(ctx, "UPDATE adopted SET n = n + 1 WHERE id = "+strconv.Itoa(id))
	return err
}
