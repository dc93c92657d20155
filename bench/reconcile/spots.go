package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	noticeMax    = 10 * time.Minute
	statusEvery  = 250 * time.Millisecond
	damagedShare = 20 // one key in so many
)

var errUnnoticed = errors.New("the spot checks have not noticed the damage")

// spots measures the spot checks of one large cache: their cost, and how soon they notice that the keys of a twentieth of
// the rows are gone, all in one place.
func (b *bench) spots(ctx context.Context, w *world) error {
	const name = "large"
	if err := errors.Join(w.fillTable(ctx, b.rows), w.fillCache(ctx, name, mapping.JSON), w.declare(ctx, name, mapping.JSON)); err != nil {
		return err
	}
	if err := b.spotCost(ctx, w, "one", b.rows, name); err != nil {
		return err
	}
	pipe := w.Cache.Pipeline()
	for id := range b.rows / damagedShare {
		pipe.Unlink(ctx, fmt.Sprint(name, ":", b.rows*7/10+id))
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	took, err := w.noticed(ctx, name)
	b.Figures["spot_notice_s_neighbours"] = took.Seconds()
	b.Text("the keys of a twentieth of %d rows are removed in one place\tnoticed after %.1f s", b.rows, took.Seconds())
	return err
}

// spotsOfMany measures the spot checks of many caches of one source: their cost, and how soon the last of them notices damage
// that is spread over its table.
func (b *bench) spotsOfMany(ctx context.Context, w *world) error {
	if err := w.fillTable(ctx, b.cacheRows); err != nil {
		return err
	}
	var names []string
	for i := range b.caches {
		names = append(names, fmt.Sprint("c", i))
		if err := errors.Join(w.fillCache(ctx, names[i], mapping.JSON), w.declare(ctx, names[i], mapping.JSON)); err != nil {
			return err
		}
	}
	if err := b.spotCost(ctx, w, "many", b.cacheRows, names...); err != nil {
		return err
	}
	pipe, draw := w.Cache.Pipeline(), rand.New(rand.NewPCG(1, 2))
	for i, name := range names { // a third each gets changed, removed and added keys
		for _, id := range draw.Perm(b.cacheRows)[:b.cacheRows/damagedShare] {
			switch key := fmt.Sprint(name, ":", 1+id); i % 3 {
			case 0:
				pipe.Set(ctx, key, "{}", 0)
			case 1:
				pipe.Unlink(ctx, key)
			default:
				pipe.Set(ctx, fmt.Sprint(name, ":", 1+b.cacheRows+id), "{}", 0)
			}
		}
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	times, err := w.noticedEach(ctx, names)
	if err != nil {
		return err
	}
	inTime, _ := slices.BinarySearch(times, time.Minute)
	b.Figures["spot_notice_s_many_max"], b.Figures["spot_notice_share_in_60s"] = times[len(times)-1].Seconds(), float64(inTime)/float64(len(times))
	b.Text("a twentieth of the keys of %d caches is damaged\t%d noticed within a minute; median %.1f s, the last after %.1f s",
		len(names), inTime, times[len(times)/2].Seconds(), times[len(times)-1].Seconds())
	return nil
}

// spotCost measures the processors' use before and after the caches get spot checks, which their first reconciliation brings.
func (b *bench) spotCost(ctx context.Context, w *world, of string, rows int, names ...string) error {
	without, err := w.shares(ctx, b.watch)
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, err := w.cleanReconciliation(ctx, name, rows); err != nil {
			return err
		}
	}
	if err := load.Wait(ctx, b.watch/2); err != nil { // a large table is divided first
		return err
	}
	with, err := w.shares(ctx, b.watch)
	if err != nil {
		return err
	}
	for i, process := range []string{"node", "mysql", "redis"} {
		b.Figures["spot_cpu_percent_"+process+"_"+of] = with[i] - without[i]
	}
	b.Text("spot checks of %d caches of %d rows\tpercent of a core without and with them: leader %.1f and %.1f, MySQL %.1f and %.1f, Redis %.1f and %.1f",
		len(names), rows, without[0], with[0], without[1], with[1], without[2], with[2])
	return nil
}

// shares returns the percentages of a core that the leader, MySQL and Redis use during a time.
func (w *world) shares(ctx context.Context, length time.Duration) (percent [3]float64, err error) {
	before, errBefore := w.usage()
	errWait := load.Wait(ctx, length)
	after, errAfter := w.usage()
	for i, used := range []time.Duration{after.leader - before.leader, after.mysql - before.mysql, after.redis - before.redis} {
		percent[i] = 100 * used.Seconds() / length.Seconds()
	}
	return percent, errors.Join(errBefore, errWait, errAfter)
}

func (w *world) noticed(ctx context.Context, name string) (time.Duration, error) {
	times, err := w.noticedEach(ctx, []string{name})
	if err != nil {
		return 0, err
	}
	return times[0], nil
}

// noticedEach returns after how long the caches were seen to differ, in ascending order.
func (w *world) noticedEach(ctx context.Context, names []string) (times []time.Duration, err error) {
	seen := map[string]bool{}
	for began := time.Now(); len(times) < len(names); {
		var all api.Caches
		if err := errors.Join(load.Wait(ctx, statusEvery), w.client.Call(ctx, http.MethodGet, "/v1/caches", nil, &all)); err != nil {
			return nil, err
		}
		for _, cache := range all.Caches {
			if cache.Reason == api.CacheKeysDiffer && !seen[cache.Name] {
				seen[cache.Name], times = true, append(times, time.Since(began))
			}
		}
		if time.Since(began) > noticeMax {
			return nil, fmt.Errorf("%w of %d caches", errUnnoticed, len(names)-len(times))
		}
	}
	return times, nil
}

// spotsUnderWrites counts the false alarms of spot checks under writes. Then it spoils one key, and compares the time until
// that is found with the time that the status promises.
func (b *bench) spotsUnderWrites(ctx context.Context, w *world) error {
	const name = "hot"
	if err := errors.Join(w.fillTable(ctx, b.hot), w.fillCache(ctx, name, mapping.JSON), w.declare(ctx, name, mapping.JSON)); err != nil {
		return err
	}
	if _, err := w.cleanReconciliation(ctx, name, b.hot); err != nil {
		return err
	}
	written, stop := b.write(ctx, w, name)
	defer stop()
	if err := load.Wait(ctx, b.writeFor); err != nil {
		return err
	}
	rate := float64(written.Load()) / b.writeFor.Seconds()
	if err := errors.Join(stop(), w.drained(ctx)); err != nil {
		return err
	}
	cache, err := w.client.CacheStatus(ctx, name)
	if err != nil {
		return err
	}
	checks := cache.SpotChecks
	b.Figures["spot_false_alarms"], b.Figures["spot_writes_per_s"] = float64(checks.Different), rate
	b.Text("spot checks under %.0f writes/s for %v\t%d false alarms in %d rows", rate, b.writeFor, checks.Different, checks.Rows)
	if err := w.Cache.Unlink(ctx, fmt.Sprint(name, ":", 1+rand.IntN(b.hot))).Err(); err != nil {
		return err
	}
	took, err := w.noticed(ctx, name)
	promised := time.Duration(checks.AllRowsEveryMs) * time.Millisecond
	b.Figures["spot_one_key_ratio_promised"] = took.Seconds() / promised.Seconds()
	b.Text("one key of %d is removed\tfound after %.0f s; the status said within %.0f s", b.hot, took.Seconds(), promised.Seconds())
	return err
}
