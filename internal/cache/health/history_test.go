package health

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

func TestHistory_HasTheRateOfChangesForAnHour(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var delivered uint64
		w.task.Delivered = func(string) uint64 { return delivered }
		for range 2 * 3600 {
			delivered += 5
			time.Sleep(time.Second)
			w.task.sampleIfDue()
		}
		samples := w.task.History("orders")
		if len(samples) != 360 || samples[0].ChangesPerSecond != 5 || samples[0].AgeMs > 3_600_000 {
			t.Fatalf("%d samples, which begin with %+v", len(samples), samples[:min(1, len(samples))])
		}
		w.Must(t, fsm.DeleteMapping{Name: "orders"})
		time.Sleep(sampleEvery)
		w.task.sampleIfDue()
		if left := w.task.History("orders"); len(left) > 0 {
			t.Errorf("a removed cache has %d samples", len(left))
		}
	})
}

func TestHistory_AnIdleCacheHasNoDelayUnlessItIsBehind(t *testing.T) {
	t.Parallel()
	var task Task
	now := time.Now()
	at := func(n int, delivered, delayMs uint64) sample {
		return sample{at: now.Add(time.Duration(n) * sampleEvery), delivered: delivered, delayMs: &delayMs}
	}
	task.history.samples = map[string][]sample{"orders": {at(-3, 7, 0), at(-2, 7, 1_600), at(-1, 9, 1_600), at(0, 9, 12_000)}}
	for i, want := range []uint64{0, 1_600, 12_000} {
		if got := *task.History("orders")[i].DelayMs; got != want {
			t.Errorf("sample %d has a delay of %d ms, want %d", i, got, want)
		}
	}
}
