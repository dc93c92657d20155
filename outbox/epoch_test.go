package outbox_test

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

// process returns a task with connections to Redis of its own, as each node of a cluster has them.
func (w *world) process(t testing.TB, cluster string, source outbox.Source) *outbox.Task {
	t.Helper()
	target, err := rediscache.Open(rediscache.Config{Name: targetName, Addr: w.addr, Deadline: deadline})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeAll(t, target.Close) })
	target.WriteAs(func() string { return cluster })
	return outbox.New(w.cfg, partsOf(w.log, source, outbox.Redis(target)))
}

// G8: a leader freezes after it has read a row, and wakes up when its successor has delivered a newer value. The key has no
// guard, and the deadline has not passed, so only the epoch can refuse the old value.
func TestZombie_EpochRefusesTheOldLeadersValue(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(*testing.T, *world, *outbox.Task){
		"of an event": func(t *testing.T, w *world, _ *outbox.Task) { w.enqueue(t, row(1)) },
		"without an event": func(t *testing.T, _ *world, former *outbox.Task) {
			former.DeliverNow(t.Context(), rows(1, 2), 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := shared(t)
			w.captured(t)
			cluster := rand.Text()
			var freeze atomic.Bool
			frozen, wake := make(chan struct{}), make(chan struct{})
			former := w.process(t, cluster, sourceFunc(func(ctx context.Context, m *mapping.Mapping, pks [][]string) (map[string]*mapping.Row, error) {
				found, err := w.source.ReadRows(ctx, m, pks)
				if freeze.Swap(false) {
					close(frozen)
					<-wake
				}
				return found, err
			}))
			lead(t, former)
			w.write(t, 1, "old")
			harness.Until(t, "the former leader has read the old row", func() bool {
				w.deliverNow(t, former, row(1))
				freeze.Store(true)
				send(t, w, former)
				if w.log.pending(mappingName) > 0 || former.Share(mappingName).InFlight > 0 {
					return true
				}
				freeze.Store(false) // on a busy machine, DeliverNow may leave the row to the log
				return false
			})
			<-frozen

			w.write(t, 1, "new")
			resign := lead(t, w.process(t, cluster, w.source))
			w.enqueue(t, row(1))
			w.drained(t)
			resign()
			if token := w.guardToken(t, 1); token != 0 {
				t.Errorf("the key has a guard with token %d, so this test says nothing about epochs", token)
			}
			close(wake)
			counted(t, former)
			w.agree(t, 1)
		})
	}
}
