package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// Hundreds of tables are described at once when a leader begins, or a file is applied. Concurrent callers of the same query therefore
// share one statement, which is the UNION ALL of their queries. Each part still names its table by constants, so it has the same result
// as alone. A list of names would not: MariaDB compares those in another way, and overlooks a table that is being altered.

// describedAloneMax limits the callers that repeat their queries at once after their shared statement has failed.
const describedAloneMax = 2

// errAskAlone means that a shared statement has failed for a reason that may concern only some of its tables.
var errAskAlone = errors.New("the tables cannot be described together")

// resultRows has the cells of each row, by column name in lower case.
type resultRows = []map[string]string

// batches has the requests that the concurrent callers of one source share.
type batches struct {
	descriptions coalesce.Batcher[[]any, resultRows] // by query
	alone        chan struct{}                       // has an element for each caller that repeats its query

	tables  coalesce.Group[[]string]    // by database
	servers coalesce.Group[*Inspection] // by database
}

func newBatches() *batches { return &batches{alone: make(chan struct{}, describedAloneMax)} }

// ForRequest returns the source for the steps of a request, whose descriptions of tables need only be newer than the request. It is not
// for a caller that must notice a change up to the time of its call.
func (s *Source) ForRequest() *Source {
	other := s.withPool(s.pool)
	other.forRequest = true
	return other
}

// describeTable is [Source.describe] for a query about one table. If it has an ORDER BY, that must name columns of its result.
func (s *Source) describeTable(ctx context.Context, query string, args []any, take func(cell map[string]string)) error {
	if !s.forRequest {
		return s.describeNow(ctx, query, args, take)
	}

	rows, err := coalesce.Once(ctx, fmt.Sprintf("%q %q %q", s.name, query, args), func() (rows resultRows, err error) {
		err = s.describeNow(ctx, query, args, func(row map[string]string) { rows = append(rows, row) })
		return rows, err
	})
	for _, row := range rows {
		take(row)
	}
	return err
}

func (s *Source) describeNow(ctx context.Context, query string, args []any, take func(cell map[string]string)) error {
	rows, err := s.batches.descriptions.Ask(ctx, query, args, func(ctx context.Context, all [][]any) ([]resultRows, error) {
		return s.describeTables(ctx, query, all)
	})
	if !errors.Is(err, errAskAlone) {
		for _, row := range rows {
			take(row)
		}
		return err
	}

	select {
	case s.batches.alone <- struct{}{}:
		defer func() { <-s.batches.alone }()
		return s.describe(ctx, query, args, take)
	case <-ctx.Done():
		return s.wrap(ctx, ctx.Err())
	}
}

// DescribeTable is [Account.Each] for a query of information_schema about one table, whose ORDER BY names columns of its result.
// Concurrent callers share a statement.
func (a *Account) DescribeTable(ctx context.Context, query string, args []any, take func(cell map[string]string)) error {
	return a.describeTable(ctx, query, args, take)
}

// describeTables returns the result of a query for each list of arguments.
func (s *Source) describeTables(ctx context.Context, query string, all [][]any) ([]resultRows, error) {
	results := make([]resultRows, len(all))
	if len(all) == 1 {
		err := s.describe(ctx, query, all[0], func(row map[string]string) { results[0] = append(results[0], row) })
		return results, err
	}

	rows, complete, err := s.describeOnce(ctx, unionOf(query, len(all)), slices.Concat(all...))
	hasNotResponded := err != nil && ErrorNumber(err) == 0 // asking again would only add to the load
	if hasNotResponded {
		return nil, err
	}
	if err != nil || !complete || len(rows) == inspectRowsMax {
		return nil, errAskAlone
	}

	for _, row := range rows {
		caller, _ := strconv.Atoi(row["caller"]) // unionOf has written the number
		results[caller] = append(results[caller], row)
	}
	return results, nil
}

// unionOf returns a statement that has a query n times, each with its number in the column caller. It does not wait for a locked
// table, which would hold up the callers of all others.
func unionOf(query string, n int) string {
	body, order, isOrdered := strings.Cut(strings.TrimPrefix(query, "SELECT "), " ORDER BY ")
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf("SELECT %d AS caller, %s", i, body)
	}

	statement := "/*M! SET STATEMENT lock_wait_timeout = 0, " + keepsWarnings + " FOR */ " + strings.Join(parts, " UNION ALL ")
	if isOrdered {
		statement += " ORDER BY " + order
	}
	return statement
}
