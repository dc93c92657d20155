package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

var SelectOutbox = selectOutbox

const OneListFactor = oneListFactor

// SelectRows returns the statement for the rows of some keys.
func SelectRows(m *mapping.Mapping, tuples [][]string) string { return selectRows(m, nil, tuples) }

// SelectChunk returns the statement for the rows of a part after a cursor.
func SelectChunk(m *mapping.Mapping, part Part, after []string, limit int) string {
	return selectChunk(m, nil, whereOf(part.bounds(m, after)), limit)
}

// SelectCursor returns the statement for the n-th of these rows.
func SelectCursor(m *mapping.Mapping, part Part, after []string, n int) string {
	return selectCursor(m, nil, whereOf(part.bounds(m, after)), n)
}

// Pool returns the connection pool that reads use.
func (s *Source) Pool() *sql.DB { return s.pool.db }

// SetReadBytesMax lets a test reach the limit with little data.
func (s *Source) SetReadBytesMax(n int) { s.readBytesMax = n }

// SameTable compares the table of a trigger with that of a mapping.
func (s *Source) SameTable(ctx context.Context, a, b string) bool { return s.sameTable(ctx, a, b) }

// PretendAnotherRead makes later reads behave as if they were not the only one.
func (s *Source) PretendAnotherRead() { s.locks.reading.Add(1) }

// PretendHangingRead makes later reads behave as if another one had been waiting for a lock for long.
func (s *Source) PretendHangingRead() { s.locks.waiter.Store(new(time.Now().Add(-time.Hour))) }
