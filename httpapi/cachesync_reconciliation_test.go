package httpapi

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// reconciliationBody returns the body of a reconciliation with one option, over a new mapping, because a mapping has
// one reconciliation at a time.
func (e *edge) reconciliationBody(option string) func(n int) string {
	return func(n int) string {
		name := fmt.Sprintf("p-%s-%d", strings.ReplaceAll(option, "_", "-"), n)
		e.do(put, "/v1/mappings/"+name, `{"table":"t"}`)
		return fmt.Sprintf(`{"mapping":%q,%q:%d}`, name, option, n)
	}
}

// startReconciliation creates a mapping, and starts a reconciliation over it.
func (e *edge) startReconciliation(mapping, options string) uint64 {
	e.t.Helper()
	e.do(put, "/v1/mappings/"+mapping, `{"table":"t"}`)
	return into[api.ReconciliationStarted](e.t, e.do(post, "/v1/reconciliations", fmt.Sprintf(`{"mapping":%q%s}`, mapping, options))).ID
}

func (e *edge) reconciliation(id uint64) api.Reconciliation {
	e.t.Helper()
	return into[api.Reconciliation](e.t, e.do(get, fmt.Sprintf("/v1/reconciliations/%d", id), ""))
}

func (e *edge) must(command fsm.Command) fsm.Result {
	e.t.Helper()
	return e.rep.Must(e.t, command)
}

// Omitted options have their defaults. But if only the cap is given, there is no cap in percent.
func TestReconciliation_WhatIsNotSaidHasItsDefault(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	for i, c := range []struct {
		options      string
		cap, percent uint64
	}{
		{``, 1_000, 1}, {`,"cap":0`, 0, 0}, {`,"cap":7`, 7, 0}, {`,"cap_percent":5`, 1_000, 5}, {`,"cap_percent":0`, 1_000, 0}, {`,"cap":7,"cap_percent":5`, 7, 5},
	} {
		p := e.reconciliation(e.startReconciliation(fmt.Sprintf("m%d", i), c.options))
		if p.Cap != c.cap || p.CapPercent != c.percent || p.Mode != api.ReconciliationDryRun || p.ConfirmDelayMs != 1_000 || p.Phase != api.ReconciliationPhaseRows {
			t.Errorf("%s: %+v", c.options, p)
		}
	}
}

// Options are returned as they were given, with the range in canonical form.
func TestReconciliation_OptionsComeBackAsTheyWereAsked(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	p := e.reconciliation(e.startReconciliation("m", `,"mode":"rewrite","range":{"from":["7"],"to":[9]},"sample":0.25,"fill_missing":true,"rate":50,"confirm_delay_ms":5`))
	if p.Mode != api.ReconciliationRewrite || p.Sample != 0.25 || !p.FillMissing || p.Rate != 50 || p.ConfirmDelayMs != 5 || p.Range == nil ||
		string(p.Range.From[0]) != `"7"` || string(p.Range.To[0]) != `"9"` || p.Keys != nil {
		t.Errorf("%+v", p)
	}
	e.rep.View(func(s *fsm.State) {
		x, _ := s.Reconciliation(p.ID)
		if x.From != `["7"]` || x.To != `["9"]` || x.SamplePPM != 250_000 || !x.Fill || x.RateMax != 50 {
			t.Errorf("%+v", x.ReconciliationOptions)
		}
	})
	if p := e.reconciliation(e.startReconciliation("owner", `,"orphans":true,"sample":1`)); !p.Orphans || p.Sample != 0 || p.Keys == nil {
		t.Errorf("%+v", p)
	}
}

func TestReconciliation_IsPausedResumedHeldAndApproved(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("m", `,"mode":"rewrite","cap":10`)
	ask := func(verb, body string) reply {
		return e.do(post, fmt.Sprintf("/v1/reconciliations/%d/%s", id, verb), body)
	}
	if ask("pause", "").status != 204 || e.reconciliation(id).State != api.ReconciliationPaused || ask("pause", "").status != 204 {
		t.Error("not paused")
	}
	if p := ask("approve", "{}").problem(t); p.Code != api.CodeNoApprovalNeeded {
		t.Errorf("%+v", p)
	}
	if ask("resume", "").status != 204 || e.reconciliation(id).State != api.ReconciliationRunning {
		t.Error("not resumed")
	}
	e.must(fsm.AskForApproval{ID: id, ApprovalFor: fsm.ApproveCap, Reason: "10 rows were repaired and more differ"})
	if p := e.reconciliation(id); p.State != api.ReconciliationAwaitingApproval || p.ApprovalFor != api.ApproveCap || p.Reason == "" || p.Allowance != 10 {
		t.Errorf("%+v", p)
	}
	if held := into[api.Reconciliations](t, e.do(get, "/v1/reconciliations?state=awaiting_approval", "")).Reconciliations; len(held) != 1 {
		t.Errorf("%d held reconciliations are listed", len(held))
	}
	if running := into[api.Reconciliations](t, e.do(get, "/v1/reconciliations?state=running", "")).Reconciliations; len(running) != 0 {
		t.Errorf("%d running reconciliations are listed", len(running))
	}
	for _, verb := range []string{"pause", "resume"} {
		if p := ask(verb, "").problem(t); p.Code != api.CodeAwaitingApproval {
			t.Errorf("%s: %+v", verb, p)
		}
	}
	if ask("approve", `{"limit":25}`).status != 204 || e.reconciliation(id).Allowance != 25 {
		t.Error("not approved")
	}
	auditEntries := into[api.Audit](t, e.do(get, "/v1/audit", "")).Entries
	if len(auditEntries) == 0 || auditEntries[0].Action != "reconciliation.approve" || auditEntries[0].Subject != "m" {
		t.Errorf("an approval is not on record: %+v", auditEntries)
	}
}

// The leader reports the progress of running reconciliations only. A paused one makes no progress, even if the leader
// still stores the last values.
func TestReconciliation_ProgressIsTheLeadersAndOfRunningReconciliations(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("m", "")
	if p := e.reconciliation(id); p.Progress != nil {
		t.Errorf("%+v", p.Progress)
	}
	e.rep.progress.Store(&[]ReconciliationProgress{{Reconciliation: id, Mapping: "m", RowsPerSecond: 1.5, ETA: 90 * time.Second, Throttled: "threads_running 31 > 25", Open: 3, ChunkRows: 100}})
	want := api.ReconciliationProgress{RowsPerSecond: 1.5, ETAMs: 90_000, Throttled: "threads_running 31 > 25", Open: 3, ChunkRows: 100}
	if p := e.reconciliation(id); p.Progress == nil || *p.Progress != want {
		t.Errorf("%+v", p.Progress)
	}
	if p := into[api.Reconciliations](t, e.do(get, "/v1/reconciliations", "")).Reconciliations[0]; p.Progress == nil || *p.Progress != want {
		t.Errorf("%+v", p.Progress)
	}
	e.must(fsm.PauseReconciliation{ID: id})
	if p := e.reconciliation(id); p.Progress != nil {
		t.Errorf("%+v", p.Progress)
	}
}

func TestReconciliation_PercentNeverSaysAllBeforeTheEnd(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("owner", `,"orphans":true`)
	see := func(rows uint64, want float64) {
		t.Helper()
		if p := e.reconciliation(id); p.Percent != want || p.Counts.Rows != rows {
			t.Errorf("%d rows of %d are %v%%, want %v", p.Counts.Rows, p.Estimate, p.Percent, want)
		}
	}
	see(0, 0)
	e.must(fsm.CheckpointReconciliation{ID: id, Cursor: "a", Counts: fsm.ReconciliationCounts{Rows: 333}, Estimate: 1_000})
	see(333, 33.3)
	e.must(fsm.CheckpointReconciliation{ID: id, From: "a", Cursor: "b", Counts: fsm.ReconciliationCounts{Rows: 1_200, Stale: 2}, Samples: []fsm.Difference{{PK: `["1"]`, Class: "stale"}}})
	see(1_200, 99.9) // there are more rows than estimated
	e.must(fsm.CheckpointKeys{ID: id, Scan: fsm.KeyCursor{Life: "x", Cursor: 5}, Counts: fsm.KeyCounts{Looked: 90, Matched: 8, Orphan: 3}})
	see(1_200, 100)
	if p := e.reconciliation(id); p.Phase != api.ReconciliationPhaseKeys || p.Keys.Orphan != 3 {
		t.Errorf("%+v", p)
	}
	if d := into[api.Differences](t, e.do(get, fmt.Sprintf("/v1/reconciliations/%d/differences", id), "")); d.Total != 5 || len(d.Differences) != 1 {
		t.Errorf("%+v", d)
	}
	e.rep.Advance(2500 * time.Millisecond)
	e.must(fsm.FinishReconciliation{ID: id})
	if p := e.reconciliation(id); p.TookMs != 2_500 {
		t.Errorf("took %d ms", p.TookMs)
	}
}

// If 300 rows of a sample are equal, less than one percent of all rows differ, with a confidence of 95 %: the rule of
// three.
func TestReconciliation_SampleSaysWhatItMeansForAllRows(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("m", `,"sample":0.01`)
	if p := e.reconciliation(id); p.Bound != nil {
		t.Errorf("%+v of no rows", p.Bound)
	}
	e.must(fsm.CheckpointReconciliation{ID: id, Cursor: "a", Counts: fsm.ReconciliationCounts{Rows: 310, Equal: 300, InFlight: 10}, Estimate: 300})
	p := e.reconciliation(id)
	if p.Estimate != 300 || p.Percent != 99.9 {
		t.Errorf("%+v", p)
	}
	if p.Bound == nil || p.Bound.Confidence != 0.95 || math.Abs(p.Bound.ShareAtMost-0.00994) > 0.0001 {
		t.Errorf("%+v", p.Bound)
	}
	if whole := e.reconciliation(e.startReconciliation("whole", "")); whole.Bound != nil {
		t.Errorf("%+v", whole.Bound)
	}
}

// A reconciliation over a part of the rows, or one that had to repair keys, is not clean.
func TestMetrics_TellTheLastReconciliationAndTheLastCleanOne(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	ends := func(options string, counts fsm.ReconciliationCounts) {
		id := e.startReconciliation("m", options)
		e.must(fsm.CheckpointReconciliation{ID: id, Cursor: "a", Counts: counts})
		e.rep.Advance(time.Second)
		e.must(fsm.FinishReconciliation{ID: id})
	}
	wants := func(lines ...string) {
		t.Helper()
		text := string(e.do(get, "/metrics", "").body)
		for _, line := range lines {
			absent, found := strings.CutPrefix(line, "no ")
			if strings.Contains(text, absent) == found {
				t.Errorf("%s in\n%s", line, text)
			}
		}
	}
	ends(`,"sample":0.5`, fsm.ReconciliationCounts{Rows: 5, Equal: 5})
	wants(`quiesce_reconciliation_differences{class="stale",mapping="m"} 0`, `no quiesce_reconciliation_clean_age_seconds{`)
	ends(``, fsm.ReconciliationCounts{Rows: 5, Equal: 5})
	e.rep.Advance(7 * time.Second)
	ends(`,"mode":"rewrite"`, fsm.ReconciliationCounts{Rows: 5, Equal: 3, Stale: 2, Repaired: 2})
	running := e.startReconciliation("m", "")
	e.rep.progress.Store(&[]ReconciliationProgress{{Reconciliation: running, Mapping: "m", Throttled: "target_latency 40ms > 20ms"}})
	wants(`quiesce_reconciliation_differences{class="stale",mapping="m"} 2`, `quiesce_reconciliation_differences{class="orphan",mapping="m"} 0`, `quiesce_reconciliation_clean_age_seconds{mapping="m"} 8`,
		`quiesce_reconciliations{state="running"} 1`, `quiesce_reconciliations{state="awaiting_approval"} 0`, `quiesce_reconciliation_throttled{mapping="m"} 1`, `quiesce_state_rows{table="schedules"} 0`,
		`quiesce_sync_agreement_looked_total{mapping="orders",within="10s"} 40`, `quiesce_sync_agreement_agreed_total{mapping="orders",within="10s"} 39`)
}

// The next three slots are in the zone and window of the schedule, each later than the one before.
func TestSchedule_ComingSlotsAreInItsZoneAndWindow(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.do(put, "/v1/mappings/m", `{"table":"t"}`)
	r := e.do(put, "/v1/mappings/m/schedule", `{"cron":"30 */6 * * *","zone":"Asia/Kolkata","window":{"from":"22:00","to":"07:00"},"orphans":false,"cap":5}`)
	version := into[api.ScheduleVersion](t, r).Version
	got := e.do(get, "/v1/mappings/m/schedule", "")
	s := into[api.Schedule](t, got)
	if s.Version != version || got.header.Get("Etag") != fmt.Sprintf(`"%d"`, version) || *s.Cap != 5 || *s.CapPercent != 0 || s.LastSlot != "" || len(s.Next) != 3 {
		t.Fatalf("%+v, %v", s, got.header)
	}
	before := time.Now()
	for _, text := range s.Next {
		next, err := time.Parse(time.RFC3339, text)
		if err != nil || !next.After(before) || next.Minute() != 30 || next.Hour() != 0 && next.Hour() != 6 || text[len(text)-6:] != "+05:30" {
			t.Errorf("%s after %v: %v", text, before, err)
		}
		before = next
	}
}

// Only slots that have come are reported. The creation of the schedule does not count as a slot.
func TestSchedule_SlotsAreToldOnceTheyCame(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.do(put, "/v1/mappings/m", `{"table":"t"}`)
	version := into[api.ScheduleVersion](t, e.do(put, "/v1/mappings/m/schedule", `{"cron":"@hourly"}`)).Version
	slot := uint64(time.Now().UnixMilli()) + 1_000
	reconciliation := e.must(fsm.StartReconciliation{Mapping: "m", Slot: slot}).Reconciliation.ID
	e.must(fsm.StartReconciliation{Mapping: "m", Slot: slot + 1_000})
	s := into[api.Schedules](t, e.do(get, "/v1/schedules", "")).Schedules[0]
	want := time.UnixMilli(int64(slot + 1_000)).UTC().Format(time.RFC3339)
	if s.LastReconciliation != reconciliation || s.Skipped != 1 || s.LastSlot != want {
		t.Errorf("%+v, want slot %s", s, want)
	}
	if p := e.reconciliation(reconciliation); p.Slot == "" {
		t.Errorf("%+v", p)
	}
	if p := e.do(put, "/v1/mappings/m/schedule", `{"cron":"@daily"}`, "If-Match", fmt.Sprint(version+1)).problem(t); p.Code != api.CodeVersionMismatch {
		t.Errorf("%+v", p)
	}
	if r := e.do(remove, "/v1/mappings/m/schedule", "", "If-Match", fmt.Sprint(version)); r.status != 204 {
		t.Errorf("%d %s", r.status, r.body)
	}
}

func TestRepairCache_ChoosesTheReconciliationThatFitsTheMapping(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		spec, body, mode string
		orphans          bool
		rate             uint64
	}{
		{`{"mode":"write_through"}`, "", api.ReconciliationRewrite, true, 0},
		{`{"mode":"write_through","owns_prefix":true}`, `{"rate":7}`, api.ReconciliationRewrite, true, 7},
		{`{"mode":"write_through","owns_prefix":true}`, `{"dry_run":true}`, api.ReconciliationDryRun, true, 0},
		{`{"mode":"invalidate"}`, "", api.ReconciliationInvalidate, true, api.RepairRemovalRateDefault},
		{`{"mode":"invalidate","owns_prefix":true}`, `{"dry_run":true}`, api.ReconciliationDryRun, true, 0},
	} {
		e := newEdge(t)
		e.must(fsm.PutMapping{Name: "owner", Spec: []byte(c.spec)})
		got := e.reconciliation(into[api.ReconciliationStarted](t, e.do(post, "/v1/caches/owner/repair", c.body)).ID)
		if got.Mode != c.mode || got.Orphans != c.orphans || got.Rate != c.rate || got.Cap != api.ReconciliationCapDefault {
			t.Errorf("%s with %s: %+v", c.spec, c.body, got)
		}
	}
}

func TestRepairCache_RefusesWhatItCannotDo(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	e.must(fsm.PutMapping{Name: "pages", Spec: []byte(`{"mode":"invalidate"}`)})
	e.expect(post, "/v1/caches/pages/repair", `{"dry_run":true}`, "cannot read the values")
	e.expect(post, "/v1/caches/pagse/repair", "", "mapping_not_found")
	e.expect(post, "/v1/caches/pages/repair", "", `"id"`)
	e.expect(post, "/v1/caches/pages/repair", "", "reconciliation_running")
}

func TestReconciliation_ErrorThatAnEarlierReleaseHasStoredIsFiltered(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	id := e.startReconciliation("orders", "")
	const own = `unexpected_error: redis target "cache": failed to authenticate: ERR unknown command `
	e.must(fsm.FinishReconciliation{ID: id, Reason: own + "'auth', with args beginning with: 's3cret' "})
	if got, want := e.reconciliation(id).Reason, own+"auth, with args beginning with: [hidden]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
