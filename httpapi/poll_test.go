package httpapi

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// parks fails the test unless the request still waits.
func parks(t *testing.T, what string, got <-chan reply) {
	t.Helper()
	synctest.Wait()
	select {
	case r := <-got:
		t.Fatalf("%s was answered by what it did not ask for: %s", what, r.body)
	default:
	}
}

// wakes fails the test unless the request is answered at once.
func wakes(t *testing.T, what string, got <-chan reply) reply {
	t.Helper()
	synctest.Wait()
	select {
	case r := <-got:
		return r
	default:
		t.Fatalf("%s still waits", what)
	}
	return reply{}
}

func (e *edge) enlist(service, name string) api.Registered {
	e.t.Helper()
	return into[api.Registered](e.t, e.do(post, "/v1/instances", fmt.Sprintf(`{"service":%q,"name":%q,"lease_ttl_ms":600000}`, service, name)))
}

func (e *edge) ready(i api.Registered) {
	e.t.Helper()
	into[api.InstanceStatus](e.t, e.do(post, "/v1/instances/"+i.ID+"/ready", fmt.Sprintf(`{"incarnation":%d}`, i.Incarnation)))
}

// TestPoll_WakesForWhatWasAskedFor tries each poll with a change that must not end it and one that must, both while it
// waits and between two polls.
func TestPoll_WakesForWhatWasAskedFor(t *testing.T) {
	t.Parallel()
	lock := func(e *edge, name string) {
		into[api.Acquired](e.t, e.do(post, "/v1/locks/acquire", fmt.Sprintf(`{"session":%q,"locks":[{"name":%q,"mode":"shared"}]}`, e.session(), name)))
	}
	freeLock := func(e *edge, name string) {
		e.do(post, "/v1/locks/force-release", fmt.Sprintf(`{"name":%q,"by":"t","reason":"t"}`, name))
	}
	for _, c := range []struct {
		path          string
		before        func(e *edge)
		other, wanted func(e *edge)
	}{
		{"/v1/locks?name=aa", func(*edge) {}, func(e *edge) { lock(e, "aaa") }, func(e *edge) { lock(e, "aa") }},
		{"/v1/locks?name=aa", func(e *edge) { lock(e, "aa") }, func(e *edge) { lock(e, "a") }, func(e *edge) { freeLock(e, "aa") }},
		{"/v1/locks?prefix=a", func(*edge) {}, func(e *edge) { lock(e, "b") }, func(e *edge) { lock(e, "aa") }},
		{"/v1/sessions?prefix=a", func(*edge) {}, func(e *edge) { e.do(post, "/v1/sessions", `{"name":"b","ttl_ms":5000}`) },
			func(e *edge) { e.do(post, "/v1/sessions", `{"name":"a1","ttl_ms":5000}`) }},
		{"/v1/services/shop", func(e *edge) { e.enlist("shop", "1") }, func(e *edge) { e.ready(e.enlist("desk", "1")) }, func(e *edge) { e.enlist("shop", "2") }},
		{"/v1/services?prefix=sh", func(e *edge) { e.enlist("shop", "1") }, func(e *edge) { e.ready(e.enlist("desk", "1")) }, func(e *edge) { e.enlist("shop", "2") }},
		{"/v1/instances?service=shop", func(*edge) {}, func(e *edge) { e.enlist("desk", "1") }, func(e *edge) { e.enlist("shop", "1") }},
		{"/v1/outbox/events?mapping=a", func(e *edge) {
			e.do(put, "/v1/mappings/a", `{"table":"t"}`)
			e.do(put, "/v1/mappings/b", `{"table":"t"}`)
		},
			func(e *edge) { e.do(post, "/v1/outbox/events", `{"events":[{"mapping":"b","pk":[1]}]}`) },
			func(e *edge) { e.do(post, "/v1/outbox/events", `{"events":[{"mapping":"a","pk":[1]}]}`) }},
		{"/v1/reconciliations?mapping=a", func(e *edge) {
			e.do(put, "/v1/mappings/a", `{"table":"t"}`)
			e.do(put, "/v1/mappings/b", `{"table":"t"}`)
		},
			func(e *edge) { e.do(post, "/v1/reconciliations", `{"mapping":"b"}`) },
			func(e *edge) { e.do(post, "/v1/reconciliations", `{"mapping":"a"}`) }},
	} {
		t.Run(c.path, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				e := newEdge(t)
				c.before(e)
				join := "?"
				if strings.Contains(c.path, "?") {
					join = "&"
				}
				path := fmt.Sprintf("%s%sindex=%d", c.path, join, e.revision())
				c.other(e) // between the last poll and this one
				got := later(e, get, path, "")
				parks(t, path, got)
				c.other(e)
				parks(t, path, got)
				c.wanted(e)
				into[struct{ Index uint64 }](t, wakes(t, path, got))
				into[struct{ Index uint64 }](t, wakes(t, path+" again", later(e, get, path, "")))
				if e.rep.watching.Load() != 0 {
					t.Error("a watch stayed open")
				}
			})
		})
	}
}

// TestPoll_WaitsWhileTheFilteredPageIsTheSame changes rows that are not on the page, because of the filter by state or
// the end of the page.
func TestPoll_WaitsWhileTheFilteredPageIsTheSame(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		first := e.enlist("shop", "1")
		e.ready(first)
		got := later(e, get, fmt.Sprintf("/v1/instances?state=ready&index=%d", e.revision()), "")
		synctest.Wait()
		second := e.enlist("shop", "2")
		parks(t, "a poll for ready instances", got)
		e.ready(second)
		if page := into[api.Instances](t, wakes(t, "a poll for ready instances", got)); len(page.Instances) != 2 {
			t.Errorf("%+v", page)
		}
		got = later(e, get, fmt.Sprintf("/v1/instances?state=ready&index=%d", e.revision()), "")
		synctest.Wait()
		e.do(post, "/v1/instances/"+first.ID+"/left", fmt.Sprintf(`{"incarnation":%d}`, first.Incarnation))
		if page := into[api.Instances](t, wakes(t, "a poll for ready instances", got)); len(page.Instances) != 1 {
			t.Errorf("%+v", page)
		}

		e.do(put, "/v1/mappings/a", `{"table":"t"}`)
		e.do(put, "/v1/mappings/b", `{"table":"t"}`)
		got = later(e, get, fmt.Sprintf("/v1/mappings?limit=1&index=%d", e.revision()), "")
		synctest.Wait()
		e.do(put, "/v1/mappings/c", `{"table":"t"}`)
		parks(t, "a poll for the first page", got)
		e.do(put, "/v1/mappings/a", `{"table":"t2"}`)
		wakes(t, "a poll for the first page", got)
	})
}

func TestPoll_OneThingCanBeWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		e.do(put, "/v1/mappings/a", `{"table":"t"}`)
		instance, other := e.enlist("shop", "1"), e.enlist("shop", "2")
		rollout := into[api.RolloutStatus](t, e.do(post, "/v1/rollouts", `{"intent":"restart","services":["shop"]}`)).ID
		reconciliation := into[api.ReconciliationStarted](t, e.do(post, "/v1/reconciliations", `{"mapping":"a"}`)).ID
		for path, change := range map[string]func(){
			"/v1/instances/" + instance.ID:                        func() { e.ready(instance) },
			fmt.Sprintf("/v1/rollouts/%d", rollout):               func() { e.do(post, fmt.Sprintf("/v1/rollouts/%d/cancel", rollout), `{}`) },
			fmt.Sprintf("/v1/reconciliations/%d", reconciliation): func() { e.do(post, fmt.Sprintf("/v1/reconciliations/%d/cancel", reconciliation), "") },
		} {
			got := later(e, get, fmt.Sprintf("%s?index=%d", path, e.revision()), "")
			parks(t, path, got)
			e.ready(other)
			e.do(put, "/v1/mappings/b", `{"table":"t"}`)
			parks(t, path, got)
			change()
			into[struct{ State string }](t, wakes(t, path, got))
		}
		if r := wakes(t, "what does not exist", later(e, get, "/v1/instances/none?index=1", "")); r.status != 404 {
			t.Errorf("%d %s", r.status, r.body)
		}
	})
}

func TestPoll_AnIndexAloneWaitsForLessThanAProxyDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		for _, path := range []string{"/v1/locks", "/v1/elections?name=a"} {
			begun := time.Now()
			into[struct{ Index uint64 }](t, e.do(get, path, ""))
			if took := time.Since(begun); took != 0 {
				t.Errorf("%s without an index took %s", path, took)
			}
			join := "?"
			if strings.Contains(path, "?") {
				join = "&"
			}
			into[struct{ Index uint64 }](t, e.do(get, fmt.Sprintf("%s%sindex=%d", path, join, e.revision()), ""))
			if took := time.Since(begun); took != 55*time.Second {
				t.Errorf("%s waited %s", path, took)
			}
		}
	})
}

func TestPoll_EndsWhenItsNodeNoLongerLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		e.session()
		path := fmt.Sprintf("/v1/locks?index=%d", e.revision())
		current, stale := make(chan reply, 1), make(chan reply, 1)
		go func() { current <- e.do(get, path, "") }()
		go func() { stale <- e.do(get, path+"&consistency=stale", "") }()
		parks(t, "the poll", current)
		e.rep.leader.Store(&replica.Leader{})
		time.Sleep(leadRecheck)
		wakes(t, "the poll", current)
		parks(t, "the stale poll", stale)
		<-stale
	})
}
