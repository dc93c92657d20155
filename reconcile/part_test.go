package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/reconcile/bound"
)

func cursorOfID(id int) string { return mapping.EncodeKey([]string{strconv.Itoa(id)}) }

func TestTask_RangeIsComparedAndNothingElse(t *testing.T) {
	t.Parallel()
	const rows = 3_000
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, 10)
	for name, test := range map[string]struct {
		from, to      string
		rows, missing uint64
	}{
		"both bounds are rows":  {cursorOfID(id(500)), cursorOfID(id(1_500)), 1_000, 100},
		"both between rows":     {cursorOfID(id(500) - 1), cursorOfID(id(1_500) + 1), 1_001, 101},
		"just after a row":      {cursorOfID(id(500) + 1), "", rows - 501, 249},
		"up to a row":           {"", cursorOfID(id(10)), 10, 1},
		"nothing":               {cursorOfID(id(7)), cursorOfID(id(7)), 0, 0},
		"beyond all that is":    {cursorOfID(id(rows)), "", 0, 0},
		"more than all that is": {cursorOfID(0), cursorOfID(1 << 40), rows, 300},
	} {
		p := w.perform(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, From: test.from, To: test.to})
		if want := (fsm.ReconciliationCounts{Rows: test.rows, Equal: test.rows - test.missing, Missing: test.missing}); p.State != fsm.ReconciliationDone || p.Counts != want {
			t.Errorf("%s: %s %q: %+v, want %+v", name, p.State, p.Reason, p.Counts, want)
		}
	}
	for _, from := range []string{`["1","2"]`, `["x"]`, `nonsense`} {
		if p := w.perform(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, From: from}); p.State != fsm.ReconciliationFailed || p.Counts.Rows != 0 {
			t.Errorf("from %s: %s %q", from, p.State, p.Reason)
		}
	}
}

// The id of a reconciliation determines which rows it samples, whichever node leads. So counts stay exact when the
// leader changes, and the result bounds the number of differences in the table.
func TestTask_SampleIsTheSameForEveryLeader(t *testing.T) {
	t.Parallel()
	const rows, damaged, ppm = 20_000, 1_000, 100_000
	seed := uint64(time.Now().UnixNano())
	random := rand.New(rand.NewPCG(seed, 0))
	w := newWorld(t, rows, nil)
	w.config.ChunkRowsStart, w.config.ChunkRowsMax = 60, 60 // sampled rows: about 600 rows are scanned for them
	w.unlink(0, rows, rows/damaged)
	reconciliation := w.begin(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, SamplePPM: ppm})
	leaders := 0
	for w.log.reconciliation(reconciliation).State == fsm.ReconciliationRunning {
		leaders++
		w.leadFor(reconciliation, 1+random.IntN(3))
	}
	drawn, err := w.source.ReadPart(context.Background(), w.mapping, mysql.Part{SamplePPM: ppm, Salt: reconciliation}, nil, mysql.SampleRowsMax)
	if err != nil {
		t.Fatal(err)
	}
	want := fsm.ReconciliationCounts{Rows: uint64(len(drawn.Rows))}
	for _, row := range drawn.Rows {
		if n, _ := strconv.Atoi(row.PK[0]); (n-1)/idStep%(rows/damaged) == 0 {
			want.Missing++
		}
	}
	want.Equal = want.Rows - want.Missing
	p := w.log.reconciliation(reconciliation)
	if p.State != fsm.ReconciliationDone || p.Counts != want {
		t.Errorf("seed %d, %d leaders: %s %q: %+v, want %+v", seed, leaders, p.State, p.Reason, p.Counts, want)
	}
	if leaders < 3 || want.Rows < 1_600 || want.Rows > 2_400 {
		t.Errorf("seed %d: %d leaders, %d rows of %d drawn", seed, leaders, want.Rows, rows)
	}
	share := float64(damaged) / rows
	if at := bound.Upper(p.Counts.Missing, p.Counts.Rows, 0.999); at < share || at > 3*share {
		t.Errorf("%d of %d differ: at most %.4f, and it is %.4f", p.Counts.Missing, p.Counts.Rows, at, share)
	}
	if p.Estimate < rows/40 || p.Estimate > rows/4 {
		t.Errorf("estimated %d rows of the sample", p.Estimate)
	}
	other := w.perform(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, SamplePPM: ppm})
	if other.Expected == p.Expected {
		t.Error("another reconciliation draws the same rows")
	}
}

// A table without any sampled row is scanned to its end all the same.
func TestTask_EmptySampleEnds(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 300, nil)
	w.flush(300)
	p := w.perform(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, SamplePPM: 1})
	if p.State != fsm.ReconciliationDone || p.Counts.Rows > 2 {
		t.Errorf("%s %q: %+v", p.State, p.Reason, p.Counts)
	}
}

func TestTask_PauseInMidTableKeepsCountsExactForTheNextLeader(t *testing.T) {
	t.Parallel()
	const rows = 10_000
	w := newWorld(t, rows, nil)
	want := w.plant(rows, plan{stale: 100, missing: 100, wrongType: 50, formatOnly: 50})
	want.Repaired = want.Differences()
	before := w.tokens()
	reconciliation := w.start(fsm.ReconciliationRewrite, unlimited, 20)
	for range 4 {
		cursor := w.log.reconciliation(reconciliation).Cursor
		task := w.task(nil)
		resign := w.lead(task)
		p := w.until(reconciliation, "further", func(p fsm.Reconciliation) bool { return p.Cursor != cursor || p.State != fsm.ReconciliationRunning })
		if p.State != fsm.ReconciliationRunning {
			resign()
			break
		}
		w.log.Must(t, fsm.PauseReconciliation{ID: reconciliation})
		still := w.until(reconciliation, "standing still", func(fsm.Reconciliation) bool { return len(task.Progress()) == 0 })
		resign()
		if now := w.log.reconciliation(reconciliation); now.Cursor != still.Cursor || now.State != fsm.ReconciliationPaused {
			t.Fatalf("a paused reconciliation went on to %s: %s", now.Cursor, now.State)
		}
		w.log.Must(t, fsm.ResumeReconciliation{ID: reconciliation})
	}
	// The same leader also continues it.
	task := w.task(nil)
	resign := w.lead(task)
	if r, err := w.log.Propose(context.Background(), fsm.Op{Command: fsm.PauseReconciliation{ID: reconciliation}}); err == nil && !r[0].Refused() {
		w.until(reconciliation, "standing still", func(fsm.Reconciliation) bool { return len(task.Progress()) == 0 })
		w.log.Must(t, fsm.ResumeReconciliation{ID: reconciliation})
	}
	p := w.ended(reconciliation)
	resign()
	if p.State != fsm.ReconciliationDone || p.Counts != want {
		t.Errorf("%s %q: %+v, want %+v", p.State, p.Reason, p.Counts, want)
	}
	if given := w.tokens() - before; given != 1+want.Repaired {
		t.Errorf("%d tokens, want %d", given, 1+want.Repaired)
	}
}

func TestTask_HeldReconciliationGoesOnWhenApproved(t *testing.T) {
	t.Parallel()
	const rows, planted = 2_000, 50
	w := newWorld(t, rows, nil)
	refs := w.unlink(0, rows, rows/planted)
	before := w.tokens()
	defer w.lead(w.task(nil))()
	reconciliation := w.start(fsm.ReconciliationRewrite, 10, 0)
	for i, step := range []struct{ limit, repaired uint64 }{{30, 10}, {0, 30}} {
		p := w.until(reconciliation, "awaiting_approval", func(p fsm.Reconciliation) bool { return p.State == fsm.ReconciliationAwaitingApproval })
		if p.ApprovalFor != fsm.ApproveCap || p.Counts.Repaired != step.repaired || p.Counts.Missing != step.repaired || !strings.Contains(p.Reason, strconv.FormatUint(step.repaired, 10)) {
			t.Errorf("hold %d: %s %q: %+v", i, p.ApprovalFor, p.Reason, p.Counts)
		}
		w.log.Must(t, fsm.ApproveReconciliation{ID: reconciliation, Limit: step.limit})
	}
	p := w.until(reconciliation, "done", func(p fsm.Reconciliation) bool { return p.State == fsm.ReconciliationDone })
	if want := (fsm.ReconciliationCounts{Rows: rows, Equal: rows - planted, Missing: planted, Repaired: planted}); p.Counts != want {
		t.Errorf("%+v, want %+v", p.Counts, want)
	}
	if got := sortedRows(w.pendingRows()); !slices.Equal(got, sortedRows(refs)) {
		t.Errorf("%d events, want %d", len(got), len(refs))
	}
	if given := w.tokens() - before; given != 1+2+planted { // the reconciliation, two audit entries, the events
		t.Errorf("%d tokens, want %d: some events were enqueued twice", given, 1+2+planted)
	}
}

// If the cap is a share, it grows with the number of compared rows. It allows a few differences before that share is 1.
func TestTask_CapGrowsWithTheRowsWhereItIsAShare(t *testing.T) {
	t.Parallel()
	const rows, planted = 2_000, 40
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, rows/planted) // two percent
	for percent, want := range map[uint64]fsm.ReconciliationState{1: fsm.ReconciliationAwaitingApproval, 3: fsm.ReconciliationDone} {
		p := w.perform(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 5, CapPercent: percent})
		if p.State != want || p.Counts.Repaired > p.Allowance() || want == fsm.ReconciliationAwaitingApproval && p.Counts.Repaired < 5 {
			t.Errorf("%d %%: %s %q: %+v, %d allowed", percent, p.State, p.Reason, p.Counts, p.Allowance())
		}
		if want == fsm.ReconciliationAwaitingApproval {
			w.log.Must(t, fsm.CancelReconciliation{ID: p.ID})
		}
		w.forgetEvents()
	}
}

// forgetEvents settles the pending events without a delivery.
func (w *world) forgetEvents() {
	w.t.Helper()
	for {
		events := w.log.due("orders", 500)
		if len(events) == 0 {
			return
		}
		var c fsm.SettleEvents
		for _, e := range events {
			c.Events = append(c.Events, fsm.Settlement{Row: fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, Revision: w.mapping.Revision(), Token: e.Token})
		}
		w.log.Must(w.t, c)
	}
}

// If the answer to a hold was lost, and an operator has approved the reconciliation meanwhile, it must not be held
// again.
func TestTask_HoldIsNotRepeatedAfterAnApproval(t *testing.T) {
	t.Parallel()
	const rows, planted = 500, 20
	w := newWorld(t, rows, nil)
	w.unlink(0, rows, rows/planted)
	reconciliation := w.start(fsm.ReconciliationRewrite, 5, 0)
	holds := 0
	w.log.Intercept(solo.Lossy(func(c fsm.Command) (apply, answer bool) {
		if _, hold := c.(fsm.AskForApproval); !hold {
			return true, true
		}
		holds++
		return true, holds > 1 // the answer to the first is lost
	}))
	approved := false
	w.config.RetryMin, w.config.RetryMax = 300*time.Millisecond, 300*time.Millisecond
	defer w.lead(w.task(nil))()
	p := w.until(reconciliation, "done", func(p fsm.Reconciliation) bool {
		if p.State == fsm.ReconciliationAwaitingApproval && !approved {
			approved = true
			w.log.Must(t, fsm.ApproveReconciliation{ID: reconciliation, Limit: unlimited})
			return false
		}
		return p.State == fsm.ReconciliationDone || approved && p.State == fsm.ReconciliationAwaitingApproval
	})
	if p.State != fsm.ReconciliationDone || p.Counts.Repaired != planted {
		t.Errorf("%s %q after %d holds: %+v", p.State, p.Reason, holds, p.Counts)
	}
}

// The approval may also come between two checks of the supervisor. Then the second proposal of the hold finds another
// cap.
func TestHold_FindsThatItWasApproved(t *testing.T) {
	t.Parallel()
	log := newTestLog()
	log.Must(t, fsm.PutMapping{Name: "t", Spec: []byte("{}")})
	id := log.Must(t, fsm.StartReconciliation{Mapping: "t", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 5}}).Reconciliation.ID
	p := &reconciliation{config: Default(), log: log, logged: log.reconciliation(id), progress: &progress{}, memory: &recollection{}, logger: slog.New(slog.DiscardHandler)}
	log.Must(t, fsm.AskForApproval{ID: id, ApprovalFor: fsm.ApproveCap, Reason: "its answer is lost"})
	log.Must(t, fsm.ApproveReconciliation{ID: id, Limit: 50})
	if err := p.awaitApproval(t.Context(), fsm.ApproveCap, "again"); !errors.Is(err, errMoved) || log.reconciliation(id).State != fsm.ReconciliationRunning {
		t.Errorf("%v, and the reconciliation is %s", err, log.reconciliation(id).State)
	}
	p.logged = log.reconciliation(id)
	if err := p.awaitApproval(t.Context(), fsm.ApproveCap, "at the new cap"); !errors.Is(err, errAwaitsApproval) || log.reconciliation(id).State != fsm.ReconciliationAwaitingApproval {
		t.Errorf("%v, and the reconciliation is %s", err, log.reconciliation(id).State)
	}
}
