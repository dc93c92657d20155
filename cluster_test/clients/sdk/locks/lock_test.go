package locks_test

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/quiescetest"
)

const testTTL = 10 * time.Second

// openSession opens a session in a bubble. The returned function closes the session and its client.
func openSession(t *testing.T, cluster *quiescetest.Cluster) (*client.Session, func()) {
	t.Helper()
	s, end := openSessionOver(t, cluster.HTTPClient())
	return s, func() {
		cluster.Resume()
		end()
	}
}

func openSessionOver(t *testing.T, transport *http.Client) (*client.Session, func()) {
	t.Helper()
	c, err := client.New(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: transport})
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.OpenSession(t.Context(), "test", testTTL)
	if err != nil {
		t.Fatal(err)
	}
	return s, func() {
		_ = s.Close(t.Context())
		c.Close()
	}
}

func TestLock_DoneClosesBeforeTheClusterCanGrantToAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		lock, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		alone(t, time.Minute) // keepalives renew the lease
		if lock.Err() != nil {
			t.Fatalf("lost under a cluster that answers: %v", lock.Err())
		}
		cluster.Hang()
		<-lock.Done()
		if holder, _ := cluster.Holder("a"); holder != s.ID() {
			t.Error("the cluster had freed the lock before its holder was told")
		}
		if !errors.Is(lock.Err(), client.ErrLockLost) {
			t.Errorf("Err is %v", lock.Err())
		}
		alone(t, testTTL)
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Error("the lock never became free, so the test has shown nothing")
		}
	})
}

// alone lets time pass in a bubble, and returns when all other goroutines wait.
func alone(t *testing.T, d time.Duration) {
	t.Helper()
	<-time.After(d)
	synctest.Wait()
}

func TestLock_StaysLostWhenTheLeaseIsRenewedLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		lock, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		cluster.Hang()
		<-lock.Done()
		cluster.Resume() // just before the session would have expired
		alone(t, 5*time.Second)
		if s.Err() != nil {
			t.Fatalf("the session is over: %v", s.Err())
		}
		if !errors.Is(lock.Err(), client.ErrLockLost) {
			t.Errorf("a lock came back to life: %v", lock.Err())
		}
		again, err := s.Lock(t.Context(), "a", client.NoWait())
		if err != nil {
			t.Fatalf("the session stands in its own way: %v", err)
		}
		if again.Token() <= lock.Token() {
			t.Errorf("token %d after %d", again.Token(), lock.Token())
		}
	})
}

func TestLock_SecondWaitsAndGetsAHigherToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		first, endFirst := openSession(t, cluster)
		defer endFirst()
		second, endSecond := openSession(t, cluster)
		defer endSecond()
		held, err := first.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := second.Lock(t.Context(), "a", client.NoWait()); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
		var refused *client.Error
		_, err = second.Lock(t.Context(), "a", client.NoWait())
		if !errors.As(err, &refused) || refused.Holder != first.ID() || refused.Token != held.Token() {
			t.Errorf("the refusal does not name the holder: %+v", refused)
		}
		got := make(chan *client.Lock, 1)
		go func() {
			lock, err := second.Lock(t.Context(), "a")
			if err != nil {
				t.Error(err)
			}
			got <- lock
		}()
		alone(t, time.Minute) // three times as long as one request may wait
		if err := held.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if lock := <-got; lock.Token() <= held.Token() {
			t.Errorf("token %d after %d", lock.Token(), held.Token())
		}
		if !errors.Is(held.Err(), client.ErrUnlocked) {
			t.Errorf("Err after Unlock is %v", held.Err())
		}
	})
}

func TestLock_WaitEndsWhenItsTimeIsOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		first, endFirst := openSession(t, cluster)
		defer endFirst()
		second, endSecond := openSession(t, cluster)
		defer endSecond()
		if _, err := first.Lock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		if _, err := second.Lock(t.Context(), "a", client.WaitAtMost(time.Second)); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
	})
}

func TestSession_GoneAtTheClusterEndsItsLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		lock, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		cluster.ExpireAll()
		<-s.Done()
		<-lock.Done()
		if !errors.Is(s.Err(), client.ErrSessionGone) {
			t.Errorf("got %v", s.Err())
		}
		if _, err := s.Lock(t.Context(), "a"); !errors.Is(err, client.ErrSessionGone) {
			t.Errorf("got %v", err)
		}
	})
}

func TestLock_CallersOfOneSessionWaitForEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		var inside, grants int
		var last uint64
		var callers sync.WaitGroup
		for range 5 {
			callers.Go(func() {
				lock, err := s.Lock(t.Context(), "a")
				if err != nil {
					t.Error(err)
					return
				}
				if inside++; inside != 1 || lock.Token() <= last {
					t.Errorf("%d inside, token %d after %d", inside, lock.Token(), last)
				}
				<-time.After(time.Second)
				inside, grants, last = inside-1, grants+1, lock.Token()
				if err := lock.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		if grants != 5 || cluster.Waiting("a") != 0 {
			t.Errorf("%d grants, %d still wait", grants, cluster.Waiting("a"))
		}
	})
}

func TestLock_CallerOfTheSameSessionCanRefuseToWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		lock, err := s.Lock(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Lock(t.Context(), "a", client.NoWait()); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
		if _, err := s.Lock(t.Context(), "a", client.WaitAtMost(time.Second)); !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := s.Lock(ctx, "a"); !errors.Is(err, context.Canceled) || !errors.Is(err, client.ErrLockBusy) {
			t.Errorf("got %v", err)
		}
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := s.Lock(t.Context(), "a", client.NoWait()); err != nil {
			t.Errorf("those who left their turn hold up the next: %v", err)
		}
	})
}
