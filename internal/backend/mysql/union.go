package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// TableRead asks for rows of one table, and takes the answer.
type TableRead struct {
	Mapping *mapping.Mapping
	Tuples  [][]string // canonical

	Found map[string]*mapping.Row // as from [Source.ReadRows]
	Err   error                   // why the table could not be read
}

// ReadTables is [Source.ReadRows] for tables that have the same columns, with mappings that differ only in their table. It reads them
// in one statement if it can. If a table is locked or has changed, only its own read fails. Other failures are returned.
func (s *Source) ReadTables(ctx context.Context, reads []*TableRead) error {
	together := slices.DeleteFunc(slices.Clone(reads), func(r *TableRead) bool { return s.locks.wasLocked(r.Mapping) })
	if len(together) > 1 {
		err := s.readUnion(ctx, together)
		if concernsServer(ctx, err) {
			return err
		}
		if errors.Is(err, ErrLocked) {
			s.findLocked(ctx, together)
		}
	}

	for _, r := range reads {
		if r.Found != nil {
			continue
		}
		r.Found, r.Err = s.ReadRows(ctx, r.Mapping, r.Tuples)
		if concernsServer(ctx, r.Err) {
			return r.Err
		}
	}
	return nil
}

// concernsServer reports whether a read has failed for a reason that does not lie in one table.
func concernsServer(ctx context.Context, err error) bool {
	if err == nil || errors.Is(err, ErrLocked) {
		return false
	}
	return ctx.Err() != nil || errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNotPrimary) || errors.Is(err, ErrBatchTooLarge)
}

// findLocked notes the locked tables, so that their reads do not wait.
func (s *Source) findLocked(ctx context.Context, reads []*TableRead) {
	for _, r := range reads {
		if spec := r.Mapping.Spec(); s.In(spec.Database).seemsLocked(ctx, r.Mapping) {
			s.locks.locked.Store(spec.TableName(), true)
		}
	}
}

// branch is one SELECT of a UNION. Its rows have its number in their second column.
type branch struct {
	*lookup
	mapping *mapping.Mapping
	found   map[string]*mapping.Row
}

// readUnion sets Found of all reads, or of none. If the statement is too slow, it sets none and returns nil.
func (s *Source) readUnion(ctx context.Context, reads []*TableRead) error {
	first := reads[0].Mapping
	h, err := s.In(first.Spec().Database).hintsFor(ctx, first, false)
	if err != nil {
		return err
	}

	var branches []branch
	found := make([]map[string]*mapping.Row, len(reads))
	for i, r := range reads {
		found[i] = map[string]*mapping.Row{}
		for _, l := range lookupsOf(r.Mapping, r.Tuples, found[i]) {
			branches = append(branches, branch{lookup: l, mapping: r.Mapping, found: found[i]})
		}
	}

	whole := true
	if len(branches) > 0 {
		whole, err = s.readTagged(ctx, s.pool, first, selectUnion(first, h, branches), func(tag []byte, row mapping.Row) {
			number, _ := strconv.Atoi(string(tag)) // selectUnion has written it
			b := branches[number]
			b.take(b.mapping, row, b.found)
		})
	}
	switch {
	case errors.Is(err, ErrTooSlow): // opening the tables takes the time, so fewer keys would not help
		return nil
	case err != nil:
		return err
	case !whole:
		return fmt.Errorf("source %s: %w: the rows of %d tables are too large to read at once", s.name, ErrBatchTooLarge, len(reads))
	}

	for i, r := range reads {
		r.Found = found[i]
	}
	return nil
}

// selectUnion returns a query whose first branch has the proof. All tables get the index hints of the first one.
func selectUnion(first *mapping.Mapping, h hints, branches []branch) string {
	columns := columnsOf(first, "t.")
	keyColumns := first.KeyColumns()
	var b strings.Builder
	for i, x := range branches {
		keys := pick(keyColumns, x.columns)
		table := qualified(x.mapping.Spec().TableName()) + " AS t" + h.byValues(first.Spec().Table, keys)
		if i == 0 {
			b.WriteString("SELECT s.ro, 0" + columns + " FROM " + proof + " LEFT JOIN " + table + " ON ")
		} else {
			b.WriteString(" UNION ALL SELECT 0, " + strconv.Itoa(i) + columns + " FROM " + table + " WHERE ")
		}
		b.WriteString(hasKey(keys, x.values))
	}
	return b.String()
}

func qualified(name mapping.TableName) string {
	if name.Database == "" {
		return quote(name.Table)
	}
	return quote(name.Database) + "." + quote(name.Table)
}
