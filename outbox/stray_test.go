package outbox_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	timedDeadline = time.Second
	timedWait     = 4 * timedDeadline
)

// timed returns a world with three rows whose target is a Redis Cluster.
func timed(t *testing.T) (*world, *services.RedisCluster) {
	t.Helper()
	w, cluster := clusteredWith(t, timedDeadline)
	w.captured(t)
	w.fill(t, 3)
	return w, cluster
}

func TestTimedEpoch_BeginsWhenNoStrayWriteCanArrive(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, cluster := timed(t)
	led := time.Now()
	task := w.task(t)
	lead(t, task)
	w.deliverNow(t, task, rows(1, 4)...)
	if waited := time.Since(led); waited < timedWait {
		t.Errorf("a new leader wrote without events after %s, want at least %s", waited, timedWait)
	}

	w.agree(t, 3)
	w.enqueue(t, row(2))
	w.drained(t)
	if offered, event := w.guardToken(t, 1), w.guardToken(t, 2); offered != 0 || event == 0 {
		t.Errorf("got the guard tokens %d without an event and %d with one, want only the second", offered, event)
	}

	other := (cluster.Owner(w.key(1)) + 1) % len(cluster.Primaries)
	cluster.BeginMigration(w.key(1), other)
	w.write(t, 1, "during the migration")
	failed := time.Now()
	w.enqueue(t, row(1))
	harness.Until(t, "the half-migrated slot has refused a write", func() bool {
		var event fsm.Event
		w.log.View(func(s *fsm.State) { event, _ = s.Event(row(1)) })
		return event.Failure != ""
	})
	cluster.Migrate(w.key(1), other)
	w.deliverNow(t, task, row(3))
	if waited := time.Since(failed); waited < timedWait {
		t.Errorf("it wrote without events %s after a failed write, want at least %s", waited, timedWait)
	}
	w.agree(t, 3)
}

// G8: Redis would accept the value of a leader that was deposed while it read the row, and its successor may have left no guard.
func TestTimedEpoch_FormerLeaderWritesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := timed(t)
	var losesDuringRead, isDeposed atomic.Bool
	var refusedProofs atomic.Int32
	w.servers.Sources[sourceName] = sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
		isDeposed.Store(losesDuringRead.Load())
		return w.source.ReadRows(ctx, m, pks)
	})
	w.servers.Leads = func(context.Context) error {
		if !isDeposed.Load() {
			return nil
		}
		refusedProofs.Add(1)
		return leader.ErrNotLeader
	}
	task := w.task(t)
	lead(t, task)
	w.deliverNow(t, task, row(1))

	losesDuringRead.Store(true)
	if rest := task.DeliverNow(t.Context(), rows(2, 3), 0); len(rest) != 1 {
		t.Errorf("got %d rows that need events, want 1", len(rest))
	}
	w.enqueue(t, row(3))
	harness.Until(t, "the event was tried again", func() bool { return refusedProofs.Load() > 2 })
	if offered, event := w.cached(t, 2), w.cached(t, 3); offered != "" || event != "" {
		t.Errorf("the former leader has written %q and %q, want nothing", offered, event)
	}
}
