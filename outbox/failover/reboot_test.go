package failover

import (
	"context"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
)

var (
	writtenRow = fsm.RowRef{Mapping: "orders", PK: `["1"]`}
	laterRow   = fsm.RowRef{Mapping: "orders", PK: `["2"]`}
)

// newTerm replaces the watch by that of a new leader, which has delivered nothing yet.
func (w *marked) newTerm() {
	w.Must(w.t, fsm.TermStart{Node: "n2"})
	w.writes.Store(0)
	w.remembers(true)
	w.watch = newTargetWatch(w.newTask(w.t, Default(), nil, w.watch.task.Targets), "cache")
}

// progress logs a position, as the reader of a binary log does.
func (w *marked) progress() {
	var from string
	w.View(func(s *fsm.State) { from = s.LogPosition("main") })
	if _, err := w.watch.task.propose(w.t.Context(), fsm.CaptureChanges{Read: fsm.LogRead{Source: "main", From: from, To: from + "x"}}); err != nil {
		w.t.Fatal(err)
	}
}

// deliver stands for the delivery of a row without an event.
func (w *marked) deliver(row fsm.RowRef) {
	w.writes.Add(1)
	w.remembers(true, row)
	w.progress()
}

func (w *marked) announceStop() {
	w.Must(w.t, fsm.PutNode{Node: fsm.Node{ID: "n3"}})
	w.Must(w.t, fsm.MarkLeaving{ID: "n3", WithinMs: 600_000})
}

// minority is the log of a leader that has lost its quorum. It keeps the entries that the next leader will commit.
type minority struct {
	leader.Log
	appended []fsm.Op
}

func (m *minority) Propose(_ context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	m.appended = append(m.appended, ops...)
	return nil, context.DeadlineExceeded
}

// Each reboot has a twin, in which Redis comes back with a dump from before the last marker.
func TestReboot_NeedsARepairOnlyIfRedisHasLostWrites(t *testing.T) {
	t.Parallel()
	reboots := map[string]struct {
		play    func(w *marked, stopRedis, startRedis func())
		pending int // the rows that are delivered again
	}{
		"the leader stops first": {func(w *marked, stopRedis, startRedis func()) {
			w.watch.markLast(w.t.Context())
			stopRedis()
			startRedis()
			w.newTerm()
		}, 0},
		"the leader has lost its quorum": {func(w *marked, stopRedis, startRedis func()) {
			log := &minority{Log: w.memory}
			w.watch.task.Log.Log = log
			w.writes.Add(1)
			_, _ = w.watch.task.propose(w.t.Context(), fsm.EnqueueEvents{Events: []fsm.RowRef{laterRow}})
			w.watch.markLast(w.t.Context())
			stopRedis()
			startRedis()
			if _, err := w.Propose(w.t.Context(), log.appended...); err != nil {
				w.t.Fatal(err)
			}
			w.newTerm()
		}, 1},
		"Redis stops first, and starts last": {func(w *marked, stopRedis, startRedis func()) {
			stopRedis()
			w.announceStop()
			for range 3 {
				w.watch.lookOrRequeue(w.t.Context())
				w.progress()
				w.watch.markLast(w.t.Context())
				w.newTerm()
			}
			startRedis()
		}, 1},
		"the next leader delivers before its first look": {func(w *marked, stopRedis, startRedis func()) {
			w.watch.markLast(w.t.Context())
			w.newTerm()
			w.deliver(laterRow)
			stopRedis()
			startRedis()
		}, 1},
	}

	for name, reboot := range reboots {
		for want, savesAtStop := range map[string]bool{"": true, "orders pages": false} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				server := services.OwnRedis(t)
				w := newMarked(t, rediscache.Config{Addr: server.Addr})
				server.Do("SAVE")
				w.deliver(writtenRow)
				w.look()
				w.deliver(writtenRow)

				stopRedis := func() {
					if savesAtStop {
						server.Do("SAVE")
					}
					server.Kill()
				}
				reboot.play(w, stopRedis, server.Start)
				w.look()

				w.wantNeeds(want)
				if got := w.pending(); savesAtStop && got != reboot.pending {
					t.Errorf("%d rows are delivered again, want %d", got, reboot.pending)
				}
			})
		}
	}
}

func TestReboot_WriteAfterAnOutageOfRedisCountsAgain(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	w.deliver(writtenRow)
	w.look()
	w.deliver(writtenRow)
	server.Do("SAVE")
	server.Kill()
	w.announceStop()
	w.watch.lookOrRequeue(t.Context())

	server.Start()
	w.deliver(laterRow)
	server.Kill()
	server.Start()
	w.newTerm()
	w.look()
	w.wantNeeds("orders pages")
}

// Redis answers nothing while it saves its data before it exits.
func TestReboot_SilentRedisGetsFurtherWorkOnlyFromAStoppingCluster(t *testing.T) {
	t.Parallel()
	for isStopping, want := range map[bool]int{false: 0, true: 1} {
		server := services.OwnRedis(t)
		w := newMarked(t, rediscache.Config{Addr: server.Addr})
		w.deliver(writtenRow)
		w.look()
		w.deliver(writtenRow)
		if isStopping {
			w.announceStop()
		}

		// The rows must be queued while the call still waits, because the node may be gone by its end.
		w.watch.awaitTarget(t.Context(), func() {
			time.Sleep(2 * answerWithin)
			harness.Until(t, "the rows are queued", func() bool { return w.pending() >= want })
		})
		if got := w.pending(); got != want {
			t.Errorf("a node is stopping: %t, and %d rows are delivered again, want %d", isStopping, got, want)
		}

		server.Do("SAVE")
		server.Kill()
		server.Start()
		w.newTerm()
		w.look()
		w.wantNeeds(map[bool]string{false: "orders pages", true: ""}[isStopping])
	}
}

func TestReboot_EventsMakeUpOnlyForThisLeadersWrites(t *testing.T) {
	t.Parallel()
	for name, play := range map[string]func(w *marked, server *services.RedisServer){
		"an earlier leader's write has no marker": func(w *marked, server *services.RedisServer) {
			w.deliver(laterRow)
			server.Do("CONFIG", "SET", "min-replicas-to-write", 1)
			w.newTerm()
			w.look()
		},
		"a repair has found no key to delete": func(w *marked, _ *services.RedisServer) {
			w.watch.task.Log.NoteComparison("cache")
			w.progress()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := services.OwnRedis(t)
			w := newMarked(t, rediscache.Config{Addr: server.Addr})
			w.deliver(writtenRow)
			w.look()
			server.Do("SAVE")

			play(w, server)
			server.Kill()
			w.announceStop()
			w.watch.lookOrRequeue(t.Context())
			server.Start()
			w.newTerm()
			w.look()
			w.wantNeeds("orders pages")
		})
	}
}
