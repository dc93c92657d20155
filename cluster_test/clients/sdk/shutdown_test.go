package sdk_test

import (
	"context"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

func TestShutdown_DrainsWhatAnotherRunServes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.LameDuck(1))
		flushed := false
		app.Flush("cache", func(context.Context) (int, error) { flushed = true; return 3, nil })
		got := app.Shutdown(within(t, 10*time.Second))
		if got != client.ExitLeftovers || !flushed || exitCode(t, code) != got {
			t.Errorf("Shutdown returns %d, flushed %v", got, flushed)
		}
		if v := cluster.Status(id); v.State != api.StateLeft {
			t.Errorf("%+v", v)
		}
		if asked := drainsAsked(t, cluster, id); len(asked) != 1 || asked[0].KillInMs == 0 {
			t.Errorf("the cluster was not told that there is a limit: %+v", asked)
		}
		if got := app.Shutdown(t.Context()); got != client.ExitLeftovers {
			t.Errorf("the second call returns %d", got)
		}
	})
}

func TestShutdown_WithoutRunDrainsByItself(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		if got := app.Shutdown(t.Context()); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if v := cluster.Instances()[0]; v.State != api.StateLeft {
			t.Errorf("%+v", v)
		}
		if got := app.Run(); got != client.ExitClean {
			t.Errorf("Run after Shutdown returns %d", got)
		}
	})
}

// The caller has less time than the grace. Shutdown must abandon endless work, and return before the caller's deadline.
func TestShutdown_EndsBeforeTheDeadlineOfItsCaller(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, app, _, code := readyApp(t, client.Grace(client.GraceDefault), client.LameDuck(1))
		forever := make(chan struct{})
		defer close(forever)
		must(t, app.Go("endless", func(context.Context) error { <-forever; return nil }))
		ctx := within(t, 4*time.Second)
		if got := app.Shutdown(ctx); got != client.ExitLeftovers || ctx.Err() != nil {
			t.Errorf("exit code %d, %v", got, ctx.Err())
		}
		if got := exitCode(t, code); got != client.ExitLeftovers || ctx.Err() != nil {
			t.Errorf("Run returns %d, %v", got, ctx.Err())
		}
	})
}
