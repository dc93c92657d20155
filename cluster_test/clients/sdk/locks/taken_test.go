package locks_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

const forceA = `{"name":"a","reason":"stuck"}`

// endsWithinAKeepalive fails the test unless a lock's context ends in time because the lock was taken.
func endsWithinAKeepalive(t *testing.T, ctx context.Context) {
	t.Helper()
	alone(t, testTTL/3)
	if err := context.Cause(ctx); !errors.Is(err, client.ErrLockTaken) || !errors.Is(err, client.ErrLockLost) {
		t.Errorf("one keepalive after the lock was taken, its context has the cause %v", err)
	}
}

func TestTaken_HolderHearsOfAForcedRelease(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, s, _ *client.Session) {
		taken, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		kept, err := s.Lock(t.Context(), "b")
		if err != nil {
			t.Fatal(err)
		}
		ask(t, cluster, "/v1/locks/force-release", forceA)
		again, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		endsWithinAKeepalive(t, taken.Context(t.Context()))
		alone(t, testTTL)
		if holder, token := cluster.Holder("a"); kept.Err() != nil || again.Err() != nil || token != again.Token() {
			t.Errorf("the other locks of the session have %v and %v, and %q holds the name", kept.Err(), again.Err(), holder)
		}
	})
}

func TestTaken_LeaderHearsOfAHandOffByAnOperator(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, first, second *client.Session) {
		leader, err := first.Election("a").Campaign(t.Context(), "first")
		if err != nil {
			t.Fatal(err)
		}
		elected := waitFor(t.Context(), second, "a")
		alone(t, time.Second)
		ask(t, cluster, "/v1/locks/handoff", fmt.Sprintf(`{"session":%q,"name":"a"}`, first.ID()))
		cluster.LoseLeader() // the next leader of the cluster must know it, too
		cluster.ElectLeader()
		endsWithinAKeepalive(t, leader.Context(t.Context()))
		if err := <-elected; err != nil {
			t.Error(err)
		}
	})
}

func TestTaken_InstanceHearsOfIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		config := client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: cluster.HTTPClient()}
		app, err := client.Join("shop", client.With(config), client.Signals(make(chan os.Signal)), client.Logger(harness.Logger(t)))
		if err != nil {
			t.Fatal(err)
		}
		defer app.Close()
		alone(t, time.Millisecond) // a keepalive from before the grant waits at the node
		lock, err := app.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		ask(t, cluster, "/v1/locks/force-release", forceA)
		endsWithinAKeepalive(t, lock.Context(t.Context()))
	})
}

func TestTaken_OtherNamesAreReleasedOnlyAfterTheHolderHasHeard(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, s, _ *client.Session) {
		locks, err := s.LockMany(t.Context(), client.Exclusive("a", "b"))
		if err != nil {
			t.Fatal(err)
		}
		ask(t, cluster, "/v1/locks/force-release", forceA)
		<-locks.Done()
		alone(t, time.Second)
		if holder, _ := cluster.Holder("b"); holder != s.ID() {
			t.Error("the work had no time to stop")
		}
		alone(t, testTTL)
		if holder, _ := cluster.Holder("b"); holder != "" {
			t.Error("a lock that nobody uses stays held")
		}
	})
}

func TestTaken_IsNeverSaidOfALockThatWasGrantedMeanwhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSessionOver(t, answeringLate(cluster, "/v1/sessions/keepalive", time.Second))
		defer end()
		var holders sync.WaitGroup
		for i := range 50 {
			lock, err := s.Lock(t.Context(), fmt.Sprint("lock", i))
			if err != nil {
				t.Fatal(err)
			}
			holders.Go(func() {
				select {
				case <-lock.Done():
					t.Errorf("%s ended: %v", lock.Name(), lock.Err())
				case <-time.After(testTTL):
				}
			})
			alone(t, 300*time.Millisecond)
		}
		holders.Wait()
	})
}

func TestTaken_IsNeverSaidOfTheHoldersOwnHandOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		first, endFirst := openSessionOver(t, answeringLate(cluster, "locks.handoff", 2500*time.Millisecond))
		defer endFirst()
		second, endSecond := openSession(t, cluster)
		defer endSecond()
		lock, err := first.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		got := waitFor(t.Context(), second, "a")
		alone(t, 2*time.Second) // the first keepalive falls between the hand-off and its answer
		if err := errors.Join(lock.HandOff(t.Context(), ""), <-got); err != nil || !errors.Is(lock.Err(), client.ErrUnlocked) {
			t.Errorf("the hand-off returned %v, and the lock has %v", err, lock.Err())
		}
	})
}

// answeringLate returns a client that delays the answers to requests with something in their path or body.
func answeringLate(cluster *quiescetest.Cluster, something string, delay time.Duration) *http.Client {
	return &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		response, err := cluster.HTTPClient().Transport.RoundTrip(r)
		if contains(r, something) {
			<-time.After(delay)
		}
		return response, err
	})}
}
