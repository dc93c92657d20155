package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	ownedMapping   = "owned"
	ownedRows      = 12_000
	ownedRate      = 1_500 // rows per second: slow enough to kill a leader in the middle
	insertRows     = 1_000
	plantedStale   = 40 // in pairs with swapped values
	plantedGone    = 30
	plantedType    = 20
	plantedForm    = 15 // equal values in another format, which are no difference
	plantedOrphans = 25
)

// owned is a table whose mapping owns its key prefix. The oracle compares it with the cache.
type owned struct {
	*table
	oracle oracle.Mapping
}

// ownPlace returns servers with a Redis for this test alone, because the search for orphan keys reads all keys of the
// server.
func ownPlace(t *testing.T) services.Services {
	t.Helper()
	servers := services.Require(t)
	servers.RedisAddr = services.OwnRedis(t).Addr
	return servers
}

// newOwned fills the table, and then the empty cache: from the binary log if the nodes may read it, and otherwise by a
// reconciliation.
func newOwned(t *testing.T, o harness.Options, servers services.Services, rows int) *owned {
	t.Helper()
	w := &owned{table: newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)}
	o.Settings = map[string]string{"reconcile": "{threads_running_max: 10000, target_latency_max: 1m}"} // otherwise reconciliations would pause while the machine is busy
	w.exec(services.MarkerTable)
	w.c = harness.Start(t, o)
	w.oracle = oracle.Mapping{Table: "items", ID: "id", Columns: []oracle.Column{{Name: "id", Number: true}, {Name: "name"}, {Name: "n", Number: true}}, Prefix: servers.Prefix + "own:"}
	spec := map[string]any{
		"source": "main", "target": "cache", "table": "items", "primary_key": []string{"id"}, "mode": "write_through", "encoding": "json", "owns_prefix": true, "on_wrong_type": "replace",
		"key": w.oracle.Prefix + "{id}", "columns": []map[string]any{{"name": "id"}, {"name": "name"}, {"name": "n"}},
	}
	declare := harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + ownedMapping, Body: spec}
	if o.Binlog == "" {
		w.insert(rows)
		w.c.Must(declare, nil)
		w.backfill(rows)
	} else {
		spec["way"] = api.WayBinlog
		w.c.Must(declare, nil)
		w.awaitCurrent()
		w.insert(rows)
		w.awaitCurrent()
	}
	w.drained()
	w.agree()
	return w
}

func (w *owned) insert(rows int) {
	for from := 0; from < rows; from += insertRows {
		var values []string
		for id := from; id < min(rows, from+insertRows); id++ {
			values = append(values, fmt.Sprintf("(%d, 'row %d', %d)", id, id, id*7))
		}
		w.exec("INSERT INTO items VALUES " + strings.Join(values, ", "))
	}
}

func (w *owned) backfill(rows int) {
	filled := w.ended(w.begin(api.ReconciliationOptions{Mode: api.ReconciliationRewrite, FillMissing: true, ConfirmDelayMs: 1}))
	if filled.State != api.ReconciliationDone || filled.Filled != uint64(rows) || filled.Counts.Repaired != uint64(rows) {
		w.t.Fatalf("the backfill: %+v", filled)
	}
}

func (w *owned) awaitCurrent() {
	w.c.Await("the cache to be current", func() error { return w.c.WaitCache(ownedMapping, 10*time.Second) })
}

func (w *owned) key(id int) string { return w.oracle.Prefix + strconv.Itoa(id) }

func (w *owned) begin(o api.ReconciliationOptions) uint64 {
	w.t.Helper()
	var started api.ReconciliationStarted
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations", Body: api.StartReconciliation{Mapping: ownedMapping, ReconciliationOptions: o}}, &started)
	return started.ID
}

func (w *owned) look(id uint64) (p api.Reconciliation) {
	w.t.Helper()
	w.c.Must(harness.Request{Method: http.MethodGet, Path: fmt.Sprintf("/v1/reconciliations/%d", id)}, &p)
	return p
}

// ended waits until the reconciliation no longer runs.
func (w *owned) ended(id uint64) (p api.Reconciliation) {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "the reconciliation to end", func() error {
		if p = w.look(id); p.State == api.ReconciliationRunning {
			return fmt.Errorf("it runs: %+v", p)
		}
		return nil
	})
	return p
}

// midway waits until this number of rows has been compared and logged.
func (w *owned) midway(id, rows uint64) {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "the reconciliation to get so far", func() error {
		p := w.look(id)
		if p.State != api.ReconciliationRunning {
			w.t.Fatalf("it was over too soon: %+v", p)
		}
		if p.Counts.Rows < rows {
			return fmt.Errorf("%d rows", p.Counts.Rows)
		}
		return nil
	})
}

func (w *owned) drained() {
	w.t.Helper()
	harness.Eventually(w.t, settleMax, "the backlog to drain", func() error {
		if stats := w.stats(); stats.Pending > 0 || stats.Dead > 0 {
			return fmt.Errorf("%+v", stats)
		}
		return nil
	})
}

// agree fails the test if the oracle finds a difference in a key that is not in beside.
func (w *owned) agree(beside ...string) {
	w.t.Helper()
	report, err := oracle.Compare(w.t.Context(), w.db, w.cache, w.oracle)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, d := range report.Differences {
		if !slices.Contains(beside, d.Key) {
			w.t.Errorf("%+v", d)
		}
	}
}

// The reconciliation finds the planted differences and no others, although the leader is killed during it. Another one
// repairs them, although the leader is killed again. Keys that only look like those of the mapping stay unchanged.
//
// This test checks G9.
func TestReconcile_FindsAndRepairsWhatWasPlantedThoughTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	pair := services.Own(t)
	servers := services.Services{MySQLDSN: pair.MySQLDSN, RedisAddr: pair.RedisAddr}
	w := newOwned(t, harness.Options{MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr}, servers, ownedRows)
	beside := w.plant()
	want := api.ReconciliationCounts{Rows: ownedRows, Stale: plantedStale, Missing: plantedGone, WrongType: plantedType, FormatOnly: plantedForm,
		Equal: ownedRows - plantedStale - plantedGone - plantedType, Differences: plantedStale + plantedGone + plantedType}

	id := w.begin(api.ReconciliationOptions{Orphans: true, Rate: ownedRate, ConfirmDelayMs: confirmMs})
	w.midway(id, ownedRows/6)
	first := w.c.Leader()
	first.Kill()
	found := w.ended(id)
	if found.State != api.ReconciliationDone || found.Counts != want || found.Keys == nil || found.Keys.Orphan != plantedOrphans || found.Expected == found.Actual {
		t.Errorf("found %+v, keys %+v; planted %+v and %d orphan keys", found, found.Keys, want, plantedOrphans)
	}
	first.Start()
	w.c.AwaitReady(first)

	id = w.begin(api.ReconciliationOptions{Mode: api.ReconciliationRewrite, Orphans: true, Rate: ownedRate, ConfirmDelayMs: confirmMs})
	w.midway(id, ownedRows/6)
	second := w.c.Leader()
	second.Kill()
	held := w.ended(id)
	if held.State != api.ReconciliationAwaitingApproval || held.ApprovalFor != api.ApproveOrphans || held.Counts.Repaired != want.Differences || held.Keys.Orphan != plantedOrphans || held.Keys.Removed != 0 {
		t.Fatalf("it should ask for the removal of %d keys: %+v, keys %+v", plantedOrphans, held, held.Keys)
	}
	w.c.Must(harness.Request{Method: http.MethodPost, Path: fmt.Sprintf("/v1/reconciliations/%d/approve", id), Body: api.ApproveReconciliation{}}, nil)
	if done := w.ended(id); done.State != api.ReconciliationDone || done.Keys.Removed != plantedOrphans {
		t.Errorf("%+v, keys %+v", done, done.Keys)
	}
	second.Start()
	w.c.AwaitReady(second)
	w.drained()
	w.agree(beside...)
	after := w.ended(w.begin(api.ReconciliationOptions{Orphans: true, ConfirmDelayMs: confirmMs}))
	if after.Counts.Differences != 0 || after.Counts.Equal != ownedRows || after.Counts.FormatOnly != plantedForm || !after.Clean || after.Keys.Orphan != 0 || after.Expected != after.Actual {
		t.Errorf("the reconciliation after the repair counts %+v, keys %+v", after.Counts, after.Keys)
	}
	w.c.AwaitSameState()
}

// plant makes the cache wrong at random rows. It returns the keys that a repair must not change: those that only look
// like keys of the mapping, and those with an equal value in another format.
func (w *owned) plant() (beside []string) {
	var foreign []string
	w.t.Helper()
	order := rand.New(rand.NewPCG(3, 5)).Perm(ownedRows)
	next := func() int { id := order[0]; order = order[1:]; return id }
	for range plantedStale / 2 {
		a, b := w.key(next()), w.key(next())
		one, other := w.redisGet(a), w.redisGet(b)
		w.redisDo("MSET", a, other, b, one)
	}
	for range plantedGone {
		w.redisDo("DEL", w.key(next()))
	}
	for range plantedType {
		key := w.key(next())
		w.redisDo("DEL", key)
		w.redisDo("RPUSH", key, "x")
	}
	for range plantedForm {
		key := w.key(next())
		w.redisDo("SET", key, strings.ReplaceAll(w.redisGet(key), ":", ": "))
		beside = append(beside, key)
	}
	for i := range plantedOrphans {
		w.redisDo("SET", w.key(1_000_000+i*13), "left behind")
	}
	for _, tail := range []string{"007", "7 ", "+7", "7x", "", "7:8", "9223372036854775808", "٧"} {
		foreign = append(foreign, w.oracle.Prefix+tail)
		w.redisDo("SET", w.oracle.Prefix+tail, "somebody else's")
	}
	w.t.Cleanup(func() {
		for _, key := range foreign {
			if have := w.cache.Get(context.Background(), key).Val(); have != "somebody else's" {
				w.t.Errorf("%q holds %q now", key, have)
			}
		}
	})
	return append(beside, foreign...)
}

// announce changes a row and inserts its outbox row, in one transaction.
func (w *owned) announce(id int) error {
	tx, err := w.db.BeginTx(context.Background(), nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	if _, err := tx.Exec("UPDATE items SET n = n + 1 WHERE id = ?", id); err != nil {
		return err
	}
	if _, err := tx.Exec("INSERT INTO quiesce_outbox (mapping, pk) VALUES (?, ?)", ownedMapping, fmt.Sprintf(`["%d"]`, id)); err != nil {
		return err
	}
	return tx.Commit()
}

// If every write has an event, a reconciliation never reports a difference: neither while events are pending, nor while
// the relay is paused, nor while the events of a transaction are only prepared.
func TestReconcile_NoFalseAlarms(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := ownPlace(t)
	w := newOwned(t, harness.Options{MySQL: servers.MySQLDSN, Outbox: servers.MySQLDSN, Redis: servers.RedisAddr}, servers, 2_000)
	printed, _, _ := strings.Cut(w.c.Command(t, 0, "source", "tables"), "\n-- ")
	for statement := range strings.SplitSeq(printed, ";\n") {
		if strings.TrimSpace(statement) != "" {
			w.exec(statement)
		}
	}
	check := func(what string, wantHot bool) {
		t.Helper()
		p := w.ended(w.begin(api.ReconciliationOptions{Rate: 4_000, ConfirmDelayMs: confirmMs}))
		if p.State != api.ReconciliationDone || p.Counts.Rows != 2_000 || p.Counts.Differences != 0 || wantHot && p.Counts.InFlight == 0 {
			t.Errorf("%s: %+v", what, p)
		}
	}
	writes, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { // ends with stop
		var err error
		for err == nil && writes.Err() == nil {
			err = w.announce(rand.IntN(2_000))
		}
		stopped <- err
	}()
	for range 3 {
		check("under writes", false)
	}
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/pause", Body: map[string]any{"source": "main"}}, nil)
	check("while the relay is paused", true)
	stop()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	check("at rest, while the relay is paused", true)
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/resume", Body: map[string]any{"source": "main"}}, nil)
	w.awaitRelayed(0)
	w.drained()

	var prepared api.Prepared
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare", Body: map[string]any{"events": []map[string]any{{"mapping": ownedMapping, "pk": []int{77}}}, "ttl_ms": 600_000}}, &prepared)
	w.change(true, fmt.Sprintf("INSERT INTO %s (id) VALUES ('%s')", prepared.Fence.Table, prepared.Fence.ID), "UPDATE items SET name = 'announced' WHERE id = 77")
	check("while a transaction is announced", true)
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepared/" + prepared.ID + "/submit"}, nil)
	w.drained()
	w.agree()

	// Negative control: a change without an event is exactly one difference.
	w.exec("UPDATE items SET name = 'behind the back' WHERE id = 78")
	if p := w.ended(w.begin(api.ReconciliationOptions{ConfirmDelayMs: confirmMs})); p.Counts.Differences != 1 || p.Counts.Stale != 1 {
		t.Errorf("a change that nobody announced counts %+v", p.Counts)
	}
}
