package health

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

// withLeader runs a test in a bubble, with a leader that has led for some time.
func withLeader(t *testing.T, test func(*testing.T, *running)) {
	synctest.Test(t, func(t *testing.T) {
		w := &running{world: newWorld(t)}
		w.lead()
		<-time.After(10 * time.Second)
		test(t, w)
	})
}

// barrier begins a call that waits for at most a second.
func (w *running) barrier(caches ...string) <-chan api.BarrierResult {
	answer := make(chan api.BarrierResult, 1)
	go func() {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		defer cancel()
		result, _ := w.task.Barrier(ctx, caches)
		answer <- result
	}()
	return answer
}

func (w *running) expectWaiting(answer <-chan api.BarrierResult, while string) {
	w.t.Helper()
	select {
	case result := <-answer:
		w.t.Fatalf("the barrier answers %+v while %s", result, while)
	case <-time.After(100 * time.Millisecond):
	}
}

func (w *running) expectCurrent(answer <-chan api.BarrierResult) {
	w.t.Helper()
	if result := <-answer; !result.Current {
		w.t.Fatalf("the barrier answers %+v", result)
	}
}

func TestBarrier_GivesUpOnlyWhatCannotPassSoon(t *testing.T) {
	t.Parallel()
	sees := func(change func(*running)) func(*running) {
		return func(w *running) { w.observe(func() { change(w) }) }
	}
	logs := func(command fsm.Command) func(*running) {
		return func(w *running) { w.Must(w.t, command) }
	}
	fails := func(class string) func(*running) {
		return func(w *running) {
			w.Must(w.t, fsm.FailEvents{Events: []fsm.Failure{{Event: w.change("1"), Class: class}}})
		}
	}
	prepare := logs(fsm.PrepareEvents{Source: "main", Events: []fsm.RowRef{{Mapping: "orders", PK: "1"}}, TTLMs: 30_000})
	for i, c := range []struct {
		reason  string
		waits   bool
		happens func(*running)
	}{
		{"", false, func(*running) {}},
		{"", false, sees(func(w *running) { w.target.At = time.Now().Add(-time.Second) })},
		{api.CacheTargetSilent, false, sees(func(w *running) { w.target.At = time.Now().Add(-5 * time.Second) })},
		{api.CacheSourceSilent, false, sees(func(w *running) { w.source.At = time.Now().Add(-5 * time.Second) })},
		{api.CacheChangesUnread, true, sees(func(w *running) { w.unread = true })},
		{api.CacheChangesUnread, false, sees(func(w *running) { w.unread, w.stuck = true, true })},
		{api.CacheChangesUnread, true, sees(func(w *running) { w.way.DDLLook.SeenAsOf = time.Now().Add(-time.Millisecond) })},
		{api.CacheChangesUnread, false, sees(func(w *running) { w.way.DDLLook.Failure = "no answer in time" })},
		{"", false, sees(func(w *running) { w.way.Name, w.way.DDLLook.Failure = api.WayBinlog, "no answer in time" })},
		{api.CacheTableUnchecked, true, sees(func(w *running) { w.way.Checked = time.Time{} })},
		{api.CacheWayBroken, false, sees(func(w *running) { w.way.Fault = "no trigger" })},
		{api.CacheDirectEvents, false, sees(func(w *running) { w.way.Name = api.WayDirect })},
		{api.CacheEventsPending, true, func(w *running) { w.change("1") }},
		{api.CacheEventsPending, true, fails("target_busy")},
		{api.CacheEventsPending, false, fails("target_down")},
		{api.CacheEventsPending, false, func(w *running) { w.change("1"); w.observe(func() { w.blocked = "target_down" }) }},
		{api.CacheTransactionOpen, true, prepare},
		{api.CacheTransactionOpen, false, func(w *running) { prepare(w); w.Advance(5 * time.Second) }},
		{api.CachePaused, false, logs(fsm.PauseOutbox{Scope: fsm.PauseTarget, Name: "cache"})},
		{api.CacheNeedsRepair, false, logs(fsm.ObserveTable{Mapping: "orders", Need: "truncated"})},
		{api.CacheChangesMissed, false, logs(fsm.ObserveTable{Mapping: "orders", Miss: "refused"})},
		{api.CacheDeadLetters, false, func(w *running) { w.bury() }},
	} {
		withLeader(t, func(t *testing.T, w *running) {
			c.happens(w)
			began := time.Now()
			got := <-w.barrier("orders")
			waited := time.Since(began) > 0
			if got.Reason != c.reason || got.Current != (c.reason == "") || waited != c.waits {
				t.Errorf("case %d answers %+v after %v; want %q, and waiting: %v", i, got, time.Since(began), c.reason, c.waits)
			}
		})
	}
}

func TestBarrier_NeedsAReadingFromAfterTheCall(t *testing.T) {
	t.Parallel()
	withLeader(t, func(_ *testing.T, w *running) {
		w.observe(func() { w.unread = true })
		asked := time.Now()
		first := w.barrier("orders")
		w.expectWaiting(first, "nothing is read")
		second := w.barrier("orders")
		w.observe(func() { w.readAsOf = asked })
		w.expectCurrent(first)
		w.expectWaiting(second, "only an earlier reading has ended")
	})
}

func TestBarrier_ThatEndsBeforeItsFirstStepIsNotCurrent(t *testing.T) {
	t.Parallel()
	withLeader(t, func(t *testing.T, w *running) {
		w.expectCurrent(w.barrier("orders"))
		w.observe(func() { w.unread = true })
		for _, wait := range []time.Duration{batchIntervalMin / 2, lookEvery / 2} {
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			if got, _ := w.task.Barrier(ctx, []string{"orders"}); got.Current {
				t.Errorf("it says true after %v", wait)
			}
			cancel()
		}
	})
}

func TestBarrier_ReadsAReplicaAfterItHasCaughtUp(t *testing.T) {
	t.Parallel()
	withLeader(t, func(_ *testing.T, w *running) {
		w.observe(func() { w.source = observe.Server{At: time.Now().Add(-time.Millisecond), Replicates: true} })
		answer := w.barrier("orders")
		w.expectWaiting(answer, "the replica may lag")
		w.observe(func() { w.source.At, w.unread = time.Now(), true })
		w.expectWaiting(answer, "what it has applied is unread")
		w.observe(func() { w.readAsOf = time.Now() })
		w.expectCurrent(answer)
	})
}

func TestBarrier_ReadsAgainAfterTheChildrenOfAParentWereLookedUp(t *testing.T) {
	t.Parallel()
	withLeader(t, func(t *testing.T, w *running) {
		w.put(`{"mode":"write_through","parents":[{"table":"users"}]}`)
		w.compare(fsm.ReconciliationRewrite, 0)
		w.expectCurrent(w.barrier("orders"))
		w.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "1"}, Parents: []fsm.RowRef{{Mapping: "orders", PK: "p"}}})
		answer := w.barrier("orders")
		w.expectWaiting(answer, "the children are being looked up")
		w.observe(func() { w.unread = true })
		var last fsm.FanOut
		w.View(func(s *fsm.State) { last, _ = s.FanOutUpTo("orders", s.Token()) })
		w.Must(t, fsm.AdvanceFanOuts{Mapping: "orders", Revision: w.revision, Pages: []fsm.FanOutPage{{Parent: "p", Token: last.Token}}})
		w.expectWaiting(answer, "a child may have left its parent before the lookup")
		w.observe(func() { w.readAsOf = time.Now() })
		w.expectCurrent(answer)
	})
}

func TestBarrier_AwaitsTheOtherCachesBesideAPausedOne(t *testing.T) {
	t.Parallel()
	withLeader(t, func(t *testing.T, w *running) {
		w.Must(t, fsm.PutMapping{Name: "carts", Source: "main", Target: "cache", Spec: []byte(`{}`)})
		w.Must(t, fsm.PauseOutbox{Scope: fsm.PauseMapping, Name: "carts"})
		w.change("1")
		w.observe(func() { w.delivered = time.Now() })
		began := time.Now()
		answer := w.barrier("carts", "orders")
		w.expectWaiting(answer, "only an earlier delivery of the row has ended")
		w.observe(func() { w.delivered = time.Now() })
		if got := <-answer; got.Cache != "carts" || time.Since(began) >= time.Second {
			t.Errorf("it answers %+v after %v", got, time.Since(began))
		}
	})
}

func TestBarrier_FloodAsksTheSourceAtABoundedRate(t *testing.T) {
	t.Parallel()
	withLeader(t, func(t *testing.T, w *running) {
		const flood = 100 * time.Millisecond
		w.Must(t, fsm.PutMapping{Name: "carts", Source: "main", Target: "cache", Spec: []byte(`{}`)})
		var callers sync.WaitGroup
		for range 200 {
			callers.Go(func() {
				for began := time.Now(); time.Since(began) < flood; {
					<-w.barrier("carts", "orders")
				}
			})
		}
		callers.Wait()
		if most := int(flood/batchIntervalMax) + 3; w.hurries > most {
			t.Errorf("the source was asked %d times, want at most %d", w.hurries, most)
		}
	})
}
