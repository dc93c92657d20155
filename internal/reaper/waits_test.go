package reaper

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func (*scripted) TableWaits(context.Context) ([]mysql.TableWait, error)     { return nil, nil }
func (*scripted) RowLockWaits(context.Context) (map[string][]string, error) { return nil, nil }
func (*scripted) HowToFindHolder(bool) string                               { return "ask the server" }

// waitWorld is a world whose leader has only the privilege PROCESS.
type waitWorld struct {
	*world
	task *Task
}

func newWaitWorld(t *testing.T) waitWorld {
	t.Parallel()
	w := newWorld(t)
	w.watch = DefaultWatch()
	services.ExecAll(w, w.db, "CREATE TABLE stock (id INT PRIMARY KEY, n INT)", "INSERT INTO stock VALUES (1, 0), (2, 0)")
	task := w.task(w.account("watch", "PROCESS"))
	w.lead(task)
	return waitWorld{w, task}
}

// session runs statements on a new connection, which stays open.
func (w waitWorld) session(statements ...string) client {
	w.Helper()
	conn, err := services.Open(w, w.own.MySQLDSN).Conn(w.Context())
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = conn.Close() })

	c := client{Conn: conn}
	if err := conn.QueryRowContext(w.Context(), "SELECT CONNECTION_ID()").Scan(&c.thread); err != nil {
		w.Fatal(err)
	}
	services.ExecAll(w, c, statements...)
	return c
}

// repeat runs a function again and again, until the test ends.
func (w waitWorld) repeat(work func(ctx context.Context, db *sql.DB)) {
	db := services.Open(w, w.own.MySQLDSN)
	var running sync.WaitGroup
	running.Go(func() {
		for w.Context().Err() == nil {
			work(w.Context(), db)
		}
	})
	w.Cleanup(running.Wait)
}

// keepTrying repeats statements on one connection, whatever their results.
func (w waitWorld) keepTrying(statements ...string) {
	w.repeat(func(ctx context.Context, db *sql.DB) {
		for _, statement := range statements {
			_, _ = db.ExecContext(ctx, statement)
		}
	})
}

// heatRow makes some sessions wait briefly for the first row all the time.
func (w waitWorld) heatRow() {
	for range 4 {
		w.keepTrying("BEGIN", "UPDATE stock SET n = n + 1 WHERE id = 1", "DO SLEEP(0.1)", "COMMIT")
	}
}

func (w waitWorld) waits() []Wait { return w.task.Status().Sources[0].Waits }

func (w waitWorld) awaitWait(fits func(Wait) bool) (found Wait) {
	w.Helper()
	harness.Until(w, "a wait is reported", func() bool {
		waits := w.waits()
		at := slices.IndexFunc(waits, fits)
		if at >= 0 {
			found = waits[at]
		}
		return at >= 0
	})
	return found
}

// followAdvice runs the statement at the end of a wait's advice.
func (w waitWorld) followAdvice(wait Wait) {
	w.Helper()
	_, statement, _ := strings.Cut(wait.Advice, "run: ")
	services.ExecAll(w, services.Open(w, w.own.MySQLAdminDSN), statement)
}

func threadsIn(wait Wait) (threads []uint64) {
	for _, s := range wait.Suspects {
		threads = append(threads, s.Thread)
	}
	slices.Sort(threads)
	return threads
}

func anyWait(Wait) bool { return true }

func TestWaits_NameTheHolderOfARowOnlyIfTheServerDoes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, writer := range map[string][]string{
		"one long wait":        {"UPDATE stock SET n = 2 WHERE id = 1"},
		"cancelled statements": {"SET max_statement_time = 3", "SET max_execution_time = 3000", "SELECT * FROM stock WHERE id = 1 FOR UPDATE"},
		"rare retries":         {"SET innodb_lock_wait_timeout = 4", "UPDATE stock SET n = 2 WHERE id = 1", "DO SLEEP(10)"},
		"retries":              {"SET innodb_lock_wait_timeout = 1", "UPDATE stock SET n = 2 WHERE id = 1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaitWorld(t)
			w.session("BEGIN", "SELECT * FROM stock") // a backup
			innocent := w.session("BEGIN", "UPDATE stock SET n = 1 WHERE id = 2")
			holder := w.session("BEGIN", "UPDATE stock SET n = 1 WHERE id = 1")
			w.keepTrying(writer...)

			wait := w.awaitWait(anyWait)
			if isMariaDB := strings.Contains(services.Value[string](t, w.db, "SELECT @@version"), "MariaDB"); !isMariaDB {
				if got, want := threadsIn(wait), []uint64{innocent.thread, holder.thread}; wait.Advice == "" || !slices.Equal(got, want) {
					t.Fatalf("got %+v, want advice and the candidates %v", wait, want)
				}
				w.followAdvice(wait)
				if !services.Value[bool](t, w.db, "SELECT @@performance_schema") {
					if strings.Contains(wait.Advice, "GRANT") {
						t.Errorf("no grant helps without the Performance Schema, but the advice is %q", wait.Advice)
					}
					return
				}
				wait = w.awaitWait(func(wait Wait) bool { return wait.Advice == "" })
			}

			if !slices.Equal(threadsIn(wait), []uint64{holder.thread}) || wait.Suspects[0].Waiters != 1 || wait.Sessions != 1 || wait.Advice != "" || !wait.CannotKill {
				t.Errorf("got %+v, want one session that waits for connection %d, which the account cannot end", wait, holder.thread)
			}
			if x, isShown := shown(w.task, holder.thread); !isShown || x.Waiters != 1 || x.User == "" {
				t.Errorf("the holder is listed as %+v", x)
			}
			if !holder.commits(t) {
				t.Error("the holder was killed")
			}
			harness.Until(w, "the report has ended", func() bool { return len(w.waits()) == 0 })
		})
	}
}

func TestWaits_OutsideInnoDBHaveOnlyCandidates(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, c := range map[string]struct {
		holder      []string
		waiter      string
		isCandidate bool
	}{
		"a migration with a long comment": {[]string{"BEGIN", "SELECT * FROM stock"}, "/* " + strings.Repeat("why ", 200) + "*/ ALTER TABLE stock FORCE", true},
		"a holder that has read no row":   {[]string{"BEGIN", "SELECT * FROM stock LIMIT 0"}, "ALTER TABLE stock FORCE", false},
		"a backup's global lock":          {[]string{"FLUSH TABLES WITH READ LOCK"}, "UPDATE stock SET n = 2", false},
		"a migration that retries":        {[]string{"BEGIN", "SELECT * FROM stock"}, "ALTER TABLE stock FORCE", true},
		"a locked table":                  {[]string{"LOCK TABLES stock WRITE"}, "SELECT * FROM stock", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaitWorld(t)
			holder := w.session(c.holder...)
			if name == "a migration that retries" {
				w.keepTrying("SET lock_wait_timeout = 5", c.waiter, "DO SLEEP(12)")
			} else {
				w.keepTrying(c.waiter, "DO SLEEP(0.1)")
			}

			wait := w.awaitWait(anyWait)
			hasHolder := slices.ContainsFunc(wait.Suspects, func(s Suspect) bool { return s.Waiters > 0 })
			if wait.Sessions != 1 || wait.State == "" || hasHolder || (c.isCandidate && !slices.Contains(threadsIn(wait), holder.thread)) {
				t.Errorf("got %+v, want one waiting session, its state, and no holder", wait)
			}

			w.followAdvice(wait)
			services.ExecAll(w, holder, "UNLOCK TABLES", "COMMIT")
			harness.Until(w, "the report has ended", func() bool { return len(w.waits()) == 0 })
		})
	}
}

func TestWaits_ListOrCountEveryCandidate(t *testing.T) {
	tier.Full(t)
	w := newWaitWorld(t)
	for range suspectsMax + 1 {
		w.session("BEGIN", "SELECT * FROM ledger")
	}
	w.session("BEGIN", "SELECT * FROM stock")
	w.keepTrying("ALTER TABLE stock FORCE")

	if wait := w.awaitWait(anyWait); len(wait.Suspects) > suspectsMax || len(wait.Suspects)+wait.Unlisted != suspectsMax+2 {
		t.Errorf("%d candidates are listed and %d counted, want %d in all", len(wait.Suspects), wait.Unlisted, suspectsMax+2)
	}
}

// MySQL 9 cannot read its table of sessions meanwhile.
func TestWaits_AreSeenBesideAStatementWithAnEmoji(t *testing.T) {
	tier.Full(t)
	w := newWaitWorld(t)
	holder := w.session("BEGIN", "SELECT * FROM stock")
	w.keepTrying("SELECT '👍', SLEEP(60)")
	w.keepTrying("ALTER TABLE stock FORCE")

	w.awaitWait(func(wait Wait) bool { return slices.Contains(threadsIn(wait), holder.thread) })
	if x, isShown := shown(w.task, holder.thread); !isShown || x.User == "" {
		t.Errorf("the holder is listed as %+v", x)
	}
}

func TestWaits_ThatAreHarmlessAreNotReported(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, begin := range map[string]func(w waitWorld){
		"the probes of a fence": func(w waitWorld) {
			services.ExecAll(w, w.db, mysql.OutboxTables...)
			w.session("BEGIN", "INSERT INTO quiesce_fence (id) VALUES ('f')")
			outbox, err := mysql.OpenOutbox(mysql.Config{DSN: w.own.MySQLDSN, QueryTimeout: time.Minute})
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { _ = outbox.Close() })
			w.repeat(func(ctx context.Context, _ *sql.DB) { _, _ = outbox.Probe(ctx, "f") })
			w.heatRow()
		},
		"migrations that succeed beside a backup": func(w waitWorld) {
			w.session("START TRANSACTION WITH CONSISTENT SNAPSHOT")
			w.keepTrying("BEGIN", "SELECT * FROM stock", "DO SLEEP(3)", "COMMIT")
			w.keepTrying("ALTER TABLE stock COMMENT 'changed'")
		},
		"a hot row beside timeouts of young transactions": func(w waitWorld) {
			w.heatRow()
			w.keepTrying("BEGIN", "UPDATE stock SET n = 1 WHERE id = 2", "DO SLEEP(3)", "COMMIT")
			w.keepTrying("SET innodb_lock_wait_timeout = 1", "UPDATE stock SET n = 2 WHERE id = 2")
		},
		"a hot row beside a batch job, and a standby": func(w waitWorld) {
			w.session("BEGIN", "UPDATE stock SET n = 1 WHERE id = 2", "DO GET_LOCK('leader', 0)")
			w.keepTrying("DO GET_LOCK('leader', 600)")
			w.heatRow()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaitWorld(t)
			begin(w)
			for end := time.Now().Add(2 * waitCountsAfter); time.Now().Before(end); time.Sleep(time.Second) {
				if waits := w.waits(); len(waits) > 0 {
					t.Fatalf("got %+v, want no report", waits)
				}
			}
		})
	}
}

func TestCountWaiters_FollowsChainsAndNamesNobodyByAnAmbiguousNumber(t *testing.T) {
	t.Parallel()
	running := func(thread uint64, trx string) mysql.Transaction {
		return mysql.Transaction{Thread: thread, Trx: trx, RowsLocked: 1}
	}
	waiting := func(thread uint64, trx string) mysql.Transaction {
		return mysql.Transaction{Thread: thread, Trx: trx, RowsLocked: 1, State: mysql.StateLockWait}
	}
	open := []mysql.Transaction{running(1, "a"), waiting(2, "b"), waiting(3, "c"), running(4, "0"), running(5, "0"), waiting(6, "d")}
	blockers := map[string][]string{"b": {"a"}, "c": {"b", "b"}, "d": {"0"}}

	got := countWaiters([]mysql.Transaction{open[1], open[2], open[5]}, open, blockers)
	if want := (map[key]int{keyOf(open[0]): 2}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestShortWaits_AddUpBehindEachHolder(t *testing.T) {
	t.Parallel()
	var report waitReport
	began := time.Now()
	for look, want := range []int{0, 0, 1, 1} { // a writer waits behind two transactions in turn
		holder := Suspect{Transaction: mysql.Transaction{Thread: uint64(look % 2)}}
		got := report.noteShortWait(Wait{Sessions: 1, Suspects: []Suspect{holder}}, began.Add(time.Duration(6*look)*time.Second))
		if got.Sessions != want {
			t.Errorf("look %d reports %d sessions, want %d", look, got.Sessions, want)
		}
	}
}
