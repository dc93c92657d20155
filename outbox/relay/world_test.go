package relay_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox/relay"
)

const (
	sourceName  = "main"
	mappingName = "items"

	settleTimeout = 60 * time.Second // for a very slow machine; a correct run ends at once
)

// world is one schema in a real MySQL, and a log.
type world struct {
	*testing.T
	log    testLog
	dsn    string
	db     *sql.DB
	source relay.Source
	cfg    relay.Config
	mapper relay.Mapper
	said   *safeBuffer
	task   *relay.Task
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := bareWorld(t)
	w.makeTables()
	return w
}

func bareWorld(t *testing.T) *world {
	t.Helper()
	return worldAt(t, services.Require(t).MySQLDSN)
}

func worldAt(t *testing.T, dsn string) *world {
	t.Helper()
	w := &world{T: t, dsn: dsn, log: testLog{solo.New("n1")}, cfg: relay.Default(), mapper: testMapper{}, said: &safeBuffer{}}
	w.cfg.RetryMin, w.cfg.RetryMax, w.cfg.FullWait = 10*time.Millisecond, 100*time.Millisecond, 10*time.Millisecond
	w.cfg.PurgeEvery = time.Hour // except in the tests of purging
	db := services.Open(t, dsn)
	db.SetMaxOpenConns(8)
	w.db = db
	source, err := mysql.OpenOutbox(mysql.Config{Name: sourceName, DSN: dsn, QueryTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close() })
	w.source = source
	w.log.Must(t, fsm.PutMapping{Name: mappingName, Source: sourceName, Target: "cache", Table: "items", Spec: []byte("{}"), Columns: []byte("[]")})
	return w
}

func (w *world) makeTables() {
	w.Helper()
	for _, statement := range mysql.OutboxTables {
		w.exec(statement)
	}
}

func (w *world) exec(statement string, args ...any) {
	w.Helper()
	services.Exec(w, w.db, statement, args...)
}

func (w *world) number(query string, args ...any) int {
	w.Helper()
	return services.Value[int](w, w.db, query, args...)
}

func (w *world) rows() int { w.Helper(); return w.number("SELECT COUNT(*) FROM quiesce_outbox") }

// insert writes an outbox row as an application does.
func (w *world) insert(pk string) {
	w.Helper()
	w.exec("INSERT INTO quiesce_outbox (mapping, pk) VALUES (?, ?)", mappingName, pk)
}

// partsOf returns the parts of a node whose mappings need the outbox table.
func partsOf(log leader.Log, mapper relay.Mapper, sources map[string]relay.Source, logger *slog.Logger) relay.Parts {
	return relay.Parts{Log: log, Mapper: mapper, Sources: sources, Logger: logger, Incidents: &incident.Board{}, Progress: make(chan struct{}, 1),
		Unused: func(string) bool { return false }, NoteUnkeyed: func(string, mapping.UnkeyedRow) {}}
}

// start runs a task until stop is called or the test ends.
func (w *world) start() (stop func()) {
	w.Helper()
	logger := slog.New(slog.NewTextHandler(w.said, &slog.HandlerOptions{Level: slog.LevelDebug}))
	if w.task == nil {
		task, err := relay.New(w.cfg, partsOf(w.log, w.mapper, map[string]relay.Source{sourceName: w.source}, logger))
		if err != nil {
			w.Fatal(err)
		}
		w.task = task
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.task.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			w.Errorf("Run: %v", err)
		}
	})
	w.Cleanup(stop)
	return stop
}

func (w *world) status() relay.Status { return w.task.Status()[0] }

// until waits until a condition holds.
func (w *world) until(what string, holds func() bool) {
	w.Helper()
	if err := harness.Poll(settleTimeout, what, holds); err != nil {
		w.Fatalf("%v; status %+v; log:\n%s", err, w.task.Status(), w.said)
	}
}

// testMapper accepts an array of strings unchanged. "wrong" is not a key, and null means no key.
type testMapper struct{ broken bool }

func (m testMapper) Keys(_ context.Context, _ fsm.Mapping, row relay.Keys) ([]string, error) {
	if m.broken {
		return nil, fmt.Errorf("a codec of the future")
	}
	var out []string
	for _, key := range [][]json.RawMessage{row.Old, row.New, row.PK} {
		if len(key) == 0 {
			continue
		}
		parts := make([]string, len(key))
		for i, part := range key {
			parts[i] = string(part)
		}
		switch canonical := "[" + strings.Join(parts, ",") + "]"; {
		case strings.Contains(canonical, "wrong"):
			return nil, fmt.Errorf("%w: part 0 is wrong", relay.ErrKey)
		case strings.Contains(canonical, "null"):
			out = append(out, "")
		default:
			out = append(out, canonical)
		}
	}
	return out, nil
}

// safeBuffer is written by loggers and read by the test.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
