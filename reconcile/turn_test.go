package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
)

func TestTask_ConfirmationsOverlapWhileReadsStayLimited(t *testing.T) {
	t.Parallel()
	const caches, confirmMs = 8, 60_000
	w := newWorld(t, 600, nil) // two chunks, so each needs the turn
	w.config.ReconciliationsMax = 1
	w.exec("UPDATE orders SET name = 'changed' WHERE id = 1")
	for i := range caches {
		name := fmt.Sprint("copy", i)
		w.putAs(name, w.mapping.Spec())
		w.log.Must(t, fsm.StartReconciliation{Mapping: name,
			ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, ConfirmMs: confirmMs}})
	}

	slowReads := func(server string, most int64) func(context.Context, int) error {
		var reading atomic.Int64
		return func(context.Context, int) error {
			defer reading.Add(-1)
			if got := reading.Add(1); got > most {
				t.Errorf("%d reads of %s are under way, want at most %d", got, server, most)
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		}
	}
	ofMySQL := slowReads("MySQL", 2)
	task := w.task(func(p *Parts) {
		w.hookSource(&hookedSource{onChunk: ofMySQL, onRows: ofMySQL})(p)
		w.hookTarget(&hookedTarget{before: slowReads("Redis", 1)})(p)
	})
	defer w.lead(task)()

	harness.Until(t, "all reconciliations await their confirmations", func() bool {
		return len(slices.DeleteFunc(task.Progress(), func(p Progress) bool { return p.Waiting != waitConfirming })) == caches
	})
}

func TestGauge_NewLeaderDoesNotTakeLoadForDistance(t *testing.T) {
	t.Parallel()
	saturated := true
	g := &gauge{config: Default(), log: newTestLog(), latencies: map[string][]latencyReading{},
		isSaturated: func(context.Context, string) bool { return saturated }}
	g.config.AboveUsualLatency = true
	expect := func(want string) {
		t.Helper()
		source := &hookedSource{threads: func() int { return 1 }}
		target := &hookedTarget{latency: func() time.Duration { return 60 * time.Millisecond }}
		if got := g.overload(t.Context(), fsm.Mapping{Target: "cache"}, source, target); got != want {
			t.Errorf("with saturated=%v, got %q, want %q", saturated, got, want)
		}
	}

	expect("target_latency 60ms > 20ms")
	expect("target_latency 60ms > 20ms")
	saturated = false
	expect("")
	saturated = true // a backfill may keep a distant server busy, as long as that responds as usual
	expect("")
}

func TestGauge_LoadThatLastsBecomesUsualForANewLeaderToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 60 * time.Millisecond
		g := &gauge{config: Default(), log: newTestLog(), latencies: map[string][]latencyReading{},
			isSaturated: func(context.Context, string) bool { return true }}
		for _, want := range []time.Duration{0, 0, latency} {
			if got := g.usualLatency(t.Context(), "cache", latency); got != want {
				t.Errorf("the usual latency is %s, want %s", got, want)
			}
			time.Sleep(usualLatencyFor * 2 / 3)
		}
	})
}

func TestGauge_DistanceIsNotLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gauge{config: Default(), log: newTestLog(), latencies: map[string][]latencyReading{},
			isSaturated: func(context.Context, string) bool { return false }}
		expect := func(ms time.Duration, want string) {
			t.Helper()
			source := &hookedSource{threads: func() int { return 1 }}
			target := &hookedTarget{latency: func() time.Duration { return ms * time.Millisecond }}
			if got := g.overload(t.Context(), fsm.Mapping{Target: "cache"}, source, target); got != want {
				t.Errorf("at %d ms, got %q, want %q", ms, got, want)
			}
		}

		expect(30, "target_latency 30ms > 20ms") // a configured limit is absolute

		g.config.AboveUsualLatency = true
		expect(30, "")
		expect(50, "")
		expect(90, "target_latency 90ms > 50ms")
		time.Sleep(usualLatencyFor + time.Second)
		expect(90, "")
		expect(1, "")
		expect(30, "target_latency 30ms > 21ms")
	})
}
