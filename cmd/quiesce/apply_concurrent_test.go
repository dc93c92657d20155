package main

import (
	"slices"
	"testing"
	"time"
)

func TestGroupSizer_GrowsWithDistanceAndNotWithLoad(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		roundTrips, perCache time.Duration
		want                 []int
	}{
		"near and idle":    {0, 10 * time.Millisecond, []int{2, 4, 8, 16, 32, 64, 64}},
		"distant and idle": {4500 * time.Millisecond, 10 * time.Millisecond, []int{2, 4, 8, 16, 32, 64, 64}},
		"near and slow":    {0, 1500 * time.Millisecond, []int{2, 4, 4, 4, 4}},
		"distant and slow": {4 * time.Second, time.Second, []int{2, 2, 2, 2, 2}},
		"very slow":        {0, 7 * time.Second, []int{1, 1, 1, 1, 1}},
	} {
		sizer := groupSizer{size: 1, timeout: 10 * time.Second}
		var sizes []int
		for range c.want {
			sizer.note(c.roundTrips + time.Duration(sizer.size)*c.perCache)
			sizes = append(sizes, sizer.size)
		}
		if !slices.Equal(sizes, c.want) {
			t.Errorf("%s: got the sizes %v, want %v", name, sizes, c.want)
		}
	}
}

func TestFirstGroup_HasFewCostlyItems(t *testing.T) {
	t.Parallel()
	for items, want := range map[string]string{"": "", "..": "..", "..........": "........", "$$$$$.": "$$$$", ".$.$$$.$": ".$.$$$."} {
		if got := firstGroup([]byte(items), 8, func(item byte) bool { return item == '$' }); string(got) != want {
			t.Errorf("the first group of %q is %q, want %q", items, got, want)
		}
	}
}

func TestNextPlanSize_StaysFarFromTheTimeout(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ size, seconds, want int }{{16, 2, 32}, {64, 2, 64}, {32, 3, 32}, {64, 6, 32}, {16, 6, 16}} {
		if got := nextPlanSize(c.size, time.Duration(c.seconds)*time.Second, 10*time.Second); got != c.want {
			t.Errorf("after %d plans in %d s, got %d, want %d", c.size, c.seconds, got, c.want)
		}
	}
}
