package quiescetest_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

// application runs an application in the test's process.
func application(t *testing.T, addr string, opts ...client.Option) (app *client.App, signals quiescetest.Signals, code <-chan int) {
	t.Helper()
	signals = make(quiescetest.Signals, 2)
	app, err := client.Join("orders", append([]client.Option{client.Addrs(addr), client.Name("one"), client.Signals(signals),
		client.LameDuck(10 * time.Millisecond)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(app.Close)
	exited := make(chan int, 1)
	go func() { exited <- app.Run() }()
	return app, signals, exited
}

func declared(t *testing.T) (*quiescetest.Cluster, string) {
	t.Helper()
	cluster, addr := quiescetest.Start(t)
	var at uint64
	if err := cluster.PutService("orders", api.PutService{MaxUnavailable: 1, MinReadyMs: &at, RestartWaitMs: &at}); err != nil {
		t.Fatal(err)
	}
	return cluster, addr
}

func TestSignals_AnApplicationDrainsInsideOfItsTest(t *testing.T) {
	t.Parallel()
	cluster, addr := declared(t)
	_, signals, code := application(t, addr)
	harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
	signals.SendSIGTERM()
	if got := <-code; got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	v := cluster.Status(cluster.Instances()[0].ID)
	if v.State != api.StateLeft || !slices.Contains(cluster.Instances()[0].Phases, "flush") {
		t.Errorf("%+v", v)
	}
}

func TestControl_DoesWhatOperatorsDo(t *testing.T) {
	t.Parallel()
	cluster, addr := declared(t)
	app, _, code := application(t, addr)
	harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
	id := cluster.Instances()[0].ID
	release := make(chan struct{})
	if err := app.On(client.PhaseFlush, "holds", func(ctx context.Context) error {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		what  string
		do    func() error
		holds func() bool
	}{
		{"paused", func() error { return cluster.Pause(id) }, app.Paused},
		{"back", func() error { return cluster.Unpause(id) }, func() bool { return !app.Paused() }},
		{"read-only", func() error { return cluster.ReadOnly("orders", true) }, app.ReadOnly},
		{"writing", func() error { return cluster.ReadOnly("orders", false) }, func() bool { return !app.ReadOnly() }},
		{"draining", func() error { return cluster.Drain(id) }, func() bool { return cluster.Status(id).Phase == "flush" }},
		{"undone", func() error { return cluster.Undo(id) }, func() bool { return cluster.Status(id).State == api.StateReady }},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.what, err)
		}
		harness.Until(t, step.what, step.holds)
	}
	var refused *api.Problem
	if err := cluster.Undo(id); !errors.As(err, &refused) || refused.Code != api.CodeInstanceState {
		t.Errorf("an undo of nothing: %v", err)
	}
	if v := cluster.Status("nobody"); v.ID != "" {
		t.Errorf("an unknown instance: %+v", v)
	}
	var service api.Service
	if err := cluster.Call(http.MethodGet, "/v1/services/orders", nil, &service); err != nil || service.MaxUnavailable != 1 || service.MinReadyMs != 0 {
		t.Errorf("read-only mode changed the rules: %+v, %v", service, err)
	}

	harness.Until(t, "the application serves again", func() bool { return app.Context().Err() == nil })
	rollout, err := cluster.StartRollout(api.RolloutRules{Intent: api.RolloutShutdown, Services: []string{"orders"}, AllowZero: true})
	if err != nil {
		t.Fatal(err)
	}
	close(release)
	if got := <-code; got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	harness.Until(t, "the rollout is through", func() bool {
		p, err := cluster.Rollout(rollout)
		return err == nil && p.State == api.RolloutSucceeded
	})
	if n := len(cluster.Requests("/v1/rollouts")); n != 0 {
		t.Errorf("%d calls of the test itself are on record", n)
	}
}
