package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

// diary records what happened, in order.
type diary struct {
	mu   sync.Mutex
	list []string
}

func (d *diary) note(what string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, what)
}

func (d *diary) read() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.list)
}

// notes returns a task that records its name.
func (d *diary) notes(name string) func(context.Context) error {
	return func(context.Context) error {
		d.note(name)
		return nil
	}
}

// joinAlone creates an instance without a cluster. It also returns the channel for the instance's signals.
func joinAlone(t *testing.T, opts ...client.Option) (*client.App, quiescetest.Signals) {
	t.Helper()
	signals := make(quiescetest.Signals, 2)
	return join(t, nil, append([]client.Option{client.Signals(signals)}, opts...)...), signals
}

func TestTask_PhasesComeInOrderAndTasksAfterThoseTheyName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t)
		var d diary
		phases := []client.Phase{client.PhaseLameDuck, client.PhaseReject, client.PhaseConsumers, client.PhaseTransactions, client.PhaseFlush, client.PhaseLocks, client.PhaseClose}
		for _, p := range slices.Backward(phases) {
			must(t, app.On(p, "b", d.notes(string(p)+" b"), client.After("a", "nobody")))
			must(t, app.On(p, "a", d.notes(string(p)+" a")))
		}
		must(t, app.On(client.PhaseClose, "pool", d.notes("pool"), client.After(client.TaskServers, "b")))
		code := run(app)
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		var want []string
		for _, p := range phases {
			want = append(want, string(p)+" a", string(p)+" b")
		}
		if got := d.read(); !slices.Equal(got, append(want, "pool")) {
			t.Errorf("in the order %v", got)
		}
	})
}

func TestTask_ThoseOfAPhaseRunSideBySide(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t)
		met := make(chan struct{})
		must(t, app.On(client.PhaseFlush, "a", func(ctx context.Context) error {
			select {
			case met <- struct{}{}:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}))
		must(t, app.On(client.PhaseFlush, "b", func(ctx context.Context) error {
			select {
			case <-met:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}))
		code := run(app)
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

func TestTask_WhatCannotRunIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, _ := joinAlone(t)
		nothing := func(context.Context) error { return nil }
		must(t, app.On(client.PhaseFlush, "a", nothing, client.After("b")))
		must(t, app.On(client.PhaseFlush, "b", nothing, client.After("c")))
		must(t, app.On(client.PhaseClose, "c", nothing, client.After("a"))) // in another phase, so this is no circle
		for name, err := range map[string]error{
			"a circle":        app.On(client.PhaseFlush, "c", nothing, client.After("a")),
			"itself":          app.On(client.PhaseFlush, "d", nothing, client.After("d")),
			"before a grant":  app.On(client.PhaseAnnounce, "e", nothing),
			"the last word":   app.On(client.PhaseLeave, "f", nothing),
			"no such phase":   app.On("lunch", "g", nothing),
			"a circle of two": app.On(client.PhaseFlush, "c", nothing, client.After("x", "b")),
		} {
			if !errors.Is(err, client.ErrConfig) {
				t.Errorf("%s: %v", name, err)
			}
		}
		const most = 256
		for i := range most - 3 {
			must(t, app.On(client.PhaseFlush, fmt.Sprint(i), nothing))
		}
		if err := app.On(client.PhaseFlush, "one more", nothing); !errors.Is(err, client.ErrConfig) {
			t.Errorf("task number %d: %v", most+1, err)
		}
	})
}

func TestTask_CanBeAddedDuringTheDrainForAPhaseThatIsStillToCome(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t)
		var d diary
		must(t, app.On(client.PhaseConsumers, "adds", func(context.Context) error {
			for _, p := range []client.Phase{client.PhaseReject, client.PhaseConsumers} {
				if err := app.On(p, "too late", d.notes("too late")); !errors.Is(err, client.ErrStopping) {
					t.Errorf("phase %s: %v", p, err)
				}
			}
			return app.On(client.PhaseFlush, "in time", d.notes("in time"))
		}))
		code := run(app)
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean || !slices.Equal(d.read(), []string{"in time"}) {
			t.Errorf("exit code %d after %v", got, d.read())
		}
	})
}

func TestTask_OneThatDoesNotHeedItsContextIsLeftBehindAtItsLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t, client.Grace(client.GraceDefault))
		release, ended := make(chan struct{}), make(chan struct{})
		var d diary
		must(t, app.On(client.PhaseFlush, "stuck", func(ctx context.Context) error {
			defer close(ended)
			<-ctx.Done()
			d.note("told")
			<-release
			return nil
		}, client.Within(50*time.Millisecond)))
		must(t, app.On(client.PhaseFlush, "next", d.notes("next"), client.After("stuck")))
		code := run(app)
		began := time.Now()
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitLeftovers || !slices.Equal(d.read(), []string{"told", "next"}) {
			t.Errorf("exit code %d after %v", got, d.read())
		}
		if took := time.Since(began); took > 3*time.Second { // the phase may take 4 s, but the task is abandoned 2 s after its own limit of 50 ms
			t.Errorf("took %v", took)
		}
		close(release)
		<-ended
	})
}

func TestTask_ThatHasNoTimeLeftDoesNotBegin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t)
		must(t, app.On(client.PhaseFlush, "slow", func(ctx context.Context) error { <-ctx.Done(); return nil }))
		must(t, app.On(client.PhaseFlush, "after", func(context.Context) error { t.Error("began without time"); return nil }, client.After("slow")))
		code := run(app)
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
	})
}

// forceAfter is the time from the first signal after which another signal ends the process at once.
const forceAfter = time.Second

func TestRun_SecondSignalEndsEveryPhase(t *testing.T) {
	pool.Parallel(t)
	for _, p := range []client.Phase{client.PhaseLameDuck, client.PhaseReject, client.PhaseConsumers, client.PhaseTransactions, client.PhaseFlush, client.PhaseLocks, client.PhaseClose} {
		t.Run(string(p), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				signals := make(quiescetest.Signals, 2)
				lameDuck := forceAfter // so that in each later phase, another signal ends the process at once
				if p == client.PhaseLameDuck {
					lameDuck = 3 * time.Second
				}
				app := join(t, cluster, client.Signals(signals), client.Grace(client.GraceDefault), client.LameDuck(lameDuck))
				reached, ended := make(chan struct{}), make(chan struct{})
				must(t, app.On(p, "holds", func(ctx context.Context) error {
					defer close(ended)
					close(reached)
					<-ctx.Done()
					return nil
				}))
				code := run(app)
				signals.SendSIGTERM()
				<-reached
				reports := len(cluster.Instances()[0].Phases)
				if p == client.PhaseLameDuck {
					<-time.After(forceAfter)
				}
				began := time.Now()
				signals.SendSIGTERM()
				if got := exitCode(t, code); got != 128+int(syscall.SIGTERM) {
					t.Errorf("exit code %d", got)
				}
				if took := time.Since(began); took > 200*time.Millisecond {
					t.Errorf("took %v", took)
				}
				<-ended
				if v := cluster.Instances()[0]; len(v.Phases) <= reports || v.State == api.StateLeft {
					t.Errorf("no last report: %+v", v)
				}
			})
		})
	}
}
