package quiescetest_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

const (
	pathSessions = "/v1/sessions"
	pathEvents   = "/v1/outbox/events"
)

// Each fault affects one request to enqueue an event. The test checks what the caller receives, and whether the event
// was accepted.
func TestFaults_ChangeWhatIsToldAndOnlySomeWhatIsDone(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		fault  func(*quiescetest.Cluster)
		code   api.Code
		cut    bool
		events int
	}{
		"none":  {fault: func(*quiescetest.Cluster) {}, events: 1},
		"fail":  {fault: func(c *quiescetest.Cluster) { c.FailNext(1, api.CodeNotApplied) }, code: api.CodeNotApplied},
		"drop":  {fault: func(c *quiescetest.Cluster) { c.DropNext(1) }, cut: true},
		"cut":   {fault: func(c *quiescetest.Cluster) { c.CutNext(1) }, cut: true, events: 1},
		"hide":  {fault: func(c *quiescetest.Cluster) { c.HideNext(1, api.CodeOutcomeUnknown) }, code: api.CodeOutcomeUnknown, events: 1},
		"delay": {fault: func(c *quiescetest.Cluster) { c.DelayNext(1, 20*time.Millisecond) }, events: 1},
		"elsewhere": {fault: func(c *quiescetest.Cluster) { c.FailNext(1, api.CodeNotApplied, pathSessions) },
			events: 1},
		"cleared": {fault: func(c *quiescetest.Cluster) { c.FailNext(9, api.CodeNotApplied); c.ClearFaults() }, events: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, addr := quiescetest.Start(t)
			if err := c.PutMapping("orders"); err != nil {
				t.Fatal(err)
			}
			tc.fault(c)
			body := map[string]any{"events": []any{map[string]any{"mapping": "orders", "pk": []any{7}}}}
			for transport, ask := range map[string]caller{"direct": direct(t, c), "tcp": overTCP(t, addr)} {
				got, err := ask.try(t.Context(), pathEvents, body, api.HeaderIdempotencyKey, "once/1")
				if transport == "tcp" && !errors.Is(err, nil) && !tc.cut {
					t.Errorf("%s: %v", transport, err)
				}
				if (err != nil) != tc.cut || got.code != tc.code {
					t.Errorf("%s: %+v, %v", transport, got, err)
				}
				if events := c.Events(); len(events) != tc.events {
					t.Errorf("%s: the events are %v", transport, events)
				}
				tc.fault(c)
			}
			if n := len(c.Requests(pathEvents)); n != 2 {
				t.Errorf("%d requests are on record", n)
			}
		})
	}
}

func TestFaults_AreSpentOneByOneInTheOrderOfArrival(t *testing.T) {
	t.Parallel()
	c := quiescetest.New()
	ask := direct(t, c)
	c.FailNext(2, api.CodeNoLeader)
	c.FailNext(1, api.CodeDraining)
	for i, want := range []api.Code{api.CodeNoLeader, api.CodeNoLeader, api.CodeDraining, ""} {
		if got := ask.post(pathSessions, api.OpenSession{TTLMs: 1_000}); got.code != want {
			t.Errorf("request %d got %q, want %q", i, got.code, want)
		}
	}
}

func TestHang_AnswersNothingUntilResume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := quiescetest.New()
		ask := direct(t, c)
		c.Hang()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := ask.try(ctx, pathSessions, api.OpenSession{TTLMs: 1_000}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		time.AfterFunc(time.Hour, c.Resume)
		if got := ask.post(pathSessions, api.OpenSession{TTLMs: 1_000}); got.status != http.StatusOK {
			t.Errorf("after the resume: %d %s", got.status, got.body)
		}
	})
}

func TestClose_EndsWhatWaits(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := quiescetest.New()
	ask := overTCP(t, c.Listen())
	holder, waiter := ask.session(time.Minute), ask.session(time.Minute)
	ask.post("/v1/locks/acquire", acquire(holder, "a", 0))
	parked := ask.park(ask.ticket(waiter, "a", time.Minute))
	harness.Until(t, "the wait is parked", func() bool { return len(c.Requests("/v1/locks/acquire")) == 2 })
	began := time.Now()
	c.Close()
	if r := <-parked; r.status != http.StatusAccepted {
		t.Errorf("the parked request was told %d %s", r.status, r.body)
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("took %v", took)
	}
}

func TestHTTPClient_AnswerCanBeAStream(t *testing.T) {
	t.Parallel()
	c := quiescetest.New()
	ask := direct(t, c)
	leader := ask.session(time.Minute)
	ask.post("/v1/elections/campaign", api.Campaign{Session: leader, Name: "boss", Value: "here"})
	response, err := c.HTTPClient().Get(quiescetest.Addr + "/v1/elections/observe?name=boss")
	if err != nil {
		t.Fatal(err)
	}
	began := ""
	for lines := bufio.NewReader(response.Body); err == nil && !strings.Contains(began, "event: leader\n"); {
		var line string
		line, err = lines.ReadString('\n')
		began += line
	}
	if err != nil {
		t.Errorf("the stream began with %q, %v", began, err)
	}
	if err := response.Body.Close(); err != nil { // if the handler continues, the leak check of TestMain finds it
		t.Error(err)
	}
	if _, err := io.ReadAll(response.Body); errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the end of a stream that was closed is %v", err)
	}
}

func TestRequests_AreBoundedAndKeepTheNewest(t *testing.T) {
	t.Parallel()
	c := quiescetest.New()
	ask := direct(t, c)
	c.FailNext(20, api.CodeNotApplied)
	big := strings.Repeat("x", 1_000_000)
	for i := range 20 {
		ask.post(pathSessions, map[string]any{"name": big, "ttl_ms": i})
	}
	kept := c.Requests("")
	if len(kept) < 15 || len(kept) > 17 || !strings.Contains(string(kept[len(kept)-1].Body), `"ttl_ms":19`) {
		t.Errorf("%d requests of 1 MB are kept", len(kept))
	}
}

// The record of requests has read the body before. Package httpapi must still refuse a body that is too large.
func TestRequests_RecordLeavesTheBodyToTheEdge(t *testing.T) {
	t.Parallel()
	c := quiescetest.New()
	got := direct(t, c).post(pathSessions, map[string]any{"name": strings.Repeat("x", 2*api.BodyBytesMax)})
	if got.code != api.CodeBodyTooLarge {
		t.Errorf("%d %s", got.status, got.body)
	}
}
