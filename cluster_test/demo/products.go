package main

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/oracle"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	productsCount = 300
	productsEvery = 20 * time.Millisecond
	productsWait  = 10 * time.Second
)

var productsMapping = oracle.Mapping{Table: "products", ID: "id", Prefix: "product:", Columns: []oracle.Column{{Name: "id", Number: true}, {Name: "stock", Number: true}}}

// products is a program that knows nothing of Quiesce, and changes a table.
type products struct {
	joined  sync.WaitGroup
	stop    context.CancelFunc
	commits int // belongs to its goroutine until finish
}

// captureProducts makes a cache follow the binary log, and begins to change its table.
func (d *demo) captureProducts() {
	for _, statement := range []string{services.MarkerTable, "CREATE TABLE products (id INT PRIMARY KEY, stock INT NOT NULL)"} {
		_, err := d.db.ExecContext(d.Context(), statement)
		d.must(err)
	}
	d.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/products", Body: map[string]any{"source": "main", "target": "cache", "table": "products",
		"primary_key": []string{"id"}, "columns": []map[string]string{{"name": "id"}, {"name": "stock"}}, "key": "product:{id}", "mode": "write_through", "encoding": "json", "way": "binlog"}}, nil)
	d.awaitProducts()
	p := &d.products
	var ctx context.Context
	ctx, p.stop = context.WithCancel(d.Context())
	p.joined.Go(func() {
		for pause(ctx, productsEvery) {
			statement := "INSERT INTO products VALUES (?, 1) ON DUPLICATE KEY UPDATE stock = stock + 1"
			if rand.IntN(10) == 0 {
				statement = "DELETE FROM products WHERE id = ?"
			}
			if _, err := d.db.ExecContext(d.Context(), statement, rand.IntN(productsCount)); err == nil { // the demo stops MySQL for a time
				p.commits++
			}
		}
	})
}

func (p *products) finish() {
	p.stop()
	p.joined.Wait()
}

func (d *demo) awaitProducts() {
	d.await("the cache of products to be current", func() string { return text(d.cluster.WaitCache("products", productsWait)) })
}

func (d *demo) compareProducts() {
	d.awaitProducts()
	found, err := oracle.Compare(d.Context(), d.db, d.cache, productsMapping)
	d.must(err)
	d.report.figure("captured_commits", d.products.commits)
	d.report.check("a cache follows the binary log", found.Rows > 0 && len(found.Differences) == 0,
		"%d commits by plain SQL, %d rows, %d keys differ", d.products.commits, found.Rows, len(found.Differences))
}
