package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// listStatements reports which statements MySQL has executed during the load, those of the application included. It must be the last
// part, because it leaves the performance schema on, which costs CPU time.
func (b *bench) listStatements(t harness.T) error {
	ctx := t.Context()
	b.servers.StopMySQL()
	b.servers.StartMySQLWith("--performance-schema=ON")
	if _, err := b.startCluster(t, caches{}); err != nil {
		return err
	}
	if _, _, _, err := b.placeOrders(ctx, warmUp); err != nil {
		return err
	}

	admin := services.Open(t, b.servers.MySQLAdminDSN)
	if _, err := admin.ExecContext(ctx, "TRUNCATE performance_schema.events_statements_summary_by_digest"); err != nil {
		return err
	}
	if _, _, _, err := b.placeOrders(ctx, b.window); err != nil {
		return err
	}
	return b.reportDigests(ctx, admin)
}

func (b *bench) reportDigests(ctx context.Context, admin *sql.DB) (err error) {
	rows, err := admin.QueryContext(ctx, `SELECT LEFT(DIGEST_TEXT, 70) AS kind, SUM(COUNT_STAR), SUM(SUM_TIMER_WAIT) / 1e9 AS ms
		FROM performance_schema.events_statements_summary_by_digest WHERE DIGEST_TEXT IS NOT NULL GROUP BY kind ORDER BY ms DESC`)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Err(), rows.Close()) }()

	b.Text("\nstatement\ttimes a second\tms a second")
	for rows.Next() {
		var kind string
		var count, ms float64
		if err := rows.Scan(&kind, &count, &ms); err != nil {
			return err
		}
		b.Text("%s\t%.1f\t%.2f", strings.ReplaceAll(kind, "`", ""), count/b.window.Seconds(), ms/b.window.Seconds())
	}
	return nil
}
