package failover

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/observe"
)

// marked is a watch of a real Redis that looks only when the test says so.
type marked struct {
	*memory
	t     *testing.T
	watch *targetWatch
}

func newMarked(t *testing.T, config rediscache.Config) *marked {
	config.Name = "cache"
	target, err := rediscache.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = target.Close() })
	w := &marked{memory: newMemory(t), t: t}
	task := w.newTask(t, Default(), nil, map[string]Target{"cache": target})
	w.watch = newTargetWatch(task, "cache")
	w.look()
	return w
}

func (w *marked) look() observe.Server {
	w.t.Helper()
	for began := time.Now(); time.Since(began) < patience; <-time.After(10 * time.Millisecond) {
		w.watch.look(w.t.Context())
		if seen := w.watch.task.Seen(fsm.ServerTarget, "cache"); !seen.At.Before(began) {
			return seen
		}
	}
	w.t.Fatal("the target is never seen")
	return observe.Server{}
}

func (w *marked) do(addr string, command ...any) any {
	w.t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: patience})
	defer c.Close()
	answer, err := c.Do(w.t.Context(), command...).Result()
	if err != nil {
		w.t.Fatalf("%v failed: %v", command, err)
	}
	return answer
}

func (w *marked) wantNeeds(want string) {
	w.t.Helper()
	var got []string
	w.View(func(s *fsm.State) { s.Needs(func(n fsm.Need) bool { got = append(got, n.Mapping); return true }) })
	if strings.Join(got, " ") != want {
		w.t.Errorf("%v need reconciliation, want %q", got, want)
	}
}

func (w *marked) revision() (n uint64) {
	w.View(func(s *fsm.State) { n = s.Revision() })
	return n
}

func TestMarker_FlushIsALossOnlyWhereKeysAreRequired(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	w.do(server.Addr, "FLUSHALL")
	w.look()
	w.wantNeeds("orders")
	before := w.revision()
	if w.look(); w.revision() != before {
		t.Error("an idle cluster logs something")
	}
	w.Must(t, fsm.DeleteMapping{Name: "orders"})
	w.Must(t, fsm.DeleteMapping{Name: "pages"})
	if w.watch.look(t.Context()); w.do(server.Addr, "DBSIZE") != int64(0) {
		t.Error("the marker outlives the last mapping")
	}
}

func TestMarker_NewLeaderJudgesAServerThatWasReplacedWhileNobodyLed(t *testing.T) {
	t.Parallel()
	for want, writes := range map[string]bool{"": false, "orders pages": true} {
		server := services.OwnRedis(t)
		w := newMarked(t, rediscache.Config{Addr: server.Addr})
		w.do(server.Addr, "SAVE")
		if writes {
			w.Must(t, fsm.EnqueueEvents{Events: []fsm.RowRef{{Mapping: "orders", PK: `["1"]`}}})
			w.look()
		}
		server.Kill()
		server.Start()
		w.newTerm()
		w.look()
		w.wantNeeds(want)
	}
}

func TestMarker_WritesWithoutEventsCountAsWrites(t *testing.T) {
	t.Parallel()
	for name, progress := range map[string]fsm.Command{
		"binary log": fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", To: "a position"}},
		"fill":       fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Fill: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			w := newMarked(t, rediscache.Config{Addr: server.Addr})
			w.do(server.Addr, "SAVE")
			w.Must(t, progress)
			server.Kill()
			server.Start()
			w.watch = newTargetWatch(w.watch.task, "cache")
			w.look()
			w.wantNeeds("orders pages")
		})
	}
}

func TestMarker_AccountOfAnEarlierReleaseIsToldItsGrant(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t, "--user", "old", "on", ">pw", "~order:*", "+@all")
	w := newMarked(t, rediscache.Config{Addr: server.Addr, Username: "old", Password: "pw"})
	w.wantNeeds("")
	w.do(server.Addr, "SAVE")
	server.Kill()
	server.Start()
	seen := w.look()
	w.wantNeeds("orders pages")
	command, namesServer := strings.CutPrefix(seen.Next, "redis-cli -h "+strings.Replace(server.Addr, ":", " -p ", 1)+" ")
	if !namesServer {
		t.Fatalf("the advice %q is not for the server at %s", seen.Next, server.Addr)
	}
	var grant []any
	for _, word := range strings.Fields(command) {
		grant = append(grant, strings.Trim(word, "'"))
	}
	if w.do(server.Addr, grant...); seen.Unmarked == "" || w.look().Unmarked != "" {
		t.Errorf("%+v, and after the grant %+v", seen, w.look())
	}
}

func TestMarker_EachPrimaryOfAClusterHasOne(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	cluster := services.OwnCluster(t)
	w := newMarked(t, rediscache.Config{Kind: rediscache.Cluster, Addrs: cluster.Addrs})
	for _, primary := range w.watch.previous.Servers {
		if keys := w.do(primary.Addr, "DBSIZE"); keys != int64(1) {
			t.Errorf("%s has %v keys", primary.Addr, keys)
		}
	}
	w.do(w.watch.previous.Servers[1].Addr, "FLUSHALL")
	w.look()
	w.wantNeeds("orders")
}

func TestNeed_RepairGoesOnWhileRedisIsShortOfMemory(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	d := repairsOf(w.watch.task)
	d.Policy.Retry = time.Nanosecond
	running := func(maxmemory string) (p fsm.Reconciliation, is bool) {
		w.do(server.Addr, "CONFIG", "SET", "maxmemory", maxmemory)
		w.look()
		d.Look(t.Context())
		d.Look(t.Context())
		w.View(func(s *fsm.State) { p, is = s.Unfinished("orders") })
		return p, is
	}
	w.do(server.Addr, "FLUSHALL")
	p, _ := running("20mb")
	if p.RateMax == 0 || p.RateMax > 2_000 {
		t.Fatalf("got %+v, want a RateMax from 1 to 2,000", p)
	}
	w.Must(t, fsm.CheckpointReconciliation{ID: p.ID, Cursor: `["1"]`, Counts: fsm.ReconciliationCounts{Rows: 1, Missing: 1}})
	if same, _ := running("100kb"); same.ID != p.ID {
		t.Errorf("it has ended: %q", d.postponed["orders"])
	}
}

func TestNeed_FlushEachMinuteCausesFewScans(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(t)
		d, scans := repairsOf(m.newTask(t, Default(), nil, nil)), 0
		for range 180 {
			m.Must(t, fsm.ObserveTable{Mapping: "orders", Need: "flushed"})
			d.Look(t.Context())
			if need, _ := m.need("orders"); need.Reconciliation != 0 {
				m.Must(t, fsm.FinishReconciliation{ID: need.Reconciliation, Keep: true})
				scans++
			} else if !strings.Contains(d.postponed["orders"], "begins in") {
				t.Fatal("it waits without a word")
			}
			<-time.After(time.Minute)
		}
		if scans < 6 || scans > 30 {
			t.Errorf("%d scans in three hours", scans)
		}
	})
}
