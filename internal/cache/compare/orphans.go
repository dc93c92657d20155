package compare

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Orphan is a key without a row, with its value.
type Orphan struct {
	Key   string
	Value mapping.Actual
}

// existing pairs keys with their values, and leaves out the absent ones.
func existing(keys []string, values []mapping.Actual) (found []Orphan) {
	for i, value := range values {
		if value.Type != mapping.TypeNone {
			found = append(found, Orphan{Key: keys[i], Value: value})
		}
	}
	return found
}

// OrphansAmong returns those of some keys that exist, have no row, and may belong to the cache. It waits for no confirmation, so a row
// may just have been deleted.
func (c *Comparer) OrphansAmong(ctx context.Context, keys []string) (found []Orphan, err error) {
	var candidates []*Suspect
	for _, key := range keys {
		if tuple, fits := c.Mapping.ParseInAnyCase(key); fits {
			candidates = append(candidates, &Suspect{Key: key, Tuple: tuple, Ref: c.Ref(tuple)})
		}
	}

	for batch := range slices.Chunk(candidates, mysql.BatchRowsMax) {
		readings, err := c.readWithoutRow(ctx, batch)
		if err == nil {
			err = c.spareOthers(ctx, readings)
		}
		if err != nil {
			return nil, err
		}

		for _, r := range readings {
			if r.lacksRow() {
				found = append(found, Orphan{Key: r.Key, Value: r.Held()})
			}
		}
	}
	return found, nil
}

// RowOfKey is a row that a key stands for. It has only the key columns.
type RowOfKey struct {
	Ref fsm.RowRef // an event for it invalidates or rewrites the key
	Row *mapping.Row
}

// RowsOf returns the rows that some keys have now, by any template. A key of the whole table has no row of its own.
func (c *Comparer) RowsOf(ctx context.Context, keys []string) (found []RowOfKey, err error) {
	whole := c.Mapping.Whole()
	var candidates []*Suspect
	for _, key := range keys {
		for _, match := range whole.Matches(key) {
			candidates = append(candidates, &Suspect{Key: key, Tuple: match.Tuple, Ref: c.Ref(match.Tuple)})
		}
	}

	for batch := range slices.Chunk(candidates, mysql.BatchRowsMax) {
		rows, err := c.ReadRows(ctx, whole.KeysOnly(), tuplesOf(batch))
		if err != nil {
			return nil, err
		}
		for _, s := range batch {
			if row := rows[s.Ref.PK]; c.fitsEvent(s.Ref) && !c.IsOrphan(s.Key, row) && row.PK != nil {
				found = append(found, RowOfKey{Ref: s.Ref, Row: row})
			}
		}
	}
	return found, nil
}

// readWithoutRow returns a reading of each candidate whose row is missing.
func (c *Comparer) readWithoutRow(ctx context.Context, candidates []*Suspect) ([]*Reading, error) {
	rows, err := c.ReadRows(ctx, c.keysOnly(), tuplesOf(candidates))
	if err != nil {
		return nil, err
	}
	candidates = slices.DeleteFunc(candidates, func(s *Suspect) bool { return !c.IsOrphan(s.Key, rows[s.Ref.PK]) })

	keys := make([]string, len(candidates))
	for i, s := range candidates {
		keys[i] = s.Key
	}
	values, err := c.readKeys(ctx, keys)
	if err != nil {
		return nil, err
	}

	readings := make([]*Reading, len(candidates))
	for i, s := range candidates {
		readings[i] = &Reading{}
		if readings[i].Result, err = c.compareWithoutRow(s.Tuple, keys[i:i+1], values[i:i+1]); err != nil {
			return nil, err
		}
	}
	return readings, nil
}

// readFormerTypes adds their content to the values that have the Redis type of an earlier mapping. Only that shows who has written them.
func (c *Comparer) readFormerTypes(ctx context.Context, keys []string, values []mapping.Actual) error {
	var requests []rediscache.KeyRequest
	var places []int
	for i, value := range values {
		if value.Type != c.Mapping.Spec().Encoding.Type() && c.Mapping.MayHaveType(value.Type) {
			requests = append(requests, rediscache.KeyRequest{Key: keys[i], Type: value.Type})
			places = append(places, i)
		}
	}
	if len(requests) == 0 {
		return nil
	}

	return c.Retry(ctx, func() error {
		read, err := c.Target.Read(ctx, requests)
		for i := range read {
			values[places[i]] = read[i]
		}
		return err
	})
}
