package mysql

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Window asks for the next rows of a part that is no sample.
type Window struct {
	Part  Part
	After []string // nil at the beginning of the part
	Limit int
}

// ReadWindows is [Source.ReadPart] for several windows in one statement. It returns no chunks if that is not possible, as for documents or
// large rows. The caller then reads each window by itself.
func (s *Source) ReadWindows(ctx context.Context, m *mapping.Mapping, windows []Window) (chunks []Chunk, err error) {
	if len(m.Lists()) > 0 {
		return nil, nil
	}
	for _, w := range windows {
		if err := w.Part.check(m, w.After); err != nil {
			return nil, err
		}
	}
	s = s.In(m.Spec().Database)
	read := func(h hints) (err error) {
		chunks, err = s.readWindows(ctx, m, h, windows)
		return err
	}
	err = s.unlessLocked(ctx, m, func() error { return s.withHints(ctx, m, read) })
	return chunks, err
}

func (s *Source) readWindows(ctx context.Context, m *mapping.Mapping, h hints, windows []Window) ([]Chunk, error) {
	queries := make([]string, len(windows))
	for i, w := range windows {
		queries[i] = "(" + selectTaggedChunk(m, h, strconv.Itoa(i), whereOf(w.Part.bounds(m, w.After)), w.Limit) + ")"
	}
	chunks := make([]Chunk, len(windows))
	whole, err := s.readTagged(ctx, s.pool, m, strings.Join(queries, " UNION ALL "), func(tag []byte, row mapping.Row) {
		number, _ := strconv.Atoi(string(tag)) // the statement's own number
		chunks[number].Rows = append(chunks[number].Rows, row)
	})
	// A UNION may change the types of columns, so only a plain read can say that the table has changed.
	if errors.Is(err, errNoProof) || errors.Is(err, ErrTooSlow) || errors.Is(err, ErrTableChanged) {
		return nil, nil
	}
	if err != nil || !whole {
		return nil, err
	}
	for i, w := range windows {
		if rows := chunks[i].Rows; len(rows) == w.Limit {
			chunks[i].Cursor = rows[len(rows)-1].PK
		}
	}
	return chunks, nil
}
