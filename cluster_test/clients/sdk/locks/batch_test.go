package locks_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/quiescetest"
)

const batchPath = "/v1/batch"

// lockTogether acquires the locks with these names. The cluster hangs on the first request, so that the other calls
// share the next one.
func lockTogether(t *testing.T, cluster *quiescetest.Cluster, s *client.Session, names []string, prepare func()) []*client.Lock {
	t.Helper()
	cluster.Hang()
	locks := make([]*client.Lock, len(names))
	var callers sync.WaitGroup
	call := func(i int) {
		callers.Go(func() {
			var err error
			if locks[i], err = s.Lock(t.Context(), names[i]); err != nil {
				t.Errorf("%s: %v", names[i], err)
			}
		})
	}
	call(0)
	synctest.Wait()
	for i := 1; i < len(names); i++ {
		call(i)
	}
	synctest.Wait()
	prepare()
	cluster.Resume()
	callers.Wait()
	return locks
}

func numbered(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("lock-%d", i)
	}
	return names
}

func TestBatch_CallsThatComeMeanwhileShareARequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		before := len(cluster.Requests(batchPath))
		locks := lockTogether(t, cluster, s, numbered(100), func() {})
		if n := len(cluster.Requests(batchPath)) - before; n != 2 {
			t.Errorf("%d requests, want the one on its way and one for all who came meanwhile", n)
		}
		for i, l := range locks {
			if holder, token := cluster.Holder(numbered(100)[i]); holder != s.ID() || token != l.Token() {
				t.Fatalf("lock %d: told token %d, the cluster has %d of %s", i, l.Token(), token, holder)
			}
		}
	})
}

func TestBatch_UnknownOutcomeIsAskedForAgainAsItWasUnderTheSameKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		names := numbered(20)
		locks := lockTogether(t, cluster, s, names, func() {
			cluster.CutNext(2, batchPath)
			cluster.HideNext(1, api.CodeOutcomeUnknown, batchPath)
			cluster.FailNext(1, api.CodeNoLeader, batchPath)
		})
		asked, again := map[string]string{}, 0 // bodies by key
		for _, r := range cluster.Requests(batchPath) {
			body, was := asked[r.Key]
			if was && body != string(r.Body) || r.Key == "" {
				t.Errorf("two requests under the key %q:\n%s\n%s", r.Key, body, r.Body)
			}
			if asked[r.Key] = string(r.Body); was {
				again++
			}
		}
		if again < 4 {
			t.Fatalf("%d requests were sent again: the faults have not met them", again)
		}
		for i, l := range locks {
			if _, token := cluster.Holder(names[i]); token != l.Token() {
				t.Errorf("%s: told token %d, granted %d: it was taken twice", names[i], l.Token(), token)
			}
		}
	})
}

func TestBatch_OneCallersRefusalIsNotTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		other, endOther := openSession(t, cluster)
		defer endOther()
		if _, err := other.Lock(t.Context(), "taken"); err != nil {
			t.Fatal(err)
		}
		cluster.Hang()
		var callers sync.WaitGroup
		for _, name := range []string{"a", "b", "taken", "c"} {
			callers.Go(func() {
				_, err := s.TryLock(t.Context(), name)
				if (name == "taken") != errors.Is(err, client.ErrLockBusy) {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		synctest.Wait()
		cluster.Resume()
		callers.Wait()
	})
}

func TestBatch_RequestsAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		const callers = 3_000 // more than the number of keys that may be outstanding
		cluster.Hang()
		var done sync.WaitGroup
		for i := range callers {
			done.Go(func() {
				if _, err := s.Lock(t.Context(), fmt.Sprint(i), client.Value(strings.Repeat("<", i%api.ValueBytesMax))); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		cluster.Resume()
		done.Wait()
		for _, r := range cluster.Requests(batchPath) {
			var batch api.Batch
			if err := json.Unmarshal(r.Body, &batch); err != nil || len(batch.Ops) > 256 || len(r.Body) > api.BodyBytesMax {
				t.Errorf("%d operations in %d bytes: %v", len(batch.Ops), len(r.Body), err)
			}
		}
	})
}

func TestBatch_OrderOfOneCallerIsKeptWhenItDoesNotWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for range 50 {
			lock, err := s.TryLock(t.Context(), "a", client.Owner("me"))
			if err != nil {
				t.Fatalf("the lock was asked for before it was given back: %v", err)
			}
			if err := lock.Unlock(ended); err != nil && !errors.Is(err, context.Canceled) { // the answer may have arrived before the context was checked
				t.Fatalf("got %v", err)
			}
		}
	})
}

func TestBatch_CallerThatTurnsAwayWhileItsRequestIsUnderWayLeavesNothingHeld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		cluster.Hang()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := s.Lock(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("got %v", err)
		}
		if held := time.Since(began); held != time.Second {
			t.Errorf("the caller was held up for %v", held)
		}
		cluster.Resume()
		alone(t, time.Second)
		if len(opsOf(t, cluster, api.OpAcquire)) == 0 {
			t.Fatal("nothing was asked for, so the test shows nothing")
		}
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Error("the lock is held by a caller that does not know it")
		}
	})
}

func TestBatch_CallerThatTurnsAwayBeforeItsRequestWentOutAsksForNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		cluster.Hang()
		var first sync.WaitGroup
		first.Go(func() { _, _ = s.Lock(t.Context(), "a") })
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Lock(ctx, "b"); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		cluster.Resume()
		first.Wait()
		if n := len(opsOf(t, cluster, api.OpAcquire)); n != 1 {
			t.Errorf("%d locks were asked for", n)
		}
	})
}

func TestBatch_WhatWasTakenWithAnUnknownOutcomeIsGivenBackOnceItIsKnown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		cluster.HideNext(10_000, api.CodeOutcomeUnknown, batchPath)
		if _, err := s.TryLock(t.Context(), "a"); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatalf("got %v", err)
		}
		if holder, _ := cluster.Holder("a"); holder != s.ID() {
			t.Fatal("it was not taken, so the test shows nothing")
		}
		cluster.ClearFaults()
		alone(t, 5*time.Second)
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Error("the lock is held, and nobody knows of it")
		}
		keys := map[string]bool{}
		for _, r := range cluster.Requests(batchPath) {
			if strings.Contains(string(r.Body), api.OpAcquire) {
				keys[r.Key] = true
			}
		}
		if len(keys) != 1 {
			t.Errorf("it was asked for under %d keys", len(keys))
		}
	})
}

// Requests are applied in order, so other calls wait while an earlier request is repeated. They must not wait until all
// repetitions are over.
func TestBatch_CallersBehindARequestInNeedHearWhenACallIsTriedNoLonger(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		cluster.HideNext(10_000, api.CodeOutcomeUnknown, batchPath)
		if _, err := s.TryLock(t.Context(), "a"); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatalf("got %v", err)
		}
		began := time.Now()
		if _, err := s.TryLock(t.Context(), "b"); !errors.Is(err, client.ErrUnavailable) || time.Since(began) > 45*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		cluster.ClearFaults()
		if _, err := s.Lock(t.Context(), "b"); err != nil {
			t.Errorf("afterwards: %v", err)
		}
		alone(t, 5*time.Second)
		if holder, _ := cluster.Holder("a"); holder != "" {
			t.Error("the first lock is held, and nobody knows of it")
		}
	})
}
