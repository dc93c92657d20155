package cluster_test

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	rowsMax      = 300
	changesSmall = 300
)

func TestSync_CacheEqualsTheTableThoughTheLeaderIsKilled(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	w := newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)
	w.declare(harness.Start(t, harness.Options{MySQL: servers.MySQLDSN, Redis: servers.RedisAddr}))
	writers := w.startWriters()
	writers.await(changesSmall)
	leader := w.c.Leader()
	leader.Kill()
	writers.await(changesSmall)
	leader.Start()
	w.c.AwaitReady(leader)
	writers.await(changesSmall)
	w.settle(writers.end())
	w.c.AwaitWhole()
	w.c.AwaitSameState()
}

// While MySQL or Redis is down, the cluster accepts events and keeps them, even if its leader is lost. They are
// delivered when the server is back.
func TestSync_NothingIsLostWhileAServerIsDown(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	for _, server := range []struct {
		name        string
		stop, start func()
	}{
		{"redis", pair.StopRedis, pair.StartRedis},
		{"mysql", pair.KillMySQL, pair.StartMySQL},
	} {
		t.Run(server.name, func(t *testing.T) {
			w := newTable(t, pair.MySQLDSN, pair.RedisAddr, server.name+":")
			w.declare(harness.Start(t, harness.Options{MySQL: pair.MySQLDSN, Redis: pair.RedisAddr}))
			for id := range rowsMax {
				w.put(int64(id), "before")
			}
			w.enqueueAll()
			w.settle(nil)
			for id := range rowsMax {
				w.put(int64(id), "after")
			}
			server.stop()
			w.enqueueAll()
			leader := w.c.Leader()
			leader.Kill()
			if stats := w.stats(); stats.Pending != 2*rowsMax || stats.Dead != 0 {
				t.Errorf("%d events of %d are pending, %d are dead", stats.Pending, 2*rowsMax, stats.Dead)
			}
			leader.Start()
			w.c.AwaitReady(leader)
			server.start()
			w.reconnect()
			w.settle(nil)
		})
	}
}

func TestSync_ReconciliationFindsWhatWasPlantedAndRepairsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	servers := services.Require(t)
	w := newTable(t, servers.MySQLDSN, servers.RedisAddr, servers.Prefix)
	w.declare(harness.Start(t, harness.Options{Nodes: 1, MySQL: servers.MySQLDSN, Redis: servers.RedisAddr}))
	for id := range rowsMax {
		w.put(int64(id), "v"+strconv.Itoa(id))
	}
	w.enqueueAll()
	w.settle(nil)
	if clean := w.reconciliation(api.ReconciliationDryRun); clean.Counts.Differences != 0 || clean.Counts.Equal != rowsMax {
		t.Errorf("a reconciliation over what agrees counts %+v", clean.Counts)
	}

	w.redisDo("DEL", w.key(3))
	w.redisDo("SET", w.key(77), `{"id":77,"name":"long ago","n":0}`)
	one, other := w.redisGet(w.key(100)), w.redisGet(w.key(101))
	w.redisDo("SET", w.key(100), other)
	w.redisDo("SET", w.key(101), one)

	found := w.reconciliation(api.ReconciliationDryRun)
	if found.Counts.Missing != 1 || found.Counts.Stale != 3 || found.Counts.Differences != 4 || found.Counts.Repaired != 0 {
		t.Errorf("a dry run over one missing, one stale and two swapped values counts %+v", found.Counts)
	}
	if found.Expected.Digest == found.Actual.Digest {
		t.Error("the digests of table and cache agree though the values do not")
	}
	if w.redisGet(w.key(100)) != other {
		t.Error("a dry run has changed the cache")
	}
	w.checkDifferences(found.ID, 3, 77, 100, 101)

	if repaired := w.reconciliation(api.ReconciliationRewrite); repaired.Counts.Repaired != 4 {
		t.Errorf("a rewrite counts %+v", repaired.Counts)
	}
	w.settle(nil)
	after := w.reconciliation(api.ReconciliationDryRun)
	if after.Counts.Differences != 0 || after.Counts.Equal != rowsMax || after.Expected != after.Actual {
		t.Errorf("the reconciliation after the repair counts %+v, table %+v, cache %+v", after.Counts, after.Expected, after.Actual)
	}
}

// reconciliation runs a reconciliation of the JSON mapping to its end.
func (w *table) reconciliation(mode string) api.Reconciliation {
	w.t.Helper()
	var started api.ReconciliationStarted
	w.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/reconciliations", Body: api.StartReconciliation{Mapping: mappingJSON, ReconciliationOptions: api.ReconciliationOptions{Mode: mode, ConfirmDelayMs: confirmMs}}}, &started)
	var reconciliation api.Reconciliation
	w.c.Await("the reconciliation to end", func() error {
		w.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/reconciliations/" + strconv.FormatUint(started.ID, 10)}, &reconciliation)
		switch reconciliation.State {
		case "done":
			return nil
		case "running":
			return fmt.Errorf("it runs: %+v", reconciliation)
		}
		w.t.Fatalf("the reconciliation ended as %+v", reconciliation)
		return nil
	})
	return reconciliation
}

func (w *table) checkDifferences(reconciliation uint64, ids ...int64) {
	w.t.Helper()
	var found api.Differences
	w.c.Must(harness.Request{Method: http.MethodGet, Path: fmt.Sprintf("/v1/reconciliations/%d/differences", reconciliation)}, &found)
	wanted := map[string]bool{}
	for _, id := range ids {
		wanted[w.key(id)] = true
	}
	for _, d := range found.Differences {
		if !wanted[d.Key] {
			w.t.Errorf("reported %+v, which was not planted", d)
		}
		delete(wanted, d.Key)
	}
	if len(wanted) != 0 {
		w.t.Errorf("not reported: %v", wanted)
	}
}
