package outbox

import (
	"context"
	"log/slog"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Source reads rows from a primary. [mysql.Source] implements it.
type Source interface {
	// ReadRows returns rows by [mapping.EncodeKey]. A tuple without an entry certainly has no row. After an error
	// nothing is known about any of them.
	ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error)
}

// Target is one Redis server. See [Redis].
type Target interface {
	// Begin reads the clocks of the servers that have the keys, or of all servers without keys, on connections that the
	// Batch then owns. Only rows that are read afterwards may be applied with it. See [rediscache.Target.BeginInEpoch].
	Begin(ctx context.Context, keys []string, lastToken uint64) (Batch, error)
	Read(ctx context.Context, requests []rediscache.KeyRequest) ([]mapping.Actual, error)
}

// Batch is one round of writes. [rediscache.Batch] implements it and documents each method.
type Batch interface {
	InEpoch() bool
	HasTimedEpochs() bool
	EnterTimedEpoch(lateWritesBegunBefore time.Time)
	Backdate(readAt time.Time) bool
	Apply(ctx context.Context, writes []rediscache.Guarded) ([]rediscache.Outcome, error)
	Invalidate(ctx context.Context, pairs []rediscache.KeyPair) error
	Close()
}

// Parts has the dependencies of a Task. All are required. Sources and Targets are keyed by the names that mappings use.
type Parts struct {
	Log       leader.Log
	Logger    *slog.Logger
	Sources   map[string]Source
	Targets   map[string]Target
	Shards    *shard.Reader   // reads the rows of sharded mappings
	Mappings  *mapping.Cache  // shared with other users of compiled mappings
	Incidents *incident.Board // is told the result of each delivery
	Progress  chan<- struct{} // gets a signal, if it has room, whenever a delivery of events has ended

	// Leads returns nil if this node has led at some moment after the call began.
	Leads func(ctx context.Context) error
	// Holds reports whether the events of a mapping must wait, because its keys may belong to another cache. It is called
	// within Log.View.
	Holds func(m fsm.Mapping) bool
	// Tables compares a mapping's record with its table now, and reports whether the record has changed.
	Tables func(ctx context.Context, mapping string) (moved bool)
	// Begun is told of the events whose delivery begins. It must be quick, and must not keep the slice.
	Begun func([]fsm.Event)
	// ClearPrefixes has all keys of a target removed that begin with some prefixes, for the events up to a token. It reports
	// whether that has ended.
	ClearPrefixes func(ctx context.Context, target string, prefixes []string, token uint64) bool
	// ClearedPrefixes returns the last token and the cluster time from before the last such removal that has ended.
	ClearedPrefixes func(target string, prefixes []string) (token, atMs uint64)
}

// sourceOf returns nil if this node cannot read the rows of a mapping.
func (p Parts) sourceOf(m fsm.Mapping) Source {
	if m.Sharded() {
		return p.Shards.Tables(m.Name)
	}
	return p.Sources[m.Source]
}

// Redis returns a Target that uses a [rediscache.Target].
func Redis(target rediscache.Target) Target { return redisTarget{target} }

type redisTarget struct{ rediscache.Target }

// Begin returns nil with an error: a nil pointer in an interface would not be nil.
func (t redisTarget) Begin(ctx context.Context, keys []string, lastToken uint64) (Batch, error) {
	batch, err := t.BeginInEpoch(ctx, keys, lastToken)
	if err != nil {
		return nil, err
	}
	return batch, nil
}
