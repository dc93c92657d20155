package sdk_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

const forGood = 1 << 30

// checked returns an instance whose ready check fails as often as the counter says.
func checked(t *testing.T, cluster *quiescetest.Cluster, first int32) (*client.App, *atomic.Int32) {
	t.Helper()
	failures := &atomic.Int32{}
	failures.Store(first)
	app := join(t, cluster, client.Address("127.0.0.1:8080"), client.ReadyCheck(func(context.Context) error {
		if failures.Add(-1) >= 0 {
			return errors.New("the disk is full")
		}
		return nil
	}))
	app.Ready()
	return app, failures
}

func newest(cluster *quiescetest.Cluster) api.Instance {
	all := cluster.Instances()
	return cluster.Status(all[len(all)-1].ID)
}

func TestCheck_AvailableMeansServingNow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app, failures := checked(t, cluster, forGood)
		is := func(available bool) func() bool {
			return func() bool {
				var list api.Endpoints
				must(t, cluster.Call(http.MethodGet, "/v1/services/orders/endpoints", nil, &list))
				return newest(cluster).Available == available && (len(list.Endpoints) == 1) == available && serving(app) == available && !rejects(app)
			}
		}
		always(t, 10*time.Second, "not available before the first pass", is(false))
		if v := newest(cluster); v.State != api.StateRegistered || v.Failing != "the disk is full" {
			t.Errorf("it is %s, with %q", v.State, v.Failing)
		}
		failures.Store(0)
		harness.Until(t, "available", is(true))
		failures.Store(2)
		always(t, 10*time.Second, "available despite two failures", is(true))
		failures.Store(forGood)
		harness.Until(t, "failing", is(false))
		cluster.ExpireAll()
		always(t, 10*time.Second, "failing after a new registration", is(false))
		failures.Store(0)
		harness.Until(t, "available again", is(true))
	})
}

func TestCheck_FailuresDuringAPauseDoNotCount(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app, failures := checked(t, cluster, 0)
		awaitStates(t, cluster, api.StateReady)
		must(t, app.Pause(t.Context(), ""))
		failures.Store(forGood)
		always(t, 10*time.Second, "not failing", func() bool { return newest(cluster).Failing == "" })
	})
}

func TestCheck_OneThatHangsFailsAndIsNotCalledAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		var calls atomic.Int32
		join(t, cluster, client.ReadyCheck(func(context.Context) error {
			if calls.Add(1) > 1 {
				<-t.Context().Done()
			}
			return nil
		})).Ready()
		harness.Until(t, "failing", func() bool { return newest(cluster).Failing == "no answer within 2s" })
		if calls.Load() != 2 {
			t.Errorf("%d calls", calls.Load())
		}
	})
}

func TestCheck_OlderNodesKeepTheLeaseAndLearnOfItAfterTheirUpgrade(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		_, failures := checked(t, cluster, 0)
		awaitStates(t, cluster, api.StateReady)
		cluster.FailNext(forGood, api.CodeOlderVersion, "/v1/instances/"+newest(cluster).ID+"/health")
		failures.Store(forGood)
		time.Sleep(2 * time.Minute)
		if all := cluster.Instances(); len(all) != 1 || !newest(cluster).Available {
			t.Fatalf("got %+v, want one available instance", all)
		}
		cluster.ClearFaults()
		harness.Until(t, "failing", func() bool { return newest(cluster).Failing != "" })
	})
}
