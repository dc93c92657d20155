package health

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/cache/watermark"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
)

// world is a real state, and observations that are all good until the test changes one.
type world struct {
	spotting sync.Mutex // a wait asks for a spot check while the task reads the last one

	*solo.Log
	t        *testing.T
	task     *Task
	revision uint64

	silent     fsm.ServerKind
	unmarked   string
	misspelled spot.Spelling
	unread     bool
	blocked    string
	way        observe.Way
	spots      spot.Report
	unsettled  bool      // a spot check that was asked for does not end
	delivered  time.Time // when the last delivery of the row began

	readAsOf time.Time
	stuck    bool // the reader is
	progress chan struct{}
	hurries  int
}

// tables adds the one method whose name the servers have, too.
type tables struct{ tableChecks }

type tableChecks interface {
	Way(fsm.Mapping) observe.Way
	Follows(fsm.Mapping) bool
	Check(context.Context, string)
}

func (tables) Nudge()                       {}
func (tables) LookForDDL(string, time.Time) {}

type relays struct{ *world }

func (r relays) Hurry(string, string) {
	r.hurries++
	if !r.unread {
		r.readAsOf = time.Now()
		leader.Wake(r.progress)
	}
}

func (r relays) ReadAsOf(string, string, fsm.Mapping) (time.Time, bool) { return r.readAsOf, r.stuck }

func (relays) Mark(string) uint64                  { return 0 }
func (r relays) OutboxDrained(string, uint64) bool { return !r.unread }
func (r relays) BinlogDrained(string, uint64) bool { return !r.unread }
func (relays) Nudge(string) bool                   { return true }
func (*world) Nudge(fsm.ServerKind, string)        {}
func (*world) Room(string) observe.Room            { return observe.Room{} }
func (*world) Follows(fsm.Mapping) bool            { return true }
func (w *world) Check(context.Context, string)     { w.way.Checked = time.Now() }

// Way has a look for truncated tables that ends at once, unless the test has set another.
func (w *world) Way(fsm.Mapping) observe.Way {
	way := w.way
	way.DDLLook = cmp.Or(way.DDLLook, observe.DDLLook{SeenAsOf: time.Now()})
	return way
}

func (w *world) DeliveredSince(_ fsm.RowRef, since time.Time) bool { return w.delivered.After(since) }

func (*world) Reconnect(context.Context, fsm.Mapping) {}

func (w *world) SpotChecks(fsm.Mapping) spot.Report {
	w.spotting.Lock()
	defer w.spotting.Unlock()
	return w.spots
}

func (w *world) AskForSpotCheck(fsm.Mapping, time.Time) {
	w.spotting.Lock()
	defer w.spotting.Unlock()
	if !w.unsettled {
		w.spots.Looked, w.spots.Settled = time.Now(), time.Now()
	}
}

func (w *world) blockedBy(string) string { return w.blocked }

func (w *world) Seen(kind fsm.ServerKind, _ string) observe.Server {
	if kind == w.silent {
		return observe.Server{}
	}
	return observe.Server{At: time.Now(), Unmarked: w.unmarked}
}

func (w *world) OtherSpelling(fsm.Mapping) spot.Spelling { return w.misspelled }
func (*world) Note(fsm.Mapping) string                   { return "" }
func (*world) Unmatched(fsm.Mapping) (why, next string)  { return "", "" }

// parts returns the world as the parts of a task. The watchers that it lacks have nothing to report.
func (w *world) parts() Parts {
	return Parts{
		Log:            w,
		Logger:         slog.New(slog.DiscardHandler),
		Servers:        w,
		Relays:         relays{w},
		Tables:         tables{w},
		Deliveries:     w,
		Spots:          w,
		Templates:      w,
		Unkeyed:        &observe.UnkeyedChanges{Log: w.Log},
		Offers:         watermark.Offers{},
		Progress:       w.progress,
		Blocked:        w.blockedBy,
		Incident:       func(fsm.ServerKind, string, string) *api.Incident { return nil },
		OutboxIncident: func(string) *api.Incident { return nil },
		Delivered:      func(string) uint64 { return 0 },
		FenceFault:     func(string) (why, next string) { return "", "" },
		Rows:           func(fsm.Mapping) Rows { return Rows{} },
		HeldBack:       func(uint64) string { return "" },
		Horizon:        func(fsm.Mapping, uint64) observe.Horizon { return observe.Horizon{} },
		Shared:         func(*Facts) {},
		PrefixNote:     func(string, []string) string { return "" },
	}
}

func newWorld(t *testing.T) *world {
	w := &world{Log: solo.New("n1"), t: t, way: observe.Way{Name: api.WayTrigger, Checked: time.Now()}}
	w.task = New(w.parts())
	w.task.caches = map[string]*barriers{}
	w.put(`{"mode":"write_through"}`)
	w.compare(fsm.ReconciliationRewrite, 0)
	return w
}

func (w *world) put(spec string) {
	w.revision = w.Must(w.t, fsm.PutMapping{Name: "orders", Source: "main", Target: "cache", Spec: []byte(spec)}).Mapping.Revision
}

func (w *world) compare(mode fsm.ReconciliationMode, stale uint64) {
	id := w.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: fsm.ReconciliationOptions{Mode: mode, Cap: 10}}).Reconciliation.ID
	w.Must(w.t, fsm.CheckpointReconciliation{ID: id, Cursor: `["9"]`, Counts: fsm.ReconciliationCounts{Rows: 9, Equal: 9 - stale, Stale: stale}})
	w.Must(w.t, fsm.FinishReconciliation{ID: id, Keep: true})
}

func (w *world) start(options fsm.ReconciliationOptions) uint64 {
	return w.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: options}).Reconciliation.ID
}

func (w *world) change(pk string) fsm.Settlement {
	row := fsm.RowRef{Mapping: "orders", PK: pk}
	return fsm.Settlement{Row: row, Revision: w.revision, Token: w.Must(w.t, fsm.EnqueueEvents{Events: []fsm.RowRef{row}}).Outbox.Tokens[0].Token}
}

func (w *world) bury() fsm.RowRef {
	event := w.change("1")
	w.Must(w.t, fsm.BuryEvents{Events: []fsm.Failure{{Event: event, Class: "wrong_type"}}})
	return event.Row
}

func TestStatus_EachMissingObservationIsNamed(t *testing.T) {
	t.Parallel()
	refuse := func(w *world) { w.Must(w.t, fsm.ObserveTable{Mapping: "orders", Miss: "refused"}) }
	fail := func(w *world) {
		id := w.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite})
		w.Must(w.t, fsm.FinishReconciliation{ID: id, Reason: "not_comparable: a key is too long"})
	}
	for _, c := range []struct {
		state, reason, says string
		current             bool
		happens             func(*world)
	}{
		{api.CacheInStep, "", "", true, func(*world) {}},
		{api.CacheInStep, "", "", true, func(w *world) { refuse(w); w.compare(fsm.ReconciliationRewrite, 1) }},
		{api.CacheBehind, "target_silent", "target cache", false, func(w *world) { w.silent = fsm.ServerTarget }},
		{api.CacheBehind, "source_silent", "source main", false, func(w *world) { w.silent = fsm.ServerSource }},
		{api.CacheBehind, "changes_unread", "not been read", false, func(w *world) { w.unread = true }},
		{api.CacheBehind, "paused", "resume --target cache", false, func(w *world) {
			w.change("1")
			w.Must(w.t, fsm.PauseOutbox{Scope: fsm.PauseTarget, Name: "cache"})
		}},
		{api.CacheBehind, "events_pending", "holds a lock", false, func(w *world) { w.change("1"); w.blocked = "source_locked" }},
		{api.CacheRepairing, "needs_reconciliation", "flushed", false, func(w *world) { w.Must(w.t, fsm.ObserveTable{Mapping: "orders", Need: "flushed"}) }},
		{api.CacheDifferent, "dead_letters", "dead replay --mapping orders", false, func(w *world) { w.bury() }},
		{api.CacheDifferent, "dead_letters", "1 row could not be written to Redis, because a key", false, func(w *world) { w.bury() }},
		{api.CacheDifferent, "keys_differ", "cache repair orders", false, func(w *world) { w.compare(fsm.ReconciliationDryRun, 2) }},
		{api.CacheUnknown, "changes_missed", "discarded", false, func(w *world) { w.Must(w.t, fsm.DiscardEvents{Rows: []fsm.RowRef{w.bury()}, Miss: true}) }},
		{api.CacheUnknown, "changes_missed", "refused", false, refuse},
		{api.CacheUnknown, "changes_missed", "cache repair orders", false, func(w *world) {
			w.Must(w.t, fsm.ObserveTable{Mapping: "orders", Miss: "left out", Overflow: true})
			w.compare(fsm.ReconciliationRewrite, 0)
		}},
		{api.CacheDifferent, "keys_differ", "cache add orders --owns-prefix", true, func(w *world) {
			id := w.start(fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true})
			w.Must(w.t, fsm.CheckpointKeys{ID: id, Counts: fsm.KeyCounts{Orphan: 1}})
			w.Must(w.t, fsm.FinishReconciliation{ID: id, Keep: true})
		}},
		{api.CacheDifferent, "keys_differ", "cache repair orders", false, func(w *world) { w.spots.Wrong = true }},
		{api.CacheRepairing, "keys_differ", "spot check", false, func(w *world) { w.spots.Wrong, w.spots.Repairing = true, true }},
		{api.CacheDifferent, "keys_differ", "--owns-prefix", true, func(w *world) { w.spots.Wrong, w.spots.Example = true, &spot.Example{Class: "orphan"} }},
		{api.CacheUnknown, "rows_not_comparable", "a colon", true, func(w *world) { w.spots.NotComparable = "a colon" }},
		{api.CacheUnknown, "not_spot_checked", "busy", false, func(w *world) { w.spots.Hindrance, w.unsettled = "busy", true; w.Advance(time.Hour) }},
		{api.CacheInStep, "", "", true, func(w *world) { w.spots.Off, w.unsettled = "off", true; w.Advance(time.Hour) }},
		{api.CacheUnknown, "orphans_unseen", "scan and dbsize", false, func(w *world) {
			w.Must(w.t, fsm.ObserveTable{Mapping: "orders", Need: "truncated"})
			options := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true}
			needed := w.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: options, Need: true})
			w.Must(w.t, fsm.FinishReconciliation{ID: needed.Reconciliation.ID, Keep: true, Blind: true})
			w.Must(w.t, fsm.FinishReconciliation{ID: w.start(options), Keep: true, Blind: true})
		}},
		{api.CacheUnknown, "comparison_failed", "too long", true, fail},
		{api.CacheInStep, "", "", true, func(w *world) { fail(w); w.compare(fsm.ReconciliationDryRun, 0) }},
		{api.CacheUnknown, "repair_paused", "reconciliation resume", false, func(w *world) {
			refuse(w)
			options := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Cap: 10}
			started := w.Must(w.t, fsm.StartReconciliation{Mapping: "orders", ReconciliationOptions: options})
			w.Must(w.t, fsm.PauseReconciliation{ID: started.Reconciliation.ID})
		}},
		{api.CacheUnknown, "way_broken", "no trigger", false, func(w *world) { w.way.Fault = "no trigger" }},
		{api.CacheUnknown, "direct_events", "only applications", false, func(w *world) { w.way.Name = api.WayDirect }},
		{api.CacheUnknown, "way_unverified", "no grant", true, func(w *world) { w.way.Doubt = "no grant" }},
		{api.CacheUnknown, "target_unverified", "no marker", true, func(w *world) { w.unmarked = "no marker" }},
		{api.CacheUnknown, "never_compared", "cache repair orders", true, func(w *world) { w.put(`{"owns_prefix":true}`) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			c.happens(w)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			current := w.task.Wait(ctx, "orders", time.Now())
			w.task.Status("orders") // this passes the barrier from before the wait, as Run would have
			got := w.task.Status("orders")[0]
			if got.State != c.state || got.Reason != c.reason || !strings.Contains(got.Why+got.Next, c.says) || current != c.current ||
				(got.CurrentAgeMs != nil) != (c.current || w.unsettled) {
				t.Errorf("want %s (%s) with %q: current %v, %+v", c.state, c.reason, c.says, current, got)
			}
		})
	}
}

func TestWait_EndsWhenEarlierChangesAreDelivered(t *testing.T) {
	t.Parallel()
	for name, deliver := range map[string]func(*world, fsm.Settlement){
		"while another row waits": func(w *world, earlier fsm.Settlement) {
			w.change("2")
			w.Must(w.t, fsm.SettleEvents{Events: []fsm.Settlement{earlier}})
		},
		"while the row changes again": func(w *world, _ fsm.Settlement) {
			w.change("1")
			w.task.locked(func(view) { w.delivered = time.Now() })
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			earlier, ended := w.change("1"), make(chan bool, 1)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			go func() { ended <- w.task.Wait(ctx, "orders", time.Now()) }()
			if <-time.After(10 * time.Second); len(ended) > 0 {
				t.Errorf("%s: it did not wait", name)
			}
			w.Advance(time.Second)
			if deliver(w, earlier); !<-ended {
				t.Errorf("%s: it waits for ever", name)
			}
		})
	}
}

func TestWait_NeedsASpotCheckOfItsOwn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, settles := range []bool{true, false} {
			<-time.After(time.Second)
			w.unsettled = !settles
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if current := w.task.Wait(ctx, "orders", time.Now()); current != settles {
				t.Errorf("the spot check ends: %v; the wait succeeds: %v", settles, current)
			}
			cancel()
		}
	})
}
