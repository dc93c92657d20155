package outbox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/shard"
)

// searchWithin limits the search for the rows of one batch in all shards.
const searchWithin = 2 * time.Minute

// keysOf returns the keys of a tuple. An application may also have them with its own spelling of the shard.
func (d *delivery) keysOf(tuple []string) []string {
	rule := d.rule.mapping
	keys := rule.DeliveredKeys(tuple)
	tables, isSharded := d.rule.source.(*shard.Tables)
	if !isSharded || rule.NeedsRow() {
		return keys
	}

	if respelled := tables.Respelled(rule, tuple); respelled != nil {
		keys = append(keys, rule.DeliveredKeys(respelled)...)
		slices.Sort(keys)
	}
	return slices.Compact(keys)
}

// holdBack takes the rows out of the round of which it is unknown whether they exist. No breaker opens, so the other shards go on.
func holdBack(readers []*item, unknown *shard.UnknownError) {
	for _, it := range readers {
		switch err := unknown.Keys[it.event.PK]; {
		case errors.Is(err, shard.ErrLongSearch):
			it.state = itemSought
		case err != nil:
			it.fail(shardFault(err))
		}
	}
}

// searchShards looks for the rows that a round had no time for, and delivers them. It returns how long that took.
//
// A row that it finds is read again in a round, from the shard that is now known. One that it does not find is delivered as absent.
// That reading precedes the round's begin, but it follows the event's token, and a row that has arrived since has a newer event.
func (d *delivery) searchShards(ctx context.Context) time.Duration {
	var sought []*item
	var tuples [][]string
	for i := range d.items {
		if it := &d.items[i]; it.state == itemSought {
			it.state = itemOpen
			sought = append(sought, it)
			tuples = append(tuples, it.tuple)
		}
	}
	if len(sought) == 0 {
		return 0
	}

	began := time.Now()
	bounded, cancel := context.WithTimeout(ctx, searchWithin)
	defer cancel()
	rows, err := d.rule.source.ReadRows(bounded, d.rule.mapping.KeysOnly(), tuples)
	unknown, isPartial := errors.AsType[*shard.UnknownError](err)
	switch {
	case isPartial:
		holdBack(sought, unknown)
	case errors.Is(err, mysql.ErrBatchTooLarge):
		d.halve = true
		return 0
	case err != nil:
		d.blameSource(bounded, sought, err)
		return 0
	}

	for _, it := range sought {
		it.absent = rows[it.event.PK] == nil || rows[it.event.PK].Excluded
	}
	d.attempt(ctx)
	return time.Since(began)
}
