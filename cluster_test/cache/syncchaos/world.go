package syncchaos

import (
	"context"
	"database/sql"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql

	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	guardPrefix    = "qg:"
	poolMax        = 4
	capturedWithin = 5 * time.Second // then the run looks again whether a reconciliation awaits approval
	// flushEach makes MySQL write each commit to disk before it confirms it, so that no crash loses one.
	flushEach = "SET GLOBAL innodb_flush_log_at_trx_commit = 1, GLOBAL sync_binlog = 1"
)

// world is everything that a run uses, except the applications.
type world struct {
	t     testing.TB
	dir   string // ledgers and logs of the applications
	c     *harness.Cluster
	mysql *services.Instance
	redis *services.RedisServer
	db    *sql.DB
}

func newWorld(t testing.TB) *world {
	t.Helper()
	// The file is never rewritten, so it shows everything that was ever written.
	w := &world{t: t, dir: t.TempDir(), mysql: services.Own(t), redis: services.OwnRedis(t, "--appendonly", "yes", "--appendfsync", "everysec", "--auto-aof-rewrite-percentage", "0")}
	db := services.Open(t, w.mysql.MySQLDSN)
	db.SetMaxOpenConns(poolMax)
	w.db = db
	w.exec(append(writer.Schema(), services.MarkerTable, flushEach)...)
	w.c = harness.Start(t, harness.Options{Prompt: true, Race: true, MySQL: w.mysql.MySQLDSN, Outbox: w.mysql.MySQLDSN, Binlog: w.mysql.MySQLDSN, Redis: w.redis.Addr})
	w.declare()
	return w
}

// declare creates the mappings, the tables of Quiesce as the command line prints them, and the triggers.
func (w *world) declare() {
	w.t.Helper()
	for way := ledger.Direct; way <= ledger.Captured; way++ {
		w.put(writer.MappingJSON(way), way, "json", "id", writer.PrefixJSON(way))
		w.put(writer.MappingHash(way), way, "hash", "code", writer.PrefixHash(way))
	}
	w.declareCounters()
	w.declareAdopted()
	printed, _, _ := strings.Cut(w.cli("source", "tables"), "\n-- ")
	for statement := range strings.SplitSeq(printed, ";\n") {
		if strings.TrimSpace(statement) != "" {
			w.exec(statement)
		}
	}
	for _, mapping := range []string{writer.MappingJSON(ledger.Trigger), writer.MappingHash(ledger.Trigger)} {
		w.cli("source", "triggers", mapping, "--apply", "--mysql", w.mysql.MySQLDSN)
	}
	harness.Eventually(w.t, restWithin, "capture to begin", w.captured)
}

// captured returns an error unless all commits in the binary log have reached Redis.
func (w *world) captured() error {
	for _, name := range []string{writer.MappingJSON(ledger.Captured), writer.MappingHash(ledger.Captured), counters, adopted} {
		if err := w.c.WaitCache(name, capturedWithin); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) put(name string, way ledger.Way, encoding, key, prefix string) {
	w.t.Helper()
	spec := map[string]any{"source": writer.Source, "target": "cache", "table": writer.Table(way), "primary_key": []string{"id"}, "key_columns": []string{key},
		"mode": "write_through", "encoding": encoding, "key": prefix + "{" + key + "}", "owns_prefix": true}
	var columns []map[string]any
	for _, c := range writer.Columns() {
		columns = append(columns, map[string]any{"name": c.Name})
	}
	spec["columns"] = columns
	if way == ledger.Captured {
		spec["way"] = "binlog"
	}
	w.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + name, Body: spec}, nil)
}

// mapping is one mapping in the form that package oracle needs.
type mapping struct {
	oracle.Mapping
	way  ledger.Way
	name string
}

func mappings() (all []mapping) {
	var columns []oracle.Column
	for _, c := range writer.Columns() {
		columns = append(columns, oracle.Column(c))
	}
	for way := ledger.Direct; way <= ledger.Captured; way++ {
		all = append(all,
			mapping{oracle.Mapping{Table: writer.Table(way), ID: "id", Columns: columns, Prefix: writer.PrefixJSON(way)}, way, writer.MappingJSON(way)},
			mapping{oracle.Mapping{Table: writer.Table(way), ID: "code", Columns: columns, Prefix: writer.PrefixHash(way), Hash: true}, way, writer.MappingHash(way)})
	}
	return all
}

func (w *world) exec(statements ...string) {
	w.t.Helper()
	services.ExecAll(w.t, w.db, statements...)
}

// count runs a query that returns one number. It may fail after a restart of the server, because the first connections
// may break.
func (w *world) count(query string) (n int, err error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), queryWithin)
	defer cancel()
	err = w.db.QueryRowContext(ctx, query).Scan(&n)
	return n, err
}

// background runs each loop in a goroutine. stop ends and joins them, as does the end of the test.
func (w *world) background(loops ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	for _, loop := range loops {
		running.Go(func() { loop(ctx) })
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

// cli runs the quiesce command, and returns its output.
func (w *world) cli(args ...string) string {
	w.t.Helper()
	command := exec.CommandContext(w.t.Context(), harness.Build(w.t, "", "cmd/quiesce"), args...)
	command.Env = append(os.Environ(), w.c.Env()...)
	return harness.Stdout(w.t, command)
}

// aof returns the folder of Redis' append-only file.
func (w *world) aof() string { return filepath.Join(w.redis.Dir, "appendonlydir") }

// tail returns the file that Redis is writing, and its size.
func (w *world) tail() (path string, size int64) {
	w.t.Helper()
	files, err := filepath.Glob(filepath.Join(w.aof(), "*.incr.aof"))
	if err != nil || len(files) != 1 {
		w.t.Fatalf("Redis has the incremental files %v: %v", files, err)
	}
	info, err := os.Stat(files[0])
	if err != nil {
		w.t.Fatal(err)
	}
	return files[0], info.Size()
}

// said returns how often the nodes have printed a text since their last start.
func (w *world) said(text string) (n int) {
	for _, node := range w.c.Nodes {
		n += strings.Count(node.Output(), text)
	}
	return n
}
