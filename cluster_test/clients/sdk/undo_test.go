package sdk_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

// readyApp returns an instance that serves, with its cluster, its id, and a channel for its exit code.
func readyApp(t *testing.T, opts ...client.Option) (cluster *quiescetest.Cluster, app *client.App, id string, code <-chan int) {
	t.Helper()
	cluster = start(t)
	app, id, code = serve(t, cluster, opts...)
	return cluster, app, id, code
}

func serve(t *testing.T, cluster *quiescetest.Cluster, opts ...client.Option) (app *client.App, id string, code <-chan int) {
	t.Helper()
	app = join(t, cluster, append([]client.Option{client.Grace(client.GraceDefault)}, opts...)...)
	code = run(app)
	harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
	return app, cluster.Instances()[0].ID, code
}

// holds adds a task to a phase. The task reports when it has begun, and runs until it is released or canceled.
func holds(app *client.App, p client.Phase, opts ...client.TaskOption) (began chan struct{}, release chan struct{}, err error) {
	began, release = make(chan struct{}, 8), make(chan struct{})
	return began, release, app.On(p, "holds", func(ctx context.Context) error {
		began <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	}, opts...)
}

func TestUndo_InEveryPhaseBeforeTheLocksTheInstanceServesAgain(t *testing.T) {
	pool.Parallel(t)
	for _, p := range []client.Phase{client.PhaseLameDuck, client.PhaseReject, client.PhaseConsumers, client.PhaseTransactions, client.PhaseFlush} {
		t.Run(string(p), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				lameDuck := 10 * time.Millisecond // the other phases are long enough for an undo
				if p == client.PhaseLameDuck {
					lameDuck = client.GraceDefault / 2
				}
				cluster, app, id, code := readyApp(t, client.LameDuck(lameDuck))
				handler := app.Handler(http.NotFoundHandler())
				began, release, err := holds(app, p)
				must(t, err)
				lock, err := app.Lock(within(t, patient), "kept")
				must(t, err)
				draining := app.Draining()

				must(t, cluster.Drain(id))
				<-began
				<-draining
				if probe(app.Readiness()) != http.StatusServiceUnavailable {
					t.Error("ready while it drains")
				}
				must(t, cluster.Undo(id))
				harness.Until(t, "ready again", func() bool { return probe(app.Readiness()) == http.StatusOK })
				if got := probe(handler); got != http.StatusNotFound {
					t.Errorf("a request after the undo is answered with %d", got)
				}
				select {
				case <-app.Draining():
					t.Error("Draining gives the channel of the drain that was undone")
				default:
				}
				if app.Context().Err() != nil || lock.Err() != nil {
					t.Errorf("after the undo: %v, %v", app.Context().Err(), lock.Err())
				}
				harness.Until(t, "the cluster has it ready", func() bool { return cluster.Instances()[0].State == api.StateReady })

				must(t, cluster.Drain(id)) // and it can drain again
				<-began
				must(t, cluster.Undo(id))
				harness.Until(t, "ready once more", func() bool { return probe(app.Readiness()) == http.StatusOK })
				select {
				case c := <-code:
					t.Fatalf("exited with %d", c)
				default:
				}
				must(t, app.Go("breaks", func(context.Context) error { return errors.New("on purpose") }, client.Essential()))
				<-began
				close(release)
				if got := exitCode(t, code); got != client.ExitFailed {
					t.Errorf("exit code %d", got)
				}
				if v := cluster.Status(id); v.State != api.StateLeft {
					t.Errorf("in the end it is %s", v.State)
				}
			})
		})
	}
}

func TestUndo_WhatTheDrainEndedBeginsAnewAndTheRestIsNotDisturbed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t)
		var d diary
		must(t, app.On(client.PhaseConsumers, "first", d.notes("stop first"), client.Undo(d.notes("start first"))))
		must(t, app.On(client.PhaseConsumers, "second", d.notes("stop second"), client.After("first"), client.Undo(d.notes("start second"))))
		must(t, app.On(client.PhaseClose, "never", d.notes("never"), client.Undo(d.notes("never"))))
		works := make(chan context.Context, 8)
		must(t, app.Go("reader", func(ctx context.Context) error {
			works <- ctx
			<-ctx.Done()
			return ctx.Err()
		}))
		first := <-works
		old := app.Context()
		began, _, err := holds(app, client.PhaseFlush)
		must(t, err)

		must(t, cluster.Drain(id))
		<-began
		must(t, cluster.Undo(id))
		second := <-works
		harness.Until(t, "ready again", func() bool { return probe(app.Readiness()) == http.StatusOK })
		if first.Err() == nil || second.Err() != nil {
			t.Errorf("the reader's contexts: %v, then %v", first.Err(), second.Err())
		}
		var why *client.StopError
		if !errors.As(context.Cause(old), &why) || app.Context().Err() != nil {
			t.Errorf("the old context ended with %v, the new one with %v", context.Cause(old), app.Context().Err())
		}
		must(t, app.On(client.PhaseReject, "new", d.notes("new"))) // the phase can come again, so new tasks are accepted
		if want := []string{"stop first", "stop second", "start second", "start first"}; !slices.Equal(d.read(), want) {
			t.Errorf("happened: %v, want %v", d.read(), want)
		}
	})
}

// awaited is a context that reports when a caller begins to wait for its end.
type awaited struct {
	context.Context
	begun chan struct{}
}

func (a awaited) Done() <-chan struct{} {
	select {
	case a.begun <- struct{}{}:
	default:
	}
	return a.Context.Done()
}

func TestUndo_InTheQueueDisturbsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t)
		beside(t, cluster)
		must(t, cluster.Pause(cluster.Instances()[1].ID)) // uses up the budget
		work, draining := app.Context(), app.Draining()
		asked := make(chan error, 2)
		go func() { asked <- app.Drain(within(t, patient), client.Restart) }()
		harness.Until(t, "queued", func() bool { return cluster.Status(id).State == api.StateQueued })
		again := awaited{within(t, patient), make(chan struct{}, 1)}
		go func() { asked <- app.Drain(again, client.Restart) }()
		<-again.begun
		if got := probe(app.Readiness()); got != http.StatusOK {
			t.Errorf("in the queue readiness is %d", got)
		}
		if app.Stopping().Err() == nil {
			t.Error("in the queue, Stopping has not ended")
		}
		must(t, cluster.Undo(id))
		harness.Until(t, "a new context from Stopping", func() bool { return app.Stopping().Err() == nil })
		for range 2 {
			if err := <-asked; !errors.Is(err, client.ErrUndone) {
				t.Errorf("Drain returns %v", err)
			}
		}
		parked(t, cluster, id)
		if n := len(drainsAsked(t, cluster, id)); n != 1 || cluster.Status(id).State != api.StateReady {
			t.Errorf("asked %d times, and is %s: what was undone is asked for again", n, cluster.Status(id).State)
		}
		if work.Err() != nil || app.Context() != work || app.Draining() != draining {
			t.Error("what had not ended was replaced")
		}

		go func() { asked <- app.Drain(within(t, patient), client.Remove) }()
		harness.Until(t, "queued again", func() bool { return cluster.Status(id).State == api.StateQueued })
		must(t, cluster.Unpause(cluster.Instances()[1].ID))
		if err := <-asked; err != nil {
			t.Errorf("Drain returns %v", err)
		}
		harness.Until(t, "left", func() bool { return cluster.Status(id).State == api.StateLeft })
		if v := cluster.Status(id); v.Intent != api.IntentRemove {
			t.Errorf("left with intent %q", v.Intent)
		}
	})
}

func TestUndo_NeverHappensToOneThatItsPlatformKills(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, id, code := readyApp(t, client.Signals(signals))
		began, release, err := holds(app, client.PhaseFlush)
		must(t, err)
		signals.SendSIGTERM()
		<-began
		var p *api.Problem
		if err := cluster.Undo(id); !errors.As(err, &p) || p.Code != api.CodeNotUndoable {
			t.Errorf("undo: %v", err)
		}
		close(release)
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

// deaf drops the answers to keepalives while set is true.
type deaf struct {
	http.RoundTripper
	set atomic.Bool
}

func (d *deaf) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := d.RoundTripper.RoundTrip(r)
	if err != nil || !d.set.Load() || !strings.HasSuffix(r.URL.Path, "/keepalive") {
		return response, err
	}
	return nil, errors.Join(errors.New("the answer was lost"), response.Body.Close())
}

// The instance has not received yet that its drain was undone when it reaches the point of no return.
func TestUndo_IsHeardAtThePointOfNoReturnAtTheLatest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		news := &deaf{RoundTripper: cluster.HTTPClient().Transport}
		app, id, _ := serve(t, cluster, client.LeaseTTL(time.Minute), over(news))
		began, release, err := holds(app, client.PhaseFlush)
		must(t, err)
		lock, err := app.Lock(within(t, patient), "kept")
		must(t, err)
		must(t, cluster.Drain(id))
		<-began
		news.set.Store(true)
		must(t, cluster.Undo(id))
		close(release)
		harness.Until(t, "ready again", func() bool { return probe(app.Readiness()) == http.StatusOK })
		if lock.Err() != nil {
			t.Errorf("the lock was given back: %v", lock.Err())
		}
		news.set.Store(false)
	})
}

func TestUndo_AClusterThatIsAwayDoesNotHoldUpThePointOfNoReturn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t)
		began, release, err := holds(app, client.PhaseFlush)
		must(t, err)
		must(t, cluster.Drain(id))
		<-began
		cluster.Hang()
		close(release)
		at := time.Now()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if took := time.Since(at); took > 4*time.Second { // one second for the missing answer, and one each for the phases locks and leave
			t.Errorf("took %v", took)
		}
	})
}

func TestUndo_RequestsAfterItAreNotCancelledWithThoseBefore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LameDuck(1), client.PhaseLimit(client.PhaseReject, 100*time.Millisecond))
		began, ended := make(chan struct{}), make(chan struct{})
		slow := app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			close(began)
			<-r.Context().Done()
		}))
		go func() {
			defer close(ended)
			probe(slow)
		}()
		<-began
		flushing, _, err := holds(app, client.PhaseFlush)
		must(t, err)
		must(t, cluster.Drain(id))
		<-flushing
		<-ended
		must(t, cluster.Undo(id))
		harness.Until(t, "ready again", func() bool { return serving(app) })
		probe(app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case <-r.Context().Done():
				t.Errorf("a new request: %v", context.Cause(r.Context()))
			case <-time.After(100 * time.Millisecond): // long enough to detect a cancel, which would come from another goroutine
			}
		})))
	})
}
