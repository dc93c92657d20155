package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// SampleRowsMax is the largest number of rows that the server scans for one ReadPart of a sample.
	SampleRowsMax = 1_000_000
	// SampleWhole is the SamplePPM that selects all rows.
	SampleWhole = 1_000_000

	errorNoSuchIndex = 1176
)

// Part is a part of a table. The server compares cursors in the order of the primary key's types and collations.
type Part struct {
	From      []string // first position; nil: the beginning of the table
	To        []string // position after the last; nil: the end of the table
	SamplePPM uint64   // rows per million, selected by a hash of their primary key; 0 selects all
	Salt      uint64   // the same salt selects the same rows

	Shards []string // of a sharded mapping, the ids of the only shards that are read; nil: all
}

// sampled reports whether rows are left out.
func (p Part) sampled() bool { return p.SamplePPM%SampleWhole != 0 }

// check refuses a part, or a cursor in it, with characters that could end their literals.
func (p Part) check(m *mapping.Mapping, after []string) error {
	for _, cursor := range [][]string{p.From, p.To, after} {
		if cursor == nil {
			continue
		}
		if err := checkCursor(m.PrimaryKey(), cursor); err != nil {
			return err
		}
	}
	return nil
}

// Chunk is the result of reading a part.
type Chunk struct {
	Rows   []mapping.Row
	Cursor []string // position at which to continue; nil at the end of the part
}

// ReadPart reads the next rows of a part in the order of the primary key, after the given cursor, or from the beginning
// if that is nil. It scans at most limit rows, and may return fewer if they are large or slow to read. Only a chunk without a
// Cursor is the last one.
//
// For a sample, only selected rows leave the server. Their last position is determined first, so that no statement
// scans more than limit rows, however few are selected.
func (s *Source) ReadPart(ctx context.Context, m *mapping.Mapping, part Part, after []string, limit int) (chunk Chunk, err error) {
	s = s.In(m.Spec().Database)
	readFrom := func(source *Source) (err error) {
		chunk, err = source.readPart(ctx, m, part, after, limit)
		return err
	}

	var try func() error
	if isShort := limit <= BatchRowsMax && !part.sampled(); isShort {
		try = func() error { return readFrom(s.impatiently()) }
	}
	err = s.tryUnlessLocked(ctx, m, try, func() error { return readFrom(s) })
	return chunk, err
}

func (s *Source) readPart(ctx context.Context, m *mapping.Mapping, part Part, after []string, limit int) (Chunk, error) {
	rowsMax := ChunkRowsMax
	if part.sampled() {
		rowsMax = SampleRowsMax
	}
	if limit < 1 || limit > rowsMax || part.SamplePPM > SampleWhole {
		return Chunk{}, fmt.Errorf("source %s: %w: %d rows asked, 1 to %d allowed", s.name, ErrBatchTooLarge, limit, rowsMax)
	}
	if err := part.check(m, after); err != nil {
		return Chunk{}, err
	}
	if len(m.Lists()) > 0 && !part.sampled() {
		limit = min(limit, BatchRowsMax) // as readFirst does, so that each halving reads less
	}
	var chunk Chunk
	read := func(h hints) (err error) {
		if part.sampled() {
			chunk, err = s.readSample(ctx, m, h, part, after, limit)
		} else {
			chunk, err = s.readAll(ctx, m, h, part, after, limit)
		}
		return err
	}
	for ; ; limit /= 2 {
		if err := s.withHints(ctx, m, read); !errors.Is(err, ErrTooSlow) || limit == 1 || s.impatient {
			return chunk, err
		}
	}
}

func (s *Source) readAll(ctx context.Context, m *mapping.Mapping, h hints, part Part, after []string, limit int) (Chunk, error) {
	chunk := Chunk{Rows: make([]mapping.Row, 0, limit)}
	if _, err := s.readInOrder(ctx, m, h, part.bounds(m, after), limit, &chunk); err != nil {
		return Chunk{}, err
	}
	if n := len(chunk.Rows); n > 0 {
		chunk.Cursor = chunk.Rows[n-1].PK
	}
	return chunk, nil
}

func (s *Source) readSample(ctx context.Context, m *mapping.Mapping, h hints, part Part, after []string, limit int) (Chunk, error) {
	conditions := part.bounds(m, after)
	last, err := s.cursorAt(ctx, m, h, conditions, limit)
	if err != nil {
		return Chunk{}, err
	}
	chunk := Chunk{Cursor: last}
	if last != nil {
		if err := checkCursor(m.PrimaryKey(), last); err != nil {
			return Chunk{}, err
		}
		conditions = append(conditions, keyset(m.PrimaryKey(), upTo, last))
	}
	conditions = append(conditions, draw(m.PrimaryKey(), part.SamplePPM, part.Salt))
	whole, err := s.readInOrder(ctx, m, h, conditions, ChunkRowsMax, &chunk)
	if err != nil {
		return Chunk{}, err
	}
	if n := len(chunk.Rows); !whole || n == ChunkRowsMax {
		chunk.Cursor = chunk.Rows[n-1].PK
	}
	return chunk, nil
}

// readInOrder adds the first rows that meet the conditions to a chunk. An empty result has no proof, so a second
// statement must confirm it. If that finds a row, the row is new and is read.
func (s *Source) readInOrder(ctx context.Context, m *mapping.Mapping, h hints, conditions []string, limit int, into *Chunk) (whole bool, err error) {
	const tries = 3
	for range tries {
		whole, err = s.readFirst(ctx, m, h, whereOf(conditions), limit, into)
		if !errors.Is(err, errNoProof) {
			return whole, err
		}
		if first, err := s.cursorAt(ctx, m, h, conditions, 1); first == nil {
			return err == nil, err
		}
	}
	return false, err
}

// readFirst adds rows to a chunk. whole is false if it left some of the first limit rows out. Rows with lists are read
// at most in the number of a batch, and again in half the number if they are too large.
func (s *Source) readFirst(ctx context.Context, m *mapping.Mapping, h hints, where string, limit int, into *Chunk) (whole bool, err error) {
	rows := limit
	if len(m.Lists()) > 0 {
		rows = min(rows, BatchRowsMax)
	}
	for ; ; rows /= 2 {
		whole, err = s.readWhole(ctx, m, h, selectChunk(m, h, where, rows), func(row mapping.Row) { into.Rows = append(into.Rows, row) })
		if whole || err != nil || len(into.Rows) > 0 {
			return whole && (rows == limit || len(into.Rows) < rows), err
		}
	}
}

// cursorAt returns the cursor of the n-th row that meets the conditions, or nil if there are fewer.
func (s *Source) cursorAt(ctx context.Context, m *mapping.Mapping, h hints, conditions []string, n int) (cursor []string, err error) {
	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	rows, err := s.pool.QueryContext(bounded, selectCursor(m, h, whereOf(conditions), n))
	if err != nil {
		return nil, s.wrap(ctx, err)
	}
	defer rows.Close()
	raw := make([]sql.RawBytes, proofColumns+len(m.PrimaryKey()))
	dest := make([]any, len(raw))
	for i := range raw {
		dest[i] = &raw[i]
	}
	proved := false
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return nil, s.wrap(ctx, err)
		}
		if !s.anyServer && !writable(string(raw[0])) {
			return nil, s.wrap(ctx, fmt.Errorf("%w: server %s is read-only", ErrNotPrimary, raw[1]))
		}
		proved = true
		if raw[proofColumns] != nil {
			cursor = cursorTexts(m.PrimaryKey(), raw[proofColumns:])
		}
	}
	if err := rows.Err(); err != nil {
		return nil, s.wrap(ctx, err)
	}
	if !proved {
		return nil, s.wrap(ctx, fmt.Errorf("%w: the server answered without its proof", ErrNotPrimary))
	}
	return cursor, nil
}

// EstimateRows returns the approximate number of rows of a part, from the server's statistics. It may be wrong by half.
func (s *Source) EstimateRows(ctx context.Context, m *mapping.Mapping, part Part) (uint64, error) {
	s = s.In(m.Spec().Database)
	if err := part.check(m, nil); err != nil {
		return 0, err
	}
	// The optimizer's own estimate is more recent: information_schema may be a day old. With a forced index, MySQL
	// makes no estimate and returns 1.
	rows, where := "SELECT "+quote(m.PrimaryKey()[0].Name)+" FROM "+quote(m.Spec().Table), whereOf(part.bounds(m, nil))
	plan, err := s.plan(ctx, rows+" USE INDEX (PRIMARY)"+where)
	if serverError(err) == errorNoSuchIndex { // a unique index stands in for the primary key
		plan, err = s.plan(ctx, rows+where)
	}
	if err != nil {
		return 0, err
	}
	n := plan[0].rows
	if m.IsGroup() {
		if n, err = s.groupsIn(ctx, m, where, n); err != nil {
			return 0, err
		}
	}
	if part.sampled() {
		n = uint64(float64(n) * float64(part.SamplePPM) / SampleWhole)
	}
	return n, nil
}
