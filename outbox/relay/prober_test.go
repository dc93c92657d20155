package relay_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// prepare announces one event, and returns its id and the id of its fence.
func (w *world) prepare(pk string) (id uint64, fence string) {
	w.Helper()
	r := w.log.Must(w.T, fsm.PrepareEvents{Source: sourceName, Events: []fsm.RowRef{{Mapping: mappingName, PK: pk}}, TTLMs: 30_000})
	return r.Prepared.ID, fsm.FenceID(w.log.ClusterID(), r.Prepared.ID)
}

// verdicts returns a function for the verdicts on an event that the task has logged.
func (w *world) verdicts() (of func(id uint64) []fsm.Verdict) {
	seen := make(chan fsm.Probe, 1000)
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		if c, ok := ops[0].Command.(fsm.ProbePrepared); ok {
			for _, p := range c.Probes {
				seen <- p
			}
		}
		return apply(ops...), nil
	})
	all := map[uint64][]fsm.Verdict{}
	return func(id uint64) []fsm.Verdict {
		for {
			select {
			case p := <-seen:
				all[p.ID] = append(all[p.ID], p.Verdict)
			default:
				return all[id]
			}
		}
	}
}

const fenceInsert = "INSERT INTO quiesce_fence (id) VALUES (?)"

func (w *world) delivered(pk string) func() bool {
	return func() bool { _, ok := w.log.event(mappingName, pk); return ok }
}

func TestProbe_CommitWithoutSubmitIsDelivered(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	verdicts := w.verdicts()
	id, fence := w.prepare(`["1"]`)
	tx := w.begin()
	tx.exec(fenceInsert, fence)
	tx.commit()
	w.start()
	w.until("the relay runs", func() bool { return w.status().Drained >= 0 })
	if w.delivered(`["1"]`)() {
		t.Fatal("delivered before its time")
	}
	w.log.Advance(time.Minute)
	w.until("the event is pending", w.delivered(`["1"]`))
	if got := verdicts(id); len(got) != 1 || got[0] != fsm.VerdictCommitted {
		t.Errorf("verdicts %v", got)
	}
	if n := w.number("SELECT COUNT(*) FROM quiesce_fence WHERE id = ? AND probe = 0", fence); n != 1 {
		t.Error("the probe changed the fence of the transaction")
	}
}

func TestProbe_RollbackWithoutSubmitTakesTheFence(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	verdicts := w.verdicts()
	rolledBack, fence := w.prepare(`["1"]`)
	tx := w.begin()
	tx.exec(fenceInsert, fence)
	if err := tx.tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	stopped, lateFence := w.prepare(`["2"]`) // the application has stopped, and has not begun its transaction
	w.start()
	w.log.Advance(time.Minute)
	w.until("both events are pending", func() bool { return w.delivered(`["1"]`)() && w.delivered(`["2"]`)() })
	for _, id := range []uint64{rolledBack, stopped} {
		if got := verdicts(id); len(got) != 1 || got[0] != fsm.VerdictRolledBack {
			t.Errorf("verdicts %v", got)
		}
	}
	late := w.begin()
	_, err := late.tx.Exec(fenceInsert, lateFence)
	var refused *driver.MySQLError
	if !errors.As(err, &refused) || refused.Number != 1062 {
		t.Errorf("the late transaction's fence: %v, want 1062", err)
	}
}

func TestProbe_OpenTransactionIsAskedAgainUntilItCommits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.cfg.OpenMin, w.cfg.OpenMax = time.Millisecond, 2*time.Millisecond
	verdicts := w.verdicts()
	id, fence := w.prepare(`["1"]`)
	tx := w.begin()
	tx.exec(fenceInsert, fence)
	w.log.Advance(time.Minute)
	w.start()
	w.until("it was found open twice", func() bool { return len(verdicts(id)) >= 2 })
	if w.delivered(`["1"]`)() {
		t.Error("delivered while the transaction is open")
	}
	if p, ok := w.log.prepared(id); !ok || p.Probes < 2 {
		t.Errorf("prepared %+v, %v: the looks are not counted", p, ok)
	}
	tx.commit()
	w.until("the event is pending", w.delivered(`["1"]`))
	got := verdicts(id)
	if got[0] != fsm.VerdictOpen || got[len(got)-1] != fsm.VerdictCommitted {
		t.Errorf("verdicts %v", got)
	}
}

func TestProbe_CommitWaitsForNoOpenTransaction(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.cfg.ProbesAtOnce = 1
	first := make(chan []fsm.Probe, 1)
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		if c, ok := ops[0].Command.(fsm.ProbePrepared); ok && len(first) == 0 {
			first <- c.Probes
		}
		return apply(ops...), nil
	})

	_, open := w.prepare(`["1"]`)
	w.begin().exec(fenceInsert, open)
	_, taken := w.prepare(`["2"]`)
	w.exec("INSERT INTO quiesce_fence (id, probe) VALUES (?, 1)", taken) // by an earlier probe, so it is no commit
	w.log.Advance(time.Second)
	id, fence := w.prepare(`["3"]`)
	w.exec(fenceInsert, fence)
	w.log.Advance(time.Minute)

	w.start()
	w.until("the event is pending", w.delivered(`["3"]`))
	if got, want := <-first, []fsm.Probe{{ID: id, Verdict: fsm.VerdictCommitted}}; !slices.Equal(got, want) {
		t.Errorf("the first verdicts are %+v, want %+v", got, want)
	}
	if w.delivered(`["1"]`)() {
		t.Error("an event is pending while its transaction is open")
	}
}

func TestProbe_FencePurgedBeforeALateLookIsHarmless(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	_, fence := w.prepare(`["1"]`)
	tx := w.begin()
	tx.exec(fenceInsert, fence)
	tx.commit()
	w.exec("DELETE FROM quiesce_fence") // as after a manual purge, or if the cluster was restored from an older backup
	w.log.Advance(time.Minute)
	w.start()
	w.until("the event is pending", w.delivered(`["1"]`))
}

// The first probe inserts the fence, and its entry is lost with the leader. The next probe must not take that row for a
// commit of the application.
func TestProbe_OwnFenceOfAnEarlierLookIsNoCommit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	id, fence := w.prepare(`["1"]`)
	verdict, err := w.source.Probe(t.Context(), fence)
	if err != nil || verdict != "rolled_back" {
		t.Fatalf("%s, %v", verdict, err)
	}
	verdicts := w.verdicts()
	w.log.Advance(time.Minute)
	w.start()
	w.until("the event is pending", w.delivered(`["1"]`))
	if got := verdicts(id); len(got) != 1 || got[0] != fsm.VerdictRolledBack {
		t.Errorf("verdicts %v", got)
	}
}

func TestProbe_LostProposalIsMadeAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.prepare(`["1"]`)
	lost := false
	w.log.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		if _, ok := ops[0].Command.(fsm.ProbePrepared); ok && !lost {
			lost = true // there is one prober in one goroutine
			return nil, solo.ErrLost
		}
		return apply(ops...), nil
	})
	w.log.Advance(time.Minute)
	w.start()
	w.until("the event is pending", w.delivered(`["1"]`))
}

// The verdict is in the log, and the prober does not learn it. It must ask the state again, not repeat the verdict.
func TestProbe_LostAnswerIsAskedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.prepare(`["1"]`)
	var verdicts atomic.Int64
	w.log.Intercept(solo.Lossy(func(c fsm.Command) (apply, answer bool) {
		probe, ok := c.(fsm.ProbePrepared)
		return true, !ok || verdicts.Add(int64(len(probe.Probes))) > 1
	}))
	w.log.Advance(time.Minute)
	w.start()
	w.until("the event is pending", w.delivered(`["1"]`))
	w.until("the loss is reported", func() bool { return strings.Contains(w.said.String(), solo.ErrLost.Error()) })
	w.prepare(`["2"]`)
	w.log.Advance(time.Minute)
	w.until("the next event is pending", w.delivered(`["2"]`))
	if n := verdicts.Load(); n != 2 {
		t.Errorf("%d verdicts were logged for 2 fences", n)
	}
}

func TestProbe_PausedLooksAtNoFence(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: sourceName})
	_, fence := w.prepare(`["1"]`)
	w.log.Advance(time.Minute)
	w.start()
	w.until("it is paused", func() bool { return w.status().State == "paused" })
	if n := w.number("SELECT COUNT(*) FROM quiesce_fence WHERE id = ?", fence); n != 0 {
		t.Error("a fence was looked at")
	}
	w.log.Must(t, fsm.ResumeOutbox{Scope: fsm.PauseSource, Name: sourceName})
	w.until("the event is pending", w.delivered(`["1"]`))
}

func TestPurge_OnlyFencesThatAreOfNoUseGo(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.cfg.PurgeEvery = 20 * time.Millisecond
	waiting, _ := w.prepare(`["1"]`)
	over, _ := w.prepare(`["2"]`)
	young, _ := w.prepare(`["3"]`)
	w.log.Must(t, fsm.SubmitPrepared{ID: over})
	w.log.Must(t, fsm.SubmitPrepared{ID: young})
	fence := func(id string, probe int, age string) {
		w.exec("INSERT INTO quiesce_fence (id, probe, created_at) VALUES (?, ?, CURRENT_TIMESTAMP - INTERVAL "+age+")", id, probe)
	}
	cluster, stays, goes := w.log.ClusterID(), map[string]bool{}, map[string]bool{}
	put := func(set map[string]bool, id string, probe int, age string) { set[id] = true; fence(id, probe, age) }
	put(stays, fsm.FenceID(cluster, waiting), 0, "2 HOUR")
	put(goes, fsm.FenceID(cluster, over), 0, "2 HOUR")
	put(stays, fsm.FenceID(cluster, young), 0, "1 SECOND")
	put(stays, fsm.FenceID(cluster, 900), 1, "2 HOUR") // a transaction with this fence may still commit
	put(goes, fsm.FenceID(cluster, 901), 1, "25 HOUR")
	put(stays, "c-other.p1", 0, "2 HOUR")
	put(goes, "c-other.p2", 0, "25 HOUR")
	put(stays, cluster+".p01", 0, "2 HOUR")
	w.start()
	left := func() map[string]bool {
		found := map[string]bool{}
		rows, err := w.db.Query("SELECT id FROM quiesce_fence")
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		for rows.Next() {
			var id string
			if err := rows.Scan(&id); err != nil {
				t.Fatal(err)
			}
			found[id] = true
		}
		return found
	}
	w.until("what is of no use is gone", func() bool {
		found := left()
		for id := range goes {
			if found[id] {
				return false
			}
		}
		return true
	})
	found := left()
	for id := range stays {
		if !found[id] {
			t.Errorf("fence %s is gone", id)
		}
	}
}

func TestProbe_FaultEndsWhenItsEventsAreCancelled(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.exec("DROP TABLE quiesce_fence")
	id, _ := w.prepare(`["1"]`)
	w.log.Advance(time.Minute)
	w.start()
	hasFault := func() bool {
		why, _ := w.task.FenceFault(sourceName)
		return why != ""
	}
	w.until("the probe has failed", hasFault)

	w.log.Must(t, fsm.CancelPrepared{ID: id})
	w.until("the fault has ended", func() bool { return !hasFault() && strings.Contains(w.said.String(), "not looked at: over") })
}
