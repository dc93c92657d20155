package store

import (
	"testing"
	"time"
)

func TestTimings_CountEachDurationFromItsBoundOn(t *testing.T) {
	t.Parallel()
	var timings Timings
	for _, d := range []time.Duration{time.Millisecond, 2 * time.Millisecond, 3 * time.Millisecond, time.Minute} {
		timings.Add(d)
	}
	count, sum, upTo := timings.Seconds()
	if count != 4 || sum != 60.006 || upTo[0.0005] != 0 || upTo[0.001] != 1 || upTo[0.002] != 2 || upTo[0.004] != 3 || upTo[8.192] != 3 {
		t.Errorf("got count %d, sum %v, buckets %v; want 4, 60.006, and 0, 1, 2, 3, 3 up to 0.5, 1, 2, 4, 8192 ms", count, sum, upTo)
	}
}
