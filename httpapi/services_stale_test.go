package httpapi

import (
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

func TestStaleReports_AddUpOverInstancesAndEndWithThem(t *testing.T) {
	t.Parallel()
	var reports staleReports
	now := time.Now()
	note := func(instance string, found ...api.StaleValues) {
		reports.note(fsm.Instance{ID: instance, Service: "web"}, found, now)
	}
	want := func(after string, want ...api.StaleValues) {
		t.Helper()
		if got := reports.troubling("web", now); !slices.Equal(got, want) {
			t.Errorf("after %s, got %v, want %v", after, got, want)
		}
	}

	for range 3 {
		note("a", api.StaleValues{Template: "user:{id}", Count: 2})
	}
	want("one report that was repeated")

	note("b", api.StaleValues{Template: "user:{id}", Count: 1}, api.StaleValues{Template: "post:{id}", Count: 1})
	want("the report of a second instance", api.StaleValues{Template: "user:{id}", Count: 3})

	now = now.Add(2 * time.Minute)
	want("both instances have ended")
}
