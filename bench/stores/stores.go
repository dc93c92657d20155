// Package stores connects to the database and the cache that a run works on, which package services starts as for a test.
//
// # Not here
//
// Tables and keys of the measured application: the commands make theirs.
package stores

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

const connectionsMax = 64

// Pair is one MySQL or MariaDB and one Redis.
type Pair struct {
	*services.Instance
	DB    *sql.DB
	Cache *redis.Client
}

// Start starts them for t.
func Start(t harness.T) *Pair {
	t.Helper()
	p := &Pair{Instance: services.Own(t)}
	var err error
	if p.DB, err = sql.Open("mysql", p.MySQLDSN); err != nil {
		t.Fatal(err)
	}
	p.DB.SetMaxOpenConns(connectionsMax)
	p.DB.SetMaxIdleConns(connectionsMax)
	p.Cache = redis.NewClient(&redis.Options{Addr: p.RedisAddr, PoolSize: connectionsMax, Protocol: 2, ReadTimeout: time.Minute})
	t.Cleanup(func() { _, _ = p.DB.Close(), p.Cache.Close() }) // the servers end as well
	return p
}

// Exec runs a statement and names it where it fails.
func (p *Pair) Exec(ctx context.Context, statement string, args ...any) error {
	if _, err := p.DB.ExecContext(ctx, statement, args...); err != nil {
		return fmt.Errorf("%s: %w", statement, err)
	}
	return nil
}

// emptyCache removes all keys but the leader's markers.
const emptyCache = `local markers = {}
for _, key in ipairs(redis.call('KEYS', 'qg:marker:*')) do markers[key] = redis.call('DUMP', key) end
redis.call('FLUSHALL')
for key, value in pairs(markers) do redis.call('RESTORE', key, 0, value) end
return 0`

// EmptyCache empties Redis without the cluster noticing. After a FLUSHALL it would fill the cache again, beside the work
// that is measured.
func (p *Pair) EmptyCache(ctx context.Context) error { return p.Cache.Eval(ctx, emptyCache, nil).Err() }

// Empty leaves an empty cache, and a schema with the quiesce tables and none of their rows.
func (p *Pair) Empty(ctx context.Context) error {
	if err := p.Cache.FlushAll(ctx).Err(); err != nil {
		return err
	}
	for _, statement := range mysql.OutboxTables {
		if err := p.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return errors.Join(p.Exec(ctx, "TRUNCATE quiesce_outbox"), p.Exec(ctx, "TRUNCATE quiesce_fence"), p.Exec(ctx, "TRUNCATE quiesce_refused"))
}
