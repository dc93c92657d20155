package reader

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of database/sql
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/ledger"
	"github.com/quiescehq/quiesce/cluster_test/cache/syncchaos/writer"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// Environment variables, besides writer.EnvDSN and those of the SDK.
const (
	EnvRole  = "QUIESCE_SYNCCHAOS_READER"
	EnvRedis = "CHAOS_REDIS"
)

// The roles.
const (
	Writing  = "writing"
	Watching = "watching"
)

const (
	// Prefix begins the names of all tables, caches and keys.
	Prefix = "counters_"
	// BulkRows is the number of rows in the table of the binary log. The others have only row 1.
	BulkRows = 2_500

	bulkEvery   = 4 * time.Second
	paceMax     = 60 * time.Millisecond
	checkWithin = 20 * time.Second // longer than a leader is frozen
	lanesOfWay  = 2                // they share a row, so that it changes during barriers
)

// Ways are those in which Quiesce can see every change.
var Ways = []ledger.Way{ledger.Prepared, ledger.OutboxTable, ledger.Trigger, ledger.Captured}

// Table returns the name of a way's table and cache.
func Table(way ledger.Way) string { return Prefix + way.String() }

// Read is one line of the output.
type Read struct {
	Way               ledger.Way
	Began, Ended      time.Time
	Behind            string // why the barrier has not said true; Redis was not read then
	Committed, Cached int64
}

type program struct {
	writes  bool
	cluster *client.Client
	db      *sql.DB
	redis   *redis.Client
}

// Main runs the program. It returns an exit code only if it cannot start.
func Main() int {
	cluster, errCluster := client.New(client.Config{Addrs: strings.Split(os.Getenv(client.EnvAddrs), ","), Token: os.Getenv(token.Env)})
	db, errDB := sql.Open("mysql", os.Getenv(writer.EnvDSN))
	if err := errors.Join(errCluster, errDB); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	db.SetMaxIdleConns(len(Ways)*lanesOfWay + 1)
	p := program{writes: os.Getenv(EnvRole) == Writing, cluster: cluster, db: db, redis: redis.NewClient(&redis.Options{Addr: os.Getenv(EnvRedis)})}

	ctx := context.Background()
	var lanes sync.WaitGroup
	for _, way := range Ways {
		for range lanesOfWay {
			lanes.Go(func() { p.keepChecking(ctx, way) })
		}
	}
	for p.writes && pause.For(ctx, bulkEvery) == nil {
		_, _ = db.ExecContext(ctx, "UPDATE "+Table(ledger.Captured)+" SET n = n + 1 WHERE id > 1") // MySQL is often down
	}
	lanes.Wait()
	return 0
}

func (p program) keepChecking(ctx context.Context, way ledger.Way) {
	for pause.For(ctx, rand.N(paceMax)) == nil {
		if read, err := p.check(ctx, way); err == nil {
			_ = json.NewEncoder(os.Stdout).Encode(read) // a run without enough lines fails
		}
	}
}

func (p program) check(ctx context.Context, way ledger.Way) (read Read, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	read = Read{Way: way, Began: time.Now()}
	if p.writes {
		read.Committed, err = p.raise(ctx, way)
	} else {
		err = p.db.QueryRowContext(ctx, "SELECT n FROM "+Table(way)+" WHERE id = 1").Scan(&read.Committed)
	}
	if err != nil {
		return read, err
	}
	if err := p.cluster.Barrier(ctx, Table(way)); err != nil {
		read.Behind = "no_answer"
		if behind, named := errors.AsType[*client.CacheBehindError](err); named {
			read.Behind = behind.Reason
		}
		return read, nil
	}
	read.Cached, err = p.cached(ctx, way)
	read.Ended = time.Now()
	return read, err
}

// raise commits the next value of a counter, and returns it.
func (p program) raise(ctx context.Context, way ledger.Way) (n int64, err error) {
	change := client.Change{Mapping: Table(way), PK: 1}
	update := func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE "+Table(way)+" SET n = n + 1 WHERE id = 1")
		if err == nil {
			err = tx.QueryRowContext(ctx, "SELECT n FROM "+Table(way)+" WHERE id = 1").Scan(&n)
		}
		return err
	}
	if way == ledger.Prepared {
		_, err = p.cluster.InTx(ctx, p.db, []client.Change{change}, update, client.PrepareTTL(time.Second))
		return n, err
	}
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }() // it fails after the commit
	err = update(tx)
	if err == nil && way == ledger.OutboxTable {
		_, err = p.cluster.EnqueueTx(ctx, tx, writer.Source, change)
	}
	if err != nil {
		return 0, err
	}
	return n, tx.Commit()
}

// cached returns the counter in Redis, which is 0 without a key.
func (p program) cached(ctx context.Context, way ledger.Way) (int64, error) {
	n, err := p.redis.HGet(ctx, Table(way)+":1", "n").Int64()
	if errors.Is(err, redis.Nil) {
		return 0, nil
	}
	return n, err
}
