package capture_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox/capture"
)

func TestCapture_CommittedRowsOfCapturedTablesBecomeEvents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE others LIKE items", "CREATE TABLE triggered LIKE items", "INSERT INTO items VALUES (9, 0)")
	elsewhere := newWorld(t, itemsTable)
	spec := specOf("triggered")
	spec.Way = mapping.WayTrigger
	w.put(spec)
	w.follow("items")
	w.exec("INSERT INTO items VALUES (1, 0), (2, 0)", "INSERT INTO others VALUES (3, 0)", "INSERT INTO triggered VALUES (4, 0)")
	elsewhere.exec("INSERT INTO items VALUES (5, 0)", "TRUNCATE items")
	w.expect(`items["1"] items["2"]`)
	w.exec("BEGIN", "UPDATE items SET v = 1", "ROLLBACK", "BEGIN", "SAVEPOINT items", "UPDATE items SET id = 7 WHERE id = 1", "SAVEPOINT b", "DELETE FROM items WHERE id = 2", "COMMIT")
	w.expect(`items["1"] items["2"] items["7"]`)
	w.log.View(func(s *fsm.State) {
		if n := s.Pending("items"); n != 3 {
			t.Errorf("%d events are pending, want 3", n)
		}
	})
}

func TestCapture_NewLeaderContinuesAtThePosition(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.follow("items")
	w.exec("INSERT INTO items VALUES (1, 0)")
	w.expect(`items["1"]`)
	w.exec("INSERT INTO items VALUES (2, 0)")
	w.expect(`items["2"]`)
	w.stop()
	w.exec("INSERT INTO items VALUES (3, 0)")
	w.start()
	if keys := strings.Join(w.expectNeeds(), " "); strings.TrimPrefix(keys, `items["2"] `) != `items["3"]` { // the last commit may have come after its rows
		t.Errorf("keys are %s", keys)
	}
}

func TestCapture_LeaderThatEndsInsideALargeTransactionLosesNothing(t *testing.T) {
	t.Parallel()
	const rows = 3*fsm.EventsBatchMax + 1
	w := newWorld(t, itemsTable)
	w.follow("items")
	var parts atomic.Int32
	w.log.intercept(func(ctx context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
		if len(c.Events) > 0 && parts.Add(1) > 2 {
			<-ctx.Done()
			return fsm.Result{}, errors.New("not the leader")
		}
		return fsm.Result{}, nil
	})
	w.exec(fill("items", rows))
	harness.Until(t, "two parts are logged", func() bool { return parts.Load() > 2 })
	w.stop()
	if keys, _ := w.log.take(); len(keys) == 0 || len(keys) >= rows {
		t.Fatalf("the first leader logged %d of %d keys", len(keys), rows)
	}
	w.log.intercept(nil)
	w.start()
	if keys := w.expectNeeds(); len(keys) != rows {
		t.Errorf("the second leader logged %d of %d keys", len(keys), rows)
	}
}

func TestCapture_WaitsWhileTheOutboxIsFullOrPaused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.follow("items")
	w.log.intercept(func(context.Context, fsm.CaptureChanges) (fsm.Result, error) {
		return fsm.Result{Code: fsm.CodeOutboxFull}, nil
	})
	heldBack := func(state string) {
		t.Helper()
		mark := w.task.Mark(sourceName)
		harness.Until(t, "the state is "+state, func() bool { return w.task.Status()[0].State == state })
		if keys, _ := w.log.take(); len(keys) > 0 || w.task.Drained(sourceName, mark) {
			t.Fatalf("%s, and yet drained or keys %v", state, keys)
		}
	}
	w.exec("INSERT INTO items VALUES (1, 0)")
	heldBack(capture.StateFull)
	w.log.Must(t, fsm.PauseOutbox{Scope: fsm.PauseSource, Name: sourceName})
	w.exec("INSERT INTO items VALUES (2, 0)")
	heldBack(capture.StatePaused)
	w.log.intercept(nil)
	w.log.Must(t, fsm.ResumeOutbox{Scope: fsm.PauseSource, Name: sourceName})
	w.expect(`items["1"] items["2"]`)
}

func TestBegin_MappingIsFollowedWhenItsMarkIsDrained(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE more LIKE items")
	w.start()
	w.expect("")
	if w.position() != "" {
		t.Errorf("without a captured mapping the position is %s", w.position())
	}
	for _, table := range []string{"items", "more"} {
		w.put(specOf(table))
		w.expect("")
		w.exec("INSERT INTO " + table + " VALUES (1, 0)")
		w.expect(table + `["1"]`)
	}
	for _, table := range []string{"items", "more"} {
		spec := specOf(table)
		spec.Way = mapping.WayTrigger
		w.put(spec)
	}
	harness.Until(t, "the position is forgotten", func() bool { return w.position() == "" })
}

// The keys of a transaction may be logged before the reader has seen its commit. The position must follow at once, or the
// next session would read the whole transaction again.
func TestCapture_TransactionThatWasLoggedBeforeItsEndIsNotReadAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE uncached (v LONGBLOB)")
	w.config.PositionEvery = time.Hour
	w.follow("items")
	w.exec("BEGIN", "INSERT INTO items VALUES (1, 0)", "INSERT INTO uncached VALUES (REPEAT('x', 12 << 20))", "COMMIT") // the large row delays the commit
	w.expect(`items["1"]`)
	w.start()
	w.expect("")
}

// A deployment runs its migrations, and then declares its caches. Their session must not read the migrations again.
func TestBegin_MigrationRightBeforeNeedsNoRepair(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE altered LIKE items")
	w.config.PositionEvery = time.Hour
	w.follow("items")
	for table, migration := range map[string]string{"created": "CREATE TABLE created LIKE items", "altered": "ALTER TABLE altered MODIFY id SMALLINT"} {
		w.exec(migration)
		w.expect("")
		w.put(specOf(table))
		w.expect("")
		w.exec("INSERT INTO " + table + " VALUES (1, 0)")
		w.expect(table + `["1"]`)
	}
}

func TestBegin_ComparisonBeforeCaptureDoesNotCount(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, "CREATE TABLE fresh LIKE items", "CREATE TABLE removed LIKE items")
	removed := specOf("removed")
	removed.Mode = mapping.Invalidate
	w.put(removed)
	w.put(specOf("items"))
	w.put(specOf("fresh"))
	w.log.Must(t, fsm.StartReconciliation{Mapping: "items", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 10}})
	w.start()
	w.expect("", "items", "only from now on", "removed", "only from now on")
	removed.Key = "other:{id}"
	w.put(removed)
	w.expect("")
	w.log.Must(t, fsm.ForgetPosition{Source: sourceName})
	w.start()
	w.expect("", "items", "not read for a time", "removed", "not read for a time", "fresh", "not read for a time")
}

// It has servers of its own, because an unknown XA transaction concerns the mappings of all databases.
func TestXA_KeysComeWithTheCommit(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		prepare := func(xid, statement string) { w.exec("XA START "+xid, statement, "XA END "+xid, "XA PREPARE "+xid) }
		end := func(statement string) { // the server lets go of the transaction some time after its session has ended
			harness.Until(w, statement, func() bool { _, err := w.db.Exec(statement); return err == nil })
		}
		prepare("'early'", "INSERT INTO items VALUES (0, 0)")
		w.follow("items")
		end("XA COMMIT 'early'")
		w.expect("", "items", "XA transaction")

		prepare("'a', 'branch', 7", "INSERT INTO items VALUES (1, 0)")
		prepare("'b'", "INSERT INTO items VALUES (2, 0)")
		w.exec("XA START 'c'", "INSERT INTO items VALUES (3, 0)", "XA END 'c'", "XA COMMIT 'c' ONE PHASE")
		w.expect(`items["3"]`)
		w.exec("INSERT INTO items VALUES (4, 0)") // the position passes the prepared transactions
		w.expectNeeds()
		w.start()
		w.expectNeeds()
		end("XA ROLLBACK 'b'")
		end("XA COMMIT 'a', 'branch', 7")
		w.expect(`items["1"]`)

		w.exec("DELETE FROM items")
		w.expectNeeds()
		prepare("'large'", fill("items", fsm.HeldRowsMax+1))
		w.expect("")
		end("XA COMMIT 'large'")
		if keys := w.expectNeeds(); len(keys) != fsm.HeldRowsMax+1 {
			w.Fatalf("a transaction that is too large for the state has named %d keys", len(keys))
		}

		prepare("'forgotten'", "DELETE FROM items")
		w.exec("CREATE TABLE passes (id INT)") // the position passes the prepared transaction
		w.expect("")
		w.start()
		end("XA COMMIT 'forgotten'")
		w.expect("", "items", "XA transaction")
	})
}

func TestReadAsOf_PassesACommitOnlyWhenItIsLogged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable)
	w.follow("items")
	var items fsm.Mapping
	w.log.View(func(s *fsm.State) { items, _ = s.Mapping("items") })
	w.log.intercept(func(context.Context, fsm.CaptureChanges) (fsm.Result, error) {
		return fsm.Result{Code: fsm.CodeOutboxFull}, nil
	})
	w.exec("INSERT INTO items VALUES (1, 0)")
	committed := time.Now()
	w.task.Hurry(sourceName)
	passed := func() bool {
		asOf, _ := w.task.ReadAsOf(sourceName, items)
		return asOf.After(committed)
	}
	harness.Until(t, "the reader is stuck", func() bool {
		_, stuck := w.task.ReadAsOf(sourceName, items)
		return stuck
	})
	if passed() {
		t.Fatal("it has passed a commit that the log has refused")
	}
	w.log.intercept(nil)
	harness.Until(t, "the commit is passed", passed)
	items.Revision++
	if passed() {
		t.Error("it speaks for a revision of the mapping that it does not follow")
	}
}
