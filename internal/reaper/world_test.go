package reaper

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

const (
	source   = "shop"
	patience = 60 * time.Second // for a very slow machine; a correct run ends at once
)

// world is a log, and a server that only this test uses, because all readers of INNODB_TRX share one cache.
type world struct {
	testing.TB
	own    *services.Instance
	db     *sql.DB
	log    testLog
	config Config
	watch  Watch
	lines  *lines
	more   map[string]Source
}

func newWorld(t testing.TB) *world {
	t.Helper()
	return worldOn(t, services.Own(t))
}

func worldOn(t testing.TB, own *services.Instance) *world {
	t.Helper()
	w := &world{TB: t, own: own, log: newTestLog(), config: Default(), watch: DefaultWatch(), lines: &lines{}, more: map[string]Source{}}
	w.config.RetryMin, w.config.RetryMax, w.config.PoolsSettle = 10*time.Millisecond, 100*time.Millisecond, time.Second
	w.watch.Every = mysql.TransactionReadsEvery
	w.watch.Kill = KillOwned // it kills without a wait; see defaultWorld
	w.db = services.Open(w, w.own.MySQLDSN)
	services.ExecAll(w, w.db, "CREATE TABLE ledger (id BIGINT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(100) NOT NULL)")
	w.old()
	return w
}

// old advances the cluster time until the server, which was just started, counts as settled.
func (w *world) old() {
	w.Helper()
	harness.Until(w, "the server up for long enough", func() bool {
		var name string
		var uptime int64
		if err := w.db.QueryRowContext(w.Context(), "SHOW GLOBAL STATUS LIKE 'Uptime'").Scan(&name, &uptime); err != nil {
			w.Fatal(err)
		}
		return time.Duration(uptime)*time.Second > w.config.PoolsSettle
	})
}

// account creates a user with these global privileges and all privileges on the test's database.
func (w *world) account(name, privileges string) string {
	w.Helper()
	cfg, err := driver.ParseDSN(w.own.MySQLDSN)
	if err != nil {
		w.Fatal(err)
	}
	services.ExecAll(w, w.db, fmt.Sprintf("CREATE USER %s@'%%' IDENTIFIED BY 'pw'", name), fmt.Sprintf("GRANT ALL ON %s.* TO %s@'%%'", cfg.DBName, name))
	if privileges != "" {
		services.ExecAll(w, w.db, fmt.Sprintf("GRANT %s ON *.* TO %s@'%%'", privileges, name))
	}
	cfg.User, cfg.Passwd = name, "pw"
	return cfg.FormatDSN()
}

// client is a connection of an application, with an open transaction that has written a row.
type client struct {
	*sql.Conn
	thread uint64
}

func (w *world) client(dsn string) client {
	w.Helper()
	conn, err := services.Open(w, dsn).Conn(w.Context())
	if err != nil {
		w.Fatal(err)
	}
	c := client{Conn: conn}
	if err := conn.QueryRowContext(w.Context(), "SELECT CONNECTION_ID()").Scan(&c.thread); err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = conn.Close() })
	services.ExecAll(w, c, "BEGIN", "INSERT INTO ledger (v) VALUES ('x')")
	return c
}

// commits reports whether the client could still commit.
func (c client) commits(t testing.TB) bool {
	_, err := c.ExecContext(t.Context(), "COMMIT")
	return err == nil
}

func (w *world) reader(dsn string) Reader {
	w.Helper()
	reader, err := mysql.OpenTransactions(mysql.Config{Name: source, DSN: dsn, DialTimeout: time.Second})
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = reader.Close() })
	return reader
}

func (w *world) task(dsn string) *Task {
	w.Helper()
	sources := map[string]Source{source: {Reader: w.reader(dsn), Watch: w.watch}}
	for name, s := range w.more {
		sources[name] = s
	}
	task, err := New(w.config, unclaimed(Parts{Log: w.log, Sources: sources, Logger: slog.New(slog.NewTextHandler(w.lines, nil))}))
	if err != nil {
		w.Fatal(err)
	}
	return task
}

// lead runs a task until the test ends or the caller calls resign. It returns when each source was read or has failed.
func (w *world) lead(task *Task) (resign func()) {
	w.Helper()
	resign = lead(w, task)
	harness.Until(w, "the first reading", func() bool {
		sources := task.Status().Sources
		return len(sources) > 0 && !slices.ContainsFunc(sources, func(s SourceStatus) bool { return s.Detail == "not read yet" })
	})
	return resign
}

func lead(t testing.TB, task *Task) (resign func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- task.Run(ctx) }()
	var once sync.Once
	resign = func() {
		once.Do(func() {
			cancel()
			select {
			case err := <-done:
				if err != nil {
					t.Errorf("Run: %v", err)
				}
			case <-time.After(patience):
				t.Error("Run did not end with its context")
			}
		})
	}
	t.Cleanup(resign)
	return resign
}

// reaped waits for the end of a reaping, and returns its steps as "step: detail".
func (w *world) reaped(m member) string {
	w.Helper()
	harness.Until(w, "reaped", func() bool {
		steps := w.log.steps(m)
		return len(steps) > 0 && steps[len(steps)-1].Step == fsm.ReapDone
	})
	return w.told(m)
}

func (w *world) told(m member) string {
	var told []string
	for _, step := range w.log.steps(m) {
		told = append(told, step.Step+": "+step.Detail)
	}
	return strings.Join(told, " | ")
}

// shown returns a thread from the task's status.
func shown(task *Task, thread uint64) (Transaction, bool) {
	for _, t := range task.Status().Transactions {
		if t.Thread == thread {
			return t, true
		}
	}
	return Transaction{}, false
}

// lines is a log that tests can read.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

var _ io.Writer = (*lines)(nil)

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

// unclaimed completes some parts for targets in which no other cache has claimed keys.
func unclaimed(parts Parts) Parts {
	parts.ClaimedElsewhere = func(string, string) bool { return false }
	parts.HasReadClaims = func(string) bool { return true }
	return parts
}
