package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// lookup has tuples whose rows are found by the same key columns.
type lookup struct {
	columns []int
	values  [][]string          // of these columns, for each tuple
	asked   map[string][]string // the tuples that have no row yet, by these values

	// inexact has the tuples with capitals or accents that have no row of that very spelling yet, by their encoded values.
	inexact map[string][]string
}

// lookupsOf groups tuples by the columns that find their rows. The tuple of the whole table always has a row, which has no
// values, so it is found at once.
func lookupsOf(m *mapping.Mapping, tuples [][]string, found map[string]*mapping.Row) (all []*lookup) {
	for _, tuple := range tuples {
		key := mapping.EncodeKey(tuple)
		columns := m.Lookup(tuple)
		if len(columns) == 0 {
			found[key] = &mapping.Row{Key: tuple}
			continue
		}

		at := slices.IndexFunc(all, func(l *lookup) bool { return slices.Equal(l.columns, columns) })
		if at < 0 {
			at = len(all)
			all = append(all, &lookup{columns: columns, asked: map[string][]string{}, inexact: map[string][]string{}})
		}

		l := all[at]
		name := m.LookupKey(columns, tuple)
		l.asked[name] = append(l.asked[name], key)
		l.values = append(l.values, pick(tuple, columns))
		if m.Loose() && m.PlainTuple(tuple) != nil {
			spelled := mapping.EncodeKey(pick(tuple, columns))
			l.inexact[spelled] = append(l.inexact[spelled], key)
		}
	}
	return all
}

// take stores a row in found for each tuple that matches it and has no row yet.
func (l *lookup) take(m *mapping.Mapping, row mapping.Row, found map[string]*mapping.Row) {
	if row.Key == nil {
		return
	}
	name := m.LookupKey(l.columns, row.Key)
	for _, key := range l.asked[name] {
		if m.Loose() || key == mapping.EncodeKey(row.Key) {
			found[key] = &row
		}
	}
	delete(l.asked, name)

	// Without a unique index, both Ann and ANN may be rows. Each of them replaces the other for the tuple that has its spelling.
	if len(l.inexact) > 0 && !row.Excluded {
		spelled := mapping.EncodeKey(pick(row.Key, l.columns))
		for _, key := range l.inexact[spelled] {
			found[key] = &row
		}
		delete(l.inexact, spelled)
	}

	// The row Café also answers for cafe, unless a row has that very spelling.
	if plain := m.PlainTuple(row.Key); plain != nil && m.Loose() {
		for _, key := range l.asked[m.LookupKey(l.columns, plain)] {
			found[key] = &row
		}
	}
}

// readLoose is ReadRows for a mapping whose tuples may be partial, or have another case than their rows. It needs one statement
// for each set of columns. A row keeps its own key.
func (s *Source) readLoose(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	found := map[string]*mapping.Row{}
	for _, l := range lookupsOf(m, tuples, found) {
		if err := s.readLookup(ctx, m, l, found); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (s *Source) readLookup(ctx context.Context, m *mapping.Mapping, l *lookup, found map[string]*mapping.Row) error {
	whole := false
	err := s.withHints(ctx, m, func(h hints) (err error) {
		statement := selectRowsBy(m, h, pick(m.KeyColumns(), l.columns), l.values)
		whole, err = s.read(ctx, s.pool, m, statement, func(row mapping.Row) { l.take(m, row, found) })
		return err
	})
	lacksRows := len(l.asked) > 0 || (len(l.inexact) > 0 && len(l.values) > 1)
	switch {
	case errors.Is(err, ErrTooSlow) && len(l.values) > 1, err == nil && !whole && lacksRows:
		return fmt.Errorf("source %s: %w: %d keys have too many rows", s.name, ErrBatchTooLarge, len(l.values))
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
