package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	table     = "orders"
	keyPrefix = table + ":"

	copyRows   = 1 << 17
	followMax  = 5 * time.Minute // until a cache has followed a load
	quietMax   = 30 * time.Second
	quietCheck = 500 * time.Millisecond
	quietCores = 0.1
)

// ordersSpec maps each row to a JSON value of about 200 bytes.
func ordersSpec() mapping.Spec {
	spec := mapping.Spec{Source: "main", Target: "cache", Table: table, PrimaryKey: []string{"id"}, Key: keyPrefix + "{id}",
		Mode: mapping.WriteThrough, Encoding: mapping.JSON, Way: mapping.WayBinlog}
	for _, column := range []string{"id", "customer", "status", "total", "note", "created"} {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: column})
	}
	return spec
}

func keyOf(id int) string { return keyPrefix + strconv.Itoa(id) }

// createTable inserts one row, and then copies all rows until there are enough.
func (b *bench) createTable(ctx context.Context) error {
	for _, statement := range []string{
		`CREATE TABLE orders (id BIGINT NOT NULL PRIMARY KEY, customer INT NOT NULL, status VARCHAR(32) NOT NULL,
			total DECIMAL(12,2) NOT NULL, note VARCHAR(200) NOT NULL, created DATETIME NOT NULL)`,
		`INSERT INTO orders VALUES (1, 7, 'new', 12.50, 'Please leave the parcel with the neighbours on the second floor if nobody opens.',
			'2026-01-02 03:04:05')`,
	} {
		if err := b.servers.Exec(ctx, statement); err != nil {
			return err
		}
	}
	const copies = "INSERT INTO orders SELECT id + ?, customer + 1, status, total + 0.25, note, created FROM orders WHERE id <= ?"
	for have := 1; have < b.rows; {
		more := min(have, b.rows-have, copyRows)
		if err := b.servers.Exec(ctx, copies, have, more); err != nil {
			return err
		}
		have += more
	}
	return b.servers.Exec(ctx, "ANALYZE TABLE orders")
}

// addCache does what the command cache add does, and checks that Redis has every key when the cache is current.
func (b *bench) addCache(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, followMax)
	defer cancel()
	orders := ordersSpec()
	if b.sharded {
		orders.Table = shardPattern
	}
	spec, err := json.Marshal(orders)
	if err != nil {
		return err
	}
	if _, err := c.PutCache(ctx, table, api.CacheRequest{Spec: spec}); err != nil {
		return err
	}
	if err := c.WaitCache(ctx, table); err != nil {
		return err
	}
	id, err := b.firstWithout(ctx, 1, `"status"`)
	if err == nil && id > 0 {
		return fmt.Errorf("the cache is reported as current, but lacks %s", keyOf(id))
	}
	return err
}

// awaitQuiet waits until MySQL has purged and flushed what the load before has left, which would slow the next one.
func (b *bench) awaitQuiet(ctx context.Context) error {
	pid, _ := b.servers.PIDs()
	for began := time.Now(); time.Since(began) < quietMax; {
		watch := startWatch(pid)
		if err := load.Wait(ctx, quietCheck); err != nil {
			return err
		}
		used, err := watch.used()
		if err != nil || used.Seconds() <= quietCores*quietCheck.Seconds() {
			return err
		}
	}
	b.Say("  MySQL is still busy after %s; measuring anyway", quietMax)
	return nil
}
