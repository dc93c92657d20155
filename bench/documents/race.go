package main

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/outbox"
)

const rounds = 3

// race measures the cluster and the bare loop in turns, and takes the medians.
func (s *shop) race(r *report, orders int) {
	var delivered, bare []float64
	for round := range rounds {
		delivered = append(delivered, float64(orders)/s.deliver(orders).Seconds())
		bare = append(bare, float64(orders)/s.bare(orders, uint64(round+1)).Seconds())
		s.t.Logf("%.0f documents a second, bare %.0f", delivered[round], bare[round])
	}
	slices.Sort(delivered)
	slices.Sort(bare)
	r.DeliveredPerSecond, r.BarePerSecond = float64(int(delivered[rounds/2])), float64(int(bare[rounds/2]))
	r.DeliveryRatioBare = float64(int(100*r.DeliveredPerSecond/r.BarePerSecond)) / 100
}

func (s *shop) deliver(orders int) time.Duration {
	s.post("/v1/outbox/pause", api.OutboxScope{Mapping: "orders"})
	s.enqueue(orders)
	began := time.Now()
	s.post("/v1/outbox/resume", api.OutboxScope{Mapping: "orders"})
	for m := (api.Mapping{Pending: orders}); m.Pending > 0; <-time.After(20 * time.Millisecond) {
		if s.cluster.Must(harness.Request{Method: http.MethodGet, Path: "/v1/mappings/orders"}, &m); time.Since(began) > 5*time.Minute {
			s.t.Fatalf("%d events are still pending", m.Pending)
		}
	}
	return time.Since(began)
}

// bare reads and writes all documents as deliveries do, under other keys.
func (s *shop) bare(orders int, token uint64) time.Duration {
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: s.pair.MySQLDSN})
	if err != nil {
		s.t.Fatal(err)
	}
	defer source.Close()
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: s.pair.RedisAddr})
	if err != nil {
		s.t.Fatal(err)
	}
	defer target.Close()
	other := spec
	other.Key = "other:{id}"
	found, err := source.Inspect(s.t.Context(), other)
	if err != nil {
		s.t.Fatal(err)
	}
	tuples := make([][]string, orders)
	for id := range tuples {
		tuples[id] = []string{strconv.Itoa(id)}
	}
	began, config := time.Now(), outbox.Default()
	batches, ctx := errgroup.WithContext(s.t.Context())
	batches.SetLimit(config.BatchesMax)
	for batch := range slices.Chunk(tuples, config.BatchRowsMax) {
		batches.Go(func() error { return write(ctx, source, target, found.Mapping, batch, token) })
	}
	if err := batches.Wait(); err != nil {
		s.t.Fatal(err)
	}
	return time.Since(began)
}

func write(ctx context.Context, source *mysql.Source, target rediscache.Target, m *mapping.Mapping, tuples [][]string, token uint64) error {
	batch, err := target.Begin(ctx, []string{m.Key(tuples[0])})
	if err != nil {
		return err
	}
	defer batch.Close()
	rows, err := source.ReadRows(ctx, m, tuples)
	if err != nil {
		return err
	}
	writes := make([]rediscache.Guarded, 0, len(rows))
	for _, row := range rows {
		w, err := m.Render(row.Key, row, token)
		if err != nil {
			return err
		}
		writes = append(writes, rediscache.Guarded{Token: token, Write: w})
	}
	_, err = batch.Apply(ctx, writes)
	return err
}
