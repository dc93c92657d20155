package store

import (
	"slices"
	"testing"
	"time"
)

func TestPace_OnlyALastingDelayMakesADiskSlow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		appendsMs []time.Duration
		slow      bool
	}{
		{[]time.Duration{1, 4000}, false},
		{[]time.Duration{200, 200, 200}, false},
		{[]time.Duration{1, 2000, 2000, 2000}, true},
		{[]time.Duration{2000, 1, 2000, 1, 2000}, true},
		{[]time.Duration{2000, 2000, 2000, 1, 1, 1}, false},
		{slices.Repeat([]time.Duration{150}, 20), true},
		{slices.Repeat([]time.Duration{1, 1, 1, 500}, 20), false},
	} {
		var s Stores
		for _, ms := range c.appendsMs {
			s.pace.end(ms * time.Millisecond)
		}
		if perAppend, slow := s.Pace(); slow != c.slow {
			t.Errorf("after appends of %d ms: %v for each, slow: %v", c.appendsMs, perAppend, slow)
		}
	}
}
