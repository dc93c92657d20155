package solo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func put(name string) fsm.Op {
	return fsm.Op{Command: fsm.PutMapping{Name: name, Source: "s", Target: "c", Table: "t", Spec: []byte("{}"), Columns: []byte("[]")}}
}

func TestLog_CommandsPassThroughTheirEncoding(t *testing.T) {
	t.Parallel()
	l := New("n1")
	spec := []byte("{}")
	results, err := l.Propose(t.Context(), fsm.Op{Command: fsm.PutMapping{Name: "a", Source: "s", Target: "c", Table: "t", Spec: spec, Columns: []byte("[]")}}, put("b"))
	if err != nil || len(results) != 2 || results[0].Refused() || results[1].Refused() {
		t.Fatalf("%+v, %v", results, err)
	}
	copy(spec, "XX") // the state has its own copy, as if it were sent over a network
	l.View(func(s *fsm.State) {
		if a, _ := s.Mapping("a"); string(a.Spec) != "{}" {
			t.Errorf("the state shares memory with its caller: %s", a.Spec)
		}
	})
	if r := l.Do(fsm.StartReconciliation{Mapping: "none", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun}}); r.Code != fsm.CodeMappingNotFound {
		t.Errorf("%+v", r)
	}
}

func TestLog_WakesWhoWatches(t *testing.T) {
	t.Parallel()
	l := New("n1")
	all, stopAll := l.Watch("mappings", "")
	defer stopAll()
	one, stopOne := l.Watch("mappings", "b")
	defer stopOne()
	other, stopOther := l.Watch("sessions", "")
	defer stopOther()
	ended, stop := l.Watch("mappings", "")
	stop()
	l.Do(put("a").Command)
	l.Do(put("a2").Command) // coalesced
	if len(all) != 1 || len(one) != 0 || len(other) != 0 || len(ended) != 0 {
		t.Errorf("woken: %d %d %d %d", len(all), len(one), len(other), len(ended))
	}
	l.Do(put("b").Command)
	if len(one) != 1 {
		t.Error("the row's own watch sleeps")
	}
	l.Advance(time.Second)
	if len(other) != 1 {
		t.Error("nobody was told that time went by")
	}
}

func TestLog_TimeIsTheProcesssAndOnlyGoesForward(t *testing.T) {
	t.Parallel()
	l := New("n1")
	before := l.Now()
	l.Advance(time.Hour)
	after := l.Now()
	if after < before+3_600_000 {
		t.Errorf("%d, then %d", before, after)
	}
	l.Do(put("a").Command)
	l.View(func(s *fsm.State) {
		if s.Now() < after {
			t.Errorf("the state is at %d, the log was at %d", s.Now(), after)
		}
	})
}

func TestLog_StillTimeMovesOnlyWithAdvance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := NewStill("n1")
		began := l.Now()
		<-time.After(time.Hour)
		if now := l.Now(); now != began {
			t.Errorf("%d ms went by", now-began)
		}
		l.Advance(time.Second)
		if now := l.Now(); now != began+1_000 {
			t.Errorf("%d ms went by, want 1000", now-began)
		}
	})
}

func TestLog_InterceptLosesEntriesOrAnswers(t *testing.T) {
	t.Parallel()
	l := New("n1")
	l.Intercept(Lossy(func(command fsm.Command) (apply, answer bool) {
		name := command.(fsm.PutMapping).Name
		return name != "dropped", name == "answered"
	}))
	for _, name := range []string{"answered", "applied", "dropped"} {
		if _, err := l.Propose(t.Context(), put(name)); errors.Is(err, ErrLost) == (name == "answered") {
			t.Errorf("%s: %v", name, err)
		}
	}
	l.Must(t, put("past the Intercept").Command)
	l.Intercept(nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Propose(ended, put("late")); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	l.View(func(s *fsm.State) {
		for name, want := range map[string]bool{"answered": true, "applied": true, "dropped": false, "past the Intercept": true, "late": false} {
			if _, have := s.Mapping(name); have != want {
				t.Errorf("%s: %v", name, have)
			}
		}
	})
}

func TestLog_InterceptChangesOperations(t *testing.T) {
	t.Parallel()
	l := New("n1")
	l.Intercept(func(_ []fsm.Op, apply Apply) ([]fsm.Result, error) { return apply(put("other")), nil })
	results, err := l.Propose(t.Context(), put("asked"), put("asked too"))
	if err != nil || len(results) != 1 || results[0].Mapping.Name != "other" {
		t.Errorf("%+v, %v", results, err)
	}
}

// refusal records the error of a test.
type refusal struct{ said string }

func (r *refusal) Helper()                                {}
func (r *refusal) Fatalf(format string, arguments ...any) { r.said = fmt.Sprintf(format, arguments...) }

func TestLog_MustEndsTheTestOfARefusedCommand(t *testing.T) {
	t.Parallel()
	l, ended := New("n1"), &refusal{}
	l.Must(ended, put("a").Command)
	if ended.said != "" {
		t.Errorf("a command that was applied: %s", ended.said)
	}
	l.Must(ended, fsm.FinishReconciliation{ID: 7})
	if !strings.Contains(ended.said, "fsm.FinishReconciliation refused") {
		t.Errorf("a refused command: %q", ended.said)
	}
}

func TestLog_IsForManyGoroutines(t *testing.T) {
	t.Parallel()
	l := New("n1")
	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			for n := range 50 {
				wake, stop := l.Watch("sessions", "")
				l.Do(fsm.OpenSession{ID: fmt.Sprintf("%d-%d", i, n), TTLMs: 10_000})
				<-wake
				l.View(func(s *fsm.State) { s.Revision() })
				l.Now()
				stop()
			}
		})
	}
	group.Wait()
}
