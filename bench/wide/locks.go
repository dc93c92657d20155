package main

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	usualLocks   = 2_000
	usualWaiters = 200

	sessionPage    = "GET /v1/locks?session=ID"
	plainQueue     = "sessions queue for a lock"
	holdingWaiters = "sessions queue, and each holds another lock"
)

func (b *bench) locks(t harness.T) error {
	usual, large := b.table("locks", func(scale int) (*world, []operation) {
		w := b.newWorld(t, scale, harness.Options{})
		return w, lockOperations(w)
	})
	b.Figures["holding_waiters_ratio"] = large.ratio(holdingWaiters, plainQueue)
	b.Figures["session_page_ratio"] = float64(large[sessionPage].cpu) / float64(usual[sessionPage].cpu)
	return nil
}

func lockOperations(w *world) []operation {
	locks, waiters := usualLocks*w.scale, usualWaiters*w.scale
	owner := w.openSessions(1)[0]
	w.hold(owner, "job", locks)
	w.post("/v1/locks/acquire", acquire(owner, "hot"), nil)
	queued := w.openSessions(waiters)
	w.holdOneEach(queued)
	w.queue(queued, "hot")

	queueing := func(isHolding bool) func(*world) {
		return func(w *world) {
			sessions, name := w.openSessions(waiters), w.fresh("queue")
			w.post("/v1/locks/acquire", acquire(owner, name), nil)
			if isHolding {
				w.holdOneEach(sessions)
			}
			w.timed(func() { w.queue(sessions, name) })
			w.closeSessions(sessions)
		}
	}
	shared := func(w *world, name string) {
		batch[ignored](w, api.OpAcquire, waiters, func(i int) (string, any) {
			request := acquire(queued[i], name)
			request.Locks[0].Mode = "shared"
			return "", request
		})
	}

	healthy := []operation{
		get("/v1/locks"), get("/v1/locks?limit=1000"), get("/v1/locks?name=hot"), get("/v1/locks?prefix=own/"),
		timed(sessionPage, func(w *world) { w.get("/v1/locks?session="+owner, nil) }),
		get("/v1/sessions"), get("/v1/locks/deadlocks"), get("/v1/why?about=lock/hot"), get("/v1/elections?name=hot"),
		cli("lock ls"), cli("lock show hot"), cli("session ls"),
		timed("keepalive of the session with many locks", func(w *world) {
			w.post("/v1/sessions/keepalive", api.KeepaliveSessions{IDs: []string{owner}}, nil)
		}),
		post("/v1/sessions/keepalive", api.KeepaliveSessions{IDs: queued[:min(waiters, api.KeepaliveIDsMax)]}),
		{plainQueue, queueing(false)},
		{holdingWaiters, queueing(true)},
		{"a session with many locks closes", func(w *world) {
			session := w.openSessions(1)[0]
			w.hold(session, w.fresh("closing"), locks)
			w.timed(func() { w.check(w.send(http.MethodDelete, "/v1/sessions/"+session, nil, nil)) })
		}},
		{"a release grants all shared waits", func(w *world) {
			name := w.fresh("shared")
			var got api.Acquired
			w.post("/v1/locks/acquire", acquire(owner, name), &got)
			shared(w, name)
			w.timed(func() { w.post("/v1/locks/release", api.ReleaseLocks{Session: owner, Locks: got.Grants}, nil) })
			w.forceRelease(name)
		}},
		{"all shared holders are revoked", func(w *world) {
			name := w.fresh("shared")
			shared(w, name)
			w.timed(func() { w.post("/v1/locks/revoke", api.RevokeLock{Name: name, Reason: "benchmark"}, nil) })
			w.forceRelease(name)
		}},
		{"all shared holders are released by force", func(w *world) {
			name := w.fresh("shared")
			shared(w, name)
			w.timed(func() { w.forceRelease(name) })
		}},
		{"", func(w *world) { w.queue([]string{owner}, "own/"+queued[waiters/10]) }},
	}
	return slices.Concat(healthy, damaged(get("/v1/locks/deadlocks"), get("/v1/why?about=lock/hot"), cli("lock deadlocks")), damaged(overviews()...))
}

func acquire(session, name string) api.AcquireLocks {
	return api.AcquireLocks{Session: session, Locks: []api.LockWanted{{Name: name}}, WaitMs: api.WaitMaxMs, ClaimMs: api.WaitMaxMs}
}

// hold takes n locks, in another order than that of their names.
func (w *world) hold(session, prefix string, n int) {
	const stride = 7_919 // a prime that divides no size
	batch[ignored](w, api.OpAcquire, n/api.LocksMax, func(i int) (string, any) {
		request := api.AcquireLocks{Session: session}
		for j := range api.LocksMax {
			request.Locks = append(request.Locks, api.LockWanted{Name: fmt.Sprintf("%s/%07d", prefix, (i*api.LocksMax+j)*stride%n)})
		}
		return "", request
	})
}

func (w *world) holdOneEach(sessions []string) {
	batch[ignored](w, api.OpAcquire, len(sessions), func(i int) (string, any) { return "", acquire(sessions[i], "own/"+sessions[i]) })
}

// queue makes each session wait for a lock. A batch returns their tickets at once.
func (w *world) queue(sessions []string, name string) {
	batch[ignored](w, api.OpAcquire, len(sessions), func(i int) (string, any) { return "", acquire(sessions[i], name) })
}

func (w *world) closeSessions(sessions []string) {
	batch[ignored](w, api.OpCloseSession, len(sessions), func(i int) (string, any) { return sessions[i], nil })
}

func (w *world) forceRelease(name string) {
	w.post("/v1/locks/force-release", api.ForceReleaseLock{Name: name, Reason: "benchmark"}, nil)
}
