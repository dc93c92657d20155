package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const loaderRows = 1_000 // in one SELECT and one MSET

// withLoader fills Redis from this process in the plainest way, which checks nothing and would overwrite newer values.
func (b *bench) withLoader(t harness.T) (result turn, err error) {
	self := follower{pids: []int{os.Getpid()}, profile: noProfile}
	result.fill, err = b.measureFill(t.Context(), self, b.loadAll)
	return result, err
}

// loadAll writes each range of the table while it reads the next one.
func (b *bench) loadAll(ctx context.Context) error {
	ranges := make(chan []any, 1)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for pairs := range ranges {
			if err := b.servers.Cache.MSet(ctx, pairs...).Err(); err != nil {
				return err
			}
		}
		return nil
	})
	group.Go(func() error {
		defer close(ranges)
		for after := 0; ; {
			pairs, last, err := b.readRange(ctx, after)
			if err != nil || len(pairs) == 0 {
				return err
			}
			select {
			case ranges <- pairs:
				after = last
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	return group.Wait()
}

// readRange returns keys and values in turn, and the last id.
func (b *bench) readRange(ctx context.Context, after int) (pairs []any, id int, err error) {
	query := fmt.Sprintf("SELECT id, customer, status, total, note, created FROM orders WHERE id > %d ORDER BY id LIMIT %d", after, loaderRows)
	rows, err := b.servers.DB.QueryContext(ctx, query)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = rows.Close() }()
	var customer, status, total, note, created sql.RawBytes
	for rows.Next() {
		if err := rows.Scan(&id, &customer, &status, &total, &note, &created); err != nil {
			return nil, 0, err
		}
		const layout = `{"id":%d,"customer":%s,"status":"%s","total":%s,"note":"%s","created":"%s"}` // the texts need no escapes
		pairs = append(pairs, orders.Key(id), fmt.Appendf(nil, layout, id, customer, status, total, note, created))
	}
	return pairs, id, rows.Err()
}
