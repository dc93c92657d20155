package sdk_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func (w dbWorld) insert(ctx context.Context, id int, v string) error {
	return w.db.Tx(ctx, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO t VALUES (?, ?)", id, v)
		return err
	})
}

// Admitted requests and the drain's own tasks can complete their work. A task need not pass its context on.
func TestDB_DrainLosesNothingThatWasAdmitted(t *testing.T) {
	t.Parallel()
	w := newDBWorld(t, client.Grace(patient), client.PhaseLimit(client.PhaseLocks, 10*time.Second))
	id, code := w.serve()
	began, rejecting := make(chan struct{}), make(chan struct{})
	handler := w.app.Handler(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		close(began)
		<-rejecting
		if err := w.insert(r.Context(), 1, "begun after the refusals"); err != nil {
			t.Errorf("an admitted request: %v", err)
		}
	}))
	served := make(chan struct{})
	go func() { defer close(served); probe(handler) }()
	<-began
	w.app.Flush("cache", func(ctx context.Context) (int, error) {
		if err := w.insert(context.Background(), 4, "without the context"); err != nil {
			t.Errorf("a flush without its context: %v", err)
		}
		return 0, w.insert(ctx, 2, "flush")
	})
	if err := w.app.On(client.PhaseLocks, "last words", func(ctx context.Context) error { return w.insert(ctx, 3, "locks") }); err != nil {
		t.Fatal(err)
	}
	if err := w.cluster.Drain(id); err != nil {
		t.Fatal(err)
	}
	harness.Until(t, "new requests are refused", func() bool { return rejects(w.app) })
	close(rejecting)
	<-served
	if got := exitCode(t, code); got != client.ExitClean {
		t.Errorf("exit code %d", got)
	}
	if n := w.rows("id IN (1, 2, 3, 4)"); n != 4 {
		t.Errorf("%d of 4 rows", n)
	}
	if err := w.db.PingContext(t.Context()); err == nil {
		t.Error("the pool is open after the drain")
	}
}

func TestDB_DrainThatTakesTooLongRollsBackAndSaysSo(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newDBWorld(t, client.Grace(patient), client.PhaseLimit(client.PhaseTransactions, 8*time.Second))
	tx := w.begin()
	w.exec(tx, "INSERT INTO t VALUES (1, 'left open')")
	id, code := w.serve()
	harness.Until(t, "its connection is known", func() bool { return w.cluster.Status(id).Connections == 1 })
	if err := w.cluster.Drain(id); err != nil {
		t.Fatal(err)
	}
	if got := exitCode(t, code); got != client.ExitLeftovers {
		t.Errorf("exit code %d", got)
	}
	if err := tx.Commit(); !errors.Is(err, client.ErrCutOff) || w.rows("id = 1") != 0 {
		t.Errorf("the commit after the end: %v", err)
	}
	found := false
	for _, r := range w.cluster.Requests("/v1/instances/" + id + "/phase") {
		body := string(r.Body)
		found = found || strings.Contains(body, `"transactions_open":1`) && strings.Contains(body, `"phase":"transactions"`)
	}
	if !found {
		t.Error("the open transaction was never reported")
	}
}

func TestDB_DrainThatIsUndoneOpensTheDatabaseAgain(t *testing.T) {
	pool.Parallel(t)
	w := newDBWorld(t, client.Grace(client.GraceDefault))
	id, code := w.serve()
	flushing := make(chan struct{}, 1)
	w.app.Flush("until undone", func(ctx context.Context) (int, error) {
		flushing <- struct{}{}
		<-ctx.Done()
		return 0, nil
	})
	if err := w.cluster.Drain(id); err != nil {
		t.Fatal(err)
	}
	<-flushing
	if err := w.cluster.Undo(id); err != nil {
		t.Fatal(err)
	}
	harness.Until(t, "the database takes work again", func() bool { return w.insert(t.Context(), 2, "undone") == nil })
	handler := w.app.Handler(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { _ = w.insert(r.Context(), 3, "served") }))
	harness.Until(t, "requests are served", func() bool {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/", nil))
		return answer.Code == http.StatusOK && w.rows("id = 3") == 1
	})
	w.app.Close()
	select {
	case <-code:
	case <-time.After(patient):
		t.Error("Run does not return")
	}
}
