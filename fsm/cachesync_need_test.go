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
				Tables: []CapturedTable{{Mapping: "m", Revision: m.Revision, Need: cause, Routine: routine}}}
		}
		var id uint64
		for step := range strings.FieldsSeq(story + " scan") {
			var c Command
			switch step {
			case "cascade", "truncate":
				c = captured(step, step == "cascade")
			case "sentence":
				c = captured(CauseCascade+"parents", false)
			case "overflow":
				c = ObserveTable{Mapping: "m", Need: step, Overflow: true}
			case "restart":
				c = ObserveServer{Kind: ServerTarget, Name: "cache", Identity: "new", Cause: step}
			case "scan":
				options := ReconciliationOptions{Mode: ReconciliationRewrite, Orphans: true}
				id = do(s, StartReconciliation{Mapping: "m", Need: true, ReconciliationOptions: options}).Reconciliation.ID
				c = AskForApproval{ID: id, ApprovalFor: ApproveOrphans}
			}
			if r := do(s, c); r.Refused() {
				t.Fatalf("%s: %s: %+v", story, step, r)
			}
		}
		if p, _ := s.Reconciliation(id); p.AwaitsPerson() != person || person && (p.Cause == "cascade" || p.Cause == "overflow") {
			t.Errorf("%s: a person has to approve: %v, for the cause %q", story, p.AwaitsPerson(), p.Cause)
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

func TestLevel_OlderMembersGetNeedsWithoutTheirNewFields(t *testing.T) {
	t.Parallel()
	tables := []CapturedTable{{Need: "cascade", Routine: true}}
	if op := (Op{Command: CaptureChanges{Tables: tables}}); op.Level() != 3 || op.For(2).Level() != 2 || !tables[0].Routine {
		t.Errorf("levels %d and %d, and the caller has %+v", op.Level(), op.For(2).Level(), tables)
	}
	op := Op{Command: ObserveTable{Need: "need", Miss: "miss", Overflow: true}}
	if got := op.For(2).Command.(ObserveTable); op.Level() != 3 || got.Overflow || got.Miss == "" {
		t.Errorf("level %d, and for level 2 it is %+v", op.Level(), got)
	}
}
