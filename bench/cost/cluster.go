package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	distantTrip = 2 * time.Millisecond
	chunkRows   = 1_000
	waitMax     = 5 * time.Minute // until the caches are current
)

// caches describes how a cluster caches the tables.
type caches struct {
	tables           []string // nil for those of the shop
	embed            bool     // an order's value has its lines
	adopt            bool     // the application has written the keys, and Quiesce removes them
	node             string   // the path of another build, or ""
	toMySQL, toRedis time.Duration
}

// name returns a name for the files of profiles.
func (c caches) name() string {
	switch {
	case c.embed:
		return partDocuments
	case c.adopt:
		return partAdopted
	case c.toMySQL > 0:
		return partDistant
	}
	return partRows
}

// cluster is three nodes whose caches are current.
type cluster struct {
	*system.Quiesce
	client *client.Client
	cache  *redis.Client
	source *mysql.Source
	rules  map[string]*mapping.Mapping // what the keys of each table must have
	adopt  bool
}

func (b *bench) startCluster(t harness.T, kind caches) (*cluster, error) {
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	account, err := driver.ParseDSN(b.servers.MySQLDSN)
	if err != nil {
		return nil, err
	}
	account.Addr = harness.Distant(t, account.Addr, kind.toMySQL)
	nodes := harness.Options{Binary: cmp.Or(kind.node, b.node), MySQL: account.FormatDSN(), Binlog: account.FormatDSN(),
		Redis: harness.Distant(t, b.servers.RedisAddr, kind.toRedis)}
	c := &cluster{Quiesce: system.StartQuiesce(system.Placed{T: t, Parent: b.folders}, nodes), cache: b.servers.Cache,
		rules: map[string]*mapping.Mapping{}, adopt: kind.adopt}
	if c.client, err = client.New(client.Config{Addrs: c.Addrs()}); err != nil {
		return nil, err
	}
	t.Cleanup(c.client.Close)
	if c.source, err = mysql.Open(mysql.Config{Name: "main", DSN: b.servers.MySQLDSN}); err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = c.source.Close() })
	if kind.tables == nil {
		kind.tables = tableNames()
	}
	for _, table := range kind.tables {
		if err := c.add(ctx, table, kind); err != nil {
			return nil, fmt.Errorf("cache %s: %w", table, err)
		}
	}
	return c, c.awaitCurrent(ctx)
}

// add adds the cache of a table with the defaults of the command cache add.
func (c *cluster) add(ctx context.Context, table string, kind caches) error {
	request := api.CacheRequest{Key: table + ":{id}"}
	if kind.embed && table == "orders" {
		request.Embed = []string{"order_lines:order_id"}
	}
	plan, err := c.client.PlanCache(ctx, table, request)
	if err != nil {
		return err
	}
	spec := mapping.SpecOf(plan.Spec)
	columns, err := c.source.ColumnsOf(ctx, spec)
	if err != nil {
		return err
	}
	if c.rules[table], err = mapping.Compile(spec, 1, columns); err != nil {
		return err
	}
	if kind.adopt {
		request = api.CacheRequest{Adopt: true, Keys: []string{request.Key}}
		if err := c.eachChunk(ctx, c.rules[table], c.fill); err != nil {
			return err
		}
	}
	_, err = c.client.PutCache(ctx, table, request)
	return err
}

func (c *cluster) awaitCurrent(ctx context.Context) error {
	for table := range c.rules {
		if err := c.client.WaitCache(ctx, table); err != nil {
			return fmt.Errorf("cache %s: %w", table, err)
		}
	}
	return nil
}

// eachChunk selects all rows of a table, and passes on what their keys must have.
func (c *cluster) eachChunk(ctx context.Context, rule *mapping.Mapping, take func(context.Context, []mapping.Write) error) error {
	var after []string
	for {
		rows, err := c.source.ReadChunk(ctx, rule, after, chunkRows)
		if err != nil || len(rows) == 0 {
			return err
		}
		writes := make([]mapping.Write, len(rows))
		for i := range rows {
			if writes[i], err = rule.Render(rows[i].Key, &rows[i], 0); err != nil {
				return err
			}
		}
		if err := take(ctx, writes); err != nil {
			return err
		}
		after = rows[len(rows)-1].PK
	}
}

// fill writes keys as an application does.
func (c *cluster) fill(ctx context.Context, writes []mapping.Write) error {
	var pairs []any
	for _, w := range writes {
		pairs = append(pairs, w.Key, w.Value)
	}
	return c.cache.MSet(ctx, pairs...).Err()
}

// wrongKeys waits until the caches are current. It returns the number of keys that differ from their rows or have none, and of rows
// that lack their keys, unless the caches are adopted.
func (c *cluster) wrongKeys(ctx context.Context) (wrong int, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	if err := c.client.Barrier(ctx); err != nil {
		return 0, err
	}
	for table, rule := range c.rules {
		withRow := 0
		err := c.eachChunk(ctx, rule, func(ctx context.Context, writes []mapping.Write) error {
			present, different, err := c.compare(ctx, writes)
			withRow += present
			wrong += different
			if !c.adopt {
				wrong += len(writes) - present
			}
			return err
		})
		keys, unlisted := c.cache.Keys(ctx, table+":*").Result()
		if err := errors.Join(err, unlisted); err != nil {
			return 0, err
		}
		wrong += len(keys) - withRow
	}
	return wrong, nil
}

// compare returns how many of some keys exist, and how many of those have another value.
func (c *cluster) compare(ctx context.Context, writes []mapping.Write) (present, different int, err error) {
	keys := make([]string, len(writes))
	for i, w := range writes {
		keys[i] = w.Key
	}
	values, err := c.cache.MGet(ctx, keys...).Result()
	for i, value := range values {
		cached, exists := value.(string)
		if exists {
			present++
		}
		if exists && cached != string(writes[i].Value) {
			different++
		}
	}
	return present, different, err
}
