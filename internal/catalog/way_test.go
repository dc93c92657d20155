package catalog

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/solo"
)

func TestCheck_ACallerThatGivesUpCastsNoDoubtAndTheNextRoundChecks(t *testing.T) {
	t.Parallel()
	w := &tableWorld{Log: solo.New("n1")}
	record := recordOf(t)
	if err := json.Unmarshal(record.Columns, &w.columns); err != nil {
		t.Fatal(err)
	}
	w.Must(t, fsm.PutMapping{Name: "m", Source: "s", Target: "c", Table: "t", Spec: record.Spec, Columns: record.Columns})
	checks := NewTableChecks(Servers{}, w, slog.New(slog.DiscardHandler))
	checks.sources["s"], checks.outboxes["s"] = w, w
	checks.Round(t.Context())
	way := func() Way { return checks.Way(checks.record("m")) }
	before := way()

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	w.down = context.Canceled
	if checks.Check(gone, "m"); way() != before {
		t.Errorf("after a caller gave up: %+v, not %+v", way(), before)
	}
	w.down = context.DeadlineExceeded
	if checks.round(t.Context(), checks.urgent); way().Doubt != "its table could not be checked: no answer in time" {
		t.Errorf("after the round: %+v", way())
	}
}
