package failover

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestSource_RestartWithoutAHistoryNeedsReconciliation(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	for _, life := range []string{"", "db/3306/1", "db/3306/1", "db/3306/2"} { // each seen by another leader, the first of an older version
		m.watchSource(t, &scripted{position: mysql.Position{Server: "1", Life: life}}).look(t.Context())
		if _, need := m.need("orders"); need != (life == "db/3306/2") {
			t.Errorf("%q: in need of reconciliation: %t", life, need)
		}
	}
}

func TestSource_GTIDsDoNotVouchForARestartUnlessCaptureReadsTheLog(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	m.remembers(true)
	m.Must(t, fsm.PutMapping{Name: "logged", Source: "main", Target: "cache", Spec: []byte(`{}`)})
	var logged fsm.Mapping
	m.View(func(s *fsm.State) { logged, _ = s.Mapping("logged") })
	m.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "gtid "},
		Tables: []fsm.CapturedTable{{Mapping: "logged", Revision: logged.Revision, Captured: "a table"}}})
	source := &scripted{comparable: true, holds: true}
	w := m.watchSource(t, source)
	for _, step := range []struct {
		server, life string
		need         bool
	}{{"a", "a/1", false}, {"b", "b/1", false}, {"b", "b/2", true}} {
		source.position = mysql.Position{Server: step.server, Life: step.life}
		w.look(t.Context())
		_, need := m.need("orders")
		if _, captured := m.need("logged"); need != step.need || captured {
			t.Errorf("%s: in need of reconciliation: %t, and with capture: %t", step.life, need, captured)
		}
	}
}

func TestSource_RestartJustAfterABulkChangeIsLeftToCapture(t *testing.T) {
	t.Parallel()
	for _, hasGTIDs := range []bool{false, true} { // with GTIDs, capture does not report a crash
		m := newMemory(t)
		m.remembers(false)
		var pages fsm.Mapping
		m.View(func(s *fsm.State) { pages, _ = s.Mapping("pages") })
		m.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "a position"},
			Tables: []fsm.CapturedTable{{Mapping: "pages", Revision: pages.Revision, Captured: "a table"}}})

		source := &scripted{comparable: hasGTIDs, holds: hasGTIDs}
		w := m.watchSource(t, source)
		w.task.CapturedSince = func(string, time.Time) bool { return true }
		for _, life := range []string{"a/1", "a/1", "a/2"} {
			source.position = mysql.Position{Server: "a", Life: life}
			w.look(t.Context())
		}

		_, captured := m.need("pages")
		if _, other := m.need("orders"); captured != hasGTIDs || !other {
			t.Errorf("GTIDs %t: the captured cache needs a repair: %t, and the other: %t; want %[1]t and true", hasGTIDs, captured, other)
		}
	}
}

// Between two looks, a server can run, and be restored from the snapshot of a clean shutdown.
func TestSource_RestartDuringAPauseNeedsARepair(t *testing.T) {
	t.Parallel()
	for _, hasGTIDs := range []bool{false, true} {
		m := newMemory(t)
		var pages fsm.Mapping
		m.View(func(s *fsm.State) { pages, _ = s.Mapping("pages") })
		m.Must(t, fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "a position"},
			Tables: []fsm.CapturedTable{{Mapping: "pages", Revision: pages.Revision, Captured: "a table"}}})

		source := &scripted{comparable: hasGTIDs, holds: hasGTIDs, position: mysql.Position{Server: "a", Life: "a/1"}}
		w := m.watchSource(t, source)
		w.task.CapturedSince = func(string, time.Time) bool { return true }
		w.look(t.Context())
		w.look(t.Context())

		m.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: "main"})
		source.position.Life = "a/3"
		w.look(t.Context())

		if _, needed := m.need("pages"); !needed {
			t.Errorf("GTIDs %t: the captured cache needs no repair, want one", hasGTIDs)
		}
	}
}
