package locks_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

const (
	// strayTTL gives a keepalive every four seconds, and a lease that outlasts a restore on a slow machine.
	strayTTL      = 12 * time.Second
	strayPatience = time.Minute
)

// restorable is a real node, because only that can restore a backup.
type restorable struct {
	*harness.Cluster
	t *testing.T
}

func newRestorable(t *testing.T) restorable {
	t.Helper()
	t.Parallel()
	return restorable{harness.Start(t, harness.Options{Nodes: 1, Open: true}), t}
}

func (r restorable) session(transport *http.Client) *client.Session {
	r.t.Helper()
	config := r.Config()
	config.HTTPClient = transport
	c, err := client.New(config)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(c.Close)
	s, err := c.OpenSession(r.t.Context(), "test", strayTTL)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

func (r restorable) restore(backup []byte) {
	r.t.Helper()
	answer, err := r.Restore(r.Leader(), backup, "reason=test")
	if err != nil || answer.Status != http.StatusOK {
		r.t.Fatalf("the restore is answered with %d %s, %v", answer.Status, answer.Body, err)
	}
}

// awaitLocks waits until the cluster has these locks, each as "NAME HOLDERS WAITERS".
func (r restorable) awaitLocks(want ...string) {
	r.t.Helper()
	r.Await(fmt.Sprintf("the locks %q", want), func() error {
		var found api.Locks
		r.Must(harness.Request{Method: http.MethodGet, Path: "/v1/locks?limit=1000"}, &found)
		var got []string
		for _, l := range found.Locks {
			got = append(got, fmt.Sprint(l.Name, " ", l.HoldersTotal, " ", l.Waiting))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("they are %q", got)
		}
		return nil
	})
}

type unlocker interface{ Unlock(context.Context) error }

// must panics if a lock was not granted.
func must[T any](lock T, err error) T {
	if err != nil {
		panic(err)
	}
	return lock
}

func unlockAll(t *testing.T, locks ...unlocker) {
	t.Helper()
	for _, lock := range locks {
		if err := lock.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStray_GrantsThatARestoreBringsBackAreReleased(t *testing.T) {
	tier.Full(t)
	r := newRestorable(t)
	s, ctx := r.session(nil), t.Context()
	reentrant := []client.LockOption{client.Owner("job"), client.Reentrant()}
	kept := must(s.RWLock("shared").RLock(ctx))
	ended := []unlocker{
		must(s.Lock(ctx, "exclusive")),
		must(s.RWLock("shared").RLock(ctx)),
		must(s.Semaphore("permits", 3).Acquire(ctx, 2)),
		must(s.Election("election").Campaign(ctx, "one")),
		must(s.LockMany(ctx, client.Exclusive("first", "second"))),
		must(s.Lock(ctx, "reentrant", reentrant...)),
		must(s.Lock(ctx, "reentrant", reentrant...)),
	}
	for i := range 150 { // more than one page
		ended = append(ended, must(s.Lock(ctx, fmt.Sprint("many/", i))))
	}
	backup := r.Backup(r.Leader())
	unlockAll(t, ended...)
	r.restore(backup)
	r.awaitLocks("shared 1 0")
	unlockAll(t, kept) // it fails if the other shared grant is the one that is left
}

func TestStray_GrantOfAnInstanceIsReleased(t *testing.T) {
	tier.Full(t)
	r := newRestorable(t)
	app := must(client.Join("shop", client.With(r.Config()), client.Signals(make(chan os.Signal)), client.Logger(harness.Logger(t))))
	defer app.Close()
	lock := must(app.Lock(t.Context(), "a"))
	backup := r.Backup(r.Leader())
	unlockAll(t, lock)
	r.restore(backup)
	r.awaitLocks()
}

func TestStray_GrantOfAnotherSessionIsLeftAlone(t *testing.T) {
	tier.Full(t)
	r := newRestorable(t)
	s := r.session(nil)
	foreign := must(r.session(nil).RWLock("a").RLock(t.Context()))
	stray := must(s.RWLock("a").RLock(t.Context()))
	backup := r.Backup(r.Leader())
	unlockAll(t, stray)
	r.restore(backup)
	r.awaitLocks("a 1 0")
	unlockAll(t, foreign)
}

// Each such wait would be granted in its turn, and would block the lock until the cluster gives up on its claim.
func TestStray_WaitsThatARestoreBringsBackAreCanceled(t *testing.T) {
	tier.Full(t)
	r := newRestorable(t)
	holder, waiter := r.session(nil), r.session(nil)
	lock := must(holder.Lock(t.Context(), "a"))
	impatient, leave := context.WithCancel(t.Context())
	left := waitFor(impatient, waiter, "a")
	stays := waitFor(t.Context(), waiter, "a")
	r.awaitLocks("a 1 2")
	backup := r.Backup(r.Leader())
	leave()
	<-left
	r.awaitLocks("a 1 1")
	r.restore(backup)
	r.awaitLocks("a 1 1")
	unlockAll(t, lock)
	if err := <-stays; err != nil {
		t.Errorf("the wait that went on ended with %v", err)
	}
}

// holdingBack returns a client that keeps the answer to each poll of a ticket until deliver is called.
func holdingBack(t *testing.T) (transport *http.Client, deliver func()) {
	delivered := make(chan struct{})
	deliver = sync.OnceFunc(func() { close(delivered) })
	inner := &http.Transport{}
	t.Cleanup(inner.CloseIdleConnections)
	return &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		response, err := inner.RoundTrip(r)
		if r.Method == http.MethodPost && contains(r, `"ticket"`) && !contains(r, "ops") {
			select {
			case <-delivered:
			case <-t.Context().Done():
			}
		}
		return response, err
	})}, deliver
}

func TestStray_GrantOnItsWayIsNeverUsedAfterItsRelease(t *testing.T) {
	tier.Full(t)
	for name, inBackup := range map[string]bool{"granted before the backup": true, "granted after the restore": false} {
		t.Run(name, func(t *testing.T) {
			r := newRestorable(t)
			transport, deliver := holdingBack(t)
			s, rival := r.session(transport), r.session(nil)
			stray := must(s.Lock(t.Context(), "stray"))
			blocker := must(rival.Lock(t.Context(), "slow"))
			granted := make(chan *client.Lock, 1)
			go func() { granted <- must(s.Lock(t.Context(), "slow")) }()
			r.awaitLocks("slow 1 1", "stray 1 0")
			if inBackup {
				unlockAll(t, blocker)
			}
			backup := r.Backup(r.Leader())
			unlockAll(t, stray)
			r.restore(backup)
			if inBackup {
				r.awaitLocks()
			} else {
				unlockAll(t, blocker)
				r.awaitLocks("slow 1 0")
			}
			deliver()
			unlockAll(t, <-granted) // it fails unless the cluster has this grant
		})
	}
}

func TestStray_NoFreshGrantIsReleasedUnderLoad(t *testing.T) {
	tier.Full(t)
	r := newRestorable(t)
	s := r.session(nil)
	stray := must(s.Lock(t.Context(), "stray"))
	backup := r.Backup(r.Leader())
	unlockAll(t, stray)
	r.restore(backup)
	var over atomic.Bool
	var workers sync.WaitGroup
	defer workers.Wait()
	defer over.Store(true)
	for i := range 8 {
		workers.Go(func() {
			for !over.Load() {
				lock, err := s.Lock(t.Context(), fmt.Sprint("busy/", i%4))
				if err == nil {
					err = lock.Unlock(t.Context())
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	must(s.Lock(within(t, strayPatience), "stray"))
}

func TestStray_GrantWhoseAnswerNeverCameIsReleased(t *testing.T) {
	bubble(t, func(t *testing.T, cluster *quiescetest.Cluster, s, _ *client.Session) {
		kept := must(s.Lock(t.Context(), "kept"))
		cluster.CutNext(1_000_000, batchPath)
		if _, err := s.TryLock(t.Context(), "a"); !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Fatalf("the request ended with %v", err)
		}
		alone(t, 10*time.Minute) // the client has stopped repeating it
		cluster.ClearFaults()
		alone(t, time.Minute)
		if holder, _ := cluster.Holder("a"); holder != "" || kept.Err() != nil {
			t.Errorf("%q holds the lock, and the session's other lock has %v", holder, kept.Err())
		}
	})
}

func TestStray_LockThatAProgramTookOverHTTPWithTheSessionIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cluster := quiescetest.New()
		s, end := openSession(t, cluster)
		defer end()
		ask(t, cluster, "/v1/locks/acquire", fmt.Sprintf(`{"session":%q,"locks":[{"name":"a"}]}`, s.ID()))
		alone(t, 10*testTTL)
		if holder, _ := cluster.Holder("a"); holder != s.ID() {
			t.Errorf("%q holds the lock", holder)
		}
	})
}
