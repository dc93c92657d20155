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
		want                 []int64
	}{
		"near and idle":    {0, 10 * time.Millisecond, []int64{2, 4, 8, 16, 16}},
		"distant and idle": {4500 * time.Millisecond, 10 * time.Millisecond, []int64{2, 4, 8, 16, 16}},
		"near and slow":    {0, 1500 * time.Millisecond, []int64{2, 4, 4, 4, 4}},
		"distant and slow": {4 * time.Second, time.Second, []int64{2, 4, 2, 4, 2}},
		"very slow":        {0, 7 * time.Second, []int64{1, 1, 1, 1, 1}},
	} {
		sizer := groupSizer{size: 1, timeout: 10 * time.Second}
		var sizes []int64
		for range c.want {
			sizer.note(c.roundTrips + time.Duration(sizer.size)*c.perCache)
			sizes = append(sizes, sizer.size)
		}
		if !slices.Equal(sizes, c.want) {
			t.Errorf("%s: got the sizes %v, want %v", name, sizes, c.want)
		}
	}
}
