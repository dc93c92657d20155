package sdk_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/quiescetest"
)

func TestGo_WorkEndsInPhaseConsumersAndIsWaitedFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, signals := joinAlone(t)
		var d diary
		must(t, app.Go("reader", func(ctx context.Context) error {
			<-ctx.Done()
			if app.Context().Err() == nil {
				t.Error("told to end before new work was refused")
			}
			<-time.After(20 * time.Millisecond) // finishes its current message
			d.note("reader")
			return ctx.Err()
		}))
		must(t, app.On(client.PhaseTransactions, "after", d.notes("transactions")))
		must(t, app.On(client.PhaseConsumers, "late", func(context.Context) error {
			return nil
		}, client.After(client.TaskBackground)))
		code := run(app)
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if got := d.read(); len(got) != 2 || got[0] != "reader" {
			t.Errorf("happened: %v", got)
		}
		if err := app.Go("late", func(context.Context) error { return nil }); !errors.Is(err, client.ErrStopping) {
			t.Errorf("work after the drain: %v", err)
		}
	})
}

func TestGo_WhatDoesNotEndOrFailsAsItEndsIsLeftOver(t *testing.T) {
	pool.Parallel(t)
	for name, tc := range map[string]struct {
		work func(ctx context.Context) error
		code int
	}{
		"its context's error": {func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) }, client.ExitClean},
		"another error":       {func(ctx context.Context) error { <-ctx.Done(); return errors.New("on purpose") }, client.ExitLeftovers},
		"a panic":             {func(ctx context.Context) error { <-ctx.Done(); panic("on purpose") }, client.ExitLeftovers},
		"no end":              {func(context.Context) error { <-time.After(time.Hour); return nil }, client.ExitLeftovers},
		"an error before":     {func(context.Context) error { return errors.New("on purpose") }, client.ExitClean},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				app, signals := joinAlone(t)
				must(t, app.Go(name, tc.work))
				code := run(app)
				signals.SendSIGTERM()
				if got := exitCode(t, code); got != tc.code {
					t.Errorf("exit code %d, want %d", got, tc.code)
				}
				<-time.After(time.Hour) // until the endless work has ended, too
			})
		})
	}
}

func TestGo_EssentialWorkThatFailsDrainsTheInstance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t)
		for _, work := range []func(context.Context) error{
			func(context.Context) error { return errors.New("not needed") },
			func(context.Context) error { panic("not needed") },
		} {
			must(t, app.Go("optional", work))
		}
		harness.Until(t, "both failed", func() bool { return figure(t, app, "background_running") == 0 })
		if probe(app.Readiness()) != http.StatusOK {
			t.Error("work that is not essential stopped the instance")
		}
		must(t, app.Go("essential", func(context.Context) error { panic("on purpose") }, client.Essential()))
		if got := exitCode(t, code); got != client.ExitFailed {
			t.Errorf("exit code %d", got)
		}
		if v := cluster.Status(id); v.State != "left" {
			t.Errorf("in the end it is %s", v.State)
		}
	})
}

// The budget has no room, but a broken instance must not continue to serve until there is room.
func TestGo_WhatIsBrokenDoesNotWaitForRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.Grace(client.GraceMin), client.LameDuck(1))
		beside(t, cluster)
		must(t, cluster.Pause(cluster.Instances()[1].ID))
		must(t, app.Go("essential", func(context.Context) error { return errors.New("on purpose") }, client.Essential()))
		if got := exitCode(t, code); got != client.ExitFailed {
			t.Errorf("exit code %d", got)
		}
		if v := cluster.Status(id); !v.OverBudget {
			t.Errorf("%+v", v)
		}
	})
}

func TestGo_IsBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		_, app, _, code := readyApp(t, client.Signals(signals))
		wait := func(ctx context.Context) error { <-ctx.Done(); return nil }
		const most = 1_000
		for range most {
			must(t, app.Go("one of many", wait))
		}
		if err := app.Go("one more", wait); !errors.Is(err, client.ErrConfig) {
			t.Errorf("number %d: %v", most+1, err)
		}
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

func TestCutoff_EndsOnlyWhenADeadlineLeavesNoMoreTime(t *testing.T) {
	pool.Parallel(t)
	for name, c := range map[string]struct {
		takes          time.Duration
		drains, undoes bool
		signalsAfter   time.Duration // 0: never
		isCut          bool
	}{
		"a rollout":              {takes: time.Hour, drains: true},
		"an undone drain":        {takes: time.Hour, drains: true, undoes: true},
		"SIGTERM, and short":     {takes: 15 * time.Second, signalsAfter: 1},
		"SIGTERM, and long":      {takes: time.Hour, signalsAfter: 1, isCut: true},
		"SIGTERM during a drain": {takes: time.Hour, drains: true, signalsAfter: time.Minute, isCut: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				signals := make(quiescetest.Signals, 2)
				cluster, app, id, code := readyApp(t, client.Signals(signals))
				finished, cutoff := time.After(c.takes), app.Cutoff()
				isCut := make(chan bool, 2)
				must(t, app.Go("job", func(context.Context) error {
					select {
					case <-finished:
					case <-cutoff.Done():
						time.Sleep(time.Second) // in which it cleans up
					}
					isCut <- cutoff.Err() != nil
					return nil
				}))

				if c.drains {
					must(t, cluster.Drain(id))
				}
				if c.undoes {
					time.Sleep(time.Minute)
					must(t, cluster.Undo(id))
				}
				if c.signalsAfter > 0 {
					time.Sleep(c.signalsAfter)
					signals.SendSIGTERM()
				}
				signalledAt := time.Now()

				if got := <-isCut; got != c.isCut {
					t.Errorf("the job was cut off: %t, want %t", got, c.isCut)
				}
				if c.undoes {
					signals.SendSIGTERM()
				}
				got := exitCode(t, code)
				if took := time.Since(signalledAt); got != client.ExitClean || (c.isCut && took > client.GraceDefault) {
					t.Errorf("got the exit code %d after %v, want a clean exit within the grace", got, took)
				}
			})
		})
	}
}
