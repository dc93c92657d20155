package outbox_test

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/querycache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

const (
	mappingName = "items"
	sourceName  = "main"
	targetName  = "cache"

	settleTimeout = 60 * time.Second // for a very slow machine; a correct run ends at once
	pollInterval  = 5 * time.Millisecond
)

// world is one table in a real MySQL, one Redis, and a log.
type world struct {
	log     *countedLog
	db      *sql.DB
	addr    string // of Redis
	dsn     string
	source  *mysql.Source
	target  rediscache.Target
	prefix  string
	cfg     outbox.Config
	servers outbox.Parts
}

// deadline is that of a write to Redis. It is as long as the guards allow, because the machine may be busy.
const deadline = 15 * time.Second

func shared(t testing.TB) *world {
	t.Helper()
	servers := services.Require(t)
	return newWorld(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix, deadline)
}

func owned(t testing.TB) (*world, *services.Instance) {
	t.Helper()
	instance := services.Own(t)
	return newWorld(t, instance.MySQLDSN, instance.RedisAddr, "own:", deadline), instance
}

func newWorld(t testing.TB, dsn, redisAddr, prefix string, deadline time.Duration) *world {
	t.Helper()
	w := &world{log: newLog(), addr: redisAddr, dsn: dsn, prefix: prefix, cfg: outbox.Default()}
	w.cfg.BreakerOpen, w.cfg.CallTimeout, w.cfg.AttemptTimeout = 100*time.Millisecond, 30*time.Second, time.Minute
	var err error
	if w.db, err = sql.Open("mysql", dsn); err != nil {
		t.Fatal(err)
	}
	w.db.SetMaxOpenConns(8)
	t.Cleanup(func() { closeAll(t, w.db.Close) })
	if w.source, err = mysql.Open(mysql.Config{Name: sourceName, DSN: dsn, QueryTimeout: 20 * time.Second, ConnectionsMax: 4}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, w.source.Close) })
	if w.target, err = rediscache.Open(rediscache.Config{Name: targetName, Addr: redisAddr, Deadline: deadline}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, w.target.Close) })
	w.servers = partsOf(w.log, w.source, outbox.Redis(w.target))
	w.exec(t, "CREATE TABLE items (id BIGINT PRIMARY KEY, v VARCHAR(100) NOT NULL, n INT NOT NULL)")
	w.putMapping(t, mappingName, w.spec())
	return w
}

// partsOf returns the parts of a node that leads, and on which no other task has anything to report.
func partsOf(log *countedLog, source outbox.Source, target outbox.Target) outbox.Parts {
	logger := slog.New(slog.DiscardHandler)
	queryCaches := querycache.New(log, nil, logger)
	return outbox.Parts{
		Log:             log,
		Logger:          logger,
		Sources:         map[string]outbox.Source{sourceName: source},
		Targets:         map[string]outbox.Target{targetName: target},
		Shards:          &shard.Reader{Log: log},
		Mappings:        &mapping.Cache{},
		Incidents:       &incident.Board{},
		Progress:        make(chan struct{}, 1),
		Leads:           func(context.Context) error { return nil },
		Holds:           func(fsm.Mapping) bool { return false },
		Tables:          func(context.Context, string) bool { return false },
		Begun:           func([]fsm.Event) {},
		ClearPrefixes:   queryCaches.Clear,
		ClearedPrefixes: queryCaches.Cleared,
	}
}

func closeAll(t testing.TB, closers ...func() error) {
	for _, closer := range closers {
		if err := closer(); err != nil {
			t.Errorf("close: %v", err)
		}
	}
}

func (w *world) spec() mapping.Spec {
	return mapping.Spec{Source: sourceName, Table: "items", PrimaryKey: []string{"id"}, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "v"}, {Name: "n"}},
		Target: targetName, Key: w.prefix + "item:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON}
}

func (w *world) putMapping(t testing.TB, name string, spec mapping.Spec) {
	t.Helper()
	columns, err := w.source.Columns(t.Context(), spec.Table)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := mapping.Compile(spec, 1, columns); err != nil {
		t.Fatal(err)
	}
	w.log.Must(t, fsm.PutMapping{Name: name, Source: spec.Source, Target: spec.Target, Table: spec.Table, Spec: asJSON(t, spec), Columns: asJSON(t, columns)})
}

func asJSON(t testing.TB, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (w *world) exec(t testing.TB, statement string, args ...any) {
	t.Helper()
	services.Exec(t, w.db, statement, args...)
}

// write commits a row, as an application does before it enqueues.
func (w *world) write(t testing.TB, id int, v string) {
	t.Helper()
	w.exec(t, "INSERT INTO items (id, v, n) VALUES (?, ?, 1) ON DUPLICATE KEY UPDATE v = VALUES(v), n = n + 1", id, v)
}

func row(id int) fsm.RowRef {
	return fsm.RowRef{Mapping: mappingName, PK: mapping.EncodeKey([]string{strconv.Itoa(id)})}
}

func rows(from, to int) []fsm.RowRef {
	var refs []fsm.RowRef
	for id := from; id < to; id++ {
		refs = append(refs, row(id))
	}
	return refs
}

func (w *world) enqueue(t testing.TB, refs ...fsm.RowRef) []fsm.EventToken {
	t.Helper()
	return w.log.Must(t, fsm.EnqueueEvents{Events: refs}).Outbox.Tokens
}

func (w *world) fill(t testing.TB, count int) {
	t.Helper()
	for from := 1; from <= count; from += 500 {
		var values []string
		for id := from; id < min(from+500, count+1); id++ {
			values = append(values, fmt.Sprintf("(%d, 'value %d', 1)", id, id))
		}
		w.exec(t, "INSERT INTO items (id, v, n) VALUES "+strings.Join(values, ","))
	}
}

func (w *world) enqueueAll(t testing.TB, count int) {
	t.Helper()
	for from := 1; from <= count; from += fsm.EventsBatchMax {
		w.enqueue(t, rows(from, min(from+fsm.EventsBatchMax, count+1))...)
	}
}

func (w *world) task(t testing.TB) *outbox.Task {
	t.Helper()
	return outbox.New(w.cfg, w.servers)
}

// lead runs the task until the test ends or resign is called.
func lead(t testing.TB, task *outbox.Task) (resign func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- task.Run(ctx) }()
	ended := false
	resign = func() {
		cancel()
		if ended {
			return
		}
		ended = true
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	t.Cleanup(resign)
	return resign
}

func (w *world) drained(t testing.TB) {
	t.Helper()
	harness.Until(t, "no event is pending", func() bool { return w.log.pending(mappingName) == 0 })
}

// counted waits until the results of all batches are counted, which happens after they were logged, and returns the
// counts.
func counted(t testing.TB, task *outbox.Task) (m outbox.MappingStats) {
	t.Helper()
	harness.Until(t, "no batch is under way", func() bool {
		m = task.Stats().Mappings[0]
		return m.InFlight == 0
	})
	return m
}

func (w *world) key(id int) string   { return fmt.Sprintf("%sitem:%d", w.prefix, id) }
func (w *world) guard(id int) string { return mapping.GuardKey("qg:", w.key(id)) }

// cached returns the key's value, or an empty string without one.
func (w *world) cached(t testing.TB, id int) string {
	t.Helper()
	actual, err := w.target.Read(context.Background(), []rediscache.KeyRequest{{Key: w.key(id), Type: mapping.TypeString}})
	if err != nil {
		t.Fatal(err)
	}
	return string(actual[0].Value)
}

// guardToken returns the token of the last write, or 0 without one.
func (w *world) guardToken(t testing.TB, id int) uint64 {
	t.Helper()
	actual, err := w.target.Read(context.Background(), []rediscache.KeyRequest{{Key: w.guard(id), Type: mapping.TypeHash}})
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range actual[0].Fields {
		if field.Name == "t" {
			token, err := strconv.ParseUint(string(field.Value), 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return token
		}
	}
	return 0
}

// differences returns the rows up to count whose cached value differs from the table.
func (w *world) differences(t testing.TB, count int) []string {
	t.Helper()
	want := make(map[int]string, count)
	found, err := w.db.QueryContext(context.Background(), "SELECT id, v, n FROM items WHERE id <= ?", count)
	if err != nil {
		t.Fatal(err)
	}
	defer found.Close()
	for found.Next() {
		var id, n int
		var v string
		if err := found.Scan(&id, &v, &n); err != nil {
			t.Fatal(err)
		}
		want[id] = value(id, v, n)
	}
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	return w.compare(t, count, want)
}

func (w *world) compare(t testing.TB, count int, want map[int]string) (different []string) {
	t.Helper()
	for from := 1; from <= count; from += 1000 {
		var requests []rediscache.KeyRequest
		for id := from; id < min(from+1000, count+1); id++ {
			requests = append(requests, rediscache.KeyRequest{Key: w.key(id), Type: mapping.TypeString})
		}
		actual, err := w.target.Read(context.Background(), requests)
		if err != nil {
			t.Fatal(err)
		}
		for i := range actual {
			if id := from + i; !bytes.Equal(actual[i].Value, []byte(want[id])) {
				different = append(different, fmt.Sprintf("row %d: table %q, cache %q", id, want[id], actual[i].Value))
			}
		}
	}
	return different
}

func value(id int, v string, n int) string { return fmt.Sprintf(`{"id":%d,"v":%q,"n":%d}`, id, v, n) }

func (w *world) agree(t testing.TB, count int) {
	t.Helper()
	if different := w.differences(t, count); len(different) > 0 {
		t.Fatalf("%d of %d rows differ, the first: %s", len(different), count, different[0])
	}
}

// redis sends one command and returns the first line of the reply.
func (w *world) redis(t testing.TB, command string) string {
	t.Helper()
	conn, err := net.DialTimeout("tcp", w.addr, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // the reply was read
	if _, err := fmt.Fprintf(conn, "%s\r\n", command); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimRight(line, "\r\n")
}

// stepTarget lets a test act between the calls of a batch.
type stepTarget struct {
	outbox.Target
	beforeApply func(ctx context.Context, writes []rediscache.Guarded)
	afterApply  func(writes []rediscache.Guarded, outcomes []rediscache.Outcome, err error) error
}

func (s *stepTarget) Begin(ctx context.Context, keys []string, lastToken uint64) (outbox.Batch, error) {
	batch, err := s.Target.Begin(ctx, keys, lastToken)
	if err != nil {
		return nil, err
	}
	return &stepBatch{Batch: batch, steps: s}, nil
}

type stepBatch struct {
	outbox.Batch
	steps *stepTarget
}

func (b *stepBatch) Apply(ctx context.Context, writes []rediscache.Guarded) ([]rediscache.Outcome, error) {
	if b.steps.beforeApply != nil {
		b.steps.beforeApply(ctx, writes)
	}
	outcomes, err := b.Batch.Apply(ctx, writes)
	if b.steps.afterApply != nil {
		err = b.steps.afterApply(writes, outcomes, err)
	}
	return outcomes, err
}

// steps puts a stepTarget in front of the world's target.
func (w *world) steps() *stepTarget {
	s := &stepTarget{Target: outbox.Redis(w.target)}
	w.servers.Targets = map[string]outbox.Target{targetName: s}
	return s
}

// sourceFunc is a source that calls a function.
type sourceFunc func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error)

func (f sourceFunc) ReadRows(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
	return f(ctx, m, pks)
}
