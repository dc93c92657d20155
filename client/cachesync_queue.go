package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	// dirtyMax is the largest number of rows that a Sync keeps.
	dirtyMax = 100_000
	// batchBytesMax keeps a request below the size that a node accepts.
	batchBytesMax = api.BodyBytesMax / 2
	// eventBytesMax is an upper bound for the size of an event with a long primary key and two other keys.
	eventBytesMax = 8 << 10
	// patience is how long a request is retried before its rows count as dirty.
	patience = time.Second
	// invalidateFor bounds the removal of one batch from the cache. If it takes longer, the events do the same a little
	// later.
	invalidateFor = time.Second
)

var (
	// ErrChange means that a Change names no row, or has a key that cannot be one.
	ErrChange = errors.New("client: a Change must name a mapping and a key")
	// ErrKept means that an event was not accepted yet. It is kept and sent again until it is.
	ErrKept = errors.New("client: the event is queued and will be sent again")
	// ErrDirtyFull means that a Sync cannot keep more events. The caller must keep them, or a reconciliation will find
	// the stale keys.
	ErrDirtyFull = errors.New("client: too many events wait to be sent to Quiesce")
)

// Change names a row that was changed. If the mapping's key columns are its primary key, set PK, and also OldKey if the
// key itself was changed. Otherwise set NewKey and OldKey, each if it exists. Keys are as in Enqueue; nil in a slice is
// NULL.
type Change struct {
	Mapping        string
	PK             any
	OldKey, NewKey any
	// CacheKeys are the keys of the row, for an Invalidator.
	CacheKeys []string
}

// Invalidator removes keys from the cache, and prevents readers that read the row before from storing the old value.
// redisquiesce.Cache implements it.
type Invalidator interface {
	Invalidate(ctx context.Context, keys ...string) error
}

// Sync reports committed changes to the cluster, and repeats reports that fail. See [App.Sync].
type Sync struct {
	app   *App
	cache Invalidator // or nil
	wake  chan struct{}
	max   int // of rows

	mu       sync.Mutex
	rows     map[string]*dirtyRow
	order    []*dirtyRow // of rows, longest waiting first; rows that are done or were replaced are marked over
	version  uint64
	dirty    int    // rows that were sent without success
	refused  uint64 // events that the cluster refused for good
	leaving  bool   // phase flush has begun: dirty rows are reported as left over
	accepted chan struct{}
}

// dirtyRow is an event that was not accepted yet.
type dirtyRow struct {
	id      string
	event   api.RowEvent
	keys    []string
	cleared bool   // the cache keys were removed
	failed  bool   // was sent without success
	version uint64 // number of the latest commit of the row
	over    bool
}

// Sync returns the instance's Sync. It removes keys from the given cache, which may be nil. It sends in the background
// until the instance ends. Phase flush waits until all events are accepted. Events that are left then are logged and
// reported to the cluster, and make the exit code ExitLeftovers. The counter sync_queue is the number of waiting
// events, sync_dirty the number of those that were sent without success. An instance needs only one Sync.
func (a *App) Sync(cache Invalidator) *Sync {
	s := &Sync{app: a, cache: cache, wake: make(chan struct{}, 1), max: dirtyMax, rows: map[string]*dirtyRow{}, accepted: make(chan struct{}, 1)}
	a.Counter("sync_queue", func() uint64 { return uint64(s.Waiting()) })
	a.Counter("sync_dirty", func() uint64 { return uint64(s.Dirty()) })
	a.Flush("sync", s.flush, Undo(s.stay))
	a.joined.Go(s.run)
	return s
}

// Waiting returns the number of rows that wait to be accepted.
func (s *Sync) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.rows)
}

// Dirty returns how many of them were sent without success.
func (s *Sync) Dirty() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dirty
}

// Refused returns the number of events that the cluster refused for good, such as those of an unknown mapping. Each is
// in the log.
func (s *Sync) Refused() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused
}

// Enqueue removes the cache keys of changes and waits until the cluster has accepted the events. Call it after the
// commit. Tokens are in the order of the changes. ErrKept means that the cluster did not accept the events yet; they
// are sent again as by EnqueueLater. Other errors are final.
//
// A cache that cannot be reached is not an error: the cluster updates it later.
func (s *Sync) Enqueue(ctx context.Context, changes ...Change) ([]EventToken, error) {
	rows, err := dirtyRows(changes)
	if err != nil {
		return nil, err
	}
	s.invalidate(ctx, rows)
	events := eventsOf(rows)
	tokens := make([]EventToken, 0, len(events))
	for done := 0; done < len(events); {
		n := min(len(events)-done, api.EventsMax)
		got, err := s.app.client.enqueue(ctx, s.app.client.events, events[done:done+n])
		switch {
		case err == nil:
			tokens, done = append(tokens, got...), done+n
			continue
		case saysInvalid(err):
			return tokens, fmt.Errorf("enqueue %d events: %w", len(events)-done, err)
		}
		if full := s.add(rows[done:], true); full != nil {
			return tokens, fmt.Errorf("enqueue %d events: %w: %w", len(events)-done, full, err)
		}
		return tokens, fmt.Errorf("enqueue %d events: %w: %w", len(events)-done, ErrKept, err)
	}
	return tokens[:len(changes)], nil
}

// EnqueueLater sends events in the background, and repeats them until they are accepted. Call it after the commit. It
// never waits. Cache keys are removed first. Several changes of one row may be sent as one event.
//
// After an error nothing was accepted: ErrChange and ErrPK mean that a change names no row, ErrDirtyFull that 100,000
// rows are waiting.
func (s *Sync) EnqueueLater(changes ...Change) error {
	rows, err := dirtyRows(changes)
	if err != nil {
		return err
	}
	return s.add(rows, false)
}

// dirtyRows returns a row for each change in their order, and after these a row for each former key that needs an event of its own.
func dirtyRows(changes []Change) ([]*dirtyRow, error) {
	changes = withFormerIDsApart(changes)
	rows := make([]*dirtyRow, len(changes))
	for i, c := range changes {
		event, err := c.event()
		if err != nil {
			return nil, err
		}
		id, err := json.Marshal(event)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrChange, err)
		}
		if len(id) > eventBytesMax {
			return nil, fmt.Errorf("%w: its event has %d bytes, and %d at most", ErrChange, len(id), eventBytesMax)
		}
		rows[i] = &dirtyRow{id: string(id), event: event, keys: c.CacheKeys, cleared: len(c.CacheKeys) == 0}
	}
	return rows, nil
}

// event returns a change in the form of the API.
func (c Change) event() (api.RowEvent, error) {
	e := api.RowEvent{Mapping: c.Mapping}
	if c.Mapping == "" || c.PK == nil && c.OldKey == nil && c.NewKey == nil {
		return e, fmt.Errorf("%w: it needs a mapping and a key", ErrChange)
	}
	var err error
	if c.PK != nil {
		if e.PK, err = encodePK(c.PK); err != nil {
			return e, err
		}
	}
	if c.OldKey != nil {
		if e.OldKey, err = encodeKey(c.OldKey); err != nil {
			return e, err
		}
	}
	if c.NewKey != nil {
		if e.NewKey, err = encodeKey(c.NewKey); err != nil {
			return e, err
		}
	}
	return e, nil
}

func (s *Sync) add(rows []*dirtyRow, failed bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh := 0
	for _, r := range rows {
		if s.rows[r.id] == nil {
			fresh++
		}
	}
	if len(s.rows)+fresh > s.max {
		return fmt.Errorf("%w: %d rows", ErrDirtyFull, len(s.rows))
	}
	for _, r := range rows {
		s.addLocked(r, failed)
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// addLocked merges a row into one that already waits. A request that is under way does not complete the merged row.
func (s *Sync) addLocked(r *dirtyRow, failed bool) {
	s.version++
	if known := s.rows[r.id]; known != nil {
		known.version, known.keys = s.version, mergeKeys(known.keys, r.keys)
		known.cleared = known.cleared && len(known.keys) == 0
		return
	}
	r.version, r.failed = s.version, failed
	if failed {
		s.dirty++
	}
	s.rows[r.id] = r
	s.order = append(s.order, r)
	if s.leaving {
		s.reportLocked(r)
	}
}

// saidOver removes rows that were accepted or refused for good. A row that was committed again since stays, but is no
// longer dirty.
func (s *Sync) saidOver(rows []*dirtyRow, versions []uint64, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := map[string]api.RowEvent{}
	for i, r := range rows {
		if r.failed {
			r.failed = false
			s.dirty--
		}
		if refused {
			s.refused++
		} else if r.version != versions[i] {
			continue
		}
		r.over = true
		delete(s.rows, r.id)
		gone[r.id] = r.event
	}
	s.app.leftovers.remove(gone)
	select {
	case s.accepted <- struct{}{}:
	default:
	}
}

// saidNothing marks rows as dirty after a request without an answer.
func (s *Sync) saidNothing(rows []*dirtyRow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range rows {
		if !r.failed && !r.over {
			r.failed = true
			s.dirty++
		}
	}
}

// reportLocked reports a row as left over. Rows beyond the limit of reports are only counted.
func (s *Sync) reportLocked(r *dirtyRow) {
	_ = s.app.leftovers.add(map[string]api.RowEvent{r.id: r.event})
}

// Wait waits until an event is delivered: the cache then has the committed value or a newer one. pk is as in Enqueue,
// or the key if the mapping has other key columns. ErrEventDead means that the event has failed for good and its key
// was removed.
func (s *Sync) Wait(ctx context.Context, mapping string, pk any, token EventToken) error {
	return s.app.client.WaitEvent(ctx, mapping, pk, token)
}
