package catalog

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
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
	way := func() observe.Way { return checks.Way(checks.record("m")) }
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

// filtering is a reader of a binary log from which the server leaves some databases out.
type filtering struct {
	Capture
	setting string
}

func (filtering) CaptureFault(fsm.Mapping) (fault, next string)  { return "", "" }
func (f filtering) CaptureFilter(context.Context, string) string { return f.setting }
func (filtering) IsRelayFailing(string) bool                     { return false }

func TestCheck_AFilterOfTheBinaryLogIsADoubtWithoutAnOutboxAccount(t *testing.T) {
	t.Parallel()
	w := &tableWorld{Log: solo.New("n1")}
	record := recordOf(t)
	if err := json.Unmarshal(record.Columns, &w.columns); err != nil {
		t.Fatal(err)
	}
	spec := append([]byte(`{"way":"binlog",`), record.Spec[1:]...)
	w.Must(t, fsm.PutMapping{Name: "m", Source: "s", Target: "c", Table: "t", Spec: spec, Columns: record.Columns})
	checks := NewTableChecks(Servers{}, w, slog.New(slog.DiscardHandler))
	checks.sources["s"] = w
	for _, setting := range []string{"", "binlog_do_db"} {
		checks.Capture = filtering{setting: setting}
		checks.Round(t.Context())
		if doubt := checks.Way(checks.record("m")).Doubt; !strings.Contains(doubt, setting) || setting == "" && doubt != "" {
			t.Errorf("with the filter %q, the doubt is %q", setting, doubt)
		}
	}
}
