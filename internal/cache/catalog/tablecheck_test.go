package catalog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// tableWorld is a state and a table that tests control.
type tableWorld struct {
	*solo.Log
	columns  []mapping.Column
	triggers mysql.TriggerState
	looks    int
	down     error
}

func (w *tableWorld) ColumnsOf(context.Context, mapping.Spec) ([]mapping.Column, error) {
	w.looks++
	return w.columns, w.down
}

func (*tableWorld) ListTriggers(context.Context) (mysql.TriggerList, error) {
	return mysql.TriggerList{}, nil
}

func (w *tableWorld) Triggers(context.Context, mysql.TriggerList, mysql.TriggerSpec) (mysql.TriggerState, error) {
	return w.triggers, nil
}

func (*tableWorld) BegunDDL(context.Context) (begun mysql.DDLCount, since time.Time, err error) {
	return begun, since, nil
}

func (*tableWorld) RunningDDL(context.Context) (possible, certain mysql.DDLCount, err error) {
	return possible, certain, nil
}

func (*tableWorld) Storage(context.Context) (mysql.Storage, error) { return mysql.Storage{}, nil }
func (*tableWorld) ChangedSince(context.Context, mysql.Storage, []string) ([]string, bool) {
	return nil, false
}
func (*tableWorld) TriggerVersions(context.Context) (map[string]bool, error) { return nil, nil }
func (*tableWorld) Fingerprint(context.Context) (string, error)              { return "", nil }

func TestTableChecks_SayOnceThatTriggersAreLostAndReconcileWhatWasMissed(t *testing.T) {
	t.Parallel()
	w := &tableWorld{Log: solo.New("n1")}
	record := recordOf(t)
	if err := json.Unmarshal(record.Columns, &w.columns); err != nil {
		t.Fatal(err)
	}
	w.Must(t, fsm.PutMapping{Name: "m", Source: "s", Target: "c", Table: "t", Spec: record.Spec, Columns: record.Columns})
	var said bytes.Buffer
	checks := NewTableChecks(Servers{}, w, slog.New(slog.NewTextHandler(&said, nil)))
	checks.sources["s"], checks.outboxes["s"] = w, w
	for _, step := range []struct {
		triggers mysql.TriggerState
		say      string // empty: no line
		need     bool
	}{
		{mysql.TriggerState{}, "", false}, // there are no triggers, and there were none
		{mysql.TriggerState{InPlace: 3, Created: "1"}, "", false},
		{mysql.TriggerState{Elsewhere: "t_old"}, `are on table t_old, so changes are missed" next="quiesce source triggers m --apply`, true},
		{mysql.TriggerState{Elsewhere: "t_old"}, "", false},
		{mysql.TriggerState{InPlace: 3, Created: "1"}, "are complete again", true},
		{mysql.TriggerState{InPlace: 3, Created: "1"}, "", false},
		{mysql.TriggerState{InPlace: 3, Created: "2"}, "", true}, // as after a restore
		{mysql.TriggerState{Unseen: true, Grant: "GRANT TRIGGER"}, "GRANT TRIGGER", false},
		{mysql.TriggerState{Unseen: true, Grant: "GRANT TRIGGER"}, "", false},
		{mysql.TriggerState{}, "its triggers are gone", true},
	} {
		if w.needed() { // as after a reconciliation
			w.endNeed(t)
		}
		said.Reset()
		w.triggers = step.triggers
		checks.Round(t.Context())
		needed := w.needed()
		if got := said.String(); (step.say == "") != (got == "") || !strings.Contains(got, step.say) || needed != step.need {
			t.Errorf("%+v: said %q, in need of reconciliation %v; want %q, %v", step.triggers, got, needed, step.say, step.need)
		}
	}
	next := NewTableChecks(Servers{}, w, slog.New(slog.DiscardHandler))
	next.sources["s"], next.outboxes["s"] = w, w
	if next.Round(t.Context()); !strings.Contains(next.Way(next.record("m")).Fault, "its triggers are gone") {
		t.Errorf("the next leader sees %+v", next.Way(next.record("m")))
	}
}

// endNeed runs a reconciliation of the mapping to its end.
func (w *tableWorld) endNeed(t *testing.T) {
	t.Helper()
	reconciliation := w.Must(t, fsm.StartReconciliation{Mapping: "m", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 1}, Need: true}).Reconciliation
	w.Must(t, fsm.FinishReconciliation{ID: reconciliation.ID})
}

func (w *tableWorld) needed() (found bool) {
	w.View(func(s *fsm.State) { _, found = s.NeedOf("m") })
	return found
}

// An invalid key is mostly a caller's mistake and not a changed table. If a source does not answer, that proves nothing
// about its tables.
func TestTableChecks_LookSeldomAndBelieveNoSilence(t *testing.T) {
	t.Parallel()
	w := &tableWorld{Log: solo.New("n1"), down: errors.New("no answer")}
	record := recordOf(t)
	w.Must(t, fsm.PutMapping{Name: "m", Source: "s", Target: "c", Table: "t", Spec: record.Spec, Columns: record.Columns})
	checks := NewTableChecks(Servers{}, w, slog.New(slog.DiscardHandler))
	checks.sources["s"] = w
	for range 100 {
		if now, moved := checks.lookLately(t.Context(), checks.record("m")); moved || now.Changed != "" {
			t.Fatalf("%+v", now)
		}
	}
	if w.looks > 2 {
		t.Errorf("%d looks at the table in a moment", w.looks)
	}
	w.down = mysql.ErrTableChanged
	if !checks.Look(t.Context(), "m") || !strings.Contains(checks.record("m").Changed.Detail(), "t is gone") {
		t.Errorf("%+v", checks.record("m"))
	}
}
