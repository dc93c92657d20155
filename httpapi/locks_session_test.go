package httpapi

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

func TestLocks_PagesOfOneSessionShowEachLockOnceInOrder(t *testing.T) {
	t.Parallel()
	const locks = 61
	e := newEdge(t)
	own, other := e.session(), e.session()
	var want []string
	for i := range locks {
		name := fmt.Sprintf("job/%02d", i*37%locks) // neither ascending nor descending
		e.acquireAs(own, "holder", name)
		e.acquireAs(own, "waiter", name)
		e.acquireAs(own, "holder", "before/"+name)
		e.acquireAs(other, "", name+"/foreign")
		want = append(want, name+" 1 1")
	}
	slices.Sort(want)

	for _, limit := range []int{1, 2, 7, 20, locks, locks + 1} {
		var got []string
		for cursor, more := "", true; more; more = cursor != "" {
			page := into[api.Locks](t, e.do(get, fmt.Sprintf("/v1/locks?prefix=job/&limit=%d&session=%s&cursor=%s", limit, own, cursor), ""))
			for _, l := range page.Locks {
				got = append(got, fmt.Sprint(l.Name, " ", len(l.Holders), " ", len(l.Queue)))
			}
			cursor = page.Cursor
		}
		if !slices.Equal(got, want) {
			t.Errorf("pages of %d have %q, want %q", limit, got, want)
		}
	}
}

func TestLocks_PageOfOneSessionCopiesNoOtherLocks(t *testing.T) {
	allocations := func(locks int) float64 {
		e := newEdge(t)
		own := e.session()
		for i := range locks {
			e.acquireAs(own, "", fmt.Sprintf("job/%04d", i))
		}
		return testing.AllocsPerRun(20, func() { e.do(get, "/v1/locks?limit=10&session="+own, "") })
	}
	if usual, large := allocations(50), allocations(500); large > 1.5*usual {
		t.Errorf("a page allocates %v times with 500 locks, and %v times with 50", large, usual)
	}
}
