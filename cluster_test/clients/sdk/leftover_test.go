package sdk_test

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/quiescetest"
)

// phaseReports returns the phase reports of an instance.
func phaseReports(t *testing.T, cluster *quiescetest.Cluster, id string) []api.ReportPhase {
	t.Helper()
	var all []api.ReportPhase
	for _, r := range cluster.Requests("/v1/instances/" + id + "/phase") {
		var body api.ReportPhase
		must(t, json.Unmarshal(r.Body, &body))
		all = append(all, body)
	}
	return all
}

// lastLeftovers returns the leftovers that an instance reported last.
func lastLeftovers(t *testing.T, cluster *quiescetest.Cluster, id string) (last api.Leftovers) {
	t.Helper()
	for _, r := range phaseReports(t, cluster, id) {
		if r.Leftovers != nil {
			last = *r.Leftovers
		}
	}
	return last
}

func TestLeftover_RowsAreReportedOnceForEachChangeAndUntilTheLastWord(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, id, code := readyApp(t, client.Signals(signals), client.LameDuck(1), client.Grace(patient))
		must(t, cluster.PutMapping("orders"))
		must(t, app.Leftover("orders", 1, "two", []any{3, "x"}))
		app.Flush("orders", func(context.Context) (int, error) {
			harness.Until(t, "all are known", func() bool { return cluster.Status(id).Leftovers == 3 })
			must(t, app.Settled("orders", 1, []any{3, "x"}))
			return 1, nil
		})
		must(t, app.On(client.PhaseClose, "late", func(context.Context) error { return app.Leftover("orders", 9) }))
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
		// How many changes a report contains depends on when it is sent. Without a change, a report has no leftovers.
		last := &api.Leftovers{}
		all := phaseReports(t, cluster, id)
		for _, r := range all {
			if r.Leftovers == nil {
				continue
			}
			if len(last.Keys) == 0 && len(r.Leftovers.Keys) != 3 {
				t.Errorf("the first report: %+v", r.Leftovers)
			}
			if reflect.DeepEqual(r.Leftovers, last) {
				t.Errorf("reported again without a change: %+v", last)
			}
			last = r.Leftovers
		}
		if len(all) < 8 {
			t.Errorf("%d reports, fewer than phases", len(all))
		}
		if len(last.Keys) != 2 || len(last.Notes) != 1 || !strings.Contains(last.Notes[0], "flush: orders: 1 left") {
			t.Errorf("the last word: %+v", last)
		}
	})
}

func TestLeftover_RowsThatNobodyKnowsDoNotKeepTheDrainFromBeingReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		signals := make(quiescetest.Signals, 2)
		cluster, app, id, code := readyApp(t, client.Signals(signals), client.LameDuck(1), client.Grace(patient))
		must(t, app.Leftover("nobody-declared-this", 1))
		signals.SendSIGTERM()
		if got := exitCode(t, code); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
		if v := cluster.Instances()[0]; v.ID != id || v.State != api.StateLeft || len(v.Phases) < 8 {
			t.Errorf("%+v", v)
		}
	})
}

func TestUndo_TheNextDrainReportsWhatIsLeftAnew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, app, id, _ := readyApp(t, client.LameDuck(1))
		must(t, cluster.PutMapping("orders"))
		must(t, app.Leftover("orders", 1))
		began, _, err := holds(app, client.PhaseFlush)
		must(t, err)
		for range 2 {
			must(t, cluster.Drain(id))
			<-began
			harness.Until(t, "reported", func() bool { return cluster.Status(id).Leftovers == 1 })
			must(t, cluster.Undo(id))
			harness.Until(t, "ready again", func() bool { return serving(app) })
		}
	})
}
