package sdk_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

// longWork starts a request, a job and a flush. With the shortest grace, each of them takes longer than its phase may.
func longWork(t *testing.T, app *client.App, each time.Duration) (done <-chan error) {
	t.Helper()
	work := func(ctx context.Context) error {
		select {
		case <-time.After(each):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	must(t, app.Go("job", func(ctx context.Context) error {
		<-ctx.Done() // then it finishes its current work
		return work(context.Background())
	}))
	app.Flush("cache", func(ctx context.Context) (int, error) { return 0, work(ctx) })
	began, ended := make(chan struct{}), make(chan error, 1)
	go probe(app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-app.Draining()
		ended <- work(r.Context())
	})))
	<-began
	return ended
}

// limitOf returns the time that is reserved for a phase.
func limitOf(cluster *quiescetest.Cluster, id string, p client.Phase) time.Duration {
	for _, phase := range cluster.Status(id).Phases {
		if phase.Phase == string(p) {
			return time.Duration(phase.LimitMs) * time.Millisecond
		}
	}
	return 0
}

func TestDrain_NobodyHurriesSoNothingIsCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.Grace(client.GraceMin), client.LameDuck(0), client.DrainMax(500*time.Millisecond))
		each := limitOf(cluster, id, client.PhaseReject) + 300*time.Millisecond
		ended := longWork(t, app, each)
		must(t, cluster.Drain(id))
		if err := <-ended; err != nil {
			t.Errorf("the request was cut: %v", err)
		}
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		var named string
		for _, r := range phaseReports(t, cluster, id) {
			if r.Leftovers != nil {
				named = strings.Join(r.Leftovers.Notes, "; ")
			}
			if r.Phase == "consumers" && strings.Contains(named, "job") {
				break
			}
		}
		if !strings.Contains(named, "still running: job: for ") {
			t.Errorf("what took long was not named: %q", named)
		}
	})
}

func TestDrain_SignalGivesWorkWhatLaterPhasesDoNotNeed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 1)
		cluster, app, id, code := readyApp(t, client.Grace(6*time.Second), client.LameDuck(0), client.Signals(signals))
		ended := longWork(t, app, 1200*time.Millisecond) // longer than the time reserved for the jobs, and for the flush
		if limitOf(cluster, id, client.PhaseConsumers) > time.Second {
			t.Fatal("nothing is shown")
		}
		signals.SendSIGTERM()
		if err := <-ended; err != nil {
			t.Errorf("the request was cut: %v", err)
		}
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
	})
}

// An operator's drain waits for work that never ends, until a deadline is set.
func TestDrain_ClustersDeadlineHurriesIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.Grace(client.GraceMin), client.LameDuck(0))
		release := make(chan struct{})
		defer close(release)
		must(t, app.Go("endless", func(context.Context) error { <-release; return nil }))
		must(t, cluster.Drain(id))
		harness.Until(t, "phase consumers", func() bool { return cluster.Status(id).Phase == "consumers" })
		select {
		case got := <-code:
			t.Fatalf("exit code %d before anybody was in a hurry", got)
		case <-time.After(client.GraceMin):
		}
		must(t, cluster.Call(http.MethodPost, "/v1/instances/"+id+"/drain", api.DrainInstance{Intent: api.IntentRestart, KillInMs: 500}, nil))
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
	})
}

func TestDrain_ALimitThatWasSetHoldsInEveryDrain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, code := readyApp(t, client.LameDuck(0), client.PhaseLimit(client.PhaseFlush, 200*time.Millisecond))
		app.Flush("endless", func(ctx context.Context) (int, error) { <-ctx.Done(); return 1, nil })
		must(t, cluster.Drain(id))
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
	})
}

func TestDrain_CancelledRequestsAreCountedAndReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.Grace(client.GraceMin), client.LameDuck(0))
		began := make(chan struct{})
		go probe(app.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			close(began)
			<-r.Context().Done()
		})))
		<-began
		if got := app.Shutdown(t.Context()); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
		reports := phaseReports(t, cluster, id)
		last, err := json.Marshal(reports[len(reports)-1])
		if reports[len(reports)-1].Counters["cancelled"] != 1 {
			t.Errorf("the last report is %s, %v", last, err)
		}
	})
}

// A program in development waits neither for balancers nor for other instances.
func TestDev_EndsAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 1)
		cluster := start(t)
		app, err := client.Join("orders", over(cluster.HTTPClient().Transport), client.Name("mine"), client.Grace(time.Minute), client.Logger(harness.Logger(t)), client.Signals(signals), client.Dev())
		must(t, err)
		code := run(app)
		other := join(t, cluster, client.Name("other"))
		run(other)
		harness.Until(t, "both ready", func() bool {
			all := cluster.Instances()
			return len(all) == 2 && all[0].State == api.StateReady && all[1].State == api.StateReady
		})
		must(t, cluster.Pause(cluster.Instances()[1].ID)) // uses up the budget
		began := time.Now()
		signals <- os.Interrupt
		if got := exitCode(t, code); got != client.ExitClean || time.Since(began) > 2*time.Second {
			t.Errorf("exit code %d after %v", got, time.Since(began))
		}
	})
}
