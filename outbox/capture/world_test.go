package capture_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox/capture"
)

func TestMain(m *testing.M) {
	pool.Use()
	goleak.VerifyTestMain(m)
}

const (
	sourceName = "main"
	password   = "Binlog-pass-1"
	itemsTable = "CREATE TABLE items (id INT PRIMARY KEY, v INT NOT NULL DEFAULT 0)"
)

// world is one schema in a real server, its binlog account with the grants of [binlog.Setup], and a log.
type world struct {
	*testing.T
	unkeyed sync.Map // mapping -> its last row without a key

	db      *sql.DB
	dsn     *driver.Config
	reader  string // an account of the source with the password of the binlog account; empty: that of dsn
	account mysql.Config
	source  *mysql.Source
	server  *binlog.Server
	mariaDB bool
	log     *recorder
	config  capture.Config
	task    *capture.Task
	deliver func(context.Context, []fsm.RowRef, uint64) []fsm.RowRef // nil: all keys are logged
	stop    func()

	deliverImages func(context.Context, []fsm.RowRef, []*mapping.Image, time.Time) ([]fsm.RowRef, bool) // see takeImages
	remove        func(context.Context, []fsm.RowRef) []fsm.RowRef
	readsRows     bool

	frozen  sync.RWMutex // see slowWorld
	latency atomic.Int64 // a time.Duration that its proxy adds in each direction

	lookupsWithin time.Duration
}

// recorder keeps what capture has logged.
type recorder struct {
	*solo.Log
	cluster string

	mu        sync.Mutex
	before    func(context.Context, fsm.CaptureChanges) (fsm.Result, error) // a refusal or an error takes the place of the entry
	keys      map[string]bool
	needs     map[string]string
	entries   int
	forgetful bool // it keeps no keys
}

func (r *recorder) ClusterID() string { return r.cluster }

func (r *recorder) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	c, _ := ops[0].Command.(fsm.CaptureChanges)
	r.mu.Lock()
	before := r.before
	r.mu.Unlock()
	if before != nil {
		if result, err := before(ctx, c); err != nil || result.Refused() {
			return []fsm.Result{result}, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	results, err := r.Log.Propose(ctx, ops...)
	if err != nil || results[0].Refused() {
		return results, err
	}
	r.entries++
	for _, e := range c.Events {
		if !r.forgetful {
			r.keys[e.Mapping+e.PK] = true
		}
	}
	for _, t := range c.Tables {
		if t.Need != "" {
			r.needs[t.Mapping] = string(t.Need)
		}
	}
	return results, nil
}

func (r *recorder) intercept(f func(context.Context, fsm.CaptureChanges) (fsm.Result, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.before = f
}

// take returns the keys and needs since the last call.
func (r *recorder) take() (keys []string, needs map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys, needs = slices.Sorted(maps.Keys(r.keys)), r.needs
	r.keys, r.needs = map[string]bool{}, map[string]string{}
	return keys, needs
}

func (r *recorder) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.entries
}

func newWorld(t *testing.T, statements ...string) *world {
	t.Helper()
	return worldAt(t, services.Own(t).MySQLDSN, statements...)
}

// ownWorld has a server of its own, which the test may change and stop.
func ownWorld(t *testing.T, statements ...string) (*world, *services.Instance) {
	t.Helper()
	own := services.Own(t)
	return worldAt(t, own.MySQLDSN, statements...), own
}

func worldAt(t *testing.T, dsn string, statements ...string) *world {
	t.Helper()
	w := &world{T: t, config: capture.Default(), stop: func() {}}
	w.config.RetryMin, w.config.RetryMax, w.config.FullWait = 10*time.Millisecond, 100*time.Millisecond, 5*time.Millisecond
	w.dsn = must(driver.ParseDSN(dsn))
	w.log = &recorder{Log: solo.New("n1"), cluster: w.dsn.DBName, keys: map[string]bool{}, needs: map[string]string{}}
	quiet := w.dsn.Clone()
	quiet.Logger = &driver.NopLogger{}
	w.db = sql.OpenDB(must(driver.NewConnector(quiet)))
	t.Cleanup(func() { w.db.Close() })
	w.mariaDB = strings.Contains(w.ask("SELECT @@version"), "MariaDB")
	for range 2 {
		for _, statement := range binlog.Setup(w.dsn.DBName, false) {
			if !strings.HasPrefix(statement, "--") {
				w.exec(strings.NewReplacer("'quiesce_binlog'", "'"+w.user()+"'", "<password>", "'"+password+"'").Replace(statement))
			}
		}
	}
	t.Cleanup(func() { _, _ = w.db.Exec("DROP USER " + w.user()) }) // a server of its own may have stopped
	w.exec(statements...)
	w.connect(w.dsn.Addr, nil)
	return w
}

func (w *world) user() string { return "b" + w.dsn.DBName[max(0, len(w.dsn.DBName)-24):] }

// connect opens the source and its binlog account for the next start.
func (w *world) connect(address string, change func(*mysql.Config)) {
	reading, following := w.dsn.Clone(), w.dsn.Clone()
	reading.Addr, following.Addr, following.User, following.Passwd = address, address, w.user(), password
	if w.reader != "" {
		reading.User, reading.Passwd = w.reader, password
	}
	w.account = mysql.Config{Name: sourceName, DSN: following.FormatDSN(), QueryTimeout: 10 * time.Second}
	if change != nil {
		change(&w.account)
	}
	source := must(mysql.Open(mysql.Config{Name: sourceName, DSN: reading.FormatDSN(), QueryTimeout: 30 * time.Second}))
	server := must(binlog.Open(w.account, source))
	w.source, w.server = source, server
	w.Cleanup(func() { w.stop(); server.Close(); source.Close() })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// exec executes statements in one session, which it ends.
func (w *world) exec(statements ...string) {
	w.Helper()
	db := sql.OpenDB(must(driver.NewConnector(w.dsn)))
	defer db.Close()
	db.SetMaxOpenConns(1)
	services.ExecAll(w, db, statements...)
}

func (w *world) ask(question string) (answer string) {
	w.Helper()
	if err := w.db.QueryRow(question).Scan(&answer); err != nil {
		w.Fatalf("%s failed: %v", question, err)
	}
	return answer
}

// fill returns a statement that inserts the ids from 1 to n, at most ten million, into a table.
func fill(table string, n int) string {
	const digits = "(SELECT 0 AS d UNION ALL SELECT 1 UNION ALL SELECT 2 UNION ALL SELECT 3 UNION ALL SELECT 4 UNION ALL SELECT 5 UNION ALL SELECT 6 UNION ALL SELECT 7 UNION ALL SELECT 8 UNION ALL SELECT 9)"
	id, from := "1", []string{}
	for place := 1; place < n; place *= 10 {
		id, from = fmt.Sprintf("%s + %d * d%[2]d.d", id, place), append(from, fmt.Sprintf("%s AS d%d", digits, place))
	}
	return fmt.Sprintf("INSERT INTO %s (id) SELECT %s AS id FROM %s HAVING id <= %d ORDER BY id", table, id, strings.Join(from, ", "), n)
}

func specOf(table string, keyColumns ...string) mapping.Spec {
	key := table + ":{id}"
	if len(keyColumns) > 0 {
		key = table + ":{" + strings.Join(keyColumns, "}:{") + "}"
	}
	return mapping.Spec{Source: sourceName, Target: "cache", Table: table, PrimaryKey: []string{"id"}, KeyColumns: keyColumns, Key: key,
		Columns: []mapping.ColumnSpec{{Name: "id"}}, Mode: mapping.WriteThrough, Encoding: mapping.JSON, Way: mapping.WayBinlog}
}

// embedding returns a mapping of a table whose values have the rows of another table that refer to it by a column.
func embedding(table, embedded, column string) mapping.Spec {
	spec := specOf(table)
	spec.Embed = []mapping.Embed{{Table: embedded, As: embedded, On: map[string]string{column: "id"}, Columns: []mapping.ColumnSpec{{Name: "id"}}}}
	return spec
}

// put declares a mapping with the name of its table.
func (w *world) put(spec mapping.Spec) *mapping.Mapping {
	w.Helper()
	columns := must(w.source.ColumnsOf(w.Context(), spec))
	rule, err := mapping.Compile(spec, 1, columns)
	if err != nil {
		w.Fatal(err)
	}
	w.log.Must(w, fsm.PutMapping{Name: spec.Table, Source: sourceName, Target: "cache", Table: spec.Table, Spec: must(json.Marshal(spec)), Columns: must(json.Marshal(columns))})
	return rule
}

// start runs a new task, as a new leader does.
func (w *world) start() {
	w.stop()

	// Unless a test takes rows, the delivery leaves all of them to the log. Only a test that takes images gets them.
	deliver, remove := w.deliver, w.remove
	if deliver == nil {
		deliver = func(_ context.Context, rows []fsm.RowRef, _ uint64) []fsm.RowRef { return rows }
	}
	if remove == nil {
		remove = func(_ context.Context, rows []fsm.RowRef) []fsm.RowRef { return rows }
	}
	readsRows := w.readsRows || w.deliverImages == nil

	w.task = must(capture.New(w.config, capture.Parts{Log: w.log, Sources: map[string]*binlog.Server{sourceName: w.server},
		Remove: remove, Deliver: deliver, DeliverImages: w.deliverImages, ReadsRows: map[string]bool{sourceName: readsRows},
		Incidents: &incident.Board{}, Progress: make(chan struct{}, 1),
		NoteUnkeyed: func(name string, row mapping.UnkeyedRow) { w.unkeyed.Store(name, row) },
		Shards:      &shard.Reader{Servers: shard.Servers{sourceName: w.source}, Log: w.log},
		NoteRename:  func(context.Context, string, mapping.Rename) error { return nil },
		Tables:      func(context.Context, string) bool { return false }, Logger: slog.New(slog.NewTextHandler(w.Output(), nil))}))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	task := w.task
	task.SetLookupsWithin(w.lookupsWithin)
	running.Go(func() { _ = task.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
}

// follow captures tables by their ids, and waits until that has begun.
func (w *world) follow(tables ...string) {
	w.Helper()
	for _, table := range tables {
		w.put(specOf(table))
	}
	w.start()
	w.expect("")
}

// hold stops the reader in its next entry for the log, which a statement causes. The stream reads on meanwhile.
func (w *world) hold(statement string) (release func()) {
	held, released := make(chan struct{}), make(chan struct{})
	w.log.intercept(func(ctx context.Context, _ fsm.CaptureChanges) (fsm.Result, error) {
		w.log.intercept(nil)
		close(held)
		select {
		case <-released:
		case <-ctx.Done():
		}
		return fsm.Result{}, nil
	})
	w.exec(statement)
	<-held
	return func() { close(released) }
}

func (w *world) drain() {
	w.Helper()
	mark := w.task.Mark(sourceName)
	harness.Until(w, "the log is read to its end", func() bool { return w.task.Drained(sourceName, mark) })
}

// expect reads the log to its end. keys are those since the last call, such as items["1"] items["2"]; needs has for each
// mapping that needs reconciliation its name and a part of the cause.
func (w *world) expect(keys string, needs ...string) {
	w.Helper()
	if got := strings.Join(w.expectNeeds(needs...), " "); got != keys {
		w.Fatalf("keys are %.300s, want %s", got, keys)
	}
}

func (w *world) expectNeeds(needs ...string) (keys []string) {
	w.Helper()
	w.drain()
	keys, got := w.log.take()
	fits := len(got) == len(needs)/2
	for pair := range slices.Chunk(needs, 2) {
		fits = fits && strings.Contains(got[pair[0]], pair[1])
	}
	if !fits {
		w.Fatalf("needs are %q, want %q", got, needs)
	}
	return keys
}

func (w *world) position() (at string) {
	w.log.View(func(s *fsm.State) { at = s.LogPosition(sourceName) })
	return at
}

// awaitFault waits until the fault of a mapping has a text, and returns its remedy.
func (w *world) awaitFault(name, part string) (next string) {
	w.Helper()
	harness.Until(w, "the fault has "+part, func() bool {
		var fault string
		w.log.View(func(s *fsm.State) { m, _ := s.Mapping(name); fault, next = w.task.Fault(m) })
		return strings.Contains(fault, part)
	})
	return next
}

func (w *world) fault(name string) (fault string) {
	w.log.View(func(s *fsm.State) { m, _ := s.Mapping(name); fault, _ = w.task.Fault(m) })
	return fault
}

// observe records the present columns of a mapping's table, as the leader's checks do.
func (w *world) observe(name string) {
	var m fsm.Mapping
	w.log.View(func(s *fsm.State) { m, _ = s.Mapping(name) })
	w.log.Must(w, fsm.ObserveTable{Mapping: name, Index: m.Index, Columns: must(json.Marshal(must(w.source.Columns(w.Context(), name))))})
}

// hasGTIDs is false for MySQL 8 as it is installed.
func (w *world) hasGTIDs() bool { return w.mariaDB || w.ask("SELECT @@gtid_mode") == "ON" }

func (w *world) useGTIDs() {
	w.Helper()
	if !w.hasGTIDs() {
		w.exec("SET PERSIST enforce_gtid_consistency = ON", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", "SET GLOBAL gtid_mode = ON_PERMISSIVE", "SET PERSIST gtid_mode = ON")
	}
}

// eachPosition runs a test on a server of its own as it is installed and, if that has no GTIDs, on one with them.
func eachPosition(t *testing.T, test func(w *world, own *services.Instance)) {
	t.Parallel()
	for _, name := range []string{"default", "gtids"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "gtids" && newWorld(t).hasGTIDs() {
				t.Skip("this server has GTIDs by default")
			}
			w, own := ownWorld(t, itemsTable)
			if name == "gtids" {
				w.useGTIDs()
			}
			test(w, own)
		})
	}
}
