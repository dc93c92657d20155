package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// lookup has tuples whose rows are found by the same key columns.
type lookup struct {
	columns []int
	tuples  [][]string
}

// readLoose is ReadRows for a mapping whose tuples may be partial, or have another case than their rows. It needs one statement
// for each set of columns. A row keeps its own key. The tuple of the whole table always has a row, which has no values.
func (s *Source) readLoose(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	found, lookups := map[string]*mapping.Row{}, map[string]*lookup{}
	for _, tuple := range tuples {
		columns := m.Lookup(tuple)
		if len(columns) == 0 {
			found[mapping.EncodeKey(tuple)] = &mapping.Row{Key: tuple}
			continue
		}
		name := fmt.Sprint(columns)
		if lookups[name] == nil {
			lookups[name] = &lookup{columns: columns}
		}
		lookups[name].tuples = append(lookups[name].tuples, tuple)
	}
	for _, l := range lookups {
		if err := s.readLookup(ctx, m, l, found); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (s *Source) readLookup(ctx context.Context, m *mapping.Mapping, l *lookup, found map[string]*mapping.Row) error {
	asked, values := map[string][]string{}, make([][]string, len(l.tuples))
	for i, tuple := range l.tuples {
		name := m.LookupKey(l.columns, tuple)
		asked[name], values[i] = append(asked[name], mapping.EncodeKey(tuple)), pick(tuple, l.columns)
	}
	take := func(row mapping.Row) {
		if row.Key == nil {
			return
		}
		name := m.LookupKey(l.columns, row.Key)
		for _, key := range asked[name] {
			found[key] = &row
		}
		delete(asked, name)
	}
	whole := false
	err := s.withHints(ctx, m, func(h hints) (err error) {
		whole, err = s.read(ctx, s.pool, m, selectRowsBy(m, h, pick(m.KeyColumns(), l.columns), values), take)
		return err
	})
	switch {
	case errors.Is(err, ErrTooSlow) && len(l.tuples) > 1, err == nil && !whole && len(asked) > 0:
		return fmt.Errorf("source %s: %w: %d keys have too many rows", s.name, ErrBatchTooLarge, len(l.tuples))
	case err != nil:
		return s.blame(ctx, m, err)
	}
	return nil
}

func pick[T any](all []T, positions []int) []T {
	out := make([]T, len(positions))
	for i, at := range positions {
		out[i] = all[at]
	}
	return out
}

// ReadSome reads at most limit rows of one tuple, which many rows may share. The first key column should begin an index.
func (s *Source) ReadSome(ctx context.Context, m *mapping.Mapping, tuple []string, limit int) (rows []mapping.Row, err error) {
	if err := m.CheckTuple(tuple); err != nil {
		return nil, err
	}
	err = s.withHints(ctx, m, func(h hints) error {
		statement := selectRows(m, h, [][]string{tuple}) + " LIMIT " + strconv.Itoa(limit)
		_, err := s.read(ctx, s.pool, m, statement, func(row mapping.Row) { rows = append(rows, row) })
		return err
	})
	return rows, err
}
