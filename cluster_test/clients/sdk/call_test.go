package sdk_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestCall_RetriesCarryTheSameKey(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	cluster.PutMapping("orders")
	c := newClient(t, addr)
	cluster.FailNext(2, api.CodeNotApplied)
	cluster.FailNext(1, api.CodeOutcomeUnknown)
	cluster.CutNext(2)
	if _, err := c.Enqueue(within(t, patient), "orders", 1); err != nil {
		t.Fatal(err)
	}
	requests := cluster.Requests(batchPath)
	if len(requests) < 6 {
		t.Fatalf("%d requests, want 5 failed ones and one answered", len(requests))
	}
	for _, r := range requests {
		if r.Key != requests[0].Key || r.Key == "" || r.Acked != "1" {
			t.Errorf("key %q, acked %q: all attempts must carry key %q, acked 1", r.Key, r.Acked, requests[0].Key)
		}
	}
	if events := cluster.Events(); len(events) != 1 {
		t.Errorf("the event was accepted %d times", len(events))
	}
}

func TestCall_NextRequestAcknowledgesTheLast(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	cluster.PutMapping("orders")
	c := newClient(t, addr)
	for range 3 {
		if _, err := c.Enqueue(within(t, patient), "orders", 1); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []string{"1", "2", "3"} {
		if got := cluster.Requests(batchPath)[i].Acked; got != want {
			t.Errorf("request %d acknowledges %s, want %s", i, got, want)
		}
	}
}

func TestCall_RefusalIsFinalAndTyped(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	c := newClient(t, addr)
	_, err := c.Enqueue(within(t, patient), "nowhere", 1)
	var refused *client.Error
	if !errors.Is(err, client.ErrMappingNotFound) || !errors.As(err, &refused) || refused.Status != http.StatusNotFound {
		t.Errorf("got %v", err)
	}
	if errors.Is(err, client.ErrSessionGone) {
		t.Error("one refusal is taken for another")
	}
	if n := len(cluster.Requests(batchPath)); n != 1 {
		t.Errorf("a refusal was asked for %d times", n)
	}
}

func TestCall_UnknownOutcomeIsNotCalledUnavailable(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	cluster.PutMapping("orders")
	c, err := client.New(client.Config{Addrs: []string{addr}, RetryFor: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	for _, tc := range []struct {
		name    string
		prepare func()
		want    error
	}{
		{"503", func() { cluster.FailNext(50, api.CodeNoLeader) }, client.ErrUnavailable},
		{"504", func() { cluster.FailNext(50, api.CodeOutcomeUnknown) }, client.ErrOutcomeUnknown},
		{"cut", func() { cluster.CutNext(50) }, client.ErrOutcomeUnknown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.prepare()
			_, err := c.Enqueue(within(t, patient), "orders", 1)
			if !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			cluster.ClearFaults()
		})
	}
}

func TestCall_NobodyListensIsUnavailable(t *testing.T) {
	pool.Parallel(t)
	server := httptest.NewServer(http.NotFoundHandler())
	server.Close()
	c, err := client.New(client.Config{Addrs: []string{server.URL}, RetryFor: 10 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Enqueue(within(t, patient), "orders", 1); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
}

func TestCall_AnotherNodeIsAskedWhenOneIsDown(t *testing.T) {
	pool.Parallel(t)
	down := httptest.NewServer(http.NotFoundHandler())
	down.Close()
	cluster, addr := quiescetest.Start(t)
	cluster.PutMapping("orders")
	c := newClient(t, down.URL, addr)
	if _, err := c.Enqueue(within(t, patient), "orders", 1); err != nil {
		t.Error(err)
	}
}

func TestCall_LeaderIsAskedOnceAnAnswerNamesIt(t *testing.T) {
	pool.Parallel(t)
	leader, leaderAddr := quiescetest.Start(t)
	leader.PutMapping("orders")
	var asked atomic.Int32
	follower := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		w.Header().Set(api.HeaderLeader, leaderAddr)
		leader.ServeHTTP(w, r)
	}))
	t.Cleanup(follower.Close)
	c := newClient(t, follower.URL)
	direct := func() bool {
		before := asked.Load()
		if _, err := c.Enqueue(within(t, patient), "orders", 1); err != nil {
			t.Fatal(err)
		}
		return asked.Load() == before
	}
	harness.Until(t, "a call goes to the leader, which has answered a probe", direct)
	for range 3 {
		if !direct() {
			t.Error("a later call went to the follower")
		}
	}
}

func TestCall_GivesUpWhenItsContextEnds(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	cluster.Hang()
	c := newClient(t, addr)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	err := c.Call(ctx, http.MethodPost, "/v1/sessions", api.OpenSession{TTLMs: 1000}, nil)
	if !errors.Is(err, client.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

// A node that asks a slow database begins again with each attempt, so a later attempt must wait longer.
func TestCall_LaterAttemptsWaitLonger(t *testing.T) {
	pool.Parallel(t)
	const first, needed = 200 * time.Millisecond, 700 * time.Millisecond
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(needed):
			_, _ = w.Write([]byte("{}"))
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(slow.Close)
	c, err := client.New(client.Config{Addrs: []string{slow.URL}, RequestTimeout: first, RetryFor: patient})
	must(t, err)
	t.Cleanup(c.Close)
	must(t, c.Call(within(t, patient), http.MethodGet, "/v1/mappings/orders", nil, nil))
}

// A read changes nothing, so a lost answer means ErrUnavailable, and not ErrOutcomeUnknown.
func TestCall_ReadWithoutAnAnswerIsUnavailable(t *testing.T) {
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	c := newClient(t, addr)
	for method, want := range map[string]error{http.MethodGet: client.ErrUnavailable, http.MethodPost: client.ErrOutcomeUnknown} {
		cluster.CutNext(1_000)
		err := c.Call(within(t, time.Second), method, "/v1/sessions", nil, nil)
		if !errors.Is(err, want) || want == client.ErrUnavailable && errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("%s: %v, want %v", method, err, want)
		}
	}
}
