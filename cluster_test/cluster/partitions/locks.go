package partitions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

var lockFaults = []fault{
	{"a contended lock when the leader's machine dies", func(w *world) {
		leader := w.start(harness.Options{})
		w.contend(func() { w.kill(leader) })
	}},
	{"a contended lock when the leader's HTTP port is blocked", func(w *world) {
		leader := w.start(harness.Options{})
		w.contend(func() { w.net.cutPort(anyIP, w.ips[leader], httpPort) })
		next := w.awaitSuccessor(leader)
		w.run("--addrs "+next.HTTPAddr+" why cluster", 0, "cannot reach the HTTP port of "+leader.ID)
	}},
	{"a contended lock when only the clients cannot reach the leader", func(w *world) {
		leader := w.start(harness.Options{})
		w.contend(func() { w.net.cut(clientsIP, w.ips[leader]) })
	}},
	{"a contended lock when only the other nodes cannot reach the leader", func(w *world) {
		leader := w.start(harness.Options{})
		w.contend(func() {
			for _, n := range w.c.Others(leader) {
				w.net.cut(w.ips[leader], w.ips[n])
			}
		})
	}},
	{"a contended lock when the leader hears everything and its answers are lost", func(w *world) {
		leader := w.start(harness.Options{})
		w.contend(func() { w.net.drop("from " + w.ips[leader]) })
	}},
	{"a contended lock when a follower's machine dies", func(w *world) {
		leader := w.start(harness.Options{})
		follower := w.c.Others(leader)[0]
		w.contend(func() { w.kill(follower) })
	}},
	{"an election and its observer when the leader's machine dies", electionGoesOn},
	{"a waiting lock run when the leader's machine dies", lockRunGoesOn},
	{"a scheduled job whose grant is lost on its way", lostGrantBlocksNobody},
	{"a holder whose lock is taken while it is cut off", takenLockEnds},
}

// referee sees every holder of one lock.
type referee struct {
	mu         sync.Mutex
	holder     *client.Lock // nil between a holder's work and the next grant
	token      uint64
	grantedAt  time.Time
	gap        time.Duration
	grants     []int // by contender
	twoHolders int
}

func (r *referee) enter(contender int, lock *client.Lock) {
	r.mu.Lock()
	defer r.mu.Unlock()
	overlaps := r.holder != nil && !ended(r.holder)
	if overlaps || lock.Token() <= r.token {
		r.twoHolders++
	}
	if !r.grantedAt.IsZero() {
		r.gap = max(r.gap, time.Since(r.grantedAt))
	}
	r.holder, r.token, r.grantedAt = lock, lock.Token(), time.Now()
	r.grants[contender]++
}

func (r *referee) leave(lock *client.Lock) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holder == lock {
		r.holder = nil
	}
}

func ended(lock *client.Lock) bool {
	select {
	case <-lock.Done():
		return true
	default:
		return false
	}
}

const (
	holdFor = 200 * time.Millisecond
	// observeFor is longer than a session's TTL, and than the pauses after which a client tries a node again.
	observeFor = 15 * time.Second
)

// contend lets three clients take one lock in turn, each beginning at another node, before and during a fault.
// No call may fail, and no session may end.
func (w *world) contend(fault func()) {
	ctx, stop := context.WithCancel(w.t.Context())
	r, errs := &referee{grants: make([]int, len(w.c.Nodes))}, make([]error, len(w.c.Nodes))
	var contenders sync.WaitGroup
	defer func() {
		stop()
		contenders.Wait()
		w.gap, w.twoHolders = r.gap, r.twoHolders
		if err := errors.Join(errs...); err != nil || r.twoHolders > 0 {
			w.t.Errorf("%d times two holders, and these errors: %v", r.twoHolders, err)
		}
	}()
	for i, n := range w.c.Nodes {
		s := w.session(n, fmt.Sprint("contender-", i))
		contenders.Go(func() {
			if err := r.takeTurns(ctx, i, s); ctx.Err() == nil {
				errs[i] = err
			}
		})
	}
	w.awaitTurns(r)
	fault()
	w.rest(observeFor)
	w.awaitTurns(r)
}

func (r *referee) takeTurns(ctx context.Context, contender int, s *client.Session) error {
	for {
		lock, err := s.Lock(ctx, "contended")
		if err != nil {
			return err
		}
		r.enter(contender, lock)
		_ = pause.For(ctx, holdFor)
		r.leave(lock)
		if err := lock.Unlock(ctx); err != nil {
			return err
		}
	}
}

// awaitTurns waits until every contender has had the lock twice more.
func (w *world) awaitTurns(r *referee) {
	r.mu.Lock()
	clear(r.grants)
	r.mu.Unlock()
	w.c.Await("every contender to get the lock", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, n := range r.grants {
			if n < 2 {
				return fmt.Errorf("the numbers of grants are %v", r.grants)
			}
		}
		return nil
	})
}

func electionGoesOn(w *world) {
	leader := w.start(harness.Options{})
	ctx, stop := context.WithTimeout(w.t.Context(), harness.ReadyWithin)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer stop()
	first, err := w.session(leader, "a").Election("boss").Campaign(ctx, "a")
	must(w.t, err)
	second, observer := w.session(leader, "b").Election("boss"), w.client(leader)
	observed, elected := make(chan client.Leader, 100), make(chan error, 1)
	waiting.Go(func() {
		_, err := second.Campaign(ctx, "b")
		elected <- err
	})
	waiting.Go(func() {
		defer close(observed)
		for now, err := range observer.Observe(ctx, "boss") {
			if err == nil {
				observed <- now
			}
		}
	})
	observe := func(what string, wanted func(client.Leader) bool) {
		for now := range observed {
			if wanted(now) {
				return
			}
		}
		w.t.Fatalf("the observer has not seen %s", what)
	}
	w.c.Await("the second candidate", func() error {
		if now, err := w.client(leader).Leader(ctx, "boss"); err != nil || now.Candidates == 0 {
			return errors.Join(errors.New("there is none"), err)
		}
		return nil
	})
	observe("the first leader", func(l client.Leader) bool { return l.Value == "a" })
	w.kill(leader)
	began := time.Now()
	must(w.t, first.Resign(ctx))
	must(w.t, <-elected)
	observe("the second leader", func(l client.Leader) bool { return l.Value == "b" })
	w.gap = time.Since(began)
}

func lockRunGoesOn(w *world) {
	leader := w.start(harness.Options{})
	held, err := w.session(leader, "holder").Lock(w.t.Context(), "job")
	must(w.t, err)
	waiter := w.startOn(w.net.add(), "lock", "run", "--wait", "2m", "job", "--", "echo", "the job runs")
	w.awaitWaiter(leader, "job")
	w.kill(leader)
	began := time.Now()
	must(w.t, held.Unlock(w.t.Context()))
	w.ends(waiter, 0, "the job runs")
	w.gap = time.Since(began)
}

func (w *world) awaitWaiter(n *harness.Node, name string) {
	c := w.client(n)
	w.c.Await("a waiter for "+name, func() error {
		if now, err := c.Leader(w.t.Context(), name); err != nil || now.Candidates == 0 {
			return errors.Join(errors.New("there is none"), err)
		}
		return nil
	})
}

// lostGrantBlocksNobody drops the answers to a client whose request has arrived, and later everything.
func lostGrantBlocksNobody(w *world) {
	leader := w.start(harness.Options{})
	other, s := w.net.add(), w.session(leader, "first machine")
	warm, err := s.TryLock(w.t.Context(), "opens the connection")
	must(w.t, err)
	must(w.t, warm.Unlock(w.t.Context()))
	w.net.drop("to " + clientsIP)
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	if _, err := s.TryLock(ctx, "nightly", client.HoldAtLeast(time.Hour)); err == nil {
		w.t.Fatal("the answer has arrived")
	}
	w.net.drop("from " + clientsIP)
	w.ends(w.startOn(other, "lock", "show", "nightly"), 0, "first machine")
	job := []string{"lock", "run", "--hold-at-least", "1h", "--wait", "40s", "nightly", "--", "echo", "the job runs"}
	w.ends(w.startOn(other, job...), 0, "the job runs")
	again := w.startOn(other, "lock", "run", "--wait", "0", "nightly", "--", "echo", "the job runs")
	if again.Wait(w.t, harness.ReadyWithin); strings.Contains(again.Output(), "the job runs") {
		w.twoHolders++
		w.t.Error("the job has run twice within its hour")
	}
}

func takenLockEnds(w *world) {
	leader := w.start(harness.Options{})
	operator, s := w.net.add(), w.session(leader, "holder")
	lock, err := s.Lock(w.t.Context(), "job")
	must(w.t, err)
	w.net.cut(clientsIP, anyIP)
	w.ends(w.startOn(operator, "lock", "release", "job", "--force", "--reason", "test"), 0)
	w.net.heal()
	select {
	case <-lock.Done():
		must(w.t, s.Err()) // it has not merely lost its session
	case <-time.After(harness.ReadyWithin):
		w.t.Error("the holder has not heard that its lock was taken")
	}
}
