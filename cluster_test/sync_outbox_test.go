package cluster_test

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const duplicateKey = 1062

// startOutbox starts a cluster whose nodes relay outbox tables, and creates the tables that quiesce source tables prints.
func startOutbox(t *testing.T) *table {
	t.Helper()
	servers := services.Require(t)
	w := newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)
	c := harness.Start(t, harness.Options{MySQL: servers.MySQLDSN, Outbox: servers.MySQLDSN, Redis: servers.RedisAddr})
	printed, _, _ := strings.Cut(c.Command(t, 0, "source", "tables"), "\n-- ")
	for statement := range strings.SplitSeq(printed, ";\n") {
		if strings.TrimSpace(statement) != "" {
			w.exec(statement)
		}
	}
	w.declare(c)
	return w
}

// change runs statements in one transaction, and commits it or rolls it back.
func (w *table) change(commit bool, statements ...string) {
	w.t.Helper()
	tx, err := w.db.BeginTx(w.t.Context(), nil)
	if err != nil {
		w.t.Fatal(err)
	}
	services.ExecAll(w.t, tx, statements...)
	end := tx.Rollback
	if commit {
		end = tx.Commit
	}
	if err := end(); err != nil {
		w.t.Fatal(err)
	}
}

// told returns the statement that inserts the outbox rows for one row.
func told(id int64) string {
	return fmt.Sprintf(`INSERT INTO quiesce_outbox (mapping, pk) VALUES ('%s', '["%d"]'), ('%s', '["%d"]')`, mappingJSON, id, mappingHash, id)
}

// Rows of the outbox table reach the cache although the leader is killed in the middle. The order of the commits
// counts, not that of the ids. Changes that were rolled back have no effect.
func TestSync_OutboxRowsReachTheCacheThoughTheLeaderIsKilled(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startOutbox(t)
	for id := range int64(rowsMax) {
		w.change(true, fmt.Sprintf("INSERT INTO items VALUES (%d, 'first', %d)", id, id), told(id))
		if id == rowsMax/3 {
			leader := w.c.Leader()
			leader.Kill()
			defer func() { leader.Start(); w.c.AwaitReady(leader); w.c.AwaitSameState() }()
		}
	}
	// This transaction gets its ids before the others, and commits after them.
	slow, err := w.db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []string{told(7), "UPDATE items SET name = 'slow' WHERE id = 7"} {
		if _, err := slow.ExecContext(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	for id := range int64(rowsMax / 3) {
		if id != 7 {
			w.change(id%2 == 0, fmt.Sprintf("UPDATE items SET name = 'second' WHERE id = %d", id), told(id))
		}
	}
	w.awaitRelayed(2) // those of the slow transaction, which the relay cannot see yet
	if err := slow.Commit(); err != nil {
		t.Fatal(err)
	}
	w.awaitRelayed(0)
	w.settle(nil)
	if row := w.redisGet(w.key(7)); !strings.Contains(row, "slow") {
		t.Errorf("the key holds %s", row)
	}
}

// awaitRelayed waits until the outbox table has this number of rows, including uncommitted ones.
func (w *table) awaitRelayed(left int) {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "the relay", func() error {
		var n int
		conn, err := w.db.Conn(w.t.Context())
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err := conn.ExecContext(w.t.Context(), "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED"); err != nil {
			return err
		}
		err = conn.QueryRowContext(w.t.Context(), "SELECT COUNT(*) FROM quiesce_outbox").Scan(&n)
		if _, back := conn.ExecContext(w.t.Context(), "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"); back != nil {
			return back
		}
		if err == nil && n != left {
			err = fmt.Errorf("%w: %d rows are left, not %d; %+v", errOther, n, left, w.stats().Relays)
		}
		return err
	})
}

// Triggers create events for all changes, also by clients that do not use Quiesce.
func TestSync_TriggersTellEveryChange(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startOutbox(t)
	for _, name := range []string{mappingJSON, mappingHash} {
		w.c.Command(t, 0, "source", "triggers", name, "--apply", "--mysql", w.dsn)
	}
	var rows []string
	for id := range rowsMax {
		rows = append(rows, fmt.Sprintf("(%d, 'row %d', %d)", id, id, id))
	}
	w.exec("INSERT INTO items VALUES " + strings.Join(rows, ", "))
	w.exec("UPDATE items SET name = 'even' WHERE id % 2 = 0")
	w.exec("UPDATE items SET id = id + 1000 WHERE id BETWEEN 10 AND 19")
	w.exec("DELETE FROM items WHERE id BETWEEN 20 AND 29")
	w.change(false, "UPDATE items SET name = 'never'")
	w.awaitRelayed(0)
	w.settle(nil)
	if moved := w.redisGet(w.key(1010)); !strings.Contains(moved, "even") {
		t.Errorf("the key of a row that moved holds %q", moved)
	}
}

// Events are prepared, and their transactions end without a report of the outcome. The leader that received the events
// is killed, and the next one determines the outcomes.
func TestSync_PreparedEventsAreFoundOutByTheNextLeader(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startOutbox(t)
	for id := range int64(4) {
		w.exec("INSERT INTO items VALUES (?, 'first', ?)", id, id)
	}
	w.enqueueAll()
	w.settle(nil)
	var prepared [4]api.Prepared
	for id := range prepared {
		w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare", Body: api.PrepareEvents{Events: events(int64(id)).Events, TTLMs: 20_000}}, &prepared[id]) // time enough to begin the transactions on a busy machine
	}
	fenced := func(id int) *sql.Tx {
		tx, err := w.db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []string{fmt.Sprintf("INSERT INTO %s (id) VALUES ('%s')", prepared[id].Fence.Table, prepared[id].Fence.ID),
			fmt.Sprintf("UPDATE items SET name = 'prepared' WHERE id = %d", id)} {
			if _, err := tx.ExecContext(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		return tx
	}
	committed, rolledBack, open := fenced(0), fenced(1), fenced(2)
	leader := w.c.Leader()
	leader.Kill()
	if err := errors.Join(committed.Commit(), rolledBack.Rollback()); err != nil {
		t.Fatal(err)
	}
	// The last transaction has not begun. When it begins later, the server refuses it.
	w.awaitPrepared(1)
	_, err := w.db.ExecContext(t.Context(), "INSERT INTO "+prepared[3].Fence.Table+" (id) VALUES (?)", prepared[3].Fence.ID)
	var refused *driver.MySQLError
	if !errors.As(err, &refused) || refused.Number != duplicateKey {
		t.Errorf("a transaction that was taken for lost may begin: %v", err)
	}
	if err := open.Commit(); err != nil {
		t.Fatal(err)
	}
	w.awaitPrepared(0)
	w.settle(nil)
	for id, name := range []string{"prepared", "first", "prepared", "first"} {
		var row item
		if text := w.redisGet(w.key(int64(id))); json.Unmarshal([]byte(text), &row) != nil || row.Name != name {
			t.Errorf("row %d: the key holds %q", id, text)
		}
	}
	var end api.PreparedEnd
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepared/" + prepared[0].ID + "/submit"}, &end)
	if end.State != api.PreparedOver {
		t.Errorf("a late submit is answered %q", end.State)
	}
	leader.Start()
	w.c.AwaitReady(leader)
	w.c.AwaitSameState()
}

// awaitPrepared waits until this number of prepares is open.
func (w *table) awaitPrepared(want int) {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "the fences to be looked at", func() error {
		var list api.PreparedList
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/outbox/prepared"}, &list)
		if len(list.Prepared) != want {
			return fmt.Errorf("%w: %d are open, not %d", errOther, len(list.Prepared), want)
		}
		return nil
	})
}

// An instance prepares events and commits their transaction, and is lost before it reports that. The fence shows the
// outcome, and the reaping records it.
func TestSync_LostInstancesPreparedEventsAreResolved(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := startOutbox(t)
	w.exec("INSERT INTO items VALUES (0, 'first', 0)")
	var a api.Registered
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances",
		Body: api.RegisterInstance{Service: "preparing", Name: "one", LeaseTTLMs: 15_000}}, &a) // long enough to commit, even on a busy machine
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/instances/" + a.ID + "/ready", Body: api.Incarnation{Incarnation: a.Incarnation}}, nil)
	var prepared api.Prepared
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare",
		Body: api.PrepareEvents{Events: events(0).Events, TTLMs: uint64(time.Hour.Milliseconds()), Instance: a.ID}}, &prepared)
	w.change(true, fmt.Sprintf("INSERT INTO quiesce_fence (id) VALUES ('%s')", prepared.Fence.ID), "UPDATE items SET name = 'last words' WHERE id = 0")
	var lost api.Instance
	harness.Eventually(t, settleMax, "the reaping to end", func() error {
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances/" + a.ID}, &lost)
		if len(lost.Reaping) == 0 || lost.Reaping[len(lost.Reaping)-1].Step != "done" {
			return fmt.Errorf("%w: %+v", errOther, lost.Reaping)
		}
		return nil
	})
	resolved := false
	for _, s := range lost.Reaping {
		resolved = resolved || s.Step == "prepared" && strings.Contains(s.Detail, "are over")
	}
	if !resolved {
		t.Errorf("the steps are %+v", lost.Reaping)
	}
	w.settle(nil)
	if row := w.redisGet(w.key(0)); !strings.Contains(row, "last words") {
		t.Errorf("the key holds %q", row)
	}
}
