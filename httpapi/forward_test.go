package httpapi

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// pair returns a leader and a follower on the network. The follower's own state does not change.
func pair(t *testing.T) (leader, follower *edge, url string) {
	t.Helper()
	leader, follower = newEdge(t), newEdge(t)
	follower.cfg.Node = "n2"
	addr, _ := served(t, leader)
	leader.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: addr, Self: true})
	follower.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: addr})
	own, _ := served(t, follower)
	return leader, follower, "http://" + own
}

func TestForward_AnyNodeTakesAnyRequest(t *testing.T) {
	leader, follower, url := pair(t)
	c := client(t)
	open := send(t, c, post, url+"/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, "c/1")
	session := into[api.Session](t, open)
	if got := open.header.Values(api.HeaderLeader); len(got) != 1 || got[0] != "http://"+leader.rep.Leader().HTTPAddr {
		t.Errorf("leader headers %v", got)
	}
	if got := open.header.Values(api.HeaderFeatureLevel); len(got) != 1 {
		t.Errorf("feature levels %v", got)
	}
	if got := open.header.Values(api.HeaderRequestID); len(got) != 1 || !strings.HasPrefix(got[0], follower.boot) {
		t.Errorf("request ids %v, want the one that the follower made", got)
	}
	if got := send(t, c, get, url+"/v1/locks", "", api.HeaderRequestID, "mine").header.Values(api.HeaderRequestID); len(got) != 1 || got[0] != "mine" {
		t.Errorf("request ids %v, want the caller's", got)
	}
	if got := send(t, c, get, url+"/healthz", "", api.HeaderRequestID, "two words").header.Get(api.HeaderRequestID); !strings.HasPrefix(got, follower.boot) {
		t.Errorf("request id %q, which may break a log line", got)
	}
	if again := into[api.Session](t, send(t, c, post, url+"/v1/sessions", `{"ttl_ms":5000}`, api.HeaderIdempotencyKey, "c/1")); again != session {
		t.Errorf("the key did not travel: %+v, then %+v", session, again)
	}
	into[api.Acquired](t, send(t, c, post, url+"/v1/locks/acquire", leader.acquireBody(session.ID, "l/ü", 0)))
	if page := into[api.Locks](t, send(t, c, get, url+"/v1/locks?name=l/%C3%BC", "")); len(page.Locks) != 1 {
		t.Errorf("%+v", page)
	}
	if page := into[api.Locks](t, send(t, c, get, url+"/v1/locks?consistency=stale", "")); len(page.Locks) != 0 {
		t.Errorf("a stale read was not answered here: %+v", page)
	}
	if p := send(t, c, post, url+"/v1/locks/acquire", leader.acquireBody(session.ID, "l/ü", 0)).problem(t); p.Code != api.CodeLockHeld {
		t.Errorf("%+v", p)
	}
	if follower.rep.entries.Load() != 0 {
		t.Error("the follower proposed")
	}
	follower.SetReady(false, "x")
	if r := send(t, c, get, url+"/readyz", ""); r.status != 503 {
		t.Errorf("health was forwarded: %d", r.status)
	}
}

func TestForward_WaitsAndLongPollsTravelToo(t *testing.T) {
	leader, _, url := pair(t)
	c := client(t)
	holder, waiter := leader.session(), leader.session()
	token := into[api.Acquired](t, leader.do(post, "/v1/locks/acquire", leader.acquireBody(holder, "l", 0))).Grants[0].Token
	wait, poll := make(chan reply, 1), make(chan reply, 1)
	go func() { wait <- send(t, c, post, url+"/v1/locks/acquire", leader.acquireBody(waiter, "l", 30_000)) }()
	harness.Until(t, "the wait parks", func() bool { return leader.rep.watching.Load() == 1 })
	go func() { poll <- send(t, c, get, url+"/v1/mappings?index=1&wait_ms=60000", "") }()
	harness.Until(t, "the poll parks", func() bool { return leader.rep.watching.Load() == 2 })
	leader.release(holder, token)
	if a := into[api.Acquired](t, <-wait); len(a.Grants) != 1 {
		t.Errorf("%+v", a)
	}
	leader.do(put, "/v1/mappings/a", `{"table":"t"}`)
	if m := into[api.Mappings](t, <-poll); len(m.Mappings) != 1 {
		t.Errorf("%+v", m)
	}
}

func TestForward_OneHopAtMost(t *testing.T) {
	_, follower, url := pair(t)
	r := send(t, client(t), post, url+"/v1/sessions", `{"ttl_ms":5000}`, api.HeaderForwarded, "n3")
	if p := r.problem(t); p.Code != api.CodeNotApplied || r.header.Get(api.HeaderLeader) != "http://"+follower.rep.Leader().HTTPAddr {
		t.Fatalf("%+v %v", p, r.header)
	}
}

func TestForward_LeaderThatCannotBeDialledIsNotApplied(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := ln.Addr().String()
	ln.Close()
	e := newEdge(t)
	e.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: addr})
	for method, path := range map[string]string{post: "/v1/sessions", get: "/v1/locks"} {
		body := map[string]string{post: `{"ttl_ms":5000}`}[method]
		if p := e.do(method, path, body).problem(t); p.Code != api.CodeNotApplied || p.RetryAfterMs == 0 {
			t.Errorf("%s: %+v", method, p)
		}
	}
}

// If the leader closes the connection after it has received bytes, the outcome is unknown: the command may be in its
// log.
func TestForward_LeaderThatFallsSilentIsUnknown(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	cut := make(chan struct{})
	go func() {
		defer close(cut)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 16))
			c.Close()
		}
	}()
	e := newEdge(t)
	e.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: ln.Addr().String()})
	if p := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`).problem(t); p.Code != api.CodeOutcomeUnknown {
		t.Errorf("%+v", p)
	}
	if p := e.do(get, "/v1/locks", "").problem(t); p.Code != api.CodeNotApplied {
		t.Errorf("a read is never unknown: %+v", p)
	}
	ln.Close()
	<-cut
}

// silentLeader accepts requests and never answers. It reports each request that arrives.
func silentLeader(t *testing.T) (arrived <-chan struct{}, addr string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	began := make(chan struct{}, 2)
	var taken sync.WaitGroup
	taken.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			taken.Go(func() {
				defer c.Close()
				if _, err := c.Read(make([]byte, 16)); err == nil {
					began <- struct{}{}
				}
				_, _ = io.Copy(io.Discard, c)
			})
		}
	})
	t.Cleanup(func() {
		ln.Close()
		taken.Wait()
	})
	return began, ln.Addr().String()
}

// The old leader accepts the requests and never answers, like a stopped process. The follower stops waiting for it
// after another node leads.
func TestForward_LeaderThatWasSucceededIsNotWaitedFor(t *testing.T) {
	tier.Full(t)
	_, follower, url := pair(t)
	successor := follower.rep.Leader()
	arrived, silent := silentLeader(t)
	follower.rep.leader.Store(&replica.Leader{ID: "n3", HTTPAddr: silent})
	c := client(t)
	written, read := make(chan reply, 1), make(chan reply, 1)
	go func() { written <- send(t, c, post, url+"/v1/sessions", `{"ttl_ms":5000}`) }()
	go func() { read <- send(t, c, get, url+"/v1/locks", "") }()
	<-arrived
	<-arrived
	late, began := harness.Lateness(t), time.Now()
	follower.rep.leader.Store(&successor)
	if p := (<-written).problem(t); p.Code != api.CodeOutcomeUnknown {
		t.Errorf("%+v", p)
	}
	if p := (<-read).problem(t); p.Code != api.CodeNotApplied {
		t.Errorf("%+v", p)
	}
	if took := time.Since(began); took < succeededLingerMax || took > 5*time.Second+late() {
		t.Errorf("given up after %s", took)
	}
}

// A follower that is cut off from the other nodes never learns who leads next.
func TestForward_NodeWithoutALeaderEndsWhatItHasForwarded(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	_, follower, url := pair(t)
	arrived, silent := silentLeader(t)
	follower.rep.leader.Store(&replica.Leader{ID: "n3", HTTPAddr: silent})
	read := make(chan reply, 1)
	go func() { read <- send(t, client(t), get, url+"/v1/locks?index=1", "") }()
	<-arrived
	late, began := harness.Lateness(t), time.Now()
	follower.rep.leader.Store(&replica.Leader{})
	if p := (<-read).problem(t); p.Code != api.CodeNotApplied {
		t.Errorf("%+v", p)
	}
	if took := time.Since(began); took < leaderlessLingerMax || took > 5*time.Second+late() {
		t.Errorf("given up after %s", took)
	}
}

func TestForward_WaitsAMomentForALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		self := e.rep.leader.Swap(&replica.Leader{})
		begun := time.Now()
		if p := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`).problem(t); p.Code != api.CodeNoLeader || p.RetryAfterMs == 0 {
			t.Fatalf("%+v", p)
		}
		if took := time.Since(begun); took < leaderWaitMax || took > 2*leaderWaitMax {
			t.Fatalf("after %s", took)
		}
		got := later(e, post, "/v1/sessions", `{"ttl_ms":5000}`)
		synctest.Wait()
		e.rep.leader.Store(self)
		into[api.Session](t, <-got)
		e.rep.leader.Store(&replica.Leader{})
		if r := e.do(get, "/v1/locks?consistency=stale", ""); r.status != 200 {
			t.Fatalf("a stale read needs no leader: %d", r.status)
		}
	})
}

// announcing is a replica that tells when its leader changes.
type announcing struct {
	Replica
	changed chan struct{}
}

func (a announcing) Watch(table, key string) (<-chan struct{}, func()) {
	if table != replica.LeaderTopic {
		return a.Replica.Watch(table, key)
	}
	return a.changed, func() {}
}

func TestForward_GoesOnAsSoonAsALeaderIsKnown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		rep := announcing{e.rep, make(chan struct{}, 1)}
		e.Server.rep = rep
		self := e.rep.leader.Swap(&replica.Leader{})
		got := later(e, post, "/v1/sessions", `{"ttl_ms":5000}`)
		synctest.Wait()
		begun := time.Now()
		e.rep.leader.Store(self)
		rep.changed <- struct{}{}
		into[api.Session](t, <-got)
		if took := time.Since(begun); took != 0 {
			t.Errorf("it went on after %s", took)
		}
	})
}

func TestForward_WithoutALeaderReadsAreToldHowToGoOn(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for what, leader := range map[string]replica.Leader{"there is no leader": {}, "this node leads no majority": {ID: "n1", Self: true}} {
		e.rep.leader.Store(&leader)
		e.rep.fail(replica.ErrNoLeader)
		if c := into[api.Cluster](t, e.do(get, "/v1/cluster", "")); c.Node != "n1" || len(c.Nodes) == 0 {
			t.Errorf("%s: %+v", what, c)
		}
		if p := e.do(get, "/v1/locks", "").problem(t); p.Code != api.CodeNoLeader || !strings.Contains(p.Detail, "consistency=stale") {
			t.Errorf("%s: %+v", what, p)
		}
		if p := e.do(post, "/v1/sessions", `{"ttl_ms":5000}`).problem(t); p.Code != api.CodeNoLeader || strings.Contains(p.Detail, "stale") {
			t.Errorf("%s: %+v", what, p)
		}
	}
}

// Waiting requests share one check for a leader. With separate checks, each request would ask about 15 times.
func TestForward_WaitersShareOneLook(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		self := e.rep.leader.Swap(&replica.Leader{})
		const waiters = 100
		answers := make([]<-chan reply, waiters)
		for i := range answers {
			answers[i] = later(e, post, "/v1/sessions", `{"ttl_ms":5000}`)
		}
		synctest.Wait()
		time.Sleep(15 * leaderPoll)
		e.rep.leader.Store(self)
		for _, answer := range answers {
			if r := <-answer; r.status != 200 {
				t.Errorf("status %d", r.status)
			}
		}
		if asked := e.rep.asked.Load(); asked > 8*waiters {
			t.Errorf("asked %d times who leads, for %d requests", asked, waiters)
		}
	})
}

func TestForward_DrainCutsWhatTheLeaderKeepsParked(t *testing.T) {
	leader, follower, url := pair(t)
	c := client(t)
	poll := make(chan reply, 1)
	go func() { poll <- send(t, c, get, url+"/v1/mappings?index=1&wait_ms=60000", "") }()
	harness.Until(t, "the poll parks", func() bool { return leader.rep.watching.Load() == 1 })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := follower.Drain(ctx); err != nil {
		t.Fatal(err)
	}
	if p := (<-poll).problem(t); p.Code != api.CodeDraining {
		t.Fatalf("%+v", p)
	}
}

// A client must not take half an answer for a complete one.
func TestForward_AnswerCutShortCutsTheConnection(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = c.Read(make([]byte, 4096))
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{\"id\":")
	}()
	e := newEdge(t)
	e.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: ln.Addr().String()})
	own, _ := served(t, e)
	resp, err := client(t).Post("http://"+own+"/v1/sessions", api.ContentJSON, strings.NewReader(`{"ttl_ms":5000}`))
	if err == nil {
		_, err = io.ReadAll(resp.Body)
		resp.Body.Close()
	}
	if err == nil {
		t.Error("the client saw a whole answer")
	}
	ln.Close()
	<-done
}

// TestProblem_OutcomesOfAReplicaKeepTheirMeaning checks the code that the edge returns for each error of a replica.
func TestProblem_OutcomesOfAReplicaKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	for err, want := range replicaErrors() {
		if got := outcomeOf(err).Code; got != want {
			t.Errorf("%v: %s, want %s", err, got, want)
		}
	}
}

func replicaErrors() map[error]api.Code {
	return map[error]api.Code{
		replica.ErrNotApplied:                                 api.CodeNotApplied,
		replica.ErrNotLeader:                                  api.CodeNotApplied,
		replica.ErrNoLeader:                                   api.CodeNoLeader,
		replica.ErrBusy:                                       api.CodeNotApplied,
		replica.ErrOutcomeUnknown:                             api.CodeOutcomeUnknown,
		errors.New("anything else"):                           api.CodeOutcomeUnknown,
		context.Canceled:                                      api.CodeOutcomeUnknown,
		&replica.RefusedError{Code: replica.CodeUnsafe}:       api.CodeUnsafe,
		&replica.RefusedError{Code: replica.CodeNotLeader}:    api.CodeNotApplied,
		&replica.RefusedError{Code: replica.CodeNodeNotFound}: api.CodeNodeNotFound,
		&replica.RefusedError{Code: "something new"}:          api.CodeUnsafe,
	}
}
