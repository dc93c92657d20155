package pause

import (
	"math"
	"testing"
	"time"
)

func TestDoubled_GrowsUpToTheLimitAndNeverOverflows(t *testing.T) {
	t.Parallel()
	for times, want := range map[int]time.Duration{-1: 3, 0: 3, 1: 6, 2: 12, 3: 20, 63: 20, math.MaxInt: 20} {
		if got := Doubled(3, 20, times); got != want {
			t.Errorf("doubled %d times: got %v, want %v", times, got, want)
		}
	}
}
