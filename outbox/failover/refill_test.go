package failover

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

const (
	backfillAndScan = "fill=true orphans=true"
	fullRepair      = "fill=false orphans=true"
)

func (w *marked) addUsers() {
	const spec = `{"mode":"write_through","key":"user:{id}","primary_key":["id"]}`
	w.Must(w.t, fsm.PutMapping{Name: "users", Source: "main", Target: "cache", Spec: []byte(spec)})
	w.look()
}

// wantRepair checks the options of the reconciliation that the leader starts for the cache users.
func (w *marked) wantRepair(want string) {
	w.t.Helper()
	repairsOf(w.watch.task).Look(w.t.Context())
	var p fsm.Reconciliation
	w.View(func(s *fsm.State) { p, _ = s.Unfinished("users") })
	if got := fmt.Sprintf("fill=%v orphans=%v", p.Fill, p.Orphans); got != want || p.ConfirmMs == 0 {
		w.t.Errorf("got %s and a confirmation after %d ms, want %s and a confirmation of the keys that exist", got, p.ConfirmMs, want)
	}
}

func TestMarker_FlushGetsABackfillThatStillSearchesForOrphans(t *testing.T) {
	t.Parallel()
	type step func(w *marked, server *services.RedisServer)
	do := func(command ...any) step {
		return func(w *marked, server *services.RedisServer) { w.do(server.Addr, command...) }
	}
	log := func(command fsm.Command) step {
		return func(w *marked, _ *services.RedisServer) { w.Must(w.t, command) }
	}
	look := func(w *marked, _ *services.RedisServer) { w.look() }
	newLeader := func(w *marked, _ *services.RedisServer) { w.watch = newTargetWatch(w.watch.task, "cache") }
	restart := func(_ *marked, server *services.RedisServer) {
		server.Kill()
		server.Start()
	}
	flush := do("FLUSHALL")

	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"a flush":                          {[]step{do("SET", "user:1", "x"), flush}, backfillAndScan},
		"a flush while nobody leads":       {[]step{flush, newLeader}, backfillAndScan},
		"older data without a marker":      {[]step{flush, do("SET", "user:7", "old")}, backfillAndScan},
		"an older dump":                    {[]step{flush, do("SET", "user:7", "old"), do("SAVE"), restart}, fullRepair},
		"older data right after a flush":   {[]step{flush, look, flush, do("SET", "user:7", "old")}, backfillAndScan},
		"another need before the flush":    {[]step{log(observe.RepairNeeded("users", "a gap")), flush}, backfillAndScan},
		"another need after the flush":     {[]step{flush, look, log(observe.RepairNeeded("users", "a gap"))}, backfillAndScan},
		"a gap that only a search can end": {[]step{log(observe.GapWithDeletions("users", "a gap")), flush}, backfillAndScan},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			w := newMarked(t, rediscache.Config{Addr: server.Addr})
			w.addUsers()
			for _, step := range c.steps {
				step(w, server)
			}
			w.look()
			w.wantRepair(c.want)
		})
	}
}

// An empty Redis has no stale key, so it only needs a backfill of its write-through caches. After the flush of one primary, that is enough
// only if the others have lost nothing. Otherwise the adopted cache pages needs a repair too.
func TestMarker_ClusterWithOneFlushedPrimaryIsNotEmpty(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, c := range map[string]struct {
		goesBack      bool
		needs, repair string
	}{
		"the others keep their data":      {needs: "orders users", repair: backfillAndScan},
		"another goes back to older data": {goesBack: true, needs: "orders pages users", repair: fullRepair},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := services.OwnCluster(t)
			w := newMarked(t, rediscache.Config{Kind: rediscache.Cluster, Addrs: cluster.Addrs})
			w.addUsers()
			flushed, other := w.watch.markers[0], w.watch.markers[1]

			// An event makes the next look write newer markers.
			older := w.do(other.Addr, "DUMP", other.Key)
			w.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{{Mapping: "orders", PK: `["1"]`}}})
			w.look()
			w.wantNeeds("")

			w.do(flushed.Addr, "FLUSHALL")
			if c.goesBack {
				w.do(other.Addr, "RESTORE", other.Key, 0, older, "REPLACE")
			}
			w.look()
			w.wantNeeds(c.needs)
			w.wantRepair(c.repair)
		})
	}
}
