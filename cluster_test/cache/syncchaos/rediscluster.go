package syncchaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// One table has two caches in a Redis Cluster, because strings and hashes take different scripts. Each phase has one fault. Its writer
// stops as soon as the fault is over, and the nodes make no spot checks, so that nothing hides a stale key from the comparison.

const (
	stockRows   = 4_000
	changedRows = 50 // by one statement of the writer
	changeEvery = 20 * time.Millisecond
	probedRow   = 0 // only the reader of barriers changes it

	stockStrings = "stock_strings"
	stockHashes  = "stock_hashes"
)

// ClusterReport is the result of [RunOnRedisCluster].
type ClusterReport struct {
	Phases   map[string]int `json:"phases"`
	Compared int            `json:"compared"` // keys, after all phases together
	Wrong    int            `json:"wrong"`
	Barriers int            `json:"barriers"` // true ones, in phases in which Redis loses nothing
	Stale    int            `json:"stale"`    // reads after those
}

// clusterRun is the state of [RunOnRedisCluster].
type clusterRun struct {
	*world
	rng     *rand.Rand
	servers *services.RedisCluster
	keys    *redis.ClusterClient
	report  ClusterReport

	stopLoad func() // of the present phase; it may be called twice
}

// RunOnRedisCluster causes each fault of a Redis Cluster once, and then goes on until [Options].For has passed.
func RunOnRedisCluster(t testing.TB, o Options) ClusterReport {
	r := startClusterRun(t, o.Seed)
	began := time.Now()
	for round := 0; round == 0 || time.Since(began) < o.For; round++ {
		for _, i := range r.rng.Perm(len(clusterFaults)) {
			if round == 0 || time.Since(began) < o.For {
				r.phase(clusterFaults[i])
			}
		}
	}

	if r.report.Barriers == 0 || r.report.Stale > 0 {
		t.Errorf("%d of %d reads after a true barrier were stale", r.report.Stale, r.report.Barriers)
	}
	r.keys.Set(t.Context(), stockKey(stockStrings, probedRow), `{"version":-1}`, 0)
	if wrong, err := r.wrongKeys(); len(wrong) != 1 {
		t.Errorf("the comparison found %v, want only the planted key: %v", wrong, err)
	}
	return r.report
}

func startClusterRun(t testing.TB, seed uint64) *clusterRun {
	r := &clusterRun{world: &world{t: t, mysql: services.Own(t)}, rng: rand.New(rand.NewPCG(seed, 0)), servers: services.OwnCluster(t),
		report: ClusterReport{Phases: map[string]int{}}}
	r.db = services.Open(t, r.mysql.MySQLDSN)
	r.keys = redis.NewClusterClient(&redis.ClusterOptions{Addrs: r.servers.Addrs})
	t.Cleanup(func() { _ = r.keys.Close() })

	r.exec("CREATE TABLE stock (id INT PRIMARY KEY, version BIGINT NOT NULL DEFAULT 0)", services.MarkerTable,
		"INSERT INTO stock (id) VALUES "+idsBetween(0, stockRows))
	r.c = harness.Start(t, harness.Options{Prompt: true, MySQL: r.mysql.MySQLDSN, Binlog: r.mysql.MySQLDSN, Settings: map[string]string{
		"targets":   fmt.Sprintf(`{cache: {kind: cluster, addrs: ["%s"]}}`, strings.Join(r.servers.Addrs, `", "`)),
		"reconcile": "{spot_checks_per_second: 0}",
	}})

	for name, encoding := range map[string]string{stockStrings: "json", stockHashes: "hash"} {
		spec := map[string]any{"source": "main", "target": "cache", "table": "stock", "primary_key": []string{"id"}, "way": "binlog", "owns_prefix": true,
			"mode": "write_through", "encoding": encoding, "key": name + ":{id}", "columns": []map[string]any{{"name": "version"}}}
		r.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + name, Body: spec}, nil)

		// A mapping alone only follows changes, and the comparison also expects the keys of the rows that the writer has not reached.
		r.backfill(name)
	}
	return r
}

// backfill writes the keys of all rows.
func (r *clusterRun) backfill(cache string) {
	const exitDiffered = 65
	command := fmt.Sprintf("quiesce reconciliation run %s --repair --cap %d", cache, 2*stockRows)
	if output, code := r.c.Shell().Try(r.t, command); code != exitDiffered {
		r.t.Fatalf("%s exited with %d, want %d: %s", command, code, exitDiffered, output)
	}
}

func stockKey(cache string, id int) string { return cache + ":" + strconv.Itoa(id) }

// idsBetween returns the rows of an INSERT.
func idsBetween(first, end int) string {
	var ids []string
	for id := first; id < end; id++ {
		ids = append(ids, fmt.Sprintf("(%d)", id))
	}
	return strings.Join(ids, ",")
}

// phase causes a fault while the leader writes without guards, and then compares every key.
func (r *clusterRun) phase(f clusterFault) {
	random := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
	loops := []func(context.Context){func(ctx context.Context) { r.changeRows(ctx, random) }}
	if !f.losesData {
		loops = append(loops, r.readAfterBarriers)
	}
	r.stopLoad = r.background(loops...)
	r.awaitUnguardedWrites(r.c.Nodes...)

	f.inflict(r)
	r.stopLoad()

	// A barrier can be true until the leader has noticed a loss of data. After any other fault, the first true one counts.
	var wrong []string
	err := harness.Poll(restWithin, "all keys to be correct", func() bool {
		if err := r.barrier(r.t.Context(), r.c.Caller()); err != nil {
			r.approve()
			return false
		}
		var err error
		wrong, err = r.wrongKeys()
		return err == nil && (len(wrong) == 0 || !f.losesData)
	})
	if err != nil || len(wrong) > 0 {
		r.t.Errorf("%s: %d keys are wrong, such as %v: %v", f.name, len(wrong), wrong[:min(len(wrong), complaintsMax)], err)
	}

	r.report.Phases[f.name]++
	r.report.Compared += 2 * stockRows
	r.report.Wrong += len(wrong)
	r.t.Logf("%s: %d wrong keys, after %d true barriers so far", f.name, len(wrong), r.report.Barriers)
}

// changeRows updates ranges of rows, and now and then deletes some or inserts them again.
func (r *clusterRun) changeRows(ctx context.Context, random *rand.Rand) {
	for pause.For(ctx, changeEvery) == nil {
		first := 1 + random.IntN(stockRows-changedRows)
		statement := fmt.Sprintf("UPDATE stock SET version = %d WHERE id >= %d AND id < %d", time.Now().UnixMicro(), first, first+changedRows)
		switch random.IntN(10) {
		case 0:
			statement = fmt.Sprintf("DELETE FROM stock WHERE id = %d", first)
		case 1:
			statement = "INSERT IGNORE INTO stock (id) VALUES " + idsBetween(first, first+changedRows)
		}

		if _, err := r.db.ExecContext(context.WithoutCancel(ctx), statement); err != nil {
			r.t.Errorf("change rows: %v", err)
			return
		}
	}
}

// readAfterBarriers changes one row again and again, and reads its key after each true barrier.
func (r *clusterRun) readAfterBarriers(ctx context.Context) {
	caller := r.c.Caller()
	for pause.For(ctx, changeEvery) == nil {
		version := time.Now().UnixMicro()
		_, err := r.db.ExecContext(context.WithoutCancel(ctx), "UPDATE stock SET version = ? WHERE id = ?", version, probedRow)
		if err != nil || r.barrier(ctx, caller) != nil {
			continue
		}

		cached, err := r.keys.HGet(ctx, stockKey(stockHashes, probedRow), "version").Int64()
		if err != nil && !errors.Is(err, redis.Nil) {
			continue // its primary may be frozen
		}
		r.report.Barriers++
		if cached != version {
			r.report.Stale++
		}
	}
}

// barrier returns nil if the cluster says that both caches have all earlier commits.
func (r *clusterRun) barrier(ctx context.Context, caller *harness.Caller) error {
	for _, name := range []string{stockStrings, stockHashes} {
		var waited api.CacheWaited
		answer, err := caller.Do(ctx, harness.Request{Method: http.MethodPost, Path: "/v1/caches/" + name + "/wait", Parks: time.Second,
			Body: api.WaitCache{WaitMs: uint64(time.Second.Milliseconds())}})
		if err := errors.Join(err, answer.Into(&waited)); err != nil || !waited.Current {
			return fmt.Errorf("cache %s is not current: %w", name, orNil(err))
		}
	}
	return nil
}

// approve lets a repair delete the keys of deleted rows, which a lagging replica has brought back.
func (r *clusterRun) approve() {
	if ask, isAsking := errors.AsType[*asks](r.delivers()); isAsking {
		r.c.Must(harness.Request{Method: http.MethodPost, Path: fmt.Sprintf("/v1/reconciliations/%d/approve", ask.reconciliation), Body: map[string]any{}}, nil)
	}
}

// awaitUnguardedWrites returns when one of some nodes takes further rows from the binary log, which it does only in an epoch.
func (r *clusterRun) awaitUnguardedWrites(nodes ...*harness.Node) {
	images := func() (sum int) {
		for _, node := range nodes {
			sum += r.imagesOf(node, stockStrings)
		}
		return sum
	}

	before := images()
	harness.Eventually(r.t, restWithin, "rows from the binary log", func() error {
		if images() <= before+changedRows {
			return errBusy
		}
		return nil
	})
}

// wrongKeys compares the keys of all ids with their rows.
func (r *clusterRun) wrongKeys() (wrong []string, err error) {
	ctx := r.t.Context()
	versions, err := r.versions(ctx)
	if err != nil {
		return nil, err
	}

	r.keys.ReloadState(ctx)
	pipe := r.keys.Pipeline()
	var texts, fields []*redis.StringCmd
	for id := range stockRows {
		texts = append(texts, pipe.Get(ctx, stockKey(stockStrings, id)))
		fields = append(fields, pipe.HGet(ctx, stockKey(stockHashes, id), "version"))
	}
	_, _ = pipe.Exec(ctx) // each error is also on a reply

	for id := range stockRows {
		for _, reply := range []*redis.StringCmd{texts[id], fields[id]} {
			if err := reply.Err(); err != nil && !errors.Is(err, redis.Nil) {
				return nil, err
			}
		}

		var document struct{ Version json.Number }
		_ = json.Unmarshal([]byte(texts[id].Val()), &document) // an absent key has no version
		for cache, cached := range map[string]string{stockStrings: document.Version.String(), stockHashes: fields[id].Val()} {
			if cached != versions[id] {
				wrong = append(wrong, fmt.Sprintf("%s has %q instead of %q", stockKey(cache, id), cached, versions[id]))
			}
		}
	}
	return wrong, nil
}

func (r *clusterRun) versions(ctx context.Context) (map[int]string, error) {
	rows, err := r.db.QueryContext(ctx, "SELECT id, version FROM stock")
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	versions := map[int]string{}
	for rows.Next() {
		var id int
		var version string
		if err := rows.Scan(&id, &version); err != nil {
			return nil, err
		}
		versions[id] = version
	}
	return versions, rows.Err()
}
