package fsm

import (
	"strings"
	"testing"
)

func TestApproval_IsAutomaticOnlyIfEveryCauseIsRoutine(t *testing.T) {
	t.Parallel()
	for story, person := range map[string]bool{
		"cascade":                    false,
		"overflow cascade":           false,
		"cascade scan cascade":       false,
		"cascade truncate":           true,
		"truncate cascade":           true,
		"cascade scan truncate":      true,
		"truncate scan cascade":      true,
		"cascade restart cascade":    true,
		"overflow truncate overflow": true,
		"sentence":                   true,
	} {
		s := fresh(t, PutMapping{Name: "m", Target: "cache"})
		m, _ := s.Mapping("m")
		captured := func(cause string, routine bool) Command {
			return CaptureChanges{Read: LogRead{Source: "main", From: s.LogPosition("main"), To: "x"},
				Tables: []CapturedTable{{Mapping: "m", Revision: m.Revision, Need: Cause(cause), Routine: routine}}}
		}
		var id uint64
		for step := range strings.FieldsSeq(story + " scan") {
			var c Command
			switch step {
			case "cascade", "truncate":
				c = captured(step, step == "cascade")
			case "sentence":
				c = captured("the server does not log the rows that may have cascaded from a change of table parents", false)
			case "overflow":
				c = ObserveTable{Mapping: "m", Need: Cause(step), Overflow: true}
			case "restart":
				c = ObserveServer{Kind: ServerTarget, Name: "cache", Identity: "new", Cause: Cause(step)}
			case "scan":
				options := ReconciliationOptions{Mode: ReconciliationRewrite, Orphans: true}
				id = do(s, StartReconciliation{Mapping: "m", Need: true, ReconciliationOptions: options}).Reconciliation.ID
				c = AskForApproval{ID: id, ApprovalFor: ApproveOrphans}
			}
			if r := do(s, c); r.Refused() {
				t.Fatalf("%s: %s: got %+v, want the command to be accepted", story, step, r)
			}
		}
		if p, _ := s.Reconciliation(id); p.Routine == person || person && (p.Cause == "cascade" || p.Cause == "overflow") {
			t.Errorf("%s: a person has to approve: %v, for the cause %q", story, !p.Routine, p.Cause)
		}
	}
}

func TestMiss_OfDeletionsEndsOnlyWithALookForOrphanKeys(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutMapping{Name: "m"}, ObserveTable{Mapping: "m", Miss: "left out", Overflow: true}, ObserveTable{Mapping: "m", Miss: "refused"},
		PutMapping{Name: "m", Spec: []byte(`{"ttl_ms":1000}`)})
	for _, orphans := range []bool{false, true} {
		options := ReconciliationOptions{Mode: ReconciliationRewrite, Orphans: orphans}
		do(s, FinishReconciliation{ID: do(s, StartReconciliation{Mapping: "m", ReconciliationOptions: options}).Reconciliation.ID, Keep: true})
		if m, _ := s.Mapping("m"); (m.Miss == nil) != orphans {
			t.Errorf("after a reconciliation with orphans %v, the miss is %+v", orphans, m.Miss)
		}
	}
}

func TestPutCache_IsAppliedWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	schedule := PutSchedule{Mapping: "m", Cron: "@daily", ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}}
	good := PutCache{Mapping: PutMapping{Name: "m", Target: "cache", IfRevision: IfAbsent}, Schedule: &schedule, Fill: true, Options: FillOptions{RowBytes: 9, RowsOnly: true}}
	badSchedule, badRevision := good, good
	badSchedule.Schedule, badRevision.Mapping.IfRevision = &PutSchedule{Mapping: "m"}, 7
	for i, c := range []PutCache{badSchedule, badRevision, good} {
		refused := do(s, c).Refused()
		_, mapped := s.Mapping("m")
		_, scheduled := s.Schedule("m")
		_, needed := s.NeedOf("m")
		if want := i == 2; refused == want || mapped != want || scheduled != want || needed != want {
			t.Fatalf("command %d: refused %v, mapping %v, schedule %v, need %v", i, refused, mapped, scheduled, needed)
		}
	}
	if r := do(s, good); r.Code != CodeVersionMismatch {
		t.Errorf("a second operator's request: %+v", r)
	}
	do(s, StartReconciliation{Mapping: "m", Need: true, ReconciliationOptions: schedule.ReconciliationOptions})
	for _, cause := range []Command{ObserveTable{Mapping: "m", Need: "truncated"}, ObserveServer{Kind: ServerTarget, Name: "cache", Cause: "restarted"}} {
		do(s, cause)
		if need, _ := s.NeedOf("m"); need.Fill == 0 || need.FillOptions != (FillOptions{RowBytes: 9}) || need.Reconciliation != 0 {
			t.Errorf("after %T the need is %+v", cause, need)
		}
	}
}

func TestApproval_WaitsItsTurnWhenTheClusterRunsItsMaximum(t *testing.T) {
	t.Parallel()
	s := fresh(t)
	var ids []uint64
	for i := range 3 * ReconciliationsRunningMax {
		name := strings.Repeat("m", i+1)
		do(s, PutMapping{Name: name})
		id := do(s, StartReconciliation{Mapping: name, ReconciliationOptions: ReconciliationOptions{Mode: ReconciliationRewrite}}).Reconciliation.ID
		do(s, AskForApproval{ID: id, ApprovalFor: ApproveOrphans})
		ids = append(ids, id)
	}
	for _, id := range ids[1:] {
		if r := do(s, ApproveReconciliation{ID: id, Queue: true}); r.Refused() {
			t.Fatalf("got %+v, want the approval to be accepted", r)
		}
	}
	if r := do(s, ApproveReconciliation{ID: ids[0]}); r.Code != CodeReconciliationRunning {
		t.Errorf("an entry of an earlier release: %+v", r)
	}
}
