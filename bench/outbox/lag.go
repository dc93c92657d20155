package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	visibleMax = 20 * time.Second // after the last commit
	warmWrites = 200
)

var errInvisible = errors.New("commits did not become visible in the cache")

// way is one way from a commit to the cache.
type way struct {
	name   string
	table  string
	nudged bool
	// change inserts the row, and makes its event known. It returns the time at which COMMIT returned.
	change func(ctx context.Context, t *wayRun, id int) (committed time.Time, err error)
}

var ways = []way{
	{name: "direct", table: "lag1", change: afterCommit},
	{name: "prepared", table: "lag2", change: prepared},
	{name: "outbox", table: "lag3", change: outboxRow},
	{name: "outbox_nudge", table: "lag3n", nudged: true, change: outboxRow},
	{name: "trigger", table: "lag4", change: triggered},
	{name: "trigger_nudge", table: "lag4n", nudged: true, change: triggered},
}

func isTriggered(t way) bool { return strings.HasPrefix(t.name, "trigger") }

// lags measures each way for some time at the same rate of writes.
func (b *bench) lags(ctx context.Context, w *world) error {
	if err := w.Cache.ConfigSet(ctx, "notify-keyspace-events", "K$").Err(); err != nil {
		return err
	}
	defer func() { _ = w.Cache.ConfigSet(context.WithoutCancel(ctx), "notify-keyspace-events", "").Err() }()
	b.Text("lag from COMMIT to the cache, %d writes/s, median of %d windows\tp50 ms\tp99 ms\twrites/s", b.rate, b.windows)
	for _, t := range ways {
		if err := w.declareWay(ctx, t); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		windows, err := b.lagOf(ctx, w, t, b.windows)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		p50 := load.Median(load.Of(windows, func(s load.Sample) float64 { return load.Ms(s.P50) }))
		p99 := load.NewSpread(load.Of(windows, func(s load.Sample) float64 { return load.Ms(s.P99) }))
		b.Figures["lag_p50_ms_"+t.name], b.Figures["lag_p99_ms_"+t.name], b.Figures["lag_p99_ms_worst_"+t.name] = p50, p99.Median, p99.High
		b.Figures["lag_rate_"+t.name] = windows[0].Rate
		b.Text("%s\t%.1f\t%.2f [%.2f..%.2f]\t%.0f", t.name, p50, p99.Median, p99.Low, p99.High, windows[0].Rate)
	}
	return nil
}

func waySpec(t way) mapping.Spec {
	return mapping.Spec{Source: sourceName, Target: targetName, Table: t.table, PrimaryKey: []string{"id"}, Mode: mapping.WriteThrough, Encoding: mapping.JSON,
		Key: t.table + ":{id}", Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "name"}, {Name: "n"}}}
}

func (w *world) declareWay(ctx context.Context, t way) error {
	if err := errors.Join(w.Exec(ctx, "DROP TABLE IF EXISTS "+t.table),
		w.Exec(ctx, "CREATE TABLE "+t.table+" (id BIGINT NOT NULL PRIMARY KEY, name VARCHAR(64) NOT NULL, n INT NOT NULL) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4")); err != nil {
		return err
	}
	if err := w.declare(ctx, t.table, waySpec(t)); err != nil {
		return err
	}
	if !isTriggered(t) {
		return nil
	}
	schema, err := mysql.OpenSchema(mysql.Config{Name: sourceName, DSN: w.MySQLDSN})
	if err != nil {
		return err
	}
	defer func() { _ = schema.Close() }()
	plan, err := schema.PlanTriggers(ctx, mysql.TriggerSpec{Mapping: t.table, Table: t.table, PrimaryKey: []string{"id"}, Columns: []string{"name", "n"}})
	if err != nil {
		return err
	}
	made, err := schema.ApplyTriggers(ctx, plan)
	if err == nil && len(made) == 0 {
		err = errNotAgain
	}
	return err
}

// wayRun is one measurement. Row k is written at the time of the k-th slot, whatever becomes of the others.
type wayRun struct {
	way
	w         *world
	nudges    *nudger
	committed []time.Time
	visible   []atomic.Int64 // nanoseconds since began
	seen      atomic.Int64
	began     time.Time
}

// lagOf returns the lags of some windows that follow each other without a pause.
func (b *bench) lagOf(ctx context.Context, w *world, t way, windows int) (samples []load.Sample, err error) {
	warm, window := min(warmWrites, b.rate), max(1, int(b.lag.Seconds()*float64(b.rate)))
	n := windows*window + warm
	r := &wayRun{way: t, w: w, committed: make([]time.Time, n), visible: make([]atomic.Int64, n), began: time.Now()}
	r.nudges = newNudger(w)
	defer r.nudges.Close()
	stopWatch, err := r.watch(ctx)
	if err != nil {
		return nil, err
	}
	defer stopWatch()
	stop := w.q.Profiles(b.Profiles, "lag-"+t.name)
	began := time.Now()
	err = load.Paced(ctx, n, b.rate, func(ctx context.Context, k int) (err error) {
		r.committed[k], err = r.change(ctx, r, k+1)
		if err == nil && r.nudged {
			r.nudges.nudge()
		}
		return err
	})
	took := time.Since(began)
	stop()
	if err != nil {
		return nil, err
	}
	if err := r.allVisible(ctx); err != nil {
		return nil, err
	}
	var lags []time.Duration
	for k := warm; k < n; k++ {
		// A relay may see a commit before who committed hears of it.
		lags = append(lags, max(0, time.Duration(r.visible[k].Load())-r.committed[k].Sub(r.began)))
	}
	for part := range slices.Chunk(lags, window) {
		s := load.NewSample(part, 0)
		s.Rate = float64(n) / took.Seconds()
		samples = append(samples, s)
	}
	return samples, nil
}

// watch records when each key is set, from the server's notifications.
func (r *wayRun) watch(ctx context.Context) (stop func(), err error) {
	const space = "__keyspace@0__:"
	client := redis.NewClient(&redis.Options{Addr: r.w.RedisAddr, ReadTimeout: -1})
	sub := client.PSubscribe(ctx, space+r.table+":*")
	if _, err := sub.Receive(ctx); err != nil {
		return nil, errors.Join(err, sub.Close(), client.Close())
	}
	var group sync.WaitGroup
	group.Go(func() {
		for {
			message, err := sub.ReceiveMessage(ctx)
			if err != nil {
				return // closed
			}
			now := time.Since(r.began)
			id, err := strconv.Atoi(strings.TrimPrefix(message.Channel, space+r.table+":"))
			if err == nil && id >= 1 && id <= len(r.visible) && r.visible[id-1].CompareAndSwap(0, int64(now)) {
				r.seen.Add(1)
			}
		}
	})
	return func() {
		_ = errors.Join(sub.Close(), client.Close())
		group.Wait()
	}, nil
}

func (r *wayRun) allVisible(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, visibleMax)
	defer cancel()
	for int(r.seen.Load()) < len(r.visible) {
		if err := load.Wait(ctx, pollEvery); err != nil {
			return fmt.Errorf("%w: %d of %d: %w", errInvisible, r.seen.Load(), len(r.visible), err)
		}
	}
	return nil
}

func (r *wayRun) insert(ctx context.Context, by client.Execer, id int) error {
	_, err := by.ExecContext(ctx, "INSERT INTO "+r.table+" (id, name, n) VALUES (?, 'a name of usual length', 7)", id)
	return err
}

func (r *wayRun) inTx(ctx context.Context, work func(tx *sql.Tx) error) (committed time.Time, err error) {
	tx, err := r.w.DB.BeginTx(ctx, nil)
	if err != nil {
		return committed, err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	if err := work(tx); err != nil {
		return committed, err
	}
	err = tx.Commit()
	return time.Now(), err
}

func afterCommit(ctx context.Context, r *wayRun, id int) (time.Time, error) {
	committed, err := r.inTx(ctx, func(tx *sql.Tx) error { return r.insert(ctx, tx, id) })
	if err == nil {
		_, err = r.w.client.Enqueue(ctx, r.table, id)
	}
	return committed, err
}

func prepared(ctx context.Context, r *wayRun, id int) (committed time.Time, err error) {
	p, err := r.w.client.Prepare(ctx, []client.Change{{Mapping: r.table, PK: id}})
	if err != nil {
		return committed, err
	}
	committed, err = r.inTx(ctx, func(tx *sql.Tx) error {
		if err := p.Fence(ctx, tx); err != nil {
			return err
		}
		return r.insert(ctx, tx, id)
	})
	if err == nil {
		_, err = p.Submit(ctx)
	}
	return committed, err
}

func outboxRow(ctx context.Context, r *wayRun, id int) (time.Time, error) {
	return r.inTx(ctx, func(tx *sql.Tx) error {
		if err := r.insert(ctx, tx, id); err != nil {
			return err
		}
		_, err := r.w.client.EnqueueTx(ctx, tx, sourceName, client.Change{Mapping: r.table, PK: id})
		return err
	})
}

func triggered(ctx context.Context, r *wayRun, id int) (time.Time, error) {
	return r.inTx(ctx, func(tx *sql.Tx) error { return r.insert(ctx, tx, id) })
}

// nudger notifies the relay of commits as the client library does: one call is under way, and one more covers all
// commits that follow meanwhile.
type nudger struct {
	w     *world
	wake  chan struct{}
	group sync.WaitGroup
	end   context.CancelFunc
}

func newNudger(w *world) *nudger {
	ctx, end := context.WithCancel(context.Background())
	n := &nudger{w: w, wake: make(chan struct{}, 1), end: end}
	n.group.Go(func() {
		for {
			select {
			case <-n.wake:
				_ = w.client.Call(ctx, http.MethodPost, "/v1/outbox/nudge", api.Nudge{Source: sourceName}, nil) // the relay looks by itself
			case <-ctx.Done():
				return
			}
		}
	})
	return n
}

func (n *nudger) nudge() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// Close ends the goroutine.
func (n *nudger) Close() {
	n.end()
	n.group.Wait()
}
