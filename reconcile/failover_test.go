package reconcile

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// newSentinelWorld has a primary that can be replaced, and a replica that has all of its keys.
func newSentinelWorld(t *testing.T, rows int) (*world, *services.SentinelSet) {
	t.Helper()
	set := services.OwnSentinels(t)
	w := newWorld(t, 0, owns(nil))
	var err error
	if w.target, err = rediscache.Open(rediscache.Config{Name: "cache", Kind: rediscache.Sentinel, Addrs: set.Addrs, MasterName: set.Name}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.target.Close() })
	w.cache = dialCache(t, set.Primary.Addr)
	w.insert(rows)
	w.fill()
	return w, set
}

// followed waits until the replica has everything that the primary has.
func followed(t *testing.T, set *services.SentinelSet) {
	t.Helper()
	harness.Until(t, "the replica has all", func() bool {
		return set.Replica.Info("replication", "slave_repl_offset") == set.Primary.Info("replication", "master_repl_offset")
	})
}

// A primary dies in the middle of the table, with writes that its replica never received. The result for the remaining
// rows must match the new primary.
func TestTask_PrimaryIsReplacedInMidReconciliation(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const rows, chunks, lost, each = 4_000, 4, 7, 100
	w, set := newSentinelWorld(t, rows)
	missing := w.unlink(0, rows, each)
	followed(t, set)
	g := newGate(chunks + 1)
	task := w.task(w.hookTarget(&hookedTarget{before: g.pass}))
	defer w.lead(task)()
	reconciliation := w.start(fsm.ReconciliationDryRun, 0, 20)
	<-g.reached
	set.Replica.Freeze()
	if cut := set.Primary.Do("CLIENT", "KILL", "TYPE", "replica"); cut != int64(1) {
		t.Fatalf("%v replicas were cut off", cut)
	}
	for i := rows - each; i > rows-(lost+1)*each; i -= each { // acknowledged by the primary, and equal until it dies
		key := w.key(i)
		w.cache.do("SET", key, fmt.Sprintf(`{"id":%d,"name":"customer %06d","total":%d.%02d,"note":"note %06d"}`, id(i), i, i%90_000, i%100, i))
	}
	set.Primary.Kill()
	set.Replica.Thaw()
	close(g.open)
	w.waits(task, "target_unreachable")
	set.Failover()
	p := w.ended(reconciliation)
	want := fsm.ReconciliationCounts{Rows: rows, Equal: rows - uint64(len(missing)), Missing: uint64(len(missing))}
	if p.State != fsm.ReconciliationDone || p.Counts != want {
		t.Errorf("%s %q: %+v, want %+v", p.State, p.Reason, p.Counts, want)
	}
}

// A cursor of one primary is meaningless on another: the scan for orphan keys begins again, and counts each key once.
func TestKeys_PrimaryIsReplacedInMidSearch(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const rows, planted = 3_000, 50
	w, set := newSentinelWorld(t, rows)
	w.plantKeys(planted)
	followed(t, set)
	g := newGate(3) // of the reads of rows by key: the search has begun
	defer w.lead(w.task(w.hookSource(&hookedSource{onRows: g.pass})))()
	reconciliation := w.startKeys(fsm.ReconciliationDryRun, 1_000)
	<-g.reached
	set.Failover()
	close(g.open)
	p := w.ended(reconciliation)
	if p.State != fsm.ReconciliationDone || p.Counts.Equal != rows || p.Keys.Matched != rows+planted || p.Keys.Orphan != planted || p.Keys.InFlight+p.Keys.Foreign != 0 {
		t.Errorf("%s %q: %+v %+v, want %d orphan keys of %d", p.State, p.Reason, p.Counts, p.Keys, planted, rows+planted)
	}
}
