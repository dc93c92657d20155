package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	codeDivergent = 65
	codeCancelled = 78
	slotMax       = 90 * time.Second // up to a minute until the schedule is due, and the reconciliation
)

// An operator repairs a wrong cache. The schedule finds the differences, and the reconciliation shows them, repairs as
// many as its cap allows, and awaits approval for the others. Another reconciliation is paused, resumed and cancelled.
func TestCLI_ReconcileFromTheFirstDifferenceToTheLast(t *testing.T) {
	tier.Full(t)
	t.Parallel() // it waits for the next full minute
	place := ownPlace(t)
	w := newOwned(t, harness.Options{MySQL: place.MySQLDSN, Redis: place.RedisAddr}, place, 2_000)
	says := func(out string, wants ...string) {
		t.Helper()
		for _, want := range wants {
			if !strings.Contains(out, want) {
				t.Errorf("no %q in\n%s", want, out)
			}
		}
	}
	newest := func() api.Reconciliation {
		t.Helper()
		var list struct{ Reconciliations []api.Reconciliation }
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations?mapping=" + ownedMapping}, &list)
		if len(list.Reconciliations) == 0 {
			t.Fatal("there is no reconciliation")
		}
		return list.Reconciliations[0]
	}
	run := []string{"reconciliation", "run", ownedMapping, "--confirm", fmt.Sprint(confirmMs, "ms")}

	says(w.c.Command(t, 0, run...), "2,000", "equal")
	w.redisDo("DEL", w.key(11))
	w.redisDo("SET", w.key(12), `{"id":12,"name":"row 12","n":85}`)
	w.c.Command(t, 0, "reconciliation", "schedule", "set", ownedMapping, "--cron", "* * * * *", "--repair", "--cap", "1")
	says(w.c.Command(t, 0, "reconciliation", "schedule", "ls"), ownedMapping, "* * * * *")

	var due api.Reconciliation // started by the schedule: it repairs one key and awaits approval for the other
	harness.Eventually(t, slotMax, "the schedule's reconciliation to ask", func() error {
		if due = newest(); due.State != api.ReconciliationAwaitingApproval {
			return fmt.Errorf("%+v", due)
		}
		return nil
	})
	id := strconv.FormatUint(due.ID, 10)
	if due.Slot == "" || due.Counts.Repaired != 1 {
		t.Errorf("%+v", due)
	}
	w.c.Command(t, 0, "reconciliation", "schedule", "rm", ownedMapping)
	says(w.c.Command(t, codeDivergent, "reconciliation", "watch", id), "awaiting approval", "the limit without an approval", w.key(11))
	w.c.Command(t, 0, "reconciliation", "approve", id)
	says(w.c.Command(t, codeDivergent, "reconciliation", "watch", id), "done", "2 repairs") // the exit code reports differences even if they were repaired
	says(w.c.Command(t, 0, "reconciliation", "differences", id), w.key(11), w.key(12), `"n":85`, `"n":84`)
	w.drained()
	w.agree()
	w.c.Command(t, 0, run...)
	says(w.c.Command(t, 0, "reconciliation", "ls", ownedMapping), id, "done")

	// An orphan key is shown, and removed after approval.
	w.redisDo("SET", w.key(7_000), "left behind")
	out := w.c.Command(t, codeDivergent, append(run, "--orphans", "--json")...)
	var shown struct{ Reconciliation api.Reconciliation }
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&shown); err != nil || shown.Reconciliation.Keys == nil || shown.Reconciliation.Keys.Orphan != 1 {
		t.Errorf("%v in\n%s", err, out)
	}
	says(w.c.Command(t, codeDivergent, append(run, "--orphans", "--repair")...), w.key(7_000), "awaiting approval")
	w.c.Command(t, 0, "reconciliation", "approve", strconv.FormatUint(newest().ID, 10))
	w.ended(newest().ID)
	w.drained()
	w.agree()

	// A slow reconciliation is paused, resumed and cancelled.
	slow := w.c.Shell().Start(t, `exec quiesce "$@"`, append(run, "--rate", "100")...)
	harness.Eventually(t, settleMax, "the slow reconciliation to run", func() error {
		if p := newest(); p.State != api.ReconciliationRunning {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
	id = strconv.FormatUint(newest().ID, 10)
	for _, step := range []struct{ verb, state string }{{"pause", api.ReconciliationPaused}, {"resume", api.ReconciliationRunning}, {"cancel", api.ReconciliationCancelled}} {
		w.c.Command(t, 0, "reconciliation", step.verb, id)
		if p := newest(); p.State != step.state {
			t.Errorf("%s: %+v", step.verb, p)
		}
	}
	slow.Result(t, harness.ReadyWithin).Want(t, codeCancelled)
}
