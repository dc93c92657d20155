package httpapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// follower reads a stream of changes.
type follower struct {
	t     *testing.T
	lines *bufio.Scanner
	id    string // the last ID that was received
	stop  func() error
}

func (e *edge) follow(base, query string, header ...string) *follower {
	e.t.Helper()
	req, err := http.NewRequestWithContext(e.t.Context(), get, base+"/v1/events?"+query, nil)
	if err != nil {
		e.t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	r, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { _ = r.Body.Close() })
	if r.StatusCode != http.StatusOK || r.Header.Get("Content-Type") != "text/event-stream" {
		e.t.Fatalf("%d %s", r.StatusCode, r.Header.Get("Content-Type"))
	}
	return &follower{t: e.t.(*testing.T), lines: bufio.NewScanner(r.Body), stop: r.Body.Close}
}

// next returns the next event; its name is empty at the end of the stream.
func (f *follower) next() (name string, change api.Change) {
	f.t.Helper()
	for f.lines.Scan() {
		switch key, value, _ := strings.Cut(f.lines.Text(), ": "); key {
		case "id":
			f.id = value
		case "event":
			name = value
		case "data":
			if err := json.Unmarshal([]byte(value), &change); err != nil {
				f.t.Fatal(err)
			}
		case "":
			if name != "" {
				return name, change
			}
		}
	}
	return "", change
}

// begun waits until the stream has sent its first ID.
func (f *follower) begun() {
	f.t.Helper()
	for f.id == "" && f.lines.Scan() {
		_, f.id, _ = strings.Cut(f.lines.Text(), "id: ")
	}
}

func TestChanges_AStreamThatWasCutGoesOnAtAnotherNode(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	other := newEdgeOver(t, e.rep) // another node with the same state
	first, second := httptest.NewServer(e.Handler()), httptest.NewServer(other.Handler())
	t.Cleanup(first.Close)
	t.Cleanup(second.Close)

	expect := func(f *follower, topic string, is func(api.Change) bool) {
		t.Helper()
		if name, change := f.next(); name != topic || !is(change) {
			t.Fatalf("%s: %+v, want one of %s", name, change, topic)
		}
	}
	stream := e.follow(first.URL, "topics=instances,locks")
	stream.begun()
	e.do(put, "/v1/mappings/m", `{"table":"t"}`) // mappings are not a topic
	instance := e.enlist("shop", "1")
	expect(stream, api.TopicInstances, func(c api.Change) bool {
		return c.ID == instance.ID && c.Instance != nil && c.Instance.State == api.StateRegistered
	})
	if stream.id != fmt.Sprint(e.revision()) {
		t.Errorf("the id is %s, the index %d", stream.id, e.revision())
	}
	_ = stream.stop()

	session := e.session()
	e.do(post, "/v1/locks/acquire", fmt.Sprintf(`{"session":%q,"locks":[{"name":"a"},{"name":"b"}]}`, session))
	e.ready(instance)
	cut := stream.id
	for _, again := range []*follower{
		other.follow(second.URL, "topics=instances,locks&index="+cut),
		other.follow(second.URL, "topics=instances,locks&index=1", headerLastEvent, cut), // as browsers do
	} {
		stream = again
		expect(stream, api.TopicLocks, func(c api.Change) bool { return c.ID == "a" && c.Lock != nil })
		if stream.id != "" {
			t.Errorf("half of a revision has the id %s", stream.id)
		}
		expect(stream, api.TopicLocks, func(c api.Change) bool { return c.ID == "b" && c.Lock != nil })
		expect(stream, api.TopicInstances, func(c api.Change) bool { return c.Instance.State == api.StateReady })
	}
	e.do(remove, "/v1/sessions/"+session, "")
	expect(stream, api.TopicLocks, func(c api.Change) bool { return c.ID == "a" && c.Lock == nil })
	expect(stream, api.TopicLocks, func(c api.Change) bool { return c.ID == "b" && c.Lock == nil })
}

func TestChanges_OfWhatIsForgottenTheStreamSaysSo(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	server := httptest.NewServer(e.Handler())
	t.Cleanup(server.Close)
	e.rep.DoAs(everybody.Caller, fsm.OpenSession{ID: "s", TTLMs: 600_000})
	for i := range 5_000 {
		e.rep.Must(t, fsm.AcquireLock{Session: "s", Wants: []fsm.LockWant{{Name: fmt.Sprint(i)}}})
	}
	stream := e.follow(server.URL, "index=2")
	if name, _ := stream.next(); name != api.EventReset || stream.id != fmt.Sprint(e.revision()) {
		t.Fatalf("%s with id %s", name, stream.id)
	}
	e.rep.Must(t, fsm.AcquireLock{Session: "s", Wants: []fsm.LockWant{{Name: "one more"}}})
	if name, change := stream.next(); name != api.TopicLocks || change.ID != "one more" {
		t.Fatalf("%s: %+v", name, change)
	}
}

func TestChanges_AFollowerTellsThemAndANodeWithoutALeaderDoesNot(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	server := httptest.NewServer(e.Handler())
	t.Cleanup(server.Close)
	e.rep.leader.Store(&replica.Leader{ID: "n2", HTTPAddr: "127.0.0.1:9"}) // no node answers there
	stream := e.follow(server.URL, "")
	stream.begun()
	e.rep.DoAs(everybody.Caller, fsm.OpenSession{ID: "s", TTLMs: 600_000})
	e.rep.Must(t, fsm.AcquireLock{Session: "s", Wants: []fsm.LockWant{{Name: "a"}}})
	if name, change := stream.next(); name != api.TopicLocks || change.ID != "a" {
		t.Fatalf("%s: %+v", name, change)
	}
	ended := make(chan string, 1)
	go func() { name, _ := stream.next(); ended <- name }()
	if err := e.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	select {
	case name := <-ended:
		if name != "" || stream.lines.Err() != nil {
			t.Errorf("the node stops, and the stream goes on with %q, %v", name, stream.lines.Err())
		}
	case <-time.After(time.Minute):
		t.Fatal("the stream does not end")
	}
	alone := newEdge(t)
	alone.rep.leader.Store(&replica.Leader{})
	if p := alone.do(get, "/v1/events", "").problem(t); p.Code != api.CodeNoLeader {
		t.Errorf("%+v", p)
	}
}

func TestChanges_WhatCannotBeFollowedIsRefused(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for _, query := range []string{"topics=instances,sessions", "topics=", "topics=locks&topics=rollouts", "topic=locks", "index=-1", "index=x"} {
		if p := e.do(get, "/v1/events?"+query, "").problem(t); p.Code != api.CodeInvalid {
			t.Errorf("%s: %+v", query, p)
		}
	}
}
