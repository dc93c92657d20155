package reconcile

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/health"
	"github.com/quiescehq/quiesce/internal/cache/keyscan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	reconciliationTimeout = 90 * time.Second
	idStep                = 3 // ids have gaps
	batchRows             = 500
)

// world is one table, its cache and a log. Everything is real except the cluster.
type world struct {
	t       testing.TB
	db      *sql.DB
	source  *mysql.Source
	target  rediscache.Target
	cache   *cache
	log     testLog
	memory  *memory
	mapping *mapping.Mapping
	config  Config
}

func newWorld(t testing.TB, rows int, change func(*mapping.Spec)) *world {
	t.Helper()
	servers := services.Require(t)
	servers.RedisAddr = services.OwnRedis(t).Addr // this test has many keys, and others read all keys of the shared server
	return newWorldAt(t, servers, rows, change)
}

func newWorldAt(t testing.TB, servers services.Services, rows int, change func(*mapping.Spec)) *world {
	t.Helper()
	w := &world{t: t, log: newTestLog(), memory: newMemory(), config: Default()}
	// Tests count chunks, so a slow read must not make the next one smaller.
	w.config.ChunkRowsStart, w.config.ChunkRowsMax, w.config.ChunkTime = 500, 500, time.Hour
	w.config.ThreadsRunningMax, w.config.TargetLatencyMax = 100_000, time.Minute // the load of other tests does not matter here
	w.config.CheckpointEvery, w.config.RetryMin, w.config.RetryMax = 10*time.Millisecond, time.Millisecond, 50*time.Millisecond
	w.open(servers)
	w.exec("CREATE TABLE orders (id BIGINT UNSIGNED PRIMARY KEY, name VARCHAR(64) NOT NULL, total DECIMAL(10,2) NOT NULL, note VARCHAR(64))")
	w.insert(rows)
	spec := mapping.Spec{Source: "shop", Table: "orders", PrimaryKey: []string{"id"}, Target: "cache", Key: servers.Prefix + "order:{id}",
		Mode: mapping.WriteThrough, Encoding: mapping.JSON, Columns: []mapping.ColumnSpec{{Name: "id"}, {Name: "name"}, {Name: "total"}, {Name: "note"}}}
	if change != nil {
		change(&spec)
	}
	w.put(spec)
	w.fill()
	return w
}

func (w *world) open(servers services.Services) {
	w.t.Helper()
	var err error
	if w.db, err = sql.Open("mysql", servers.MySQLDSN); err != nil {
		w.t.Fatal(err)
	}
	w.db.SetMaxOpenConns(8)
	if w.source, err = mysql.Open(mysql.Config{Name: "shop", DSN: servers.MySQLDSN, QueryTimeout: 20 * time.Second}); err != nil {
		w.t.Fatal(err)
	}
	if w.target, err = rediscache.Open(rediscache.Config{Name: "cache", Addr: servers.RedisAddr}); err != nil {
		w.t.Fatal(err)
	}
	w.cache = dialCache(w.t, servers.RedisAddr)
	w.t.Cleanup(func() {
		_ = w.db.Close() // the error of every statement was checked
		_ = w.source.Close()
		_ = w.target.Close()
	})
}

func (w *world) exec(statement string, args ...any) {
	w.t.Helper()
	services.Exec(w.t, w.db, statement, args...)
}

func id(i int) int { return i*idStep + 1 }

func (w *world) insert(rows int) {
	w.t.Helper()
	for from := 0; from < rows; from += 5_000 {
		var b strings.Builder
		for i := from; i < min(rows, from+5_000); i++ {
			if i > from {
				b.WriteString(",")
			}
			note := "NULL"
			if i%2 == 0 {
				note = fmt.Sprintf("'note %06d'", i)
			}
			fmt.Fprintf(&b, "(%d,'customer %06d',%d.%02d,%s)", id(i), i, i%90_000, i%100, note)
		}
		w.exec("INSERT INTO orders VALUES " + b.String())
	}
}

// put declares the mapping in the log, as the API would.
func (w *world) put(spec mapping.Spec) {
	w.t.Helper()
	w.mapping = w.putAs("orders", spec)
}

func (w *world) putAs(name string, spec mapping.Spec) *mapping.Mapping {
	w.t.Helper()
	columns, err := w.source.ColumnsOf(context.Background(), spec)
	if err != nil {
		w.t.Fatal(err)
	}
	specJSON, err := json.Marshal(spec)
	if err != nil {
		w.t.Fatal(err)
	}
	columnsJSON, err := json.Marshal(columns)
	if err != nil {
		w.t.Fatal(err)
	}
	r := w.log.Must(w.t, fsm.PutMapping{Name: name, Source: spec.Source, Target: spec.Target, Table: spec.Table, Spec: specJSON, Columns: columnsJSON})
	compiled, err := mapping.Compile(spec, r.Mapping.Revision, columns)
	if err != nil {
		w.t.Fatal(err)
	}
	return compiled
}

// fill delivers the whole table.
func (w *world) fill() {
	w.t.Helper()
	var after []string
	for {
		rows, err := w.source.ReadChunk(context.Background(), w.mapping, after, 1_000)
		if err != nil {
			w.t.Fatal(err)
		}
		if len(rows) == 0 {
			return
		}
		after = rows[len(rows)-1].PK
		for part := range slices.Chunk(rows, 500) {
			var guarded []rediscache.Guarded
			for i := range part {
				if part[i].Key == nil {
					continue // has no key
				}
				writes, err := w.mapping.AppendWrites(nil, part[i].Key, &part[i], 1)
				if err != nil {
					w.t.Fatal(err)
				}
				for _, write := range writes {
					guarded = append(guarded, rediscache.Guarded{Token: 1, Write: write})
				}
			}
			w.apply(guarded)
		}
	}
}

func (w *world) apply(guarded []rediscache.Guarded) {
	w.t.Helper()
	batch, err := w.target.Begin(context.Background(), nil)
	if err != nil {
		w.t.Fatal(err)
	}
	defer batch.Close()
	if _, err := batch.Apply(context.Background(), guarded); err != nil {
		w.t.Fatal(err)
	}
}

// deliver does what an outbox does, in the same order: claim, begin, read, render, apply, settle, remember.
func (w *world) deliver(ctx context.Context) error {
	events := w.log.due("orders", batchRows)
	if len(events) == 0 {
		return nil
	}
	batch, err := w.target.Begin(ctx, nil)
	if err != nil {
		return err
	}
	defer batch.Close()
	pks := make([][]string, len(events))
	for i, e := range events {
		w.memory.claim(fsm.RowRef{Mapping: e.Mapping, PK: e.PK})
		if pks[i], err = mapping.DecodeKey(e.PK); err != nil {
			return err
		}
	}
	rows, err := w.source.ReadRows(ctx, w.mapping, pks)
	if err != nil {
		return err
	}
	var guarded []rediscache.Guarded
	settle := fsm.SettleEvents{}
	for i, e := range events {
		writes, err := w.mapping.AppendWrites(nil, pks[i], rows[e.PK], e.Token)
		if e.Drop {
			writes, err = w.removals(pks[i]), nil
		}
		if err != nil {
			return err
		}
		for _, write := range writes {
			guarded = append(guarded, rediscache.Guarded{Token: e.Token, Write: write})
		}
		settle.Events = append(settle.Events, fsm.Settlement{Row: fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, Revision: w.mapping.Revision(), Token: e.Token})
	}
	if _, err := batch.Apply(ctx, guarded); err != nil {
		return err
	}
	results, err := w.log.Propose(ctx, fsm.Op{Command: settle})
	if err != nil {
		return err
	}
	for _, s := range settle.Events {
		w.memory.release(s.Row, results[0].Index)
	}
	return nil
}

// removals returns the writes of an event that removes its keys.
func (w *world) removals(tuple []string) (writes []mapping.Write) {
	for _, key := range w.mapping.Keys(tuple) {
		writes = append(writes, mapping.Write{Key: key, Guard: w.mapping.Guard(key), Op: mapping.OpDel})
	}
	return writes
}

func (w *world) deliverAll() {
	w.t.Helper()
	for w.log.pending() > 0 {
		if err := w.deliver(context.Background()); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) key(i int) string { return w.mapping.Key([]string{strconv.Itoa(id(i))}) }

func (w *world) ref(i int) fsm.RowRef {
	return fsm.RowRef{Mapping: "orders", PK: mapping.EncodeKey([]string{strconv.Itoa(id(i))})}
}

func (w *world) task(change func(*Parts)) *Task {
	w.t.Helper()
	parts := WithoutCluster(w.log, map[string]Source{"shop": w.source}, map[string]Target{"cache": w.target})
	parts.Acknowledged = w.memory
	repairer := &health.Repairer{Log: w.log, Logger: parts.Logger, Policy: health.DefaultPolicy(),
		Observe: func(*health.Facts) {}, CheckTable: func(context.Context, string) {}}
	parts.Found = repairer.RepairSpotted
	if change != nil {
		change(&parts)
	}
	task, err := New(w.config, parts)
	if err != nil {
		w.t.Fatal(err)
	}
	return task
}

// lead runs the task until the test ends or the caller calls resign.
func (w *world) lead(task *Task) (resign func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	scan := keyscan.Task{Targets: map[string]rediscache.Sweeper{"cache": task.Targets["cache"]}, Trailing: task.SpotReaders, Ended: func() {},
		Leading: func(_ context.Context, target string) []keyscan.Reader { return task.SampleReaders(target) }}
	var running errgroup.Group
	running.Go(func() error { return task.Run(ctx) })
	running.Go(func() error { return scan.Run(ctx) })
	go func() { done <- running.Wait() }()
	ended := false
	resign = func() {
		cancel()
		if ended {
			return
		}
		ended = true
		select {
		case err := <-done:
			if err != nil {
				w.t.Errorf("Run: %v", err)
			}
		case <-time.After(time.Minute):
			w.t.Error("Run did not end with its context")
		}
	}
	w.t.Cleanup(resign)
	return resign
}

func (w *world) start(mode fsm.ReconciliationMode, limit, confirmMs uint64) uint64 {
	w.t.Helper()
	return w.log.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: fsm.ReconciliationOptions{Mode: mode, Cap: limit, ConfirmMs: confirmMs}}).Reconciliation.ID
}

// compared logs a clean comparison of the whole table. Before one, a repair also renews the expiry of each key.
func (w *world) compared(rows int) {
	id := w.start(fsm.ReconciliationDryRun, 0, 0)
	w.log.Must(w.t, fsm.CheckpointReconciliation{ID: id, Cursor: `["0"]`, Counts: fsm.ReconciliationCounts{Rows: uint64(rows)}})
	w.log.Must(w.t, fsm.FinishReconciliation{ID: id, Keep: true})
}

// begin starts a reconciliation with any options.
func (w *world) begin(options fsm.ReconciliationOptions) uint64 {
	w.t.Helper()
	return w.log.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: options}).Reconciliation.ID
}

// perform runs one reconciliation with any options until it is over or held.
func (w *world) perform(options fsm.ReconciliationOptions) fsm.Reconciliation {
	w.t.Helper()
	defer w.lead(w.task(nil))()
	return w.ended(w.begin(options))
}

// until waits until the reconciliation satisfies a condition.
func (w *world) until(reconciliation uint64, what string, ok func(fsm.Reconciliation) bool) fsm.Reconciliation {
	w.t.Helper()
	var last fsm.Reconciliation
	err := harness.Poll(reconciliationTimeout, "the reconciliation is "+what, func() bool {
		last = w.log.reconciliation(reconciliation)
		return ok(last)
	})
	if err != nil {
		w.t.Fatalf("%v: %+v", err, last)
	}
	return last
}

func (w *world) ended(reconciliation uint64) fsm.Reconciliation {
	w.t.Helper()
	p := w.until(reconciliation, "over", func(p fsm.Reconciliation) bool { return p.State != fsm.ReconciliationRunning })
	if c := p.Counts; c.Rows != c.Equal+c.NotCached+c.Differences()+c.InFlight+c.NotComparable {
		w.t.Errorf("the counts do not add up to the rows: %+v", c)
	}
	return p
}

// run runs one reconciliation from beginning to end.
func (w *world) run(mode fsm.ReconciliationMode, limit, confirmMs uint64) fsm.Reconciliation {
	w.t.Helper()
	task := w.task(nil)
	defer w.lead(task)()
	return w.withValues(task, w.ended(w.start(mode, limit, confirmMs)))
}

// withValues returns a reconciliation as a person sees it. The state itself must have no values.
func (w *world) withValues(task *Task, p fsm.Reconciliation) fsm.Reconciliation {
	w.t.Helper()
	p, isWhole := task.WithValues(p)
	w.log.View(func(s *fsm.State) {
		if s.HasValues() || !isWhole {
			w.t.Errorf("the state has values: %t, and the task has them all: %t", s.HasValues(), isWhole)
		}
	})
	return p
}

// cache accesses Redis without the tested package, in pipelines.
type cache struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
}

func dialCache(t testing.TB, addr string) *cache {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &cache{t: t, conn: conn, in: bufio.NewReader(conn)}
}

func (c *cache) do(args ...string) string {
	c.t.Helper()
	var b bytes.Buffer
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	if _, err := c.conn.Write(b.Bytes()); err != nil {
		c.t.Fatal(err)
	}
	line, err := c.in.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	line = strings.TrimSpace(line)
	if line[0] == '-' {
		c.t.Fatalf("%q: %s", args, line)
	}
	size, _ := strconv.Atoi(line[1:])
	if line[0] != '$' || size < 0 {
		return line[1:]
	}
	value := make([]byte, size+2)
	if _, err := io.ReadFull(c.in, value); err != nil {
		c.t.Fatal(err)
	}
	return string(value[:size])
}
