package sdk_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

// drainsAsked returns the drains that an instance has requested.
func drainsAsked(t *testing.T, cluster *quiescetest.Cluster, id string) []api.DrainInstance {
	t.Helper()
	var all []api.DrainInstance
	for _, r := range cluster.Requests("/v1/instances/" + id + "/drain") {
		var body api.DrainInstance
		must(t, json.Unmarshal(r.Body, &body))
		all = append(all, body)
	}
	return all
}

func TestJoin_TellsTheClusterHowTheInstanceStops(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		labels := map[string]string{"zone": "b"}
		join(t, cluster, client.Grace(client.GraceDefault), client.LameDuck(2*time.Second), client.Platform(api.PlatformKubernetes), client.Labels(labels), client.Address("10.0.0.1:80"))
		v := cluster.Status(cluster.Instances()[0].ID)
		if v.GraceMs != 25_000 || v.Platform != "kubernetes" || !maps.Equal(v.Labels, labels) || v.Address != "10.0.0.1:80" {
			t.Errorf("%+v", v)
		}
		want := "[{lameduck 2000} {reject 8400} {consumers 1200} {transactions 3050} {flush 4150} {locks 1000} {close 2000} {leave 1000}]"
		if got := fmt.Sprint(v.Phases); got != want {
			t.Errorf("phases %s", got)
		}
	})
}

func TestRun_TellsWhenThePlatformKills(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, _, id, code := readyApp(t, client.Signals(signals), client.LameDuck(1))
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		const grace = uint64(client.GraceDefault / time.Millisecond)
		if asked := drainsAsked(t, cluster, id); len(asked) != 1 || asked[0].KillInMs > grace || asked[0].KillInMs < grace-2_000 {
			t.Errorf("asked %+v", asked)
		}
	})
}

// The budget has no room, so a drain without a deadline waits. When the platform sends a signal, the instance requests
// the drain again with a deadline, which limits the wait.
func TestRun_SignalHurriesADrainThatWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, id, code := readyApp(t, client.Signals(signals), client.Grace(4*time.Second), client.LameDuck(1))
		beside(t, cluster)
		must(t, cluster.Pause(cluster.Instances()[1].ID))
		asked := make(chan error, 1)
		go func() { asked <- app.Drain(within(t, 20*time.Second), "") }()
		harness.Until(t, "queued", func() bool { return cluster.Status(id).State == api.StateQueued })
		<-time.After(time.Second) // longer than a drain with a deadline would wait
		if v := cluster.Status(id); v.State != api.StateQueued || !serving(app) {
			t.Fatalf("did not wait: %s", v.State)
		}
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if err := <-asked; err != nil {
			t.Errorf("Drain returns %v", err)
		}
		if v := cluster.Status(id); v.State != api.StateLeft || !v.OverBudget {
			t.Errorf("%+v", v)
		}
		if all := drainsAsked(t, cluster, id); len(all) != 2 || all[0].KillInMs != 0 || all[1].KillInMs == 0 {
			t.Errorf("asked %+v", all)
		}
	})
}

func TestDrain_RefusesAnIntentThatIsNone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		app, _ := joinAlone(t)
		if err := app.Drain(t.Context(), "lunch"); !errors.Is(err, client.ErrConfig) {
			t.Errorf("got %v", err)
		}
	})
}

func TestRun_KubernetesDoesNotWaitForRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, _, id, code := readyApp(t, client.Signals(signals), client.Platform(api.PlatformKubernetes), client.LameDuck(1))
		beside(t, cluster)
		must(t, cluster.Pause(cluster.Instances()[1].ID))
		began := time.Now()
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitClean || !cluster.Status(id).OverBudget {
			t.Errorf("exit code %d, %+v", got, cluster.Status(id))
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("took %v", took)
		}
	})
}
