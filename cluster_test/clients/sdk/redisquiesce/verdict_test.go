package redisquiesce_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestBound_ReturnsAStaleValueForAnOutageButNotForAVerdict(t *testing.T) {
	t.Parallel()
	b := newBounded(t).publish("other:{id}")
	db, errUp := b.app.OpenDSN("mysql", services.Require(t).MySQLDSN, "")
	down, errGone := b.app.OpenDSN("mysql", "nobody@tcp("+harness.FreeAddr(t)+")/", "")
	must(t, errors.Join(errUp, errGone))
	defer db.Close()
	defer down.Close()

	// The loaders hide the errors of their queries, as many applications do.
	errOwn := errors.New("account suspended")
	query := func(pool *sql.DB, text string, args ...any) func(context.Context) {
		return func(ctx context.Context) {
			_ = db.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
			_ = pool.QueryRowContext(ctx, text, args...).Scan(new(int))
		}
	}
	inner := func(err error) func(context.Context) {
		cache := newCounters(t, b.cache, "other:{id}", func(context.Context, int) (int64, error) { return 0, err })
		return func(ctx context.Context) { _, _ = cache.Get(ctx, 1) }
	}

	for name, c := range map[string]struct {
		read     func(context.Context)
		err      error
		isOutage bool
	}{
		"no row in an unknown pool":   {func(context.Context) {}, fmt.Errorf("user: %w", sql.ErrNoRows), false},
		"a refusal after a query":     {query(db.DB, "SELECT ?", 1), errOwn, false},
		"no row in an inner cache":    {inner(sql.ErrNoRows), errOwn, false},
		"an outage of an inner cache": {inner(errDown), errOwn, true},
		"a failed query":              {query(db.DB, "SELECT nonsense"), errOwn, true},
		"a failed preparation":        {query(db.DB, "SELECT nonsense, ?", 1), errOwn, true},
		"a refused connection":        {query(down.DB, "SELECT 1"), errOwn, true},
		"another service is down":     {query(db.DB, "SELECT 1"), &net.OpError{Op: "dial", Err: errDown}, true},
	} {
		b.server.Do("DEL", "n:1", "n:2", "n:3")
		_, err := newCounters(t, b.cache, "n:{id}", func(context.Context, int) (int64, error) { return 7, nil }).GetMany(t.Context(), []int{1, 2, 3}, nil)
		must(t, err)
		time.Sleep(5 * time.Millisecond) // the bound passes

		load := func(ctx context.Context, _ int) (int64, error) {
			c.read(ctx)
			return 0, c.err
		}
		numbers := newCounters(t, b.cache, "n:{id}", load, redisquiesce.MaxStale(time.Millisecond))
		one, errOne := numbers.Get(t.Context(), 1)
		each, errEach := numbers.GetMany(t.Context(), []int{2}, nil)
		batch, errBatch := numbers.GetMany(t.Context(), []int{3}, func(ctx context.Context, _ []int) (map[int]int64, error) {
			_, err := load(ctx, 3)
			return nil, err
		})

		isStale := one == 7 && each[2] == 7 && batch[3] == 7
		isRefused := errors.Is(errOne, c.err) && errors.Is(errEach, c.err) && errors.Is(errBatch, c.err)
		if isStale != c.isOutage || isRefused == c.isOutage {
			t.Errorf("%s: got %d, %v and %v, want stale values: %t; the errors are %v", name, one, each, batch, c.isOutage, []error{errOne, errEach, errBatch})
		} else if isRefused {
			harness.Until(t, "the stale values to be removed", func() bool { return b.server.Do("EXISTS", "n:1", "n:2", "n:3") == int64(0) })
		}
	}
}
