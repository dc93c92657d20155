package httpapi

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// shown is a connection on which a node shows an authorization.
type shown struct {
	net.Conn
	authorization string
}

func (c shown) Authorization() string { return c.authorization }

// followerOf serves a leader, and returns a follower and the number of connections that it has opened.
func followerOf(t *testing.T, leader *edge, authorization string) (*edge, *atomic.Int64) {
	t.Helper()
	follower, dials := newEdge(t), new(atomic.Int64)
	follower.cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		dials.Add(1)
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return shown{conn, authorization}, err
	}
	leader.cfg.Access.Administrator = func(token.Token) bool { return true }
	addr, _ := served(t, leader)
	follower.rep.leader.Store(&replica.Leader{ID: "n1", HTTPAddr: addr})
	t.Cleanup(follower.trunks.allow(t.Context()))
	t.Cleanup(follower.forward.close)
	return follower, dials
}

func TestTrunk_WaitingKeepalivesShareOneConnectionAndEndWithTheirClients(t *testing.T) {
	t.Parallel()
	const crowd = 50
	leader := newEdge(t)
	follower, dials := followerOf(t, leader, "")
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	var all sync.WaitGroup
	for i := range crowd {
		m := leader.member(fmt.Sprint("w", i))
		all.Go(func() {
			for ctx.Err() == nil {
				follower.doCtx(ctx, post, "/v1/instances/"+m.ID+"/keepalive", m.body(m.index, 60_000))
			}
		})
	}
	harness.Until(t, "all to wait at the leader", func() bool { return leader.inFlight.Load() == crowd })
	if dials.Load() != 1 {
		t.Errorf("%d connections", dials.Load())
	}
	leave()
	all.Wait()
	harness.Until(t, "none to wait", func() bool { return leader.inFlight.Load() == 0 })
}

// Only a node gets a trunk, and a keepalive has the rights of its own sender. Without a trunk it is forwarded all the same.
func TestTrunk_KeepaliveIsAnsweredAsByTheLeader(t *testing.T) {
	t.Parallel()
	for _, node := range []bool{true, false} {
		leader := closedEdge(t)
		owner, authorization := leader.as("owner", "use:web"), leader.as("admin", "admin:*").authorization
		if node {
			authorization = token.Token{ID: fsm.CallerKey}.Header()
		}
		follower, _ := followerOf(t, leader, authorization)
		if has := follower.trunkTo(t.Context(), follower.rep.Leader().HTTPAddr) != nil; has != node {
			t.Errorf("it is a node: %v; it has a trunk: %v", node, has)
		}
		addr, _ := served(t, follower)
		m := owner.member("a")
		path := "/v1/instances/" + m.ID + "/keepalive"
		for _, c := range []struct {
			by     *edge
			body   string
			status int
		}{
			{owner, "\n" + m.body(0, 0) + "\n", 200}, {owner, "{", 400}, {leader, m.body(0, 0), 401},
			{leader.as("reader", "read:*"), m.body(0, 0), 403}, {leader.as("other", "use:web"), m.body(0, 0), 410},
		} {
			want := c.by.do(post, path, c.body, api.HeaderRequestID, "r1")
			got := send(t, client(t), post, "http://"+addr+path, c.body, "Authorization", c.by.authorization, api.HeaderRequestID, "r1")
			if got.status != c.status || string(got.body) != string(want.body) {
				t.Errorf("%d %s, want %d %s", got.status, got.body, c.status, want.body)
			}
			for name, values := range want.header {
				if name != api.HeaderLeader && strings.Join(got.header[name], ",") != strings.Join(values, ",") {
					t.Errorf("%d: header %s is %q, want %q", c.status, name, got.header[name], values)
				}
			}
		}
	}
}

func TestForward_SlowLeaderGetsOneHandshakeAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := newEdge(t)
		e.rep.leader.Store(&replica.Leader{ID: "n2", HTTPAddr: "127.0.0.1:1"})
		var dials atomic.Int64
		e.cfg.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
			dials.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		var all sync.WaitGroup
		for range 80 {
			all.Go(func() {
				if r := e.do(post, "/v1/instances", registerA); r.status != http.StatusServiceUnavailable {
					t.Errorf("got %d %s, want 503", r.status, r.body)
				}
			})
		}
		if synctest.Wait(); dials.Load() != 1 {
			t.Errorf("%d dials at a time", dials.Load())
		}
		all.Wait()
	})
}
