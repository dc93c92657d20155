package capture

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A reader can log events faster than they are delivered. That lets the changes of other tables overtake a bulk change, but each event
// takes memory on all nodes. So only the beginning of a bulk change becomes events, and the rest waits in the binary log.

const (
	// crowdedAfter is how long a reader of several mappings delivers full batches itself.
	crowdedAfter = time.Second
	// bulkEventsMax is the number of events beyond which a bulk change waits for their delivery.
	bulkEventsMax = 50_000
	// deliveriesAwaitedFor limits that wait for each batch, because the changes of all other tables wait too.
	deliveriesAwaitedFor = 200 * time.Millisecond
	deliveriesPoll       = 5 * time.Millisecond
	// stalledFor is how long a reader does not wait again after nothing was delivered during a wait.
	stalledFor = time.Second
)

// bulk describes a run of full batches. It is zero after any other batch.
type bulk struct {
	since        time.Time
	events       int // that it has caused
	stalledUntil time.Time
}

func (b *bulk) note(full bool) {
	switch {
	case !full:
		*b = bulk{}
	case b.since.IsZero():
		b.since = time.Now()
	}
}

// isCrowded reports whether a bulk change should become events although it could be delivered at once.
func (s *session) isCrowded() bool {
	lasts := !s.bulk.since.IsZero() && time.Since(s.bulk.since) > crowdedAfter
	return len(s.assignment.mappings) > 1 && lasts && s.bulk.events < bulkEventsMax
}

// awaitDeliveries keeps a long queue of events from growing by the keys of a full batch. It hardly waits for a mapping whose events are
// not being delivered.
func (s *session) awaitDeliveries(ctx context.Context, keys []binlog.Key) {
	if s.bulk.since.IsZero() || len(keys) == 0 {
		return
	}

	s.bulk.events += len(keys)
	name := keys[0].Mapping
	before := s.pendingOf(name)
	if before <= bulkEventsMax || time.Now().Before(s.bulk.stalledUntil) {
		return
	}

	deadline := time.Now().Add(deliveriesAwaitedFor)
	for s.pendingOf(name) > before-len(keys) && time.Now().Before(deadline) {
		if pause.For(ctx, deliveriesPoll) != nil {
			return
		}
	}

	if s.pendingOf(name) >= before {
		s.bulk.stalledUntil = time.Now().Add(stalledFor)
	}
}

func (s *session) pendingOf(mapping string) (pending int) {
	s.task.Log.View(func(state *fsm.State) { pending = state.Pending(mapping) })
	return pending
}
