package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	shardPattern = "shard_*"
	deletedRows  = 2_000
)

// shardOf returns the table that has a row, when the rows are spread by the remainder of their ids.
func (b *bench) shardOf(id int) string { return fmt.Sprintf("shard_%04d", id%b.shards) }

// createShards spreads a copy of the table over the shards.
func (b *bench) createShards(ctx context.Context) error {
	if b.shards == 0 {
		return nil
	}
	for n := range b.shards {
		if err := b.servers.Exec(ctx, "CREATE TABLE "+b.shardOf(n)+" LIKE orders"); err != nil {
			return err
		}
	}
	if err := b.copyToShards(ctx, b.rows); err != nil {
		return err
	}
	b.sharded = true
	defer func() { b.sharded = false }()
	return b.updateAll(ctx, newStatus()) // the first one splits pages; for the single table, the bare follower's turn has paid for that
}

// copyToShards copies the first rows of the table into their shards.
func (b *bench) copyToShards(ctx context.Context, rows int) error {
	for n := range min(b.shards, rows) {
		var ids []string
		for id := n + 1; id <= rows; id += b.shards {
			ids = append(ids, strconv.Itoa(id))
		}
		if err := b.servers.Exec(ctx, "INSERT INTO "+b.shardOf(n+1)+" SELECT * FROM orders WHERE id IN ("+strings.Join(ids, ",")+")"); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) withShards(t harness.T) (turn, error) {
	b.sharded = true
	defer func() { b.sharded = false }()
	return b.withQuiesce(t)
}

// tableOf returns the table in which the present turn changes a row.
func (b *bench) tableOf(id int) string {
	if b.sharded {
		return b.shardOf(id)
	}
	return orders.Table
}

// updateAll sets the status of every row, in statements of about a thousand rows.
func (b *bench) updateAll(ctx context.Context, status string) error {
	tables := 1
	if b.sharded {
		tables = b.shards
	}
	span := rowsPerUpdate * tables
	for first := 1; first <= b.rows; first += span {
		last := first + span - 1
		if b.sharded && b.rows-last < span/2 { // a short rest would need another statement for each shard
			last = b.rows
			span = b.rows
		}
		for n := range tables {
			if err := b.servers.Exec(ctx, "UPDATE "+b.tableOf(n)+" SET status = ? WHERE id BETWEEN ? AND ?", status, first, last); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteSome returns how many keys a second are removed after their rows, each of which has to be looked for in every shard. It then
// puts the rows back.
func (b *bench) deleteSome(ctx context.Context) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	rows := min(deletedRows, b.rows)
	began := time.Now()
	for n := range min(b.shards, rows) {
		if err := b.servers.Exec(ctx, "DELETE FROM "+b.shardOf(n+1)+" WHERE id <= ?", rows); err != nil {
			return 0, err
		}
	}
	for id := 1; id <= rows; id++ {
		for b.servers.Cache.Exists(ctx, orders.Key(id)).Val() > 0 {
			if err := load.Wait(ctx, pollEvery); err != nil {
				return 0, fmt.Errorf("%s is not removed: %w", orders.Key(id), err)
			}
		}
	}
	return float64(rows) / time.Since(began).Seconds(), b.copyToShards(ctx, rows)
}

// handOver changes the leader, and returns how long the next change takes. The new leader first describes every table.
func (b *bench) handOver(ctx context.Context, c cluster) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	if err := c.client.Call(ctx, http.MethodPost, "/v1/cluster/transfer", nil, nil); err != nil {
		return 0, err
	}
	began := time.Now()
	status := newStatus()
	if err := b.servers.Exec(ctx, "UPDATE "+b.tableOf(b.rows)+" SET status = ? WHERE id = ?", status, b.rows); err != nil {
		return 0, err
	}
	err := b.awaitText(ctx, b.rows, status)
	return time.Since(began), err
}

// sessions returns the number of connections that MySQL has beside those of the benchmark.
func (b *bench) sessions(ctx context.Context) (n int, err error) {
	n, err = b.servers.Status(ctx, "Threads_connected")
	return n - b.servers.DB.Stats().OpenConnections, err
}

// summarizeShards compares the turns with shards to those with one table.
func (b *bench) summarizeShards(rounds []round) {
	b.Text("\nthe same rows in %d tables\tone table\tshards\tratio", b.shards)
	readings := []reading{
		fillSeconds,
		{name: "hand_over_s", label: "first change with a new leader, seconds", of: func(t turn) float64 { return t.handOver.Seconds() }},
		{name: "sessions", label: "sessions in MySQL", of: func(t turn) float64 { return float64(t.sessions) }},
	}
	if b.Has(partSteady) {
		readings = append(readings, lagP50, lagP99, steadyCores, steadyMySQL)
	}
	if b.Has(partBulk) {
		readings = append(readings, bulkRate, bulkOwn, bulkMySQL)
	}
	for _, x := range readings {
		one := spread(rounds, func(r round) float64 { return x.of(r.quiesce) }).Median
		many := spread(rounds, func(r round) float64 { return x.of(r.shards) }).Median
		ratio := spread(rounds, func(r round) float64 { return x.of(r.shards) / x.of(r.quiesce) }).Median
		b.Figures["shards_"+x.name] = many
		b.Figures["shards_"+x.name+"_ratio"] = ratio
		b.Text("%s\t%.2f\t%.2f\t%.2f", x.label, one, many, ratio)
	}
	b.Figures["shards_deletes_per_s"] = spread(rounds, func(r round) float64 { return r.shards.deletes }).Median
	b.Text("deletions a second\t\t%.0f", b.Figures["shards_deletes_per_s"])
}
