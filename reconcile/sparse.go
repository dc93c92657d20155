package reconcile

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// An adopted cache often holds a few hundred of a million rows, and a row without a key needs no repair. So its repair lists the keys
// first, and reads only their rows. These come in no order of the table, so the cursor stays empty, and the next leader begins again. In any
// doubt about the row of a key, the whole table is read.

const (
	sparseTableRowsMin  = 10_000  // a smaller table is read in about a second
	sparseRowsPerKeyMin = 10      // a lookup costs more than a row of a scan
	sparseKeysMax       = 100_000 // that are kept in memory
	sparseChunkRows     = 100
)

// mayBeSparse reports whether it is worth listing the keys.
func (p *reconciliation) mayBeSparse() bool {
	repairsAll := p.logged.Mode == fsm.ReconciliationInvalidate && p.logged.Orphans && p.logged.Shards == ""
	return p.isAdopted() && repairsAll && p.logged.Cursor == "" && p.estimate >= sparseTableRowsMin
}

// cachedRows returns the tuples of the rows that have keys. sparse is false if the table should be read instead.
func (p *reconciliation) cachedRows(ctx context.Context) (tuples [][]string, sparse bool) {
	if !p.mayBeSparse() || p.awaitTurn(ctx) != nil {
		return nil, false
	}
	keys, sparse := p.listKeys(ctx)
	if !sparse {
		return nil, false
	}

	found := map[string][]string{}
	for batch := range slices.Chunk(keys, mysql.BatchRowsMax) {
		if p.admit(ctx) != nil || !p.addRowsOf(ctx, batch, found) {
			return nil, false
		}
	}
	return slices.SortedFunc(maps.Values(found), compareTuples), true
}

// cachedKey is a key with one of the tuples that render to it.
type cachedKey struct {
	name  string
	tuple []string
}

// listKeys returns the keys that fit a template. It gives up if they are many, or Redis does not list them. The second phase of a ready repair
// gets the same keys, and so needs no further pass.
func (p *reconciliation) listKeys(ctx context.Context) (keys []cachedKey, complete bool) {
	limit := int(min(p.estimate/sparseRowsPerKeyMin, sparseKeysMax))

	p.joinPass()
	complete = true
	err := p.keys.Peek(ctx, func(batch rediscache.Scanned) bool {
		for _, name := range batch.Keys {
			tuples, hasAll := p.mapping.TuplesOf(name)
			complete = complete && hasAll
			for _, tuple := range tuples {
				keys = append(keys, cachedKey{name, tuple})
			}
		}
		complete = complete && len(keys) <= limit && p.spend(ctx, len(batch.Keys), len(batch.Keys)) == nil
		return complete
	})
	return keys, complete && err == nil
}

// addRowsOf adds the tuples of the rows of some keys. A lookup by other columns than the primary key returns only one of the rows that
// match. If that row spells the key otherwise, another row may have the key, and addRowsOf returns false.
func (p *reconciliation) addRowsOf(ctx context.Context, keys []cachedKey, found map[string][]string) bool {
	tuples := make([][]string, len(keys))
	for i, key := range keys {
		tuples[i] = key.tuple
	}
	rows, err := p.comparer.ReadRows(ctx, p.mapping.KeysOnly(), tuples)
	if err != nil {
		return false
	}

	for _, key := range keys {
		row := rows[mapping.EncodeKey(key.tuple)]
		switch {
		case row == nil: // the second phase decides on keys without a row
		case !slices.Contains(p.mapping.DeliveredKeys(row.Key), key.name):
			return false
		default:
			found[mapping.EncodeKey(row.Key)] = row.Key
		}
	}
	return true
}

// scanRows is scan for the rows of some tuples. A row that has been deleted since has lost its keys by that change.
func (p *reconciliation) scanRows(ctx context.Context, tuples [][]string, out chan<- chunk) error {
	// The comparer of the reconciliation belongs to the other goroutine.
	retry := func(ctx context.Context, call func() error) error { return p.retry(ctx, laneScan, call) }
	reader := compare.New(compare.Parts{Mapping: p.mapping, Source: p.source, Retry: retry})

	send := func(c chunk) error {
		select {
		case out <- c:
		case <-ctx.Done():
		}
		return ctx.Err()
	}

	for batch := range slices.Chunk(tuples, sparseChunkRows) {
		if err := p.admit(ctx); err != nil {
			return err
		}
		next := chunk{readAt: time.Now()}
		rows, err := reader.ReadRows(ctx, p.mapping, batch)
		if err != nil {
			return err
		}

		for _, tuple := range batch {
			if row := rows[mapping.EncodeKey(tuple)]; row != nil {
				next.rows = append(next.rows, *row)
			}
		}
		if err := send(next); err != nil {
			return err
		}
	}
	return send(chunk{last: true})
}
