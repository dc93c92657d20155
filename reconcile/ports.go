package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Source is a MySQL server. [mysql.Source] implements it.
type Source interface {
	ReadPart(ctx context.Context, m *mapping.Mapping, part mysql.Part, after []string, limit int) (mysql.Chunk, error)
	ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error)
	EstimateRows(ctx context.Context, m *mapping.Mapping, part mysql.Part) (uint64, error)
	// ReadWindows returns no chunks if the windows must be read one by one.
	ReadWindows(ctx context.Context, m *mapping.Mapping, windows []mysql.Window) ([]mysql.Chunk, error)
	Split(ctx context.Context, m *mapping.Mapping, part mysql.Part) (at []string, err error)
	// UniqueKeysOf returns the columns of each unique index of a mapping's table, or nothing if they are unknown.
	UniqueKeysOf(ctx context.Context, m *mapping.Mapping) ([][]string, error)
	ThreadsRunning(ctx context.Context) (int, error)
	// Received and AwaitApplied are for a replica, which may be behind the data that the cache follows. For a primary,
	// Received returns nothing.
	Received(ctx context.Context) (mysql.Received, error)
	AwaitApplied(ctx context.Context, to mysql.Received) error
}

// Target is a Redis. [rediscache.Target] implements it.
type Target interface {
	Read(ctx context.Context, requests []rediscache.KeyRequest) ([]mapping.Actual, error)
	Latency(ctx context.Context) (time.Duration, error)
	// IsSaturated reports whether the target works nearly all the time, so that its latency is not taken for distance.
	IsSaturated(ctx context.Context) bool
	Identity(ctx context.Context) (rediscache.Identity, error)
	BeginSweep(ctx context.Context) (rediscache.Sweep, error)
}

// Acknowledgements is the outbox's memory of recent deliveries.
type Acknowledgements interface {
	// Recent reports whether the row's key may have been written by a delivery that was running at the given revision
	// of the state or settled after it, and whether the memory reaches back that far. A delivery is in the memory
	// before its event leaves the state. So a caller that first checks for pending events and then calls Recent misses
	// none.
	Recent(row fsm.RowRef, sinceRevision uint64) (touched, covered bool)
}

// Relays reports the progress of the relays of outbox tables. The relay task implements it. A source without such a
// table is always drained.
type Relays interface {
	// Mark returns a mark for the present moment.
	Mark(source string) uint64
	// Drained reports whether every row that was visible in the source's outbox table at the mark has become events, or
	// was refused.
	Drained(source string, mark uint64) bool
}
