package sdk_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// insert returns the work of a transaction: it inserts a row.
func (w txWorld) insert(id int) func(*sql.Tx) error {
	return func(tx *sql.Tx) error {
		_, err := tx.ExecContext(w.Context(), "INSERT INTO t VALUES (?, 'x')", id)
		return err
	}
}

// ended checks the result of a transaction: the numbers of rows, fences, events, and prepared entries.
func (w txWorld) ended(what string, rows, fences, events, prepared int) {
	w.Helper()
	var f int
	must(w.T, w.plain.QueryRowContext(w.Context(), "SELECT COUNT(*) FROM quiesce_fence").Scan(&f))
	if r, e, p := w.rows("TRUE"), len(w.cluster.Events()), len(w.cluster.Prepared()); r != rows || f != fences || e != events || p != prepared {
		w.Errorf("%s: %d rows, %d fences, %d events and %d prepared, not %d, %d, %d and %d", what, r, f, e, p, rows, fences, events, prepared)
	}
}

func TestTxWith_MakesATransactionReadOnly(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	err := w.db.Tx(t.Context(), w.insert(1), client.TxWith(sql.TxOptions{ReadOnly: true}))
	if err == nil || !strings.Contains(err.Error(), "READ ONLY") || w.rows("TRUE") != 0 {
		t.Errorf("got %v and %d rows, want MySQL's refusal of a write and no row", err, w.rows("TRUE"))
	}
}

func TestInTx_CommitsAndSubmits(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	tokens, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1), order(2)}, func(tx *sql.Tx) error {
		w.ended("in the middle", 0, 0, 0, 1)
		p := w.cluster.Prepared()[0]
		if p.Events != 2 || p.Instance != w.cluster.Instances()[0].ID {
			t.Errorf("prepared %+v", p)
		}
		return w.insert(1)(tx)
	}, client.PrepareTTL(time.Minute))
	if err != nil || len(tokens) != 2 {
		t.Fatalf("%v, %v", tokens, err)
	}
	w.ended("after the commit", 1, 1, 2, 0)
}

func TestInTx_WhatDoesNotCommitIsCanceled(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	errWork := errors.New("on purpose")
	do := func(ctx context.Context, work func(*sql.Tx) error) error {
		_, err := w.app.InTx(ctx, w.db, []client.Change{order(1)}, func(tx *sql.Tx) error { return errors.Join(w.insert(1)(tx), work(tx)) })
		return err
	}
	if err := do(t.Context(), func(*sql.Tx) error { return errWork }); !errors.Is(err, errWork) {
		t.Error(err)
	}
	w.ended("an error", 0, 0, 0, 0)
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the panic was swallowed")
			}
		}()
		_ = do(t.Context(), func(*sql.Tx) error { panic("bug") })
	}()
	w.ended("a panic", 0, 0, 0, 0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = do(t.Context(), func(*sql.Tx) error {
			runtime.Goexit()
			return nil
		})
	}()
	<-done
	w.ended("a goroutine that ended", 0, 0, 0, 0)
	ctx, cancel := context.WithCancel(t.Context())
	if err := do(ctx, func(*sql.Tx) error { cancel(); return nil }); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	w.ended("a context that ended", 0, 0, 0, 0)
	harness.Until(t, "no transaction is left open", w.idle)
}

// written records the arguments of a statement instead of executing it.
type written struct{ args []any }

func (w *written) ExecContext(_ context.Context, _ string, args ...any) (sql.Result, error) {
	w.args = args
	return nil, nil
}

func TestInTx_WhoseFenceWasTakenRollsBack(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	p, err := w.app.Prepare(t.Context(), []client.Change{order(1)})
	must(t, err)
	var fence written
	if err := p.Fence(t.Context(), w.plain); !errors.Is(err, client.ErrNoTransaction) {
		t.Errorf("a pool gets the error %v, want ErrNoTransaction", err)
	}
	must(t, p.Fence(t.Context(), &fence))
	w.exec(w.plain, "INSERT IGNORE INTO quiesce_fence (id, probe) VALUES (?, 1)", fence.args...) // as the leader does when it checks a transaction
	tx := w.begin()
	if err := p.Fence(t.Context(), tx); !errors.Is(err, client.ErrPreparedLost) {
		t.Errorf("got %v", err)
	}
	must(t, tx.Rollback())
	must(t, p.Cancel(t.Context()))
	must(t, p.Cancel(t.Context())) // a second cancel is no error
	if tokens, err := p.Submit(t.Context()); err != nil || len(tokens) != 0 {
		t.Errorf("submit of what is over: %v, %v", tokens, err)
	}
	w.exec(w.plain, "DROP TABLE quiesce_fence")
	tx = w.begin()
	if err := p.Fence(t.Context(), tx); err == nil || errors.Is(err, client.ErrPreparedLost) {
		t.Errorf("without the table: %v", err)
	}
	ran := false
	if _, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, func(*sql.Tx) error { ran = true; return nil }); err == nil || ran {
		t.Errorf("work ran without a fence: %v", err)
	}
	if n := len(w.cluster.Prepared()); n != 0 {
		t.Errorf("%d prepared are left", n)
	}
}

// The connection ends before the commit, so the outcome of the commit is unknown. The instance must report nothing to
// the cluster.
func TestInTx_ACommitWithoutAnAnswerIsLeftToTheCluster(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	_, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, func(tx *sql.Tx) error {
		if err := w.insert(1)(tx); err != nil {
			return err
		}
		var id uint64
		must(t, tx.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id))
		w.exec(w.plain, fmt.Sprint("KILL CONNECTION ", id))
		harness.Until(t, "the connection is gone", func() bool {
			var n int
			must(t, w.plain.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM information_schema.processlist WHERE id = ?", id).Scan(&n))
			return n == 0
		})
		return nil
	})
	if !errors.Is(err, client.ErrCommitUnknown) {
		t.Errorf("got %v", err)
	}
	w.ended("an unknown commit", 0, 0, 0, 1)
	for _, r := range w.cluster.Requests("") {
		if strings.HasSuffix(r.Path, "/submit") || strings.HasSuffix(r.Path, "/cancel") {
			t.Errorf("it was told: %s", r.Path)
		}
	}
}

func TestInTx_ASubmitThatCannotBeToldIsNoError(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	tokens, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, func(tx *sql.Tx) error {
		w.cluster.FailNext(1_000, api.CodeNoLeader)
		return w.insert(1)(tx)
	})
	if err != nil || len(tokens) != 0 {
		t.Errorf("%v, %v", tokens, err)
	}
	w.cluster.ClearFaults()
	w.ended("a submit that was lost", 1, 1, 0, 1)
}

func TestInTx_NothingBeginsWithoutAPrepare(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	ran := false
	work := func(*sql.Tx) error { ran = true; return nil }
	if _, err := w.app.InTx(t.Context(), w.db, []client.Change{{Mapping: "nowhere", PK: 1}}, work); !errors.Is(err, client.ErrMappingNotFound) {
		t.Error(err)
	}
	w.cluster.FailNext(1_000, api.CodeOutboxFull, "/v1/outbox/prepare")
	if _, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, work); !errors.Is(err, client.ErrOutboxFull) {
		t.Error(err)
	}
	if _, err := w.app.InTx(t.Context(), w.db, []client.Change{{}}, work); !errors.Is(err, client.ErrChange) {
		t.Error(err)
	}
	if _, err := w.app.Client().Prepare(t.Context(), make([]client.Change, 0)); err == nil {
		t.Error("nothing was prepared")
	}
	if ran {
		t.Error("work ran")
	}
}

func TestInTx_ADeadlockIsTriedAgainAsAWhole(t *testing.T) {
	t.Parallel()
	w := newTxWorld(t)
	errDeadlocked, runs := errors.New("deadlock"), 0
	tokens, err := w.app.InTx(t.Context(), w.db, []client.Change{order(1)}, func(tx *sql.Tx) error {
		if runs++; runs == 1 {
			return errDeadlocked
		}
		return w.insert(1)(tx)
	}, client.RetryOnce(func(err error) bool { return errors.Is(err, errDeadlocked) }))
	if err != nil || len(tokens) != 1 || runs != 2 {
		t.Errorf("%v, %v, %d runs", tokens, err, runs)
	}
	w.ended("the second time", 1, 1, 1, 0)
}
