package httpapi

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
)

// acquireAs takes a lock or a place in its queue.
func (e *edge) acquireAs(session, owner, name string) {
	e.t.Helper()
	body := raw(api.AcquireLocks{Session: session, Owner: owner, WaitMs: 600_000, Locks: []api.LockWanted{{Name: name}}})
	into[api.BatchAnswer](e.t, e.do(post, "/v1/batch", fmt.Sprintf(`{"ops":[{"op":"locks.acquire","body":%s}]}`, body)))
}

func TestWhy_AttributesAWaitOnlyToItsOwnProcess(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	agent := e.session()
	for _, step := range [][2]string{
		{"pid 10, request 1", "x"}, {"pid 20, request 2", "y"}, {"request 3", "z"},
		{"pid 10, request 4", "y"}, {"pid 20, request 5", "x"}, {"pid 100, request 6", "z"}, {"request 7", "x"},
	} {
		e.acquireAs(agent, step[0], step[1])
	}
	for name, want := range map[string][]string{
		"x": {"pid 10 at " + agent, "That holder is waiting for y."},
		"y": {"pid 20 at " + agent, "That holder is waiting for x."},
		"z": {agent},
	} {
		holder := into[api.Why](t, e.do(get, "/v1/why?about=lock/"+name, "")).Children[0]
		got := []string{holder.Text[:min(len(holder.Text), len(want[0]))]}
		for _, wait := range holder.Children {
			got = append(got, wait.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestLocks_OfOneSessionAreListedWithoutTheOthers(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	own, other := e.session(), e.session()
	e.acquireAs(own, "", "held")
	e.acquireAs(other, "", "held")
	e.acquireAs(other, "", "awaited")
	e.acquireAs(own, "", "awaited")
	e.acquireAs(other, "", "foreign")
	var got []string
	for cursor, more := "", true; more; more = cursor != "" {
		page := into[api.Locks](t, e.do(get, "/v1/locks?limit=1&session="+own+"&cursor="+cursor, ""))
		for _, l := range page.Locks {
			got = append(got, fmt.Sprint(l.Name, " ", len(l.Holders), " ", len(l.Queue)))
		}
		cursor = page.Cursor
	}
	if want := []string{"awaited 0 1", "held 1 0"}; !slices.Equal(got, want) {
		t.Errorf("the locks with their numbers of holders and waits are %q, want %q", got, want)
	}
}
