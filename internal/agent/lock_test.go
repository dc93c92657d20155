package agent

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestLock_IsHeldUntilTheConnectionIsClosed(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	first := w.ask("lock a\r")
	token := first.expect("granted ")
	if _, want := w.cluster.Holder("a"); token != fmt.Sprint(want) {
		t.Errorf("the grant has token %s, and the cluster %d", token, want)
	}
	for _, wait := range []string{"0", "20ms"} {
		impatient := w.ask("lock a wait=" + wait)
		impatient.expect("busy")
		impatient.expectEnd()
	}
	second := w.ask("lock a")
	harness.Until(w.t, "a waiter", func() bool { return w.cluster.Waiting("a") == 1 })
	_ = first.Close()
	second.expect("granted ")
	second.release()
	if w.held("a") {
		t.Error("the end of file came before the release")
	}
}

func TestLock_ModesAdmitAsManyHoldersAsTheyShould(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	w.hold("lock r shared")
	w.hold("lock r shared")
	w.ask("lock r wait=0").expect("busy")
	w.hold("lock s limit=3 permits=2")
	w.ask("lock s limit=3 permits=2 wait=0").expect("busy")
	w.hold("lock s limit=3")
	w.ask("lock s limit=3 wait=0").expect("busy")
	w.hold("lock once at_least=1h").release()
	w.ask("lock once wait=0").expect("busy")
}

func TestLock_WaiterThatClosesLeavesTheQueue(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	w.hold("lock a")
	waiter := w.ask("lock a")
	harness.Until(w.t, "a waiter", func() bool { return w.cluster.Waiting("a") == 1 })
	_ = waiter.Close()
	harness.Until(w.t, "an empty queue", func() bool { return w.cluster.Waiting("a") == 0 })
}

func TestLock_GrantThatCannotBeDeliveredLeavesNoMinimumHold(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	deaf := w.connect()
	if err := deaf.CloseRead(); err != nil {
		t.Fatal(err)
	}
	if _, err := deaf.Write([]byte("lock job at_least=1h\n")); err != nil {
		t.Fatal(err)
	}
	harness.Until(w.t, "the release", func() bool { return len(w.cluster.Requests("/v1/locks/release")) > 0 })
	w.hold("lock job wait=30s")
}

func TestLock_AgentOpensAnotherSessionWhenItsOwnHasEnded(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	holder := w.hold("lock a")
	waiter := w.ask("lock a")
	harness.Until(w.t, "a waiter", func() bool { return w.cluster.Waiting("a") == 1 })
	w.cluster.ExpireAll()
	waiter.expect("granted ")
	holder.expect("lost the lease ended")
}

func TestLock_RefusalOfTheClusterKeepsItsCode(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	w.cluster.FailNext(1, api.CodeForbidden)
	w.ask("lock a").expect("error forbidden ")
	w.hold("lock a")
}

func TestPing_AnswerIsOnTheProgramsClockAndEndsBeforeTheLease(t *testing.T) {
	t.Parallel()
	const ttl = 10 * time.Minute
	p := start(t, Config{TTL: ttl}, nil).hold("lock a")
	for _, now := range []int64{0, -5_000_000, clockMax} {
		until, err := strconv.ParseInt(p.write(fmt.Sprint("ping ", now)).expect("valid "), 10, 64)
		if left := time.Duration(until-now) * time.Millisecond; err != nil || left < ttl/2 || left > ttl*9/10 {
			t.Errorf("ping %d is answered with %d, %v", now, until, err)
		}
	}
}

// The program may be working on the strength of its last answer, and its library closes the connection at the end of file.
func TestHold_LockOutlastsTheLastPromise(t *testing.T) {
	t.Parallel()
	stop := func(w *world, _ *program) { w.close() }
	for name, c := range map[string]struct {
		request, last string
		end           func(*world, *program)
	}{
		"wrong line":        {"lock a", "error invalid ", func(_ *world, p *program) { p.write("unlock") }},
		"long line":         {"lock a", "error invalid ", func(_ *world, p *program) { p.write(strings.Repeat("x", lineBytesMax)) }},
		"silent program":    {"lock a ping=2s", "lost no ping came for 2s", func(*world, *program) {}},
		"agent that ends":   {"lock a", "lost the agent is stopping", stop},
		"agent of a leader": {"campaign a one", "lost the agent is stopping", stop},
		"agent of permits":  {"lock a limit=2", "lost the agent is stopping", stop},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := start(t, Config{TTL: 4 * time.Second}, nil)
			p := w.hold(c.request)
			until := p.valid()
			var ending sync.WaitGroup
			defer ending.Wait()
			ending.Go(func() { c.end(w, p) })
			p.expect(c.last)
			p.expectEnd()
			_ = p.Close()
			harness.Until(w.t, "the release", func() bool { return !w.held("a") })
			if early := time.Until(until); early > 0 {
				t.Errorf("the lock was released %s before the promised time", early)
			}
		})
	}
}

func TestHold_StoppingAgentReleasesALockAsSoonAsItsProgramCloses(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	holder, waiter, silent := w.hold("lock a"), w.ask("lock a"), w.connect()
	holder.valid()
	w.hold("lock b").release() // the earlier connections have been accepted by now
	go w.close()               // the cleanup waits for it
	holder.expect("lost ")
	waiter.expect("error unavailable the agent is stopping")
	silent.expect("error unavailable the agent is stopping")
	_ = holder.Close()
	harness.Until(w.t, "the release", func() bool { return !w.held("a") })
}

func TestHold_ProgramHearsWhatAnOperatorDoes(t *testing.T) {
	t.Parallel()
	w := start(t, Config{TTL: 6 * time.Second}, nil)
	forced, revoked := w.hold("lock forced"), w.hold("lock revoked")
	w.post("/v1/locks/force-release", api.ForceReleaseLock{Name: "forced", Reason: "test"})
	w.post("/v1/locks/revoke", api.RevokeLock{Name: "revoked", WithinMs: 5000, Reason: "test"})
	taken := time.Now().Add(5 * time.Second)
	forced.expect("lost the lock was taken by force") // the same keepalive, or the next, brings the revocation
	var word string
	var until time.Time
	harness.Until(w.t, "the revocation", func() bool {
		word, until = revoked.ping()
		return word != "valid"
	})
	if word != "revoked" || until.After(taken) {
		t.Errorf("the answer is %s, and ends %s after the revocation", word, until.Sub(taken))
	}
	revoked.expect("lost the lock was revoked")
}

func TestLock_OwnerNamesTheProcess(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	w.hold("campaign a one")
	w.ask("lock a")
	harness.Until(w.t, "a waiter", func() bool { return w.cluster.Waiting("a") == 1 })
	want := ""
	if runtime.GOOS == "linux" {
		want = fmt.Sprint("pid ", os.Getpid())
	}
	lock := w.cluster.LockState("a")
	for _, owner := range []string{lock.Holders[0].Owner, lock.Queue[0].Owner} {
		if process, ok := api.AgentProcess(owner); !ok || process != want {
			t.Errorf("the owner %q names the process %q, want %q", owner, process, want)
		}
	}
}
