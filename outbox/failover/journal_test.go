package failover

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// newSaved returns a target whose dump has its marker, and all writes so far.
func newSaved(t *testing.T) (*marked, *services.RedisServer) {
	server := services.OwnRedis(t)
	w := newMarked(t, rediscache.Config{Addr: server.Addr})
	w.deliver(writtenRow)
	w.look()
	server.Do("SAVE")
	return w, server
}

// wantRepairAfterCrash brings Redis back with its dump, and lets a new leader judge it.
func (w *marked) wantRepairAfterCrash(server *services.RedisServer) {
	w.t.Helper()
	server.Kill()
	server.Start()
	w.newTerm()
	w.look()
	w.wantNeeds("orders pages")
}

func TestJournal_OfAStoppingClusterAppendsNoWriteWithoutItsQuorum(t *testing.T) {
	t.Parallel()
	for isStopping, want := range map[bool]int{false: 2, true: 0} {
		w, _ := newSaved(t)
		if isStopping {
			w.announceStop()
		}
		log, journal := &minority{Log: w.memory}, w.watch.task.Log
		journal.Log, journal.Leads = log, func(context.Context) error { return errors.New("no quorum") }

		w.writes.Add(1)
		_, _ = w.watch.task.propose(t.Context(), fsm.Tick{})
		if len(log.appended) != want {
			t.Errorf("a node is stopping: %t, and got the entry %+v, want %d commands", isStopping, log.appended, want)
		}
	}
}

func TestJournal_WriteAfterTheLastMarkerRequiresAHigherOne(t *testing.T) {
	t.Parallel()
	w, server := newSaved(t)
	log := &minority{Log: w.memory}
	w.watch.task.Log.Log = log
	write := func() {
		w.writes.Add(1)
		_, _ = w.watch.task.propose(t.Context(), fsm.Tick{})
	}

	write()
	w.watch.markLast(t.Context())
	server.Do("SAVE")
	write()

	if _, err := w.Propose(t.Context(), log.appended...); err != nil {
		t.Fatal(err)
	}
	w.wantRepairAfterCrash(server)
}

// lateWriter is a memory of rows, just after whose reading a further write ends.
type lateWriter struct {
	Memory
	w *marked
}

func (l lateWriter) WrittenSince(target string, since time.Time) ([]fsm.RowRef, bool) {
	defer l.w.deliver(laterRow)
	return l.Memory.WrittenSince(target, since)
}

func TestRequeue_DoesNotExcuseAWriteThatEndsMeanwhile(t *testing.T) {
	t.Parallel()
	w, server := newSaved(t)
	w.deliver(writtenRow)
	w.announceStop()

	w.watch.task.Memory = lateWriter{w.watch.task.Memory, w}
	w.watch.requeueUnmarked(t.Context(), w.watch.oldestMarker())
	w.wantRepairAfterCrash(server)
}

func TestLastMarker_HidesNoLossOfARestartedServer(t *testing.T) {
	t.Parallel()
	w, server := newSaved(t)
	w.deliver(laterRow)
	server.Kill()
	server.Start()

	w.watch.markLast(t.Context())
	w.newTerm()
	w.look()
	w.wantNeeds("orders pages")
}

// The former leader cannot know whether the server still has the writes of the next one.
func TestLastMarker_LeavesTheStampOfALaterLeader(t *testing.T) {
	t.Parallel()
	w, server := newSaved(t)
	former := w.watch
	w.newTerm()
	w.deliver(laterRow)
	w.look()
	w.deliver(laterRow)

	former.markLast(t.Context())
	server.Do("SAVE")
	w.wantRepairAfterCrash(server)
}
