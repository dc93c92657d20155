package agent

import (
	"math"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// beginOutage makes the cluster refuse all requests, until its faults are cleared.
func (w *world) beginOutage() { w.cluster.FailNext(math.MaxInt, api.CodeNoLeader) }

// outlastTimeout returns when the agent has given up on some requests, one after the other, because of an outage.
func (w *world) outlastTimeout() {
	w.t.Helper()
	for range 4 {
		w.ask("lock other wait=0").expect("error unavailable ")
	}
}

func TestWait_OutlastsAnOutage(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"lock a", "lock a wait=1h", "lock a shared", "campaign a two", "campaign a two wait=1h"} {
		t.Run(request, func(t *testing.T) {
			t.Parallel()
			w := start(t, Config{TTL: 6 * time.Second}, nil)
			holder := w.hold("lock a")
			waiter := w.ask(request)
			harness.Until(w.t, "a poll of the ticket", func() bool { return len(w.cluster.Requests("/v1/locks/acquire")) > 0 })
			w.beginOutage()
			w.outlastTimeout()
			w.cluster.ClearFaults()
			holder.release()
			waiter.expect("granted ")
		})
	}
}

func TestWait_OutlastsAnOutageInWhichItBegins(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	w.beginOutage()
	waiter := w.ask("lock a wait=1h")
	candidate := w.ask("campaign b one")
	w.outlastTimeout()
	w.cluster.ClearFaults()
	candidate.expect("granted ")
	waiter.expect("granted ")
}

// The agent's client would try for longer than the test waits for a line.
func TestWait_EndsAtItsLimitDuringAnOutage(t *testing.T) {
	t.Parallel()
	const wait = 2 * time.Second
	for name, before := range map[string]func(*world){
		"without a session": func(*world) {},
		"with a session":    func(w *world) { w.hold("lock b") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startRetrying(t, Config{}, nil, time.Hour)
			before(w)
			w.beginOutage()
			began := time.Now()
			w.ask("lock a wait=" + wait.String()).expect("error unavailable ")
			if took := time.Since(began); took < wait {
				t.Errorf("the answer came after %s", took)
			}
			w.cluster.ClearFaults()
			w.hold("lock a") // the first request has left nothing behind
		})
	}
}

func TestWait_InTheQueueEndsWithUnavailableDuringAnOutage(t *testing.T) {
	t.Parallel()
	const wait = 6 * time.Second
	w := start(t, Config{}, nil)
	w.hold("lock a")
	began := time.Now()
	waiter := w.ask("lock a wait=" + wait.String())
	harness.Until(w.t, "a poll of the ticket", func() bool { return len(w.cluster.Requests("/v1/locks/acquire")) > 0 })
	w.beginOutage()
	waiter.expect("error unavailable ")
	if took := time.Since(began); took < wait {
		t.Errorf("the answer came after %s", took)
	}
}
