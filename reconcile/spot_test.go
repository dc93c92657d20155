package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// spotCapMin is the lowest cap of a schedule with which the differences of spot checks are repaired.
const spotCapMin = 1_000

// spotWorld is a cache that is right, and that has been compared once.
type spotWorld struct {
	*world
	redis  *services.RedisServer
	leader *Task
	resign func()
}

func newSpotWorld(t *testing.T, rows int, change func(*mapping.Spec)) *spotWorld {
	w := &spotWorld{}
	w.world, w.redis = newKeyWorld(t, rows, change)
	w.config.SpotRowsPerSecond, w.config.SpotConfirm = 2_000, 50*time.Millisecond
	w.compared(rows)
	return w
}

func (w *spotWorld) elect(change func(*Parts)) {
	if w.resign != nil {
		w.resign()
	}
	w.leader = w.task(change)
	w.resign = w.lead(w.leader)
}

func (w *spotWorld) record() (m fsm.Mapping) {
	w.log.View(func(s *fsm.State) { m, _ = s.Mapping("orders") })
	return m
}

func (w *spotWorld) await(what string, holds func(spot.Report) bool) spot.Report {
	w.t.Helper()
	var report spot.Report
	err := harness.Poll(reconciliationTimeout, what, func() bool {
		report = w.leader.SpotChecks(w.record())
		return holds(report)
	})
	if err != nil {
		w.t.Fatalf("%v; the last report was %+v", err, report)
	}
	return report
}

// look returns the report after a look that begins now.
func (w *spotWorld) look() spot.Report {
	w.t.Helper()
	now := time.Now()
	return w.await("a look", func(r spot.Report) bool {
		w.leader.AskForSpotCheck(w.record(), now)
		return r.Settled.After(now)
	})
}

func (w *spotWorld) needed() (is bool) {
	w.log.View(func(s *fsm.State) { _, is = s.NeedOf("orders") })
	return is
}

func (w *spotWorld) revision() (n uint64) {
	w.log.View(func(s *fsm.State) { n = s.Revision() })
	return n
}

func isWrong(r spot.Report) bool { return r.Wrong }

func TestSpot_FindsEachKindOfDamage(t *testing.T) {
	t.Parallel()
	const rows, row = 3_000, 2_900 // too far for the first look
	ttl := func(s *mapping.Spec) { s.TTLMillis = 3_600_000 }
	for name, c := range map[string]struct {
		change func(*mapping.Spec)
		damage func(w *spotWorld)
		class  string
	}{
		"an update":          {nil, func(w *spotWorld) { w.exec("UPDATE orders SET name = 'x' WHERE id = ?", id(row)) }, "stale"},
		"a deletion":         {nil, func(w *spotWorld) { w.exec("DELETE FROM orders WHERE id = ?", id(row)) }, "orphan"},
		"a removed key":      {nil, func(w *spotWorld) { w.cache.do("DEL", w.key(row)) }, "missing"},
		"a list":             {nil, func(w *spotWorld) { w.cache.do("DEL", w.key(row)); w.cache.do("RPUSH", w.key(row), "x") }, "wrong_type"},
		"a key without end":  {ttl, func(w *spotWorld) { w.cache.do("PERSIST", w.key(row)) }, "no_ttl"},
		"a prefix of others": {func(s *mapping.Spec) { s.OwnsPrefix = false }, func(w *spotWorld) { w.exec("DELETE FROM orders WHERE id = ?", id(row)) }, "orphan"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newSpotWorld(t, rows, c.change)
			c.damage(w)
			w.elect(nil)
			got := w.await("the difference", isWrong)
			if *got.Example != (spot.Example{Key: w.key(row), Class: c.class}) || got.Repairing || got.Hour.Different != 1 || w.log.pending() > 0 {
				t.Errorf("%+v with %+v", got, got.Example)
			}
		})
	}
}

func TestSpot_LookThatIsAskedForComparesASmallCacheWhole(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 700, nil)
	w.config.SpotRowsPerSecond = 1 // so that the sweep does not find it
	w.elect(nil)
	if got := w.look(); got.Wrong || got.Hour.Rows < 700 {
		t.Fatalf("got %+v, want at least 700 checked rows, and a cache that is not wrong", got)
	}
	w.exec("UPDATE orders SET name = 'x' WHERE id = ?", id(699))
	w.exec("DELETE FROM orders WHERE id = ?", id(350))
	if got := w.look(); !got.Wrong || got.Hour.Different != 2 {
		t.Errorf("got %+v, want a wrong cache with 2 differences", got)
	}
}

// Reads are that slow among thousands of nearly empty shards.
func TestSpot_LookThatIsAskedForEndsEarlyIfReadsAreSlow(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newSpotWorld(t, 900, nil)
	w.config.SpotRowsPerSecond = 1
	slow := &hookedSource{Source: w.source, onChunk: func(ctx context.Context, _ int) error { return pause.For(ctx, spotTimeout/8) }}
	w.elect(func(p *Parts) {
		for name := range p.Sources {
			p.Sources[name] = slow
		}
	})
	if got := w.look(); got.Hindrance != "" || got.Hour.Rows == 0 {
		t.Errorf("got %+v, want checked rows and no hindrance", got)
	}
}

func TestSpot_ChangesOnTheirWayRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 200, nil)
	w.config.SpotConfirm = 2 * time.Second
	w.elect(nil)
	before := w.revision()
	if w.look(); w.revision() != before {
		t.Error("a right cache has logged something")
	}
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			row := n * 7 % 200
			statement := [...]string{"UPDATE orders SET total = total + 1 WHERE id = %d", "DELETE FROM orders WHERE id = %d",
				"REPLACE INTO orders VALUES (%d, 'anew', 1, NULL)"}[n%3]
			if _, err := w.db.Exec(fmt.Sprintf(statement, id(row))); err != nil {
				t.Error(err)
			}
			<-time.After(3 * time.Millisecond) // as a relay would
			w.log.Do(fsm.EnqueueEvents{Events: []fsm.RowRef{w.ref(row)}})
			if n%5 == 0 {
				_ = w.deliver(ctx) // it fails only at the end
			}
		}
	})
	defer writing.Wait()
	defer stop()
	for range 150 {
		if got := w.look(); got.Wrong || got.Hour.Different > 0 {
			t.Fatalf("%+v with %+v", got, got.Example)
		}
	}
}

func TestSpot_RepairsOnlyWithAScheduleThatRepairs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode           fsm.ReconciliationMode
		stale, deleted int
		cap            uint64
		event, need    bool
	}{
		"one key":              {mode: fsm.ReconciliationRewrite, stale: 1, event: true},
		"many keys":            {mode: fsm.ReconciliationRewrite, stale: 30, need: true},
		"a key without a row":  {mode: fsm.ReconciliationRewrite, deleted: 1, need: true},
		"a low cap":            {mode: fsm.ReconciliationRewrite, stale: 30, cap: 5},
		"a schedule that asks": {mode: fsm.ReconciliationDryRun, stale: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newSpotWorld(t, 100, nil)
			w.log.Must(t, fsm.PutSchedule{Mapping: "orders", Cron: "@yearly", WallMs: uint64(time.Now().UnixMilli()),
				ReconciliationOptions: fsm.ReconciliationOptions{Mode: c.mode, Orphans: true, Cap: cmp.Or(c.cap, spotCapMin)}})
			w.exec("UPDATE orders SET name = 'x' ORDER BY id LIMIT ?", c.stale)
			w.exec("DELETE FROM orders ORDER BY id LIMIT ?", c.deleted)
			w.elect(nil)
			got := w.await("the difference", func(r spot.Report) bool { return r.Wrong && (r.Repairing || w.record().Spotted != nil) })
			if w.needed() != c.need || (w.log.pending() == 1) != c.event || got.Repairing != (c.need || c.event) || got.Example == nil {
				t.Fatalf("need %v, %d events: %+v", w.needed(), w.log.pending(), got)
			}
			if c.event {
				w.deliverAll()
				w.await("the repair", func(r spot.Report) bool { return !r.Wrong })
			}
		})
	}
}

func TestSpot_RepairIsOverWhenTheKeyIsRightAlthoughItsRowHasAnEvent(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 100, nil)
	w.log.Must(t, fsm.PutSchedule{Mapping: "orders", Cron: "@yearly", WallMs: uint64(time.Now().UnixMilli()),
		ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: spotCapMin}})
	w.exec("UPDATE orders SET name = 'x' WHERE id = ?", id(0))
	w.elect(nil)
	w.await("the repair to begin", func(r spot.Report) bool { return r.Repairing })
	if got := w.look(); !got.Repairing {
		t.Fatalf("got %+v while the key is wrong, want a repair", got)
	}

	w.exec("UPDATE orders SET name = 'customer 000000' WHERE id = ?", id(0))
	w.await("the repair to end", func(r spot.Report) bool { return !r.Wrong && !r.Repairing })
	if pending := w.log.pending(); pending != 1 {
		t.Errorf("got %d pending events, want that of the repair", pending)
	}
}

func TestSpot_DifferenceThatIsLeftSurvivesTheLeader(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 100, nil)
	w.exec("UPDATE orders SET name = 'x'")
	w.elect(nil)
	w.await("the example in the log", func(spot.Report) bool { return w.record().Spotted != nil })
	w.resign()
	if got := w.task(nil).SpotChecks(w.record()); !got.Wrong || got.Example.Class != "stale" {
		t.Fatalf("before its first look, the next leader reports %+v", got)
	}
	w.elect(nil)
	if got := w.look(); !got.Wrong {
		t.Fatalf("got %+v, want the next leader to find the cache wrong too", got)
	}
	w.compared(100) // a reconciliation that claims to have found nothing does not end it for long
	w.await("the example in the log", func(spot.Report) bool { return w.record().Spotted != nil })
	w.cache.do("FLUSHALL")
	w.fill()
	w.await("the end of the difference", func(spot.Report) bool { return !w.look().Wrong && w.record().Spotted == nil })
}

func TestSpot_NextLeaderReportsADifferenceWhileItConfirmsIt(t *testing.T) {
	t.Parallel()
	const rows = 20
	w := newSpotWorld(t, rows, nil)
	w.cache.do("SET", w.key(5), "spoiled")
	w.elect(nil)
	w.await("the example in the log", func(spot.Report) bool { return w.record().Spotted != nil })
	w.config.SpotConfirm = time.Second
	w.elect(nil)
	got := w.await("the confirmation", func(r spot.Report) bool { return !r.Wrong || r.Term.Different > 0 })
	if !got.Wrong || w.record().Spotted == nil {
		t.Errorf("the key is still wrong, but the next leader reports %+v", got)
	}
}

func TestSpot_SaysWhatItCannotSee(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 2_000, nil)
	w.redis.Do("ACL", "SETUSER", "default", "-scan")
	w.elect(nil)
	w.await("the note on SCAN", func(r spot.Report) bool { return r.Unseen == spotsMayNotScan })
	if got := w.look(); got.Hindrance != "" {
		t.Errorf("without SCAN: %+v", got)
	}
	w.config.TargetLatencyMax = time.Nanosecond
	w.elect(nil)
	w.await("the throttle", func(r spot.Report) bool { return r.Hindrance != "" })
}

// If the keys of neighbouring rows are gone, only the sweep can find that. The test counts its turns, and not time.
func TestSpot_DamageToNeighboursIsFoundInOneRound(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const rows = 100_000
	w := newSpotWorld(t, 0, nil)
	w.exec("CREATE TABLE digits (n INT)")
	w.exec("INSERT INTO digits VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9)")
	for name, c := range map[string]struct{ columns, values string }{
		"numbers with an outlier": {"id BIGINT PRIMARY KEY", "IF(n = 99999, 1 << 60, n)"},
		"texts":                   {"id VARCHAR(40) COLLATE utf8mb4_bin PRIMARY KEY", "CONCAT('user_', LPAD(n, 7, '0'))"},
		"bytes":                   {"id BINARY(16) PRIMARY KEY", "UNHEX(MD5(n))"},
		"times":                   {"id DATETIME PRIMARY KEY", "'2020-01-01' + INTERVAL n * n DIV 100 + n SECOND"},
		"two columns":             {"tenant INT, id INT, PRIMARY KEY (tenant, id)", "IF(n < 90000, 1, 2), n"},
	} {
		w.exec("DROP TABLE orders")
		w.exec("CREATE TABLE orders (" + c.columns + ")")
		w.exec("INSERT INTO orders SELECT " + c.values + " FROM (SELECT a.n + 10 * b.n + 100 * c.n + 1000 * d.n + 10000 * e.n AS n " +
			"FROM digits a, digits b, digits c, digits d, digits e) AS numbers")
		spec := mapping.Spec{Source: "shop", Target: "cache", Table: "orders", PrimaryKey: []string{"id"}, Key: "o:{id}", Mode: mapping.Invalidate}
		if name == "two columns" {
			spec.PrimaryKey, spec.Key = []string{"tenant", "id"}, "o:{tenant}:{id}"
		}
		w.put(spec)
		all := map[string]int{} // the place of each row
		for after := []string(nil); len(all) < rows; {
			chunk, err := w.source.ReadChunk(t.Context(), w.mapping, after, 5_000)
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range chunk {
				after, all[mapping.EncodeKey(row.PK)] = row.PK, len(all)
			}
		}
		p, s := table{source: w.source, mapping: w.mapping}, newSweep(rows)
		var seen [40]bool // a twentieth of the table has one of these parts in it
		turns := 0
		for ; turns < 40 && slices.Contains(seen[:], false); turns++ {
			s.turned = time.Now().Add(-time.Second)
			if err := s.divide(t.Context(), p, spotWindowsMax, time.Second); err != nil {
				t.Fatal(err)
			}
			read, _, err := s.read(t.Context(), p, spotWindowMax, spotWindowsMax)
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range read {
				seen[all[mapping.EncodeKey(row.PK)]*len(seen)/rows] = true
			}
		}
		if t.Logf("%s: %d turns, %d segments", name, turns, len(s.segments)); turns == 40 { // 40 seconds by default
			t.Errorf("%s: it has been only in the parts %v", name, seen)
		}
	}
}

func TestSpot_SmallCacheDoesNotWaitForALargeOne(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newSpotWorld(t, 30_000, nil)
	w.config.SpotRowsPerSecond = 500
	w.exec("CREATE TABLE small LIKE orders")
	spec := w.mapping.Spec()
	spec.Table, spec.Key = "small", "small:{id}"
	w.putAs("small", spec)
	id := w.log.Must(t, fsm.StartReconciliation{Mapping: "small", ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun}}).Reconciliation.ID
	w.log.Must(t, fsm.FinishReconciliation{ID: id, Keep: true})
	small := func() (report spot.Report) {
		w.log.View(func(s *fsm.State) { m, _ := s.Mapping("small"); report = w.leader.SpotChecks(m) })
		return report
	}
	w.elect(nil)
	large := w.await("the pace of both scans", func(r spot.Report) bool { return r.Hour.Rows > 3_000 })
	if got := small(); got.Within == 0 || got.Within > large.Within/2 || got.RowsWithin > got.Within {
		t.Errorf("the small cache promises %v, and %v for its rows; the large one promises %v", got.Within, got.RowsWithin, large.Within)
	}
	w.cache.do("SET", "small:1", "{}")
	w.await("the key without a row", func(spot.Report) bool { return small().Wrong })
}

func TestSpot_KeysOfAnotherProgramDoNotStopRepairs(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 100, func(s *mapping.Spec) { s.OwnsPrefix = false })
	w.log.Must(t, fsm.PutSchedule{Mapping: "orders", Cron: "@yearly", WallMs: uint64(time.Now().UnixMilli()),
		ReconciliationOptions: fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: spotCapMin}})
	w.plantKeys(3 * spotWrongMax)
	w.elect(nil)
	w.look()
	w.cache.do("SET", w.key(5), "spoiled")
	if got := w.look(); got.Example.Key != w.key(5) || w.log.pending() != 1 || w.needed() {
		t.Errorf("%d events: %+v with %+v", w.log.pending(), got, got.Example)
	}
}

func TestSweep_ReturnsToOldRowsOfATableThatGrowsFasterThanItIsRead(t *testing.T) {
	t.Parallel()
	w := newSpotWorld(t, 100, nil)
	p, s, firsts := table{source: w.source, mapping: w.mapping}, newSweep(100), 0
	for range 15 {
		w.exec("INSERT INTO orders SELECT id + (SELECT MAX(id) FROM orders), name, total, note FROM orders ORDER BY id LIMIT 200")
		rows, _, err := s.read(t.Context(), p, spotWindowMax, 1)
		if err != nil {
			t.Fatal(err)
		}
		if rows[0].PK[0] == "1" {
			firsts++
		}
	}
	if firsts < 2 {
		t.Error("the first row was read only once")
	}
}
