package mysql

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// incompleteWarnings are how MariaDB says that DDL has kept it from describing a table in information_schema. With 1684 the answer
// lacks the table. With 1205 the wait for its lock has timed out, and its rows are missing or have NULL in place of their values.
var incompleteWarnings = []string{"1684", "1205"}

// keepsWarnings is the setting for a statement whose warnings count, because a server with max_error_count=0 would drop them.
const keepsWarnings = "max_error_count = 64"

const (
	skippedFor      = time.Second // as long as a statement waits for a lock
	skippedPauseMin = 200 * time.Microsecond
)

// describe is each for a query of information_schema. It repeats the query while the answer lacks a table that DDL is
// changing, which would otherwise seem to be gone, or to have no foreign keys. If that lasts, the error is [ErrLocked].
func (s *Source) describe(ctx context.Context, statement string, args []any, take func(cell map[string]string)) error {
	statement = "/*M! SET STATEMENT " + keepsWarnings + " FOR */ " + statement

	began := time.Now()
	for wait := skippedPauseMin; time.Since(began) < skippedFor; wait += wait / 2 {
		rows, complete, err := s.describeOnce(ctx, statement, args)
		if err != nil {
			return err
		}
		if complete {
			for _, row := range rows {
				take(row)
			}
			return nil
		}
		if err := pause.For(ctx, wait); err != nil {
			return s.wrap(ctx, err)
		}
	}
	return s.wrap(ctx, ErrLocked)
}

// NoteFlavour records which server the account has last reached. Only MariaDB needs a further statement after each description.
func (a *Account) NoteFlavour(isMariaDB bool) { a.isMySQL.Store(!isMariaDB) }

func (s *Source) describeOnce(ctx context.Context, statement string, args []any) (rows []map[string]string, complete bool, err error) {
	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	conn, err := s.pool.Conn(bounded)
	if err != nil {
		return nil, false, s.wrap(ctx, err)
	}
	defer conn.Close()

	if err := s.eachVia(ctx, conn, statement, args, func(row map[string]string) { rows = append(rows, row) }); err != nil {
		return nil, false, err
	}
	if known := s.profile.Load(); s.isMySQL.Load() || (known != nil && known.id.Flavour == flavourMySQL) {
		return rows, true, nil
	}

	complete = true
	err = s.eachVia(ctx, conn, "SHOW WARNINGS", nil, func(cell map[string]string) {
		complete = complete && !slices.Contains(incompleteWarnings, cell["code"])
	})
	return rows, complete, err
}
