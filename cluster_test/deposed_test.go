package cluster_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// G2: a leader that is cut off believes that it leads until its election timeout is over. Here that timeout is a minute, and the
// others elect a successor much sooner. So only the confirmation of each read keeps it from answering with its old state.
func TestDeposed_LeaderThatHasNotNoticedAnswersNoRead(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Links: true, Prompt: true})
	old := c.Nodes[0]
	old.Settings["election_timeout"] = "1m"
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady()
	c.AwaitWhole()
	session := openSession(c, longSession)
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/cluster/nodes/" + old.ID + "/lead"}, nil)
	path := "/v1/sessions/" + session
	harness.Eventually(t, harness.ReadyWithin, "the leader to know the session", func() error {
		answer, err := c.Send(t.Context(), old, harness.Request{Method: http.MethodGet, Path: path})
		if err != nil {
			return err
		}
		return answer.Into(nil)
	})
	for _, n := range c.Others(old) {
		c.Links.Stall(old.ID, n.ID)
		c.Links.Stall(n.ID, old.ID)
	}

	ctx, cancel := context.WithTimeout(t.Context(), harness.ReadyWithin)
	defer cancel()
	closed, err := c.Caller(c.Others(old)...).Do(ctx, harness.Request{Method: http.MethodDelete, Path: path})
	if err != nil || closed.Status >= http.StatusInternalServerError {
		t.Fatalf("the session could not be closed: %d %s, %v", closed.Status, closed.Body, err)
	}
	stale, err := c.Send(ctx, old, harness.Request{Method: http.MethodGet, Path: path + "?consistency=" + api.Stale})
	if err != nil || stale.Status != http.StatusOK {
		t.Fatalf("control: the former leader should still have the session: %d %s, %v", stale.Status, stale.Body, err)
	}
	if answer, err := c.Send(ctx, old, harness.Request{Method: http.MethodGet, Path: path}); err == nil && answer.Status == http.StatusOK {
		t.Errorf("the former leader shows a session that was closed: %s", answer.Body)
	}
}

// G5: a leader logs only the first keepalive of each session. Its successor must not end a lease that was renewed since.
func TestDeposed_LeadersKeepalivesStillCount(t *testing.T) {
	t.Parallel()
	const ttl = 8 * time.Second
	c := harness.Start(t, harness.Options{Prompt: true})
	session := openSession(c, ttl)
	var renewed time.Time // when the last keepalive was sent
	for began := time.Now(); time.Since(began) < ttl; time.Sleep(ttl / 20) {
		sent := time.Now()
		var leases api.SessionLeases
		c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions/keepalive", Body: api.KeepaliveSessions{IDs: []string{session}}}, &leases)
		if leases.Sessions[0].Gone {
			t.Fatalf("the session has ended %v after a keepalive", time.Since(renewed))
		}
		renewed = sent
	}
	openSession(c, ttl) // the next leader goes on from the time of the last entry
	c.Leader().Kill()

	harness.Eventually(t, harness.ReadyWithin, "the lease to end", func() error {
		answer, err := c.Caller().Do(t.Context(), harness.Request{Method: http.MethodGet, Path: "/v1/sessions/" + session})
		if err == nil && answer.Problem().Code != api.CodeSessionNotFound {
			return errOther
		}
		return err
	})
	if lasted := time.Since(renewed); lasted < ttl {
		t.Errorf("the lease has ended %v after its last keepalive, and its TTL is %v", lasted, ttl)
	}
}
