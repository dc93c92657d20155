package main

import (
	"context"
	"errors"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const fillMax = 5 * time.Minute

// idle measures three nodes that have no client, no MySQL and no Redis.
func (b *bench) idle(t harness.T) error {
	cores, err := b.coresAtRest(t.Context(), system.StartQuiesce(t, harness.Options{Binary: b.node}), partIdle)
	if err != nil {
		return err
	}
	b.Figures["idle_cores"] = cores
	b.Text("three idle nodes together\t%.1f %% of a core", 100*cores)
	return nil
}

// idleCache measures three nodes that follow a table in which nothing changes.
func (b *bench) idleCache(t harness.T) error {
	ctx := t.Context()
	servers := stores.Start(t)
	if err := orders.Create(ctx, servers, b.rows); err != nil {
		return err
	}
	q := system.StartQuiesce(t, harness.Options{Binary: b.node, MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr})
	if err := addCache(ctx, q); err != nil {
		return err
	}
	cores, err := b.coresAtRest(ctx, q, partCache)
	mysqlPID, _ := servers.PIDs()
	mysqlCores, unmeasured := coresDuring([]int{mysqlPID}, func() error { return load.Wait(ctx, b.idleFor/3) })
	if err := errors.Join(err, unmeasured); err != nil {
		return err
	}
	b.Figures["idle_percent"] = 100 * cores
	b.Figures["idle_mysql_percent"] = 100 * mysqlCores
	b.Text("three nodes with a cache of %d rows and no writes\t%.1f %% of a core, and MySQL %.1f %%", b.rows, 100*cores, 100*mysqlCores)
	return nil
}

func addCache(ctx context.Context, q *system.Quiesce) error {
	ctx, cancel := context.WithTimeout(ctx, fillMax)
	defer cancel()
	c, err := client.New(client.Config{Addrs: q.Addrs()})
	if err != nil {
		return err
	}
	defer c.Close()
	return orders.AddCache(ctx, c, orders.Spec())
}

// coresAtRest returns the cores that the nodes use once they have settled.
func (b *bench) coresAtRest(ctx context.Context, q *system.Quiesce, part string) (float64, error) {
	if err := load.Wait(ctx, b.idleFor/3); err != nil { // a node that has just started looks for the others more often
		return 0, err
	}
	defer q.Profiles(b.Profiles, part)()
	return coresDuring(q.PIDs(), func() error { return load.Wait(ctx, b.idleFor) })
}
