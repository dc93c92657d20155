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
