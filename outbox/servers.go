package outbox

import (
	"context"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/incident"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// Log is the part of the replicated log that the task uses.
type Log interface {
	// Propose writes the ops into one entry and returns their results in order. After an error they may or may not be
	// applied.
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	// View runs f over the state under a read lock.
	View(f func(*fsm.State))
	// Now returns the cluster time in milliseconds.
	Now() uint64
	// Watch returns a channel of capacity one that receives after a row of the table has changed, until stop is called.
	Watch(table, key string) (wake <-chan struct{}, stop func())
}

// Source reads rows from a primary. [mysql.Source] implements it.
type Source interface {
	// ReadRows returns rows by [mapping.EncodeKey]. A tuple without an entry certainly has no row. After an error
	// nothing is known about any of them.
	ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error)
}

// Target is one Redis server.
type Target interface {
	// Begin reads the clocks of the servers that have the keys, or of all servers without keys, on connections that the
	// Batch then owns. Only rows that are read afterwards may be applied with it.
	Begin(ctx context.Context, keys []string) (Batch, error)
}

// Batch is one round of writes. [rediscache.Batch] implements it and documents each method.
type Batch interface {
	Apply(ctx context.Context, writes []rediscache.Guarded) ([]rediscache.Outcome, error)
	Invalidate(ctx context.Context, pairs []rediscache.KeyPair) error
	Close()
}

// Servers has the sources and targets of this node, by the names that mappings use.
type Servers struct {
	Sources  map[string]Source
	Targets  map[string]Target
	Mappings *mapping.Cache // shared with other users of compiled mappings; nil: a new one

	// FullTargets has, by the same names, the targets that can write in epochs and spare right values.
	FullTargets map[string]rediscache.Deliverable
	// Level returns the level of the log that all members have. If it is nil, every write leaves a guard.
	Level func() int
	// Leads returns nil if this node has led at some moment after the call began. If it is nil, every value in a Redis Cluster gets a guard.
	Leads func(ctx context.Context) error
	// Holds reports whether the events of a mapping must wait, because its keys may belong to another cache. It is called
	// within Log.View, and may be nil.
	Holds func(m fsm.Mapping) bool
	// ClearPrefixes has all keys of a target removed that begin with some prefixes, for the events up to a token. It reports
	// whether that has ended. If it is nil, the events of a mapping with prefixes stay pending.
	ClearPrefixes func(ctx context.Context, target string, prefixes []string, token uint64) bool
	// ClearedPrefixes returns the last token and the cluster time from before the last such removal that has ended. It may be nil.
	ClearedPrefixes func(target string, prefixes []string) (token, atMs uint64)
	// Shards reads the rows of sharded mappings. If it is nil, their events stay pending.
	Shards *shard.Reader
	// Incidents is told the result of each delivery. It may be nil.
	Incidents *incident.Board
}

// sourceOf returns nil if this node cannot read the rows of a mapping.
func (p Servers) sourceOf(m fsm.Mapping) Source {
	switch {
	case !m.Sharded():
		return p.Sources[m.Source]
	case p.Shards == nil:
		return nil
	}
	return p.Shards.Tables(m.Name)
}

// Redis returns a Target that uses a [rediscache.Target].
func Redis(target *rediscache.Target) Target { return redisTarget{target} }

type redisTarget struct{ *rediscache.Target }

// Begin returns nil with an error: a nil pointer in an interface would not be nil.
func (t redisTarget) Begin(ctx context.Context, keys []string) (Batch, error) {
	batch, err := t.Target.Begin(ctx, keys)
	if err != nil {
		return nil, err
	}
	return batch, nil
}
