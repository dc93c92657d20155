package locks_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

const acquirePath = "/v1/locks/acquire" // where a wait continues

// waitFor acquires a lock in the background.
func waitFor(ctx context.Context, s *client.Session, name string, opts ...client.LockOption) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := s.Lock(ctx, name, opts...)
		ended <- err
	}()
	return ended
}

func TestWait_ContextThatEndsSaysWhoHoldsTheLock(t *testing.T) {
	bubble(t, func(t *testing.T, _ *quiescetest.Cluster, first, second *client.Session) {
		held, err := first.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		reason := errors.New("the request was canceled")
		for cause, within := range map[error]func() context.Context{
			reason: func() context.Context {
				ctx, cancel := context.WithCancelCause(t.Context())
				time.AfterFunc(time.Second, func() { cancel(reason) })
				return ctx
			},
			context.DeadlineExceeded: func() context.Context {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second+900*time.Microsecond) // the cluster counts whole milliseconds
				t.Cleanup(cancel)
				return ctx
			},
		} {
			_, err := second.Lock(within(), "a")
			var busy *client.BusyError
			if !errors.Is(err, client.ErrLockBusy) || !errors.Is(err, cause) || errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown) {
				t.Errorf("want a busy lock and %v, got: %v", cause, err)
			}
			if !errors.As(err, &busy) || busy.Holder != first.ID() || busy.Token != held.Token() {
				t.Errorf("the holder is %s with token %d, the error says %+v", first.ID(), held.Token(), busy)
			}
		}
	})
}

func TestWait_TimeoutSaysWhoHoldsTheLock(t *testing.T) {
	bubble(t, func(t *testing.T, _ *quiescetest.Cluster, first, second *client.Session) {
		if _, err := first.Lock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		for _, wait := range []time.Duration{0, time.Second} {
			var busy *client.BusyError
			if _, err := second.Lock(t.Context(), "a", client.WaitAtMost(wait)); !errors.As(err, &busy) || busy.Holder != first.ID() {
				t.Errorf("after %s: %v", wait, err)
			}
		}
	})
}

// The cluster does not have the ticket any more, as after the restore of a backup that is older than the wait.
func TestWait_QueuesUpAgainWhenTheTicketIsUnknown(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
		held, err := first.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		cluster.FailNext(1, api.CodeTicketNotFound, acquirePath)
		ended := waitFor(t.Context(), second, "a", client.WaitAtMost(time.Minute))
		alone(t, 3*time.Second)
		queue := cluster.LockState("a").Queue
		if len(queue) != 2 {
			t.Fatalf("%d wait; the forgotten ticket and the new one should", len(queue))
		}
		if left := time.Duration(queue[1].RemainingMs) * time.Millisecond; left > time.Minute-2*time.Second {
			t.Errorf("the second wait has %s of the minute left, 3 s after the first began", left)
		}
		if err := cluster.Call("POST", "/v1/locks/cancel", api.CancelWait{Ticket: queue[0].Ticket}, nil); err != nil {
			t.Fatal(err)
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// The process was stopped for longer than a grant may stay unclaimed, so the grant has lapsed. The client must queue
// again, and must not treat the lock as held.
func TestWait_QueuesUpAgainWhenTheGrantLapsed(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
		held, err := first.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		cluster.DelayNext(100, 15*time.Second, acquirePath) // the client asks again when an answer is late
		ended := waitFor(t.Context(), second, "a")
		alone(t, time.Second)
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		alone(t, 11*time.Second)
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Fatal("the grant has not lapsed, so the test shows nothing")
		}
		cluster.ClearFaults()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if holder, _ := cluster.Holder("a"); holder != second.ID() {
			t.Errorf("%q holds the lock", holder)
		}
	})
}

func TestWait_TimeIsOverAlsoForOneThatLostItsPlace(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
		if _, err := first.Lock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		cluster.FailNext(100, api.CodeTicketNotFound, acquirePath)
		began := time.Now()
		if _, err := second.Lock(t.Context(), "a", client.WaitAtMost(5*time.Second)); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
		if took := time.Since(began); took < 4*time.Second || took > 6*time.Second {
			t.Errorf("a wait of 5 s took %s", took)
		}
	})
}

func TestWait_CancelledByAnOperatorEnds(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
		if _, err := first.Lock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		ended := waitFor(t.Context(), second, "a")
		alone(t, time.Second)
		if err := cluster.Call("POST", "/v1/locks/cancel", api.CancelWait{Ticket: cluster.LockState("a").Queue[0].Ticket}, nil); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; !errors.Is(err, client.ErrWaitCancelled) || errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
	})
}

func TestWait_ErrorAndSessionAgreeThatTheSessionEnded(t *testing.T) {
	for name, tc := range map[string]struct {
		end  func(*quiescetest.Cluster, *client.Session) error
		want error
	}{
		"expired": {func(c *quiescetest.Cluster, s *client.Session) error { c.ExpireSession(s.ID()); return nil }, client.ErrSessionGone},
		"closed":  {func(_ *quiescetest.Cluster, s *client.Session) error { return s.Close(context.Background()) }, client.ErrSessionClosed},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
				if _, err := first.Election("e").Campaign(t.Context(), "one"); err != nil {
					t.Fatal(err)
				}
				ended := make(chan error, 1)
				go func() {
					_, err := second.Election("e").Campaign(t.Context(), "two")
					if !errors.Is(err, tc.want) || !errors.Is(second.Err(), tc.want) {
						t.Errorf("the error is %v, that of the session %v", err, second.Err())
					}
					ended <- err
				}()
				alone(t, time.Second)
				if err := tc.end(cluster, second); err != nil {
					t.Fatal(err)
				}
				if err := <-ended; err == nil || !strings.Contains(err.Error(), second.ID()) {
					t.Errorf("the session is %s, and the error does not name it: %v", second.ID(), err)
				}
			})
		})
	}
}
