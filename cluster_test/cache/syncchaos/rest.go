package syncchaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	restWithin           = 4 * time.Minute // long enough for the cluster to repeat a reconciliation after half a minute, and to find the outcome of events that killed applications had prepared
	reconciliationWithin = 2 * time.Minute
	confirmMs            = 200
	unreportedEvery      = 10 * time.Second // the applications leave several commits unreported in this time
	looksInARow          = 2
)

var errBusy = errors.New("something is under way")

// awaitRest waits until nothing is pending: no event, no needed reconciliation, no row in the outbox table, no unread
// change in the binary log, no instance to clean up after.
func (r *run) awaitRest() {
	r.t.Helper()
	r.world.c.AwaitWhole()
	defer func() {
		if r.t.Failed() {
			r.logWrongCounters()
		}
	}()

	quiet := 0
	harness.Eventually(r.t, restWithin, "everything to come to rest", func() error {
		if err := r.busy(); err != nil {
			quiet = 0
			return err
		}
		if quiet++; quiet < looksInARow {
			return errBusy
		}
		return nil
	})
	r.world.c.AwaitSameState()
}

// busy returns an error that describes what is pending.
func (r *run) busy() error {
	var people api.Instances
	r.world.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances?limit=1000&service=" + writer.Service}, &people)
	for _, v := range people.Instances {
		lost := v.State == api.StateLost || v.State == api.StateForced
		if v.State != api.StateLeft && !lost || lost && (len(v.Reaping) == 0 || v.Reaping[len(v.Reaping)-1].Step != "done") {
			return fmt.Errorf("%w: %s is %s, reaping %+v", errBusy, v.Name, v.State, v.Reaping)
		}
	}
	for _, table := range []string{"quiesce_outbox"} {
		if n, err := r.world.count("SELECT COUNT(*) FROM " + table); err != nil || n > 0 {
			return fmt.Errorf("%w: %d rows in %s, %w", errBusy, n, table, orNil(err))
		}
	}
	err := r.world.delivers()
	if err == nil {
		return r.world.captured()
	}
	var ask *asks
	if errors.As(err, &ask) && ask.mapping != adopted { // an approval would delete its planted keys
		r.report.Approved++
		r.t.Logf("%v, and is given it", err)
		r.world.c.Must(harness.Request{Method: http.MethodPost, Path: fmt.Sprintf("/v1/reconciliations/%d/approve", ask.reconciliation), Body: map[string]any{}}, nil)
	}
	return err
}

// asks means that a reconciliation of the cluster found keys without a row, and awaits approval.
type asks struct {
	mapping        string
	reconciliation uint64
}

func (a *asks) Error() string {
	return fmt.Sprintf("reconciliation %d over %s asks whether keys without a row may go", a.reconciliation, a.mapping)
}

func orNil(err error) error {
	if err == nil {
		return errBusy
	}
	return err
}

// delivers returns an error that describes what the cluster has not finished.
func (w *world) delivers() error {
	var stats api.OutboxStats
	w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &stats)
	if stats.Pending > 0 || stats.Prepared > 0 {
		return fmt.Errorf("%w: %+v", errBusy, stats)
	}
	for _, m := range stats.Mappings {
		if m.NeedsReconciliation != nil && m.NeedsReconciliation.AwaitsApproval {
			return &asks{m.Mapping, m.NeedsReconciliation.Reconciliation}
		}
		if m.NeedsReconciliation != nil {
			return fmt.Errorf("%w: %s needs reconciliation: %+v", errBusy, m.Mapping, *m.NeedsReconciliation)
		}
	}
	for _, relay := range stats.Relays {
		if relay.State != "running" {
			return fmt.Errorf("%w: %+v", errBusy, relay)
		}
	}
	return nil
}

// settled asks the cluster for the last accepted event of each key. An event that is not done is lost. It also counts
// dead events and refused rows.
func (r *run) settled() {
	r.t.Helper()
	caller := r.world.c.Caller()
	for _, e := range r.report.Verdict.last {
		wait := api.WaitEvent{Mapping: e.Mapping, Token: e.Token}
		if e.PK != "" {
			wait.PK = []json.RawMessage{json.RawMessage(strconv.Quote(e.PK))}
		} else {
			wait.Key = []json.RawMessage{json.RawMessage(strconv.Quote(e.Key))}
		}
		var state api.EventOutcome
		answer, err := caller.Do(r.t.Context(), harness.Request{Method: http.MethodPost, Path: "/v1/outbox/wait", Body: wait})
		if err = errors.Join(err, answer.Into(&state)); err != nil || state.State != api.EventDone {
			r.report.Lost++
			r.complain("the accepted event %+v is %q: %v", e, state.State, err)
		}
	}
	var dead api.OutboxStats
	r.world.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/stats"}, &dead)
	r.report.Dead = dead.Dead
	n, err := r.world.count("SELECT COUNT(*) FROM quiesce_refused")
	if err != nil {
		r.t.Fatal(err)
	}
	r.report.Refused = n
}

// directDifferencesSince counts what the reconciliations of direct mappings have found, if they ended after a moment.
func (w *world) directDifferencesSince(moment time.Time) (differences int) {
	for _, m := range mappings() {
		if m.way != ledger.Direct {
			continue
		}

		var list api.Reconciliations
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations?mapping=" + m.name}, &list)
		for _, p := range list.Reconciliations {
			endedAgo := time.Duration(p.AgeMs-p.TookMs) * time.Millisecond
			if endedAgo < time.Since(moment) {
				differences += int(p.Counts.Differences)
			}
		}
	}
	return differences
}

// reconciliation compares and repairs the mappings of direct changes, removes keys without a row, and checks the
// result.
func (r *run) reconciliation() {
	r.t.Helper()
	for _, m := range mappings() {
		if m.way == ledger.Direct {
			r.rewrite(m.name)
		}
	}
	harness.Eventually(r.t, reconciliationWithin, "the repairs to be delivered", r.world.delivers)
	after := r.look(r.evidence())
	r.report.UnequalAfterReconciliation = after.Unequal + after.Explained
}

// rewrite runs a reconciliation to its end, and approves the removal of orphan keys.
func (r *run) rewrite(mapping string) {
	r.t.Helper()
	var started api.ReconciliationStarted
	r.world.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations",
		Body: map[string]any{"mapping": mapping, "mode": api.ReconciliationRewrite, "orphans": true, "confirm_delay_ms": confirmMs}}, &started)
	path := "/v1/reconciliations/" + strconv.FormatUint(started.ID, 10)
	harness.Eventually(r.t, reconciliationWithin, "the reconciliation over "+mapping+" to end", func() error {
		var p api.Reconciliation
		r.world.c.Must(harness.Request{Method: http.MethodGet, Path: path}, &p)
		switch p.State {
		case "done":
			r.t.Logf("the reconciliation over %s found %+v, and %d orphan keys were removed", mapping, p.Counts, p.Removals)
			return nil
		case "awaiting_approval":
			r.world.c.Must(harness.Request{Method: http.MethodPost, Path: path + "/approve", Body: map[string]any{}}, nil)
		}
		return fmt.Errorf("%w: %+v", errBusy, p)
	})
}
