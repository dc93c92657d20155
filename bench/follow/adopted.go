package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	probeEvery = 500 * time.Millisecond
	retryEvery = 100 * time.Millisecond // of a barrier that has not said true
	changeMax  = 20 * time.Minute       // of a whole turn, also with ten times the rows

	tenfold = "_tenfold" // follows the kind of cache in the names of figures and profiles
)

// changeResult describes an update of all rows, until the nodes have no work left from it.
type changeResult struct {
	took          time.Duration // until a barrier was true
	cpuSeconds    float64       // of all nodes
	before, after memory
	wrongKeys     int       // when the barrier was true
	probesMs      []float64 // single updates with their barriers, during the repeats of an adopted cache
}

// kinds has the same change for both kinds of cache.
type kinds struct{ written, adopted changeResult }

// measureAdopted compares an adopted cache with a written one.
func (b *bench) measureAdopted(t harness.T) kinds {
	// The first update makes the rows longer and splits pages, which would slow only the first turn.
	if err := b.updateAll(t.Context(), newStatus()); err != nil {
		t.Fatal(err)
	}
	return b.compareKinds(t, "")
}

// measureAdoptedGrowth repeats the comparison after the table has grown tenfold.
func (b *bench) measureAdoptedGrowth(t harness.T, small kinds) {
	large := b.compareKinds(t, tenfold)
	written := large.written.took.Seconds() / small.written.took.Seconds()
	adopted := large.adopted.took.Seconds() / small.adopted.took.Seconds()
	b.Figures["written_tenfold_growth"] = written
	b.Figures["adopted_tenfold_growth"] = adopted
	b.Text("growth of the time\t%.2f\t%.2f", written, adopted)
}

// compareKinds gives each kind of cache a turn on new nodes, and reports both. size is empty or tenfold.
func (b *bench) compareKinds(t harness.T, size string) kinds {
	take := func(name string, change func(context.Context, cluster, string) (changeResult, error)) changeResult {
		return b.take(t, name, func(t harness.T) (result turn, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), changeMax)
			defer cancel()
			result.change, err = change(ctx, b.startCluster(t), name)
			return result, err
		}).change
	}
	var k kinds
	k.written = take("written"+size, b.changeWritten)
	k.adopted = take("adopted"+size, b.changeAdopted)
	b.summarizeKinds(k, size)
	if k.written.wrongKeys+k.adopted.wrongKeys > 0 {
		t.Errorf("after a true barrier, %d written keys were wrong, and %d adopted keys were left", k.written.wrongKeys, k.adopted.wrongKeys)
	}
	return k
}

func (b *bench) changeWritten(ctx context.Context, c cluster, name string) (changeResult, error) {
	if err := orders.AddCache(ctx, c.client, orders.Spec()); err != nil {
		return changeResult{}, err
	}
	status := newStatus()
	r, err := b.measureChange(ctx, c, name, func(r *changeResult) (err error) {
		r.took, _, err = b.changeAll(ctx, c, status)
		return err
	})
	if err != nil {
		return r, err
	}
	r.wrongKeys, err = b.countWithout(ctx, status)
	return r, err
}

func (b *bench) changeAdopted(ctx context.Context, c cluster, name string) (changeResult, error) {
	if err := b.adopt(ctx, c); err != nil {
		return changeResult{}, err
	}
	return b.measureChange(ctx, c, name, func(r *changeResult) (err error) {
		var lastChange time.Time
		if r.took, lastChange, err = b.changeAll(ctx, c, newStatus()); err != nil {
			return err
		}
		if r.wrongKeys, err = b.countKeys(ctx); err != nil { // later, a repeat would hide a key that the first removal has missed
			return err
		}
		r.probesMs, err = b.probeUntilSettled(ctx, c, lastChange)
		return err
	})
}

// adopt gives each row a key, adopts the keys, and waits until the nodes have finished the adoption.
func (b *bench) adopt(ctx context.Context, c cluster) error {
	if err := b.loadAll(ctx); err != nil {
		return err
	}
	if _, err := c.client.PutCache(ctx, orders.Table, api.CacheRequest{Adopt: true, Keys: []string{orders.Spec().Key}}); err != nil {
		return err
	}
	if err := c.client.WaitCache(ctx, orders.Table); err != nil {
		return err
	}
	for adopted := time.Now(); !c.isSettled(ctx, adopted); {
		if err := load.Wait(ctx, probeEvery); err != nil {
			return fmt.Errorf("the adoption does not settle: %w", err)
		}
	}
	keys, err := b.countKeys(ctx)
	if err != nil || keys >= b.rows {
		return err
	}
	b.Say("  the adoption has removed %d keys; loading them again", b.rows-keys)
	return b.loadAll(ctx)
}

// measureChange takes the nodes' processor time, memory and profiles around change, which sets the rest of the result.
func (b *bench) measureChange(ctx context.Context, c cluster, name string, change func(*changeResult) error) (r changeResult, err error) {
	if err := b.servers.AwaitQuiet(ctx, b.Say); err != nil {
		return r, err
	}
	if r.before, err = largestMemory(c.pids); err != nil {
		return r, err
	}
	stop := c.profile(name)
	defer stop()
	used := b.servers.Watch(c.pids...)
	if err := change(&r); err != nil {
		return r, err
	}
	if r.cpuSeconds, _, _, err = used(); err != nil {
		return r, err
	}
	r.after, err = largestMemory(c.pids)
	return r, err
}

// changeAll updates every row. It returns the time until a barrier was true, and when the last update returned.
func (b *bench) changeAll(ctx context.Context, c cluster, status string) (took time.Duration, lastChange time.Time, err error) {
	began := time.Now()
	if err := b.updateAll(ctx, status); err != nil {
		return 0, lastChange, err
	}
	lastChange = time.Now()
	err = c.awaitBarrier(ctx)
	return time.Since(began), lastChange, err
}

// probeUntilSettled times single updates with their barriers, at least one, until the cache has settled as of a moment.
func (b *bench) probeUntilSettled(ctx context.Context, c cluster, moment time.Time) (probesMs []float64, err error) {
	for n := 0; n == 0 || !c.isSettled(ctx, moment); n++ {
		began := time.Now()
		if err := b.servers.Exec(ctx, "UPDATE orders SET total = total + 1 WHERE id = ?", n*liveStep%b.rows+1); err != nil {
			return nil, err
		}
		if err := c.awaitBarrier(ctx); err != nil {
			return nil, err
		}
		took := time.Since(began)
		probesMs = append(probesMs, load.Ms(took))
		if err := load.Wait(ctx, probeEvery-took); err != nil {
			return nil, fmt.Errorf("the change does not settle: %w", err)
		}
	}
	return probesMs, nil
}

// awaitBarrier repeats a barrier until it is true. A single one gives up after a minute, or at once during a repair.
func (c cluster) awaitBarrier(ctx context.Context) error {
	for {
		behind := c.client.Barrier(ctx, orders.Table)
		if behind == nil {
			return nil
		}
		if err := load.Wait(ctx, retryEvery); err != nil {
			return errors.Join(behind, err)
		}
	}
}

// isSettled reports whether the status says that the changes before a moment have had all their repeats.
func (c cluster) isSettled(ctx context.Context, moment time.Time) bool {
	elapsedMs := uint64(time.Since(moment).Milliseconds()) // before the request, so that a slow answer cannot end a wait early
	status, err := c.client.CacheStatus(ctx, orders.Table)
	return err == nil && status.SettledAgeMs != nil && *status.SettledAgeMs < elapsedMs
}

// countKeys returns the number of rows that have a key. It takes no time if Redis is nearly empty.
func (b *bench) countKeys(ctx context.Context) (n int, err error) {
	keys := b.servers.Cache.Scan(ctx, 0, orders.KeyPrefix+"*", keysPerRead).Iterator()
	for range keys.Vals(ctx) {
		n++
	}
	return n, keys.Err()
}

// countWithout returns the number of rows whose keys are missing or do not contain a text.
func (b *bench) countWithout(ctx context.Context, text string) (n int, err error) {
	for first := 1; first <= b.rows; first += keysPerRead {
		values, err := b.readKeys(ctx, first)
		if err != nil {
			return 0, err
		}
		for _, value := range values {
			if cached, _ := value.(string); !strings.Contains(cached, text) {
				n++
			}
		}
	}
	return n, nil
}

func (b *bench) summarizeKinds(k kinds, size string) {
	written, adopted := k.written, k.adopted
	both := func(name, label string, ofWritten, ofAdopted float64) {
		b.Figures["written"+size+name] = ofWritten
		b.Figures["adopted"+size+name] = ofAdopted
		b.Text("%s\t%.2f\t%.2f", label, ofWritten, ofAdopted)
	}
	onlyAdopted := func(name, label string, value float64) {
		b.Figures["adopted"+size+name] = value
		b.Text("%s\t\t%.2f", label, value)
	}
	b.Text("\nchange of %d rows\twritten\tadopted", b.rows)
	both("_barrier_s", "seconds until a barrier is true", written.took.Seconds(), adopted.took.Seconds())
	both("_cpu_s", "CPU seconds of the nodes, with the repeats", written.cpuSeconds, adopted.cpuSeconds)
	both("_before_mb", "peak MB of the largest node, before the change", written.before.peakMB, adopted.before.peakMB)
	both("_peak_mb", "peak MB of the largest node", written.after.peakMB, adopted.after.peakMB)
	both("_anon_mb", "its RssAnon at the end, MB", written.after.anonMB, adopted.after.anonMB)
	both("_file_mb", "its RssFile at the end, MB", written.after.fileMB, adopted.after.fileMB)
	both("_shmem_mb", "its RssShmem at the end, MB", written.after.shmemMB, adopted.after.shmemMB)
	both("_wrong_keys", "wrong keys", float64(written.wrongKeys), float64(adopted.wrongKeys))
	onlyAdopted("_probes", "single updates during the repeats", float64(len(adopted.probesMs)))
	onlyAdopted("_probe_p50_ms", "an update and its barrier, median ms", load.Median(adopted.probesMs))
	onlyAdopted("_probe_worst_ms", "an update and its barrier, worst ms", slices.Max(adopted.probesMs))
	onlyAdopted("_barrier_ratio_written", "ratio of the seconds", adopted.took.Seconds()/written.took.Seconds())
	onlyAdopted("_cpu_ratio_written", "ratio of the CPU seconds", adopted.cpuSeconds/written.cpuSeconds)
}
