package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// The reconciliation of a small table spends nearly all of its time waiting, for round trips and for its confirmation. So all running
// reconciliations begin at once, and [Config].ReconciliationsMax limits their load in three ways:
//
//   - Only that many go on beyond their first chunk of rows, or their first part of keys. The oldest ones have the turn.
//   - All together have only as many reads under way on one server as that many would have, with their two lanes each.
//   - Only that many read values from one target at once. Redis counts its unsent responses as used memory, and would evict keys for them.

// turnPoll is how often a waiting reconciliation checks whether it has the turn.
const turnPoll = 50 * time.Millisecond

// smallTableBytes is far below the size at which a source cuts a read short.
const smallTableBytes = 1 << 20

// hasTurn reports whether a reconciliation may go on with a long scan. An older one does not count while it is stalled.
func (t *Task) hasTurn(id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	ahead := 0
	for other, p := range t.under {
		if other < id && p.wantsTurn.Load() && !p.isStalled() {
			ahead++
		}
	}
	return ahead < t.config.ReconciliationsMax
}

// awaitTurn returns nil when the next step of a long scan may be taken. The reconciliation keeps its place until endTurn.
func (p *reconciliation) awaitTurn(ctx context.Context) error {
	p.progress.wantsTurn.Store(true)
	defer p.progress.wait(laneScan, "")

	for !p.hasTurn() {
		p.progress.wait(laneScan, waitTurn)
		if err := pause.For(ctx, turnPoll); err != nil {
			return err
		}
	}
	return nil
}

func (p *reconciliation) endTurn() { p.progress.wantsTurn.Store(false) }

// serverLimits has limits for each server by its name, so that one which hangs does not hold up the reconciliations of the others.
type serverLimits struct {
	sources, targets sync.Map // of readLimit
	values           sync.Map // of readLimit, by target
	adding           sync.Map // of *rate.Limiter, by target; see paceAdding
}

// readLimit has an element for each read that is under way.
type readLimit chan struct{}

func (c Config) limitOf(servers *sync.Map, name string) readLimit {
	return limitIn(servers, name, c.ReconciliationsMax*int(lanes))
}

func limitIn(servers *sync.Map, name string, reads int) readLimit {
	limit, _ := servers.LoadOrStore(name, make(readLimit, reads))
	return limit.(readLimit)
}

// run calls read when the limit allows it.
func (l readLimit) run(ctx context.Context, read func() error) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		return read()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// limitedSource is a source whose reads of rows are limited, which leaves its other connections to the deliveries.
type limitedSource struct {
	Source
	limit readLimit
}

func (s limitedSource) ReadPart(ctx context.Context, m *mapping.Mapping, part mysql.Part, after []string, limit int) (read mysql.Chunk, err error) {
	err = s.limit.run(ctx, func() error {
		read, err = s.Source.ReadPart(ctx, m, part, after, limit)
		return err
	})
	return read, err
}

func (s limitedSource) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (rows map[string]*mapping.Row, err error) {
	err = s.limit.run(ctx, func() error {
		rows, err = s.Source.ReadRows(ctx, m, tuples)
		return err
	})
	return rows, err
}

func (s limitedSource) EstimateRows(ctx context.Context, m *mapping.Mapping, part mysql.Part) (rows uint64, err error) {
	err = s.limit.run(ctx, func() error {
		rows, err = s.Source.EstimateRows(ctx, m, part)
		return err
	})
	return rows, err
}

// limitedTarget is a target whose reads of values and of its memory are limited, because each takes a connection.
type limitedTarget struct {
	Target
	limit readLimit
}

func (t limitedTarget) Read(ctx context.Context, requests []rediscache.KeyRequest) (values []mapping.Actual, err error) {
	err = t.limit.run(ctx, func() error {
		values, err = t.Target.Read(ctx, requests)
		return err
	})
	return values, err
}

func (t limitedTarget) Identity(ctx context.Context) (identity rediscache.Identity, err error) {
	err = t.limit.run(ctx, func() error {
		identity, err = t.Target.Identity(ctx)
		return err
	})
	return identity, err
}
