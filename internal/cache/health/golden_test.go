package health

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var (
	golden = flag.String("golden", "testdata/decisions.txt", "the table of the decisions")
	update = flag.Bool("update", false, "rewrite that table after a change of behaviour that is meant")
)

// Each story tells what happens to the cache orders. The golden file has the repairs that the leader proposes, and the status.
func TestDecisions_AreThoseOfTheGoldenTable(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	for _, s := range stories {
		synctest.Test(t, func(t *testing.T) { got.WriteString(tell(t, s.name, s.happens)) })
	}
	if *update {
		if err := os.WriteFile(*golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := strings.Split(read(t, *golden), "\n\n")
	told := strings.Split(got.String(), "\n\n")
	if len(told) != len(want) {
		t.Fatalf("there are %d stories, and %d in %s; run the test with -update", len(told), len(want), *golden)
	}
	for i := range told {
		if told[i] != want[i] {
			t.Errorf("got:\n%s\nwant:\n%s", told[i], want[i])
		}
	}
}

func TestStatus_CallsOnlyADeliveredRepairARepair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &story{running: &running{world: newWorld(t)}}
		id := s.start(rewrite)
		s.do(fsm.CheckpointReconciliation{ID: id, Cursor: `["9"]`, Counts: fsm.ReconciliationCounts{Rows: 1, Stale: 1, Repaired: 1},
			Repairs: []fsm.RowRef{{Mapping: "orders", PK: "1"}}})
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})

		for _, isDelivered := range []bool{false, true} {
			if isDelivered {
				s.deliver()
			}
			s.pass(time.Second)
			if got := s.task.Status("orders")[0].Compared; got.Different != 1 || got.Repaired != isDelivered {
				t.Errorf("got %+v, want one difference that is repaired: %t", got, isDelivered)
			}
		}
	})
}

func TestDecisions_HaveAStoryForEveryReason(t *testing.T) {
	t.Parallel()
	_, codes, _ := strings.Cut(read(t, "../../../client/api/cache.go"), "// Reasons why")
	codes, _, _ = strings.Cut(codes, "\n)")
	reasons := regexp.MustCompile(`= "(\w+)"`).FindAllStringSubmatch(codes, -1)
	if len(reasons) == 0 {
		t.Fatal("found no reason in package api")
	}
	table := read(t, *golden)
	for _, reason := range reasons {
		if !strings.Contains(table, "("+reason[1]+")") {
			t.Errorf("no story ends with the reason %s", reason[1])
		}
	}
}

// beginRemoval returns the id of the removal's cleanup.
func (s *story) beginRemoval() uint64 {
	keys := fsm.NewCleanup{Mapping: "orders", Target: "cache", Patterns: []string{"orders:*"}}
	return s.do(fsm.BeginRemoval{Name: "orders", Keys: keys}).Cleanup.ID
}

func read(t *testing.T, file string) string {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// story is a world that writes down what its leader does.
type story struct {
	*running
	began bool
	shown bool

	mu   sync.Mutex
	text strings.Builder
}

func tell(t *testing.T, name string, happens func(*story)) string {
	s := &story{running: &running{world: newWorld(t)}}
	s.spots.Looked = time.Now()
	s.say("# %s", name)
	s.Intercept(func(ops []fsm.Op, apply solo.Apply) ([]fsm.Result, error) {
		if repair := describe(ops[0].Command); repair != "" {
			s.say("proposes: %s", repair)
		}
		results := apply(ops...)
		if _, repeats := ops[0].Command.(fsm.RepeatEvents); repeats {
			s.deliver()
		}
		return results, nil
	})
	happens(s)
	if !s.shown {
		s.showAfter(8 * time.Second)
	}
	s.showBarrier()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String() + "\n"
}

func describe(command fsm.Command) string {
	switch c := command.(type) {
	case fsm.StartReconciliation:
		return fmt.Sprintf("start for %s: mode %s, orphans %t, fill %t, cap %d or %d %%, rate %d, confirm %d ms, need %t, early %t",
			c.Mapping, c.Mode, c.Orphans, c.Fill, c.Cap, c.CapPercent, c.RateMax, c.ConfirmMs, c.Need, c.Early)
	case fsm.CancelReconciliation:
		return fmt.Sprint("cancel ", c.ID)
	case fsm.ApproveReconciliation:
		return fmt.Sprintf("approve %d up to %d", c.ID, c.Limit)
	case fsm.FinishReconciliation:
		return fmt.Sprintf("end %d: %s", c.ID, c.Reason)
	}
	return ""
}

func (s *story) say(format string, arguments ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(&s.text, format+"\n", arguments...)
}

// pass lets the leader work. The story stays a little behind the tasks' ticks, so that the order of events is certain.
func (s *story) pass(d time.Duration) {
	if !s.began {
		s.began = true
		s.lead()
		d += 10 * time.Millisecond
	}
	<-time.After(d)
	synctest.Wait()
}

func (s *story) showAfter(d time.Duration) {
	s.pass(d)
	s.shown = true
	c := s.task.Status("orders")[0]
	s.say("status: %s (%s), current %t, settled %t", c.State, c.Reason, c.CurrentAgeMs != nil, c.SettledAgeMs != nil)
	for _, line := range [][2]string{{"why", c.Why}, {"next", c.Next}, {"held by", c.HeldBy}, {"unseen", c.Unseen}, {"note", c.Note}} {
		if line[1] != "" {
			s.say("  %s: %s", line[0], line[1])
		}
	}
}

// showBarrier also requires that the barrier and CURRENT AS OF agree.
func (s *story) showBarrier() {
	status := s.task.Status("orders")[0]
	ctx, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond)
	defer cancel()
	result, _ := s.task.Barrier(ctx, []string{"orders"})
	s.say("barrier: %t", result.Current)
	isFresh := status.CurrentAgeMs != nil && *status.CurrentAgeMs < uint64(inStepWithin.Milliseconds())
	if result.Current != isFresh {
		s.t.Errorf("the barrier answers %+v, and the status is %+v", result, status)
	}
}

func (s *story) do(command fsm.Command) fsm.Result { return s.Must(s.t, command) }

func (s *story) need(cause fsm.Cause) { s.do(fsm.ObserveTable{Mapping: "orders", Need: cause}) }

func (s *story) cascade() {
	s.do(fsm.ObserveTable{Mapping: "orders", Need: "a cascade", Overflow: true})
}

func (s *story) fill(spec string, options fsm.FillOptions) {
	s.do(fsm.PutCache{Fill: true, Options: options, Mapping: fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: []byte(spec)}})
}

func (s *story) adoptWithOldKeys() {
	spec := []byte(`{"mode":"invalidate","key":"o:{id}"}`)
	s.do(fsm.PutCache{Adopt: true, HasOldKeys: true, Mapping: fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: spec}})
}

// repairing lets the leader start a reconciliation, and returns its id.
func (s *story) repairing() (id uint64) {
	s.pass(2 * time.Second)
	s.View(func(state *fsm.State) {
		p, _ := state.Unfinished("orders")
		id = p.ID
	})
	return id
}

func (s *story) found(id uint64, counts fsm.ReconciliationCounts) {
	s.do(fsm.CheckpointReconciliation{ID: id, Cursor: `["9"]`, Counts: counts, Estimate: 100})
}

func (s *story) foundOrphans(id uint64) {
	s.do(fsm.CheckpointKeys{ID: id, Counts: fsm.KeyCounts{Orphan: 3}})
}

func (s *story) askForApproval(id uint64) {
	s.foundOrphans(id)
	s.do(fsm.AskForApproval{ID: id, ApprovalFor: fsm.ApproveOrphans, Reason: "3 keys without a row"})
}

func (s *story) changeTable(changed string) {
	var record fsm.Mapping
	s.View(func(state *fsm.State) { record, _ = state.Mapping("orders") })
	s.do(fsm.ObserveTable{Mapping: "orders", Index: record.Index, Changed: fsm.Cause(changed), Need: fsm.Cause(changed)})
}

func (s *story) startScheduled() uint64 {
	now := uint64(time.Now().UnixMilli())
	s.do(fsm.PutSchedule{Mapping: "orders", Cron: "@daily", WallMs: now, ReconciliationOptions: rewrite})
	return s.do(fsm.StartReconciliation{Mapping: "orders", Slot: now + 1}).Reconciliation.ID
}

// changeForReaders delivers a change that has to be delivered again later.
func (s *story) changeForReaders() {
	s.change("1")
	s.deliver()
}

func (s *story) deliver() {
	settled := fsm.Settlement{Row: fsm.RowRef{Mapping: "orders", PK: "1"}, Revision: s.revision}
	s.View(func(state *fsm.State) {
		event, _ := state.Event(settled.Row)
		settled.Token = event.Token
	})
	s.Do(fsm.SettleEvents{Events: []fsm.Settlement{settled}, Repeat: true})
}

func (s *story) crowd() {
	long := strings.Repeat("x", fsm.PKBytesMax-8)
	s.do(fsm.PutMapping{Name: "other"})
	for n, crowded := 0, false; !crowded; {
		rows := make([]fsm.RowRef, fsm.EventsBatchMax)
		for i := range rows {
			n++
			rows[i] = fsm.RowRef{Mapping: "orders", PK: fmt.Sprint(n, long)}
		}
		s.do(fsm.EnqueueEvents{Events: rows})
		s.View(func(state *fsm.State) { crowded = state.Crowded("orders") })
	}
}

func (s *story) limitMemory(usedMiB int64) {
	s.maxMemory.Store(100 << 20)
	s.usedMemory.Store(usedMiB << 20)
	s.pass(2 * time.Second)
}

// leaveKeysOut lets a repair of a flushed Redis run out of memory, and end.
func (s *story) leaveKeysOut() {
	s.limitMemory(10)
	s.need("flushed")
	id := s.repairing()
	s.limitMemory(95)
	s.do(doubt.KeysLeftOut(s.Log, "orders"))
	s.do(fsm.FinishReconciliation{ID: id, Keep: true})
}

func (s *story) meet(rival observe.Claim) {
	rival.Rival = "cache orders (table staging.orders) of cluster 7f"
	s.shared = func(f *Facts) { f.Claim = rival }
}

// shards makes the cache one of orders_0 to orders_2 and of some newcomers. Some of these tables do not fit.
func (s *story) shards(unfit []string, newcomers ...string) {
	spec := []byte(`{"mode":"write_through","sharded":true,"table":"orders_*","skip_tables":["orders_x"]}`)
	put := s.do(fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Table: "orders_*", Spec: spec, Sources: []string{"main"}})
	observed := fsm.ObserveShards{Mapping: "orders", Revision: put.Mapping.Revision}
	for _, table := range append([]string{"orders_0", "orders_1", "orders_2"}, newcomers...) {
		x := fsm.Shard{Source: "main", Table: table, Shape: fmt.Sprint(slices.Contains(unfit, table)), New: slices.Contains(newcomers, table)}
		observed.Changes = append(observed.Changes, fsm.ShardChange{Shard: x})
	}
	s.do(observed)
	s.do(fsm.ObserveTable{Mapping: "orders", Misfits: &[]fsm.Misfit{{Shape: "true", Why: "column price is gone; change the table back"}}})
}

const (
	owning  = `{"mode":"write_through","owns_prefix":true}`
	objects = `{"mode":"write_through","owns_prefix":true,"encoding":"json","key":"orders:{id}","primary_key":["id"]}`
	adopted = `{"mode":"invalidate"}`
)

var (
	rewrite = fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true, Cap: 10}
	stale   = fsm.ReconciliationCounts{Rows: 9, Equal: 7, Stale: 2}
	longAgo = time.Unix(1, 0)
)

var stories = []struct {
	name    string
	happens func(*story)
}{
	{"nothing happens", func(*story) {}},

	// Changes on their way.
	{"the target does not answer", func(s *story) { s.target.At = longAgo }},
	{"the target refuses the account", func(s *story) { s.target.At, s.target.Refusal = longAgo, "Redis needs a password" }},
	{"the target moves a slot", func(s *story) { s.target.At, s.target.Silent = longAgo, "slot 5 is moving" }},
	{"the source does not answer", func(s *story) { s.source.At = longAgo }},
	{"the source refuses the account", func(s *story) { s.source.At, s.source.Refusal = longAgo, "MySQL refuses the password" }},
	{"the source has been silent for longer than the target", func(s *story) { s.source.At, s.target.At = longAgo, time.Now().Add(-time.Second) }},
	{"the source has stopped replicating", func(s *story) { s.source.At, s.source.Silent = longAgo, "replication has stopped" }},
	{"the changes have just been read after a long time", func(s *story) {
		s.unread = true
		s.pass(8 * time.Second)
		s.observe(func() { s.unread = false })
		s.showAfter(0)
		s.showAfter(time.Second)
	}},
	{"the changes are not read", func(s *story) { s.unread = true }},
	{"the source is paused", func(s *story) { s.unread = true; s.do(fsm.PauseOutbox{Scope: fsm.PauseSource, Name: "main"}) }},
	{"the cache is being removed", func(s *story) { s.need("flushed"); s.beginRemoval() }},
	{"its removal has failed", func(s *story) {
		id := s.beginRemoval()
		s.do(fsm.CheckpointCleanup{ID: id, Failed: "denied"})
		s.do(fsm.EndRemoval{Name: "orders", Cleanup: id, Refill: true})
	}},
	{"everything is paused", func(s *story) { s.change("1"); s.do(fsm.PauseOutbox{Scope: fsm.PauseAll}) }},
	{"a transaction has prepared an event", func(s *story) {
		s.do(fsm.PrepareEvents{Source: "main", Events: []fsm.RowRef{{Mapping: "orders", PK: "1"}}, TTLMs: 60_000})
	}},
	{"an event waits", func(s *story) { s.change("1") }},
	{"an event waits for a lock", func(s *story) { s.change("1"); s.blocked = "source_locked" }},
	{"an event is a dead letter", func(s *story) { s.bury() }},
	{"a value is too large", func(s *story) {
		s.change("1")
		event := fsm.Settlement{Row: fsm.RowRef{Mapping: "orders", PK: "1"}, Revision: s.revision, Token: fsm.TokenMax}
		s.do(fsm.BuryEvents{Events: []fsm.Failure{{Event: event, Class: classTooLarge}}})
	}},
	{"a changed row cannot have a key", func(s *story) {
		s.pass(time.Second)
		s.task.Unkeyed.Note("orders", mapping.UnkeyedRow{Why: "its title has a colon"})
	}},
	{"a change was refused", func(s *story) { s.do(fsm.ObserveTable{Mapping: "orders", Miss: "a change was refused"}) }},

	// The table and the way.
	{"the table has changed", func(s *story) { s.changeTable("column note is gone") }},
	{"the table of an outbox has changed", func(s *story) { s.way.Name = api.WayOutbox; s.changeTable("column note is gone") }},
	{"a trigger is missing", func(s *story) { s.way.Fault, s.way.Next = "a trigger is missing", "quiesce cache add orders" }},
	{"only applications report changes", func(s *story) { s.way.Name = api.WayDirect }},
	{"the table is not checked yet", func(s *story) { s.way.Checked = time.Time{} }},
	{"the triggers cannot be seen", func(s *story) { s.way.Doubt, s.way.Next = "the triggers cannot be seen", "GRANT TRIGGER" }},
	{"the lag of the source cannot be seen", func(s *story) { s.source.Unverified, s.source.Next = "the lag cannot be seen", "GRANT SLAVE MONITOR" }},
	{"the target has no marker", func(s *story) { s.target.Unmarked, s.target.Next = "it has no marker", "redis-cli ACL" }},

	// Comparisons.
	{"the mapping is new", func(s *story) { s.put(owning) }},
	{"an adopted cache has values that were never compared", func(s *story) { s.put(`{"mode":"invalidate","key":"o:{id}","compare":["o:{id}"]}`) }},
	{"a dry run has found wrong keys", func(s *story) { s.compare(fsm.ReconciliationDryRun, 2) }},
	{"a dry run of a range has found wrong keys", func(s *story) {
		id := s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun, From: `["5"]`})
		s.found(id, stale)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
	}},
	{"a repair is finding wrong keys", func(s *story) { s.found(s.start(rewrite), stale) }},
	{"a dry run is finding wrong keys", func(s *story) { s.found(s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun}), stale) }},
	{"keys without a row may be another program's", func(s *story) {
		id := s.start(rewrite)
		s.foundOrphans(id)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
	}},
	{"rows could not be compared", func(s *story) {
		id := s.start(rewrite)
		s.found(id, fsm.ReconciliationCounts{Rows: 9, Equal: 8, NotComparable: 1})
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
	}},
	{"a comparison has failed", func(s *story) {
		s.do(fsm.FinishReconciliation{ID: s.start(rewrite), Reason: "not_comparable: a key is too long"})
	}},
	{"a repair could not look for keys without a row", func(s *story) {
		s.need("the table was truncated")
		s.do(fsm.FinishReconciliation{ID: s.repairing(), Keep: true, Blind: true})
	}},

	// Spot checks.
	{"a spot check has found a wrong key", func(s *story) { s.spots.Wrong = true }},
	{"a spot check has found a key without a row", func(s *story) { s.spots.Wrong, s.spots.Example = true, &spot.Example{Class: "orphan"} }},
	{"the key of a spot check is being repaired", func(s *story) { s.spots.Wrong, s.spots.Repairing = true, true }},
	{"that repair is held up", func(s *story) { s.spots.Wrong, s.spots.Repairing = true, true; s.change("1") }},
	{"a spot check has found a row without a key", func(s *story) { s.spots.NotComparable = "its key has a colon" }},
	{"spot checks are hindered", func(s *story) {
		s.spots.Hindrance = "the servers are busy"
		s.showAfter(30 * time.Second)
		s.showAfter(time.Minute)
	}},
	{"the leader has made no spot check", func(s *story) { s.spots.Looked = time.Time{}; s.showAfter(90 * time.Second) }},
	{"spot checks are off", func(s *story) {
		s.spots = spot.Report{Off: "spot checks are turned off"}
		s.showAfter(90 * time.Second)
	}},

	// Caches that readers fill.
	{"a change of an adopted cache settles", func(s *story) { s.put(adopted); s.changeForReaders(); s.showAfter(30 * time.Second) }},
	{"a transaction stays open", func(s *story) {
		s.put(adopted)
		s.transaction.Store(true)
		s.changeForReaders()
		s.showAfter(8 * time.Second)
		s.showAfter(30 * time.Second)
	}},
	{"transactions cannot be seen", func(s *story) { s.put(adopted); s.blind.Store(true) }},
	{"keys spell their rows in another case", func(s *story) {
		s.put(adopted)
		s.misspelled = spot.Spelling{Key: "user:ANN", FoundAt: s.Now()}
		s.showAfter(55 * time.Second)
		s.showAfter(10 * time.Second)
	}},
	{"a key without an expiry spells its row in another case, and a person repairs the cache", func(s *story) {
		s.put(adopted)
		s.misspelled = spot.Spelling{Key: "user:ONLINE", FoundAt: s.Now(), IsPermanent: true}
		s.showAfter(2 * time.Second)
		repair := fsm.ReconciliationOptions{Mode: fsm.ReconciliationInvalidate, Orphans: true}
		id := s.do(fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: repair}).Reconciliation.ID
		s.showAfter(2 * time.Second)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
		s.showAfter(2 * time.Second)
	}},
	{"a template has no key", func(s *story) { s.put(adopted); s.unmatched = "Redis has no key o:{id}" }},

	// Repairs.
	{"Redis was flushed", func(s *story) {
		s.need("Redis was flushed")
		id := s.repairing()
		s.showAfter(0)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
		s.showAfter(2 * time.Second)
	}},
	{"the reader of the binary log takes long to catch up", func(s *story) {
		s.way.Name = api.WayBinlog
		s.need("altered")
		s.showAfter(20 * time.Second)
		s.showAfter(20 * time.Second)
	}},
	{"the cause comes again while the repair runs", func(s *story) { s.need("flushed"); s.repairing(); s.need("flushed again") }},
	{"the repair is paused", func(s *story) { s.need("flushed"); s.do(fsm.PauseReconciliation{ID: s.repairing()}) }},
	{"the repair awaits approval", func(s *story) { s.put(objects); s.need("truncated"); s.askForApproval(s.repairing()) }},
	{"the repair of an adopted cache awaits approval", func(s *story) {
		s.put(`{"mode":"invalidate","keys":["cart:{id}","{de|en}:cart:{id}"],"primary_key":["id"],"repeat_after_ms":0}`)
		s.need("truncated")
		s.askForApproval(s.repairing())
	}},
	{"a new cause replaces a repair that awaits approval", func(s *story) {
		s.put(owning)
		s.need("truncated")
		s.askForApproval(s.repairing())
		s.need("restored")
		s.showAfter(0)
		s.showAfter(2 * time.Second)
	}},
	{"the repair after a cascade asks about another program's keys", func(s *story) { s.put(objects); s.cascade(); s.askForApproval(s.repairing()) }},
	{"the table is truncated while the keys of a cascade are removed", func(s *story) {
		s.put(owning)
		s.cascade()
		id := s.repairing()
		s.askForApproval(id)
		s.do(fsm.ApproveReconciliation{ID: id, Limit: fsm.TokenMax})
		s.pass(2 * time.Second)
		s.need("truncated")
		s.showAfter(4 * time.Second)
	}},
	{"a repair may not remove the keys of deleted rows", func(s *story) {
		s.need("truncated")
		id := s.repairing()
		s.do(doubt.OrphansLeft("orders"))
		s.foundOrphans(id)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
	}},
	{"an earlier release has left such keys in an adopted cache", func(s *story) {
		s.put(adopted)
		id := s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationInvalidate, Orphans: true})
		s.foundOrphans(id)
		s.do(fsm.FinishReconciliation{ID: id, Keep: true})
	}},
	{"the removal of such keys is cancelled", func(s *story) {
		s.put(owning)
		id := s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true})
		s.askForApproval(id)
		s.do(fsm.CancelReconciliation{ID: id})
	}},
	{"a scheduled reconciliation has repaired a key", func(s *story) {
		s.found(s.startScheduled(), fsm.ReconciliationCounts{Rows: 9, Stale: 1, Repaired: 1})
	}},
	{"somebody's reconciliation runs", func(s *story) { s.start(rewrite); s.need("flushed") }},
	{"a scheduled reconciliation runs", func(s *story) { s.startScheduled(); s.need("flushed") }},
	{"the table changes while somebody's reconciliation is paused", func(s *story) {
		s.do(fsm.PauseReconciliation{ID: s.start(rewrite)})
		s.changeTable("column price is gone")
	}},
	{"the table changes while somebody's repair asks whether it may exceed its limit", func(s *story) {
		s.do(fsm.AskForApproval{ID: s.start(rewrite), ApprovalFor: fsm.ApproveCap, Reason: "10 keys were repaired"})
		s.changeTable("column price is gone")
	}},
	{"the table changes while somebody's dry run is paused", func(s *story) {
		s.do(fsm.PauseReconciliation{ID: s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationDryRun})})
		s.changeTable("column price is gone")
	}},
	{"a scheduled reconciliation is paused", func(s *story) { s.do(fsm.PauseReconciliation{ID: s.startScheduled()}); s.need("flushed") }},
	{"the repair has failed", func(s *story) {
		s.need("flushed")
		s.do(fsm.FinishReconciliation{ID: s.repairing(), Reason: "internal: a bug"})
		s.showAfter(8 * time.Second)
		s.showAfter(30 * time.Second)
	}},
	{"somebody compares the table after the repair has failed", func(s *story) {
		s.need("flushed")
		s.do(fsm.FinishReconciliation{ID: s.repairing(), Reason: "internal: a bug"})
		s.compare(fsm.ReconciliationDryRun, 2)
	}},
	{"Redis is flushed again and again", func(s *story) {
		for range 3 {
			s.need("flushed")
			s.do(fsm.FinishReconciliation{ID: s.repairing(), Keep: true})
		}
		s.need("flushed")
	}},
	{"the outbox is full", func(s *story) { s.crowd(); s.need("changes were left out") }},
	{"all reconciliations that may run at once are running", func(s *story) {
		for i := range fsm.ReconciliationsRunningMax {
			name := fmt.Sprint("other", i)
			s.do(fsm.PutMapping{Name: name, Spec: []byte(owning)})
			s.do(fsm.StartReconciliation{Mapping: name, ReconciliationOptions: rewrite})
		}
		s.need("flushed")
	}},
	{"Redis runs short of memory", func(s *story) {
		s.leaveKeysOut()
		s.showAfter(40 * time.Second)
		s.limitMemory(80)
		s.showAfter(2 * time.Second)
	}},
	{"Redis is full, and evicts keys", func(s *story) { s.evicts = true; s.leaveKeysOut() }},
	{"a table is truncated while Redis is full", func(s *story) { s.evicts = true; s.leaveKeysOut(); s.need("truncated") }},
	{"another cache had the keys first", func(s *story) { s.meet(observe.Claim{Stopped: true}); s.need("flushed") }},
	{"that cache is silent", func(s *story) { s.meet(observe.Claim{Stopped: true, RivalSilent: true}) }},
	{"the backup of another cluster was just restored", func(s *story) { s.shared = func(f *Facts) { f.Claim = observe.Claim{Stopped: true, Restored: true} } }},
	{"that cluster is at work", func(s *story) { s.meet(observe.Claim{Stopped: true, Restored: true}) }},
	{"a copy of a shard appears", func(s *story) { s.shards(nil, "orders_0_bak") }},
	{"a table of another kind matches", func(s *story) { s.shards([]string{"orders_tags"}, "orders_tags") }},
	{"a migration has reached one shard", func(s *story) { s.shards([]string{"orders_2"}) }},
	{"it has reached most", func(s *story) { s.shards([]string{"orders_1", "orders_2"}) }},
	{"another cache begins to use the keys", func(s *story) { s.meet(observe.Claim{}) }},
	{"that cache has stopped", func(s *story) { s.meet(observe.Claim{RivalStopped: true}) }},
	{"the leader lacks an account", func(s *story) { s.shared = func(f *Facts) { f.LacksAccount = "the leader lacks an account" } }},
	{"a node means another Redis", func(s *story) { s.shared = func(f *Facts) { f.OtherServers = "n3 leads to another server" } }},
	{"the Redis account has the rights of an earlier release", func(s *story) {
		s.put(adopted)
		s.shared = func(f *Facts) { f.Denied = Denied{Claims: true, ScriptExists: true, NoTouch: true} }
		s.limitMemory(10)
	}},
	{"another program spoils the keys after each repair", func(s *story) {
		for range 3 {
			s.need(fsm.CauseSpotted.Cause())
			s.do(fsm.FinishReconciliation{ID: s.repairing(), Keep: true})
		}
		s.need(fsm.CauseSpotted.Cause())
	}},
	{"a fill waits for the changes of its table", func(s *story) {
		s.unfollowed.Store(true)
		s.fill(owning, fsm.FillOptions{})
		s.showAfter(8 * time.Second)
		s.unfollowed.Store(false)
		s.showAfter(2 * time.Second)
	}},
	{"a fill meets keys of another program in a small Redis", func(s *story) {
		s.limitMemory(10)
		s.fill(owning, fsm.FillOptions{Capped: true, RowBytes: 1_000})
	}},
	{"a cache is adopted", func(s *story) { s.transaction.Store(true); s.fill(adopted, fsm.FillOptions{RowsOnly: true}) }},
	{"a cache is adopted with keys that cannot be compared, and they expire", func(s *story) {
		s.adoptWithOldKeys()
		s.showAfter(8 * time.Second)
		s.do(fsm.ObserveTable{Mapping: "orders", OldKeysLastMs: 20_000})
		s.showAfter(8 * time.Second)
		s.showAfter(15 * time.Second)
	}},
	{"such a cache is changed, and then repaired", func(s *story) {
		s.adoptWithOldKeys()
		s.put(`{"mode":"invalidate","key":"o:{id}","keep":["o:0"]}`)
		s.showAfter(8 * time.Second)
		s.do(fsm.FinishReconciliation{ID: s.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationInvalidate}), Keep: true})
		s.showAfter(8 * time.Second)
	}},
	{"the repair of an adopted cache waits for readers", func(s *story) {
		s.put(adopted)
		s.need("truncated")
		s.showAfter(8 * time.Second)
		s.showAfter(8 * time.Second)
	}},
	{"it waits no longer for a transaction that stays open", func(s *story) {
		s.put(adopted)
		s.transaction.Store(true)
		s.need("truncated")
		s.showAfter(25 * time.Second)
		s.showAfter(10 * time.Second)
	}},
}
