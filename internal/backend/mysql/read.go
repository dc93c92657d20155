package mysql

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// BatchRowsMax is the largest number of keys in one ReadRows.
	BatchRowsMax = 500
	// ChunkRowsMax is the largest number of rows in one ReadChunk.
	ChunkRowsMax = 5_000

	// ReadBytesAim is a good size for the rows of one read. Much more is refused or cut, which ends the connection.
	ReadBytesAim = 4 << 20

	readBytesMaxDefault = 2 * ReadBytesAim
	oneListFactor       = 8 // the list of a single key may be that much larger, because it cannot be read in parts
	proofColumns        = 2
)

// ReadRows reads rows by the canonical tuples of the mapping's key columns, in one statement for each table. The result has the rows
// that exist, by [mapping.EncodeKey]. A tuple without an entry had no row on the primary at the time of the read. The
// server compares by the columns' collations and may find more rows; only those with exactly the requested tuple are
// returned. If several rows have the same tuple, because there is no unique index, one of them is returned. After any
// error, the whole batch is unknown.
func (s *Source) ReadRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (rows map[string]*mapping.Row, err error) {
	s = s.In(m.Spec().Database)
	readFrom := func(source *Source) (err error) {
		rows, err = source.readRows(ctx, m, tuples)
		return err
	}
	err = s.tryUnlessLocked(ctx, m, func() error { return readFrom(s.impatiently()) }, func() error { return readFrom(s) })
	return rows, err
}

func (s *Source) readRows(ctx context.Context, m *mapping.Mapping, tuples [][]string) (map[string]*mapping.Row, error) {
	if len(tuples) > BatchRowsMax {
		return nil, fmt.Errorf("source %s: %w: %d keys, at most %d", s.name, ErrBatchTooLarge, len(tuples), BatchRowsMax)
	}
	asked := make(map[string]bool, len(tuples))
	for _, tuple := range tuples {
		if err := m.CheckTuple(tuple); err != nil {
			return nil, err
		}
		asked[mapping.EncodeKey(tuple)] = true
	}
	found := make(map[string]*mapping.Row, len(tuples))
	if len(tuples) == 0 {
		return found, nil
	}
	if m.Loose() {
		return s.readLoose(ctx, m, tuples)
	}
	var misspelled *mapping.Row
	take := func(row mapping.Row) {
		if key := mapping.EncodeKey(row.Key); row.Key != nil && asked[key] && found[key] == nil {
			found[key] = &row
		} else if !asked[key] && errors.Is(row.Fault, mapping.ErrSpelling) {
			misspelled = &row
		}
	}
	whole := false
	err := s.withHints(ctx, m, func(h hints) (err error) {
		if m.IsGroup() {
			whole, err = s.readGroups(ctx, m, h, tuples, take)
		} else {
			whole, err = s.readWhole(ctx, m, h, selectRows(m, h, tuples), take)
		}
		return err
	})
	switch {
	case errors.Is(err, ErrTooSlow) && len(tuples) > 1:
		return nil, fmt.Errorf("%w: %w", ErrBatchTooLarge, err)
	case err != nil:
		return nil, s.blame(ctx, m, err)
	case !whole:
		return nil, fmt.Errorf("source %s: %w: %d keys have more than %d bytes, or more than %d rows in their lists",
			s.name, ErrBatchTooLarge, len(tuples), s.readBytesMax, listRowsMax)
	case misspelled != nil && len(tuples) > 1: // only the server knows which key has found it
		return nil, fmt.Errorf("source %s: %w: one of the keys has found a row with another spelling", s.name, ErrBatchTooLarge)
	case misspelled != nil && len(found) == 0:
		// An embedded row has this spelling of its parent's key, so no event names the parent. This one must report it.
		misspelled.Key = tuples[0]
		found[mapping.EncodeKey(tuples[0])] = misspelled
	}
	return found, nil
}

// blame makes an error without a class an [ErrUnreachable] unless the server reads other rows of the table. Only then
// can the requested rows be its cause.
func (s *Source) blame(ctx context.Context, m *mapping.Mapping, err error) error {
	classes := []error{ErrUnreachable, ErrDenied, ErrNotPrimary, ErrTableChanged}
	if ctx.Err() != nil || slices.ContainsFunc(classes, func(class error) bool { return errors.Is(err, class) }) {
		return err
	}
	if _, other := s.cursorAt(ctx, m, nil, nil, 1); other != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return err
}

// ReadRow reads one row. It returns nil if the row certainly does not exist.
func (s *Source) ReadRow(ctx context.Context, m *mapping.Mapping, tuple []string) (*mapping.Row, error) {
	found, err := s.ReadRows(ctx, m, [][]string{tuple})
	if err != nil {
		return nil, err
	}
	return found[mapping.EncodeKey(tuple)], nil
}

// ReadChunk reads up to limit rows in the order of the primary key. It starts after the given cursor, which is the PK
// of a row, or at the beginning of the table if that is nil. It may return fewer rows if they are large or slow: only
// an empty chunk means the end of the table.
func (s *Source) ReadChunk(ctx context.Context, m *mapping.Mapping, after []string, limit int) ([]mapping.Row, error) {
	chunk, err := s.ReadPart(ctx, m, Part{}, after, limit)
	return chunk.Rows, err
}

// read executes one statement that begins with the proof, and passes its rows to take. whole is false if it stopped at
// readBytesMax and rows are left. The first row always fits.
func (s *Source) read(ctx context.Context, via querier, m *mapping.Mapping, statement string, take func(mapping.Row)) (whole bool, err error) {
	return s.readTagged(ctx, via, m, statement, func(_ []byte, row mapping.Row) { take(row) })
}

// takeTagged receives a row with the second column of its result, which is valid only during the call.
type takeTagged func(tag []byte, row mapping.Row)

func (s *Source) readTagged(ctx context.Context, via querier, m *mapping.Mapping, statement string, take takeTagged) (whole bool, err error) {
	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	if s.impatient {
		statement = strings.Replace(statement, "SELECT ", impatientSelect, 1)
	}
	rows, err := via.QueryContext(bounded, statement)
	if err != nil {
		return false, s.wrap(ctx, err)
	}
	defer rows.Close()
	if err := s.checkTypes(m, rows); err != nil {
		return false, err
	}
	whole, err = s.scan(m, rows, take)
	if !whole && !errors.Is(err, errNoProof) {
		cancel() // ends the connection, because Close would read the rest of the result
	}
	return whole, s.wrap(ctx, err)
}

func (s *Source) scan(m *mapping.Mapping, rows *sql.Rows, take takeTagged) (whole bool, err error) {
	shape := shapeOf(m)
	raw := make([]sql.RawBytes, shape.width())
	dest := make([]any, len(raw))
	for i := range raw {
		dest[i] = &raw[i]
	}
	proved, taken, bytes := false, 0, 0
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return false, err
		}
		if !s.anyServer && !writable(string(raw[0])) {
			return false, fmt.Errorf("%w: the server is read-only", ErrNotPrimary)
		}
		proved = true
		if raw[proofColumns] == nil {
			continue // only the proof: the join found no row
		}
		for _, cell := range raw[proofColumns:] {
			bytes += len(cell)
		}
		if bytes > s.readBytesMax && taken > 0 {
			return false, nil
		}
		taken++
		take(raw[1], copyRow(m, shape, raw[proofColumns:]))
	}
	if err := rows.Err(); err != nil {
		return false, err
	}
	if !proved {
		return false, errNoProof
	}
	return true, nil
}

// copyRow copies a row from the driver's buffer, with one allocation for all its values.
func copyRow(m *mapping.Mapping, shape shape, raw []sql.RawBytes) mapping.Row {
	row := mapping.Row{PK: cursorTexts(m.PrimaryKey(), raw), Values: make([]mapping.Cell, shape.values)}
	row.Key, row.NoKey = m.RowKey(keyCells(shape, raw))
	raw = raw[shape.primary+shape.keys:]
	if shape.conditional {
		row.Excluded = string(raw[0]) != "1"
		raw = raw[1:]
	}
	total := 0
	for _, cell := range raw {
		total += len(cell)
	}
	arena := make([]byte, 0, total)
	for i, cell := range raw {
		if cell == nil {
			row.Values[i].Null = true
			continue
		}
		start := len(arena)
		arena = append(arena, cell...)
		row.Values[i].Bytes = arena[start:len(arena):len(arena)]
	}
	return row
}

// cursorTexts copies a cursor from the driver's buffer.
func cursorTexts(primaryKey []mapping.Column, raw []sql.RawBytes) []string {
	cursor := make([]string, len(primaryKey))
	for i, c := range primaryKey {
		cursor[i] = string(raw[i])
		if c.Kind == mapping.KindBinary {
			cursor[i] = hex.EncodeToString(raw[i])
		}
	}
	return cursor
}

// keyCells returns the values of the key columns, which are still in the driver's buffer.
func keyCells(shape shape, raw []sql.RawBytes) []mapping.Cell {
	raw = raw[:shape.primary+shape.keys]
	if shape.keys > 0 {
		raw = raw[shape.primary:]
	}
	cells := make([]mapping.Cell, len(raw))
	for i, cell := range raw {
		cells[i] = mapping.Cell{Bytes: cell, Null: cell == nil}
	}
	return cells
}

// checkTypes compares the types of a result with those that the statement expects. If an INT column was changed to
// FLOAT, the driver would silently round its values.
func (s *Source) checkTypes(m *mapping.Mapping, rows *sql.Rows) error {
	types, err := rows.ColumnTypes()
	if err != nil {
		return fmt.Errorf("source %s: %w", s.name, err)
	}
	types = types[proofColumns:]
	check := func(columns []mapping.Column, cursor bool) error {
		for i, c := range columns {
			answered := types[i].DatabaseTypeName()
			if cursor && byNumber(c) && strings.HasSuffix(answered, "DOUBLE") {
				continue // an ENUM or SET plus zero
			}
			if cursor && byNumber(c) {
				c.Kind = mapping.KindInteger
			}
			if !sameKind(c.Kind, answered) || !sameDigits(c, types[i]) {
				return fmt.Errorf("source %s: %w: column %q of %q was %s and is read as %s", s.name, ErrTableChanged, c.Name, m.Spec().Table, c.Type, answered)
			}
		}
		types = types[len(columns):]
		return nil
	}
	if err := check(m.PrimaryKey(), true); err != nil {
		return err
	}
	if keysApart(m) {
		if err := check(m.KeyColumns(), false); err != nil {
			return err
		}
	}
	if len(m.Where()) > 0 {
		types = types[1:]
	}
	return check(m.Selected(), false)
}

// sameDigits reports whether a number still has the same digits after the point, and a time the same type and fraction.
func sameDigits(c mapping.Column, is *sql.ColumnType) bool {
	_, digits, known := is.DecimalSize()
	was, answered := strings.ToUpper(c.Base()), is.DatabaseTypeName()
	times := []string{"DATE", "TIME", "DATETIME", "TIMESTAMP"}
	switch {
	case c.Kind == mapping.KindDecimal:
		return !known || int(digits) == c.Scale
	case c.Kind != mapping.KindText:
		return true
	case slices.Contains(times, was) && slices.Contains(times, answered):
		return was == answered && (!known || int(digits) == c.Fsp)
	}
	return slices.Contains(times, was) == slices.Contains(times, answered)
}

func sameKind(kind mapping.Kind, answered string) bool {
	integer := strings.HasSuffix(answered, "INT")
	binary := strings.HasSuffix(answered, "BINARY") || strings.HasSuffix(answered, "BLOB")
	switch kind {
	case mapping.KindInteger, mapping.KindBit:
		return integer
	case mapping.KindDecimal:
		return answered == "DECIMAL"
	case mapping.KindBinary:
		return binary
	}
	switch answered {
	case "DECIMAL", "FLOAT", "DOUBLE", "YEAR", "BIT", "GEOMETRY":
		return false
	}
	return !integer && !binary
}
