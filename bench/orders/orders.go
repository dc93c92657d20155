// Package orders is the table that benchmarks of cache sync use, with its cache.
package orders

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// Table is the name of the table and of its cache.
	Table = "orders"
	// KeyPrefix precedes the id in each key.
	KeyPrefix = Table + ":"

	copyRows = 1 << 17 // in one statement
)

// Spec maps each row to a JSON value of about 200 bytes.
func Spec() mapping.Spec {
	spec := mapping.Spec{Source: "main", Target: "cache", Table: Table, PrimaryKey: []string{"id"}, Key: KeyPrefix + "{id}",
		Mode: mapping.WriteThrough, Encoding: mapping.JSON, Way: mapping.WayBinlog}
	for _, column := range []string{"id", "customer", "status", "total", "note", "created"} {
		spec.Columns = append(spec.Columns, mapping.ColumnSpec{Name: column})
	}
	return spec
}

// Key returns the key of a row.
func Key(id int) string { return KeyPrefix + strconv.Itoa(id) }

// Create creates the table with the ids from 1 to rows.
func Create(ctx context.Context, servers *stores.Pair, rows int) error {
	err := errors.Join(
		servers.Exec(ctx, services.MarkerTable),
		servers.Exec(ctx, `CREATE TABLE orders (id BIGINT NOT NULL PRIMARY KEY, customer INT NOT NULL, status VARCHAR(32) NOT NULL,
			total DECIMAL(12,2) NOT NULL, note VARCHAR(200) NOT NULL, created DATETIME NOT NULL)`),
		servers.Exec(ctx, `INSERT INTO orders VALUES (1, 7, 'new', 12.50,
			'Please leave the parcel with the neighbours on the second floor if nobody opens.', '2026-01-02 03:04:05')`))
	if err != nil {
		return err
	}
	return Grow(ctx, servers, 1, rows)
}

// Grow copies the rows that the table has until there are enough.
func Grow(ctx context.Context, servers *stores.Pair, have, rows int) error {
	const copies = "INSERT INTO orders SELECT id + ?, customer + 1, status, total + 0.25, note, created FROM orders WHERE id <= ?"
	for have < rows {
		more := min(have, rows-have, copyRows)
		if err := servers.Exec(ctx, copies, have, more); err != nil {
			return err
		}
		have += more
	}
	return servers.Exec(ctx, "ANALYZE TABLE orders")
}

// AddCache does what the command cache add does, and returns when the cache is current.
func AddCache(ctx context.Context, c *client.Client, spec mapping.Spec) error {
	encoded, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	if _, err := c.PutCache(ctx, Table, api.CacheRequest{Spec: encoded}); err != nil {
		return err
	}
	return c.WaitCache(ctx, Table)
}
