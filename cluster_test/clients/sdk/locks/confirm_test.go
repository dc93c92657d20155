package locks_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

// blockers are the options with which a grant blocks its name after it has ended.
var blockers = map[string]client.LockOption{
	"HoldAtLeast": client.HoldAtLeast(time.Hour),
	"LockDelay":   client.LockDelay(10 * time.Minute),
}

// cutFrom returns a client that gets no answer to the first successful request with something in its path or body, and
// reaches the cluster no more while cut is true.
func cutFrom(cluster *quiescetest.Cluster, something string) (_ *http.Client, cut *atomic.Bool) {
	var once atomic.Bool
	cut = new(atomic.Bool)
	return &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		if cut.Load() {
			return nil, silence(r.Context())
		}
		response, err := cluster.HTTPClient().Transport.RoundTrip(r)
		if err != nil || response.StatusCode != http.StatusOK || !contains(r, something) || once.Swap(true) {
			return response, err
		}
		cut.Store(true)
		return nil, errors.Join(response.Body.Close(), silence(r.Context()))
	})}, cut
}

// isFree reports whether a new session gets the lock at once.
func isFree(t *testing.T, cluster *quiescetest.Cluster, name string) bool {
	t.Helper()
	s, end := openSession(t, cluster)
	defer end()
	_, err := s.TryLock(t.Context(), name)
	if err != nil && !errors.Is(err, client.ErrLockBusy) {
		t.Fatal(err)
	}
	return err == nil
}

func TestUnlearnedGrant_BlocksNobodyAfterItsSession(t *testing.T) {
	t.Parallel()
	for name, option := range blockers {
		for how, lostAnswer := range map[string]string{"at once": api.OpAcquire, "after a wait": acquirePath} {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					cluster := quiescetest.New()
					if lostAnswer == acquirePath {
						time.AfterFunc(time.Second, holdElsewhere(t, cluster, "a"))
					}
					transport, _ := cutFrom(cluster, lostAnswer)
					s, end := openSessionOver(t, transport)
					defer end()
					if _, err := s.Lock(within(t, 20*time.Second), "a", option); err == nil {
						t.Fatal("the caller learned of its grant, so the test shows nothing")
					}
					alone(t, 2*testTTL)
					if !isFree(t, cluster, "a") {
						t.Errorf("the lock is blocked: %+v", cluster.LockState("a"))
					}
				})
			})
		}
	}
}

func TestUnlearnedGrant_LeavesNoHoldWhenTheContextEnds(t *testing.T) {
	t.Parallel()
	for _, during := range []string{api.OpAcquire, "locks.confirm"} {
		t.Run(during, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				cluster := quiescetest.New()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				s, end := openSessionOver(t, turningAway(cluster, during, cancel))
				_, err := s.LockMany(ctx, client.Exclusive("a", "b"), client.NoWait(), client.HoldAtLeast(time.Hour))
				if !errors.Is(err, context.Canceled) {
					t.Errorf("got %v", err)
				}
				end()
				if !isFree(t, cluster, "a") || !isFree(t, cluster, "b") {
					t.Errorf("a lock is blocked: %+v", cluster.LockState("a"))
				}
			})
		})
	}
}

// The cancellation of the wait fails too, while the session outlives the outage.
func TestUnlearnedGrant_IsReleasedWhenTheClusterAnswersAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		time.AfterFunc(time.Second, holdElsewhere(t, cluster, "a"))
		transport, cut := cutFrom(cluster, acquirePath)
		c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: transport})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		s, err := c.OpenSession(t.Context(), "", 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Lock(within(t, 20*time.Second), "a"); err == nil {
			t.Fatal("the caller learned of its grant, so the test shows nothing")
		}
		alone(t, 40*time.Second)
		cut.Store(false)
		alone(t, time.Minute)
		if s.Err() != nil || !isFree(t, cluster, "a") {
			t.Errorf("the session has %v, and the lock %+v", s.Err(), cluster.LockState("a"))
		}
	})
}

func TestLearnedGrant_BlocksItsNameThoughTheHolderIsLostAtOnce(t *testing.T) {
	t.Parallel()
	for name, option := range blockers {
		for how, over := range map[string]func(*quiescetest.Cluster) *http.Client{
			"no lost answer": (*quiescetest.Cluster).HTTPClient,
			"a lost answer": func(cluster *quiescetest.Cluster) *http.Client {
				return turningAway(cluster, "locks.confirm", func() {})
			},
		} {
			t.Run(name+", "+how, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					cluster := quiescetest.New()
					s, end := openSessionOver(t, over(cluster))
					defer end()
					if _, err := s.TryLock(t.Context(), "a", option); err != nil {
						t.Fatal(err)
					}
					cluster.ExpireSession(s.ID())
					alone(t, 9*time.Minute)
					if isFree(t, cluster, "a") {
						t.Error("another client got the lock")
					}
				})
			})
		}
	}
}

func TestUnlearnedGrant_KeepsTheHoldOfAnEarlierEntryOfItsOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSessionOver(t, answeringLate(cluster, "locks.confirm", time.Second))
		defer end()
		options := []client.LockOption{client.Owner("me"), client.Reentrant(), client.HoldAtLeast(time.Hour)}
		used, err := s.TryLock(t.Context(), "a", options...)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(100*time.Millisecond, func() { _ = used.Unlock(t.Context()) })
		if _, err := s.TryLock(within(t, 500*time.Millisecond), "a", options...); err == nil {
			t.Fatal("the second entry succeeded, so the test shows nothing")
		}
		alone(t, 5*time.Second)
		if state := cluster.LockState("a"); state.HoldersTotal != 0 || !state.HeldOn {
			t.Errorf("the lock is %+v", state)
		}
	})
}
