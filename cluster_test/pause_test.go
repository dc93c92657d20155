package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	pauseRounds = 3
	pausedAsks  = 20 // requests of each kind, sent to the paused node
	wakefulAsks = 400 * time.Millisecond
	askPace     = 2 * time.Millisecond
	electWithin = harness.ReadyWithin
	longSession = 10 * time.Minute
	sentWithin  = 50 * time.Millisecond // the first requests have reached the socket of the paused node
)

// A leader is paused until another one is elected. When it resumes, it still believes that it leads. It must not answer
// from its old state after its successor has committed. The system accepts connections for a paused process, so
// requests that are sent meanwhile are the first that it handles.
func TestPause_ResumedLeaderAnswersNothingOld(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Prompt: true})
	for round := range pauseRounds {
		old := c.Leader()
		w := newPauseRound(t, c, round)
		old.Pause()
		w.change(old)
		asks := w.begin(old)
		time.Sleep(sentWithin)
		old.Resume()
		asks.joined.Wait()
		asks.report(t, round)
		c.AwaitReady(old)
		c.AwaitWhole()
		w.control(old)
	}
	c.AwaitSameState()
}

// pauseRound has two sessions. While the leader is paused, one is closed, and the other one acquires its lock.
type pauseRound struct {
	t         *testing.T
	c         *harness.Cluster
	lock      string
	gone, has string // sessions: gone is closed, has acquires its lock
	token     uint64
}

func newPauseRound(t *testing.T, c *harness.Cluster, round int) *pauseRound {
	t.Helper()
	w := &pauseRound{t: t, c: c, lock: fmt.Sprintf("pause/%d", round)}
	w.gone, w.has = openSession(c, longSession), openSession(c, longSession)
	w.token = acquire(c, w.gone, w.lock)
	return w
}

// change makes the new leader commit changes that the old one does not have.
func (w *pauseRound) change(old *harness.Node) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), electWithin)
	defer cancel()
	caller := w.c.Caller(w.c.Others(old)...)
	closed, err := caller.Do(ctx, harness.Request{Method: http.MethodDelete, Path: "/v1/sessions/" + w.gone})
	if err = errors.Join(err, closed.Into(nil)); err != nil {
		w.t.Fatal(err)
	}
	var got api.Acquired
	taken, err := caller.Do(ctx, harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: w.has, Locks: []api.LockWanted{{Name: w.lock}}}})
	if err = errors.Join(err, taken.Into(&got)); err != nil {
		w.t.Fatal(err)
	}
	w.token = got.Grants[0].Token
}

// pauseAsks has the answers of the resumed node.
type pauseAsks struct {
	joined sync.WaitGroup

	mu     sync.Mutex
	wrong  []string
	right  int // correct answers, which the new leader gave
	open   int // errors and refusals, which prove nothing
	staled int // old values in reads that allow them, which show that the node was behind
}

// begin sends requests to the paused node, and continues for wakefulAsks. It does not wait for the answers.
func (w *pauseRound) begin(old *harness.Node) *pauseAsks {
	asks := &pauseAsks{}
	ask := func() {
		asks.joined.Go(func() { asks.note(w.read(old)) })
		asks.joined.Go(func() { asks.note(w.keepalive(old)) })
		asks.joined.Go(func() { asks.note(w.validate(old)) })
		asks.joined.Go(func() { asks.noteStale(w.readStale(old)) })
	}
	for range pausedAsks {
		ask()
	}
	asks.joined.Go(func() {
		until := time.NewTimer(wakefulAsks)
		defer until.Stop()
		ticker := time.NewTicker(askPace)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				ask()
			case <-until.C:
				return
			}
		}
	})
	return asks
}

// note counts an answer. wrong describes what is wrong with it, if anything.
func (a *pauseAsks) note(status int, wrong string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case wrong != "":
		a.wrong = append(a.wrong, wrong)
	case status == http.StatusOK:
		a.right++
	default:
		a.open++
	}
}

func (a *pauseAsks) noteStale(stale bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if stale {
		a.staled++
	}
}

func (a *pauseAsks) report(t *testing.T, round int) {
	t.Helper()
	for _, wrong := range a.wrong[:min(len(a.wrong), complaintsMax)] {
		t.Errorf("round %d: %s (and so on, %d in all)", round, wrong, len(a.wrong))
	}
	t.Logf("round %d: %d true answers, %d left open; %d reads that may be stale were", round, a.right, a.open, a.staled)
	if a.right+a.open < 3*pausedAsks {
		t.Errorf("round %d: only %d questions were asked", round, a.right+a.open)
	}
}

// control checks that the node answers the same requests later: otherwise they would prove nothing.
func (w *pauseRound) control(old *harness.Node) {
	w.t.Helper()
	for name, ask := range map[string]func(*harness.Node) (int, string){"read": w.read, "keepalive": w.keepalive, "validate": w.validate} {
		harness.Eventually(w.t, harness.ReadyWithin, "an answer to "+name, func() error {
			if status, wrong := ask(old); status != http.StatusOK || wrong != "" {
				return fmt.Errorf("status %d %s", status, wrong)
			}
			return nil
		})
	}
}

func (w *pauseRound) read(old *harness.Node) (int, string) {
	var page api.Locks
	answer, err := w.c.Send(w.t.Context(), old, harness.Request{Method: http.MethodGet, Path: "/v1/locks?name=" + w.lock})
	if err != nil || answer.Into(&page) != nil {
		return 0, ""
	}
	if len(page.Locks) != 1 || len(page.Locks[0].Holders) != 1 || page.Locks[0].Holders[0].Token != w.token {
		return answer.Status, fmt.Sprintf("a read answered %+v after token %d was given", page.Locks, w.token)
	}
	return answer.Status, ""
}

func (w *pauseRound) readStale(old *harness.Node) bool {
	var page api.Locks
	answer, err := w.c.Send(w.t.Context(), old, harness.Request{Method: http.MethodGet, Path: "/v1/locks?consistency=stale&name=" + w.lock})
	return err == nil && answer.Into(&page) == nil && len(page.Locks) == 1 && len(page.Locks[0].Holders) == 1 && page.Locks[0].Holders[0].Token != w.token
}

func (w *pauseRound) validate(old *harness.Node) (int, string) {
	var v api.LockValidity
	answer, err := w.c.Send(w.t.Context(), old, harness.Request{Method: http.MethodPost, Path: "/v1/locks/validate", Body: api.ValidateLock{Name: w.lock, Token: w.token}})
	if err != nil || answer.Into(&v) != nil {
		return 0, ""
	}
	if !v.Valid {
		return answer.Status, fmt.Sprintf("validate denied the holder: %+v", v)
	}
	return answer.Status, ""
}

func (w *pauseRound) keepalive(old *harness.Node) (int, string) {
	var leases api.SessionLeases
	answer, err := w.c.Send(w.t.Context(), old, harness.Request{Method: http.MethodPost, Path: "/v1/sessions/keepalive", Body: api.KeepaliveSessions{IDs: []string{w.gone}}})
	if err != nil {
		return 0, ""
	}
	if answer.Into(&leases) == nil && (len(leases.Sessions) != 1 || !leases.Sessions[0].Gone) {
		return answer.Status, fmt.Sprintf("a keepalive was acknowledged after its session was closed: %+v", leases)
	}
	return answer.Status, ""
}

func openSession(c *harness.Cluster, ttl time.Duration) string {
	var s api.Session
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/sessions", Body: api.OpenSession{TTLMs: uint64(ttl.Milliseconds())}}, &s)
	return s.ID
}

// acquire takes a free lock and returns its token.
func acquire(c *harness.Cluster, session, name string) uint64 {
	var got api.Acquired
	c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/locks/acquire", Body: api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}}}, &got)
	if len(got.Grants) != 1 {
		return 0
	}
	return got.Grants[0].Token
}
