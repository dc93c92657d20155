package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// timedEpochAfter is how long a new leader writes guards to a Redis Cluster, and a second more.
const timedEpochAfter = 21 * time.Second

// targetTurn is a backfill, an update of all rows and their invalidation, on one Redis or on three primaries.
type targetTurn struct {
	*bench
	name      string // in figures and profiles
	nodes     cluster
	primaries []*services.RedisServer
	keys      redis.UniversalClient
}

func (b *bench) measureRedisCluster(t harness.T) {
	// The first update makes the rows longer and splits pages, which would slow only the first turn.
	if err := b.updateAll(t.Context(), newStatus()); err != nil {
		t.Fatal(err)
	}

	b.Text("\n%d rows\tseconds until a true barrier\tCPU seconds of Redis\tof the nodes\tof MySQL\tMB in Redis afterwards", b.rows)
	for _, way := range []struct {
		name, node string
		isCluster  bool
	}{{"one_redis", b.node, false}, {"redis_cluster", b.node, true}, {"other_redis_cluster", b.against, true}} {
		if way.node == "" {
			continue
		}

		b.Say("the turn of %s", way.name)
		err := harness.Run(t.Context(), "turn", os.Stderr, func(t harness.T) {
			ctx, cancel := context.WithTimeout(t.Context(), changeMax)
			defer cancel()
			if err := b.startTargetTurn(t, way.name, way.node, way.isCluster).run(ctx); err != nil {
				t.Fatal(err)
			}
		})
		if err != nil {
			t.Fatalf("the turn of %s failed: %v", way.name, err)
		}
	}
}

func (b *bench) startTargetTurn(t harness.T, name, node string, isCluster bool) *targetTurn {
	x := &targetTurn{bench: b, name: name}
	options := harness.Options{Binary: node}
	if isCluster {
		servers := services.OwnCluster(t)
		for _, replica := range servers.Replicas { // the single Redis has none either
			replica.Kill()
		}
		x.primaries, x.keys = servers.Primaries, redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers.Addrs})
		t.Cleanup(func() { _ = x.keys.Close() })
		options.Settings = map[string]string{"targets": fmt.Sprintf("{cache: {kind: cluster, addrs: [%q]}}", servers.Addrs[0])}
	} else {
		server := services.OwnRedis(t)
		x.primaries, x.keys, options.Redis = []*services.RedisServer{server}, services.GoRedis(server), server.Addr
	}

	x.nodes = b.startNodes(t, options)
	if isCluster {
		_ = load.Wait(t.Context(), timedEpochAfter) // the turn notices if the context has ended
	}
	return x
}

func (x *targetTurn) run(ctx context.Context) error {
	status := newStatus()
	backfill := func() (time.Duration, error) {
		began := time.Now()
		err := orders.AddCache(ctx, x.nodes.client, orders.Spec())
		return time.Since(began), err
	}
	update := func() (time.Duration, error) {
		took, _, err := x.changeAll(ctx, x.nodes, status)
		return took, err
	}
	invalidate := func() (time.Duration, error) {
		took, lastChange, err := x.changeAll(ctx, x.nodes, newStatus())
		for err == nil && !x.nodes.isSettled(ctx, lastChange) { // the delayed invalidations cost CPU time too
			err = load.Wait(ctx, probeEvery)
		}
		return took, err
	}

	if err := x.measure("backfill", backfill); err != nil {
		return err
	}
	if err := errors.Join(x.measure("update", update), x.expect(ctx, status, x.rows)); err != nil {
		return err
	}
	if err := x.adoptKeys(ctx); err != nil {
		return err
	}
	return errors.Join(x.measure("invalidation", invalidate), x.expect(ctx, "id", 0))
}

// adoptKeys replaces the write-through cache with an adopted one, whose keys have no guards.
func (x *targetTurn) adoptKeys(ctx context.Context) error {
	if err := x.nodes.client.Call(ctx, http.MethodDelete, "/v1/caches/"+orders.Table, nil, nil); err != nil {
		return err
	}
	for _, server := range x.primaries {
		server.Do("FLUSHALL")
	}

	for after := 0; after < x.rows; after += loaderRows {
		pairs, _, err := x.readRange(ctx, after)
		pipe := x.keys.Pipeline()
		for i := 0; i < len(pairs); i += 2 {
			pipe.Do(ctx, "set", pairs[i], pairs[i+1])
		}
		if _, unwritten := pipe.Exec(ctx); err != nil || unwritten != nil {
			return errors.Join(err, unwritten)
		}
	}

	_, err := x.nodes.client.PutCache(ctx, orders.Table, api.CacheRequest{Adopt: true, Keys: []string{orders.Spec().Key}})
	return errors.Join(err, x.nodes.client.WaitCache(ctx, orders.Table), x.expect(ctx, "id", x.rows))
}

func (x *targetTurn) measure(step string, work func() (time.Duration, error)) error {
	var pids []int
	for _, server := range x.primaries {
		pids = append(pids, server.PID())
	}

	name := x.name + "_" + step
	stop := x.nodes.profile(name)
	mysqlPID, _ := x.servers.PIDs()
	ofRedis, ofNodes, ofMySQL := system.StartWatch(pids...), system.StartWatch(x.nodes.pids...), system.StartWatch(mysqlPID)
	took, err := work()
	redisCPU, redisErr := ofRedis.Used()
	nodesCPU, nodesErr := ofNodes.Used()
	mysqlCPU, mysqlErr := ofMySQL.Used()
	stop()

	megabytes := 0.0
	for _, server := range x.primaries {
		used, _ := strconv.ParseFloat(server.Info("memory", "used_memory"), 64) // the server's own number
		megabytes += used / 1e6
	}

	x.Figures[name+"_s"], x.Figures[name+"_mb"] = took.Seconds(), megabytes
	x.Figures[name+"_redis_s"], x.Figures[name+"_cpu_s"] = redisCPU.Seconds(), nodesCPU.Seconds()
	x.Figures[name+"_mysql_s"] = mysqlCPU.Seconds()
	x.Text("%s\t%.1f\t%.1f\t%.1f\t%.1f\t%.0f", strings.ReplaceAll(name, "_", " "), took.Seconds(), redisCPU.Seconds(), nodesCPU.Seconds(),
		mysqlCPU.Seconds(), megabytes)
	return errors.Join(err, redisErr, nodesErr, mysqlErr)
}

// expect returns an error unless the keys of a number of rows contain a text.
func (x *targetTurn) expect(ctx context.Context, text string, want int) error {
	got := 0
	for first := 1; first <= x.rows; first += keysPerRead {
		pipe := x.keys.Pipeline()
		var values []*redis.StringCmd
		for id := first; id < first+keysPerRead; id++ {
			values = append(values, pipe.Get(ctx, orders.Key(id)))
		}
		if _, err := pipe.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		for _, value := range values {
			if strings.Contains(value.Val(), text) {
				got++
			}
		}
	}

	if got != want {
		return fmt.Errorf("%d keys contain %q, want %d", got, text, want)
	}
	return nil
}
