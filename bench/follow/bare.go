package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/orders"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const (
	bareCommand = "bare"
	bareDSN     = "QUIESCE_BENCH_DSN"
	bareReady   = "following the binary log"
	bareID      = 77

	flushEvery    = 5 * time.Millisecond
	writesWaiting = 10_000
)

// startBare starts the bare follower as a process of its own, and waits until it reads the log.
func startBare(t harness.T, servers *stores.Pair) (pid int, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	p := harness.Exec(t, self, filepath.Join(t.TempDir(), "bare.log"), []string{bareDSN + "=" + servers.MySQLDSN}, bareCommand, servers.RedisAddr)
	harness.Eventually(t, harness.ReadyWithin, "the bare follower to start", func() error {
		if output := p.Output(); !strings.Contains(output, bareReady) {
			return fmt.Errorf("it has printed %q", output)
		}
		return nil
	})
	return p.PID(), nil
}

// runBare copies updated rows from the binary log to Redis. It stores no position, reads no row, and checks nothing.
func runBare(ctx context.Context, args []string, stderr io.Writer) error {
	if len(args) != 1 {
		return errors.New("the address of Redis is needed")
	}
	rule, err := compileOrders(ctx, os.Getenv(bareDSN))
	if err != nil {
		return err
	}
	syncer, events, err := follow(ctx, os.Getenv(bareDSN))
	if err != nil {
		return err
	}
	defer syncer.Close()
	cache := redis.NewClient(&redis.Options{Addr: args[0]})
	defer func() { _ = cache.Close() }()
	fmt.Fprintln(stderr, bareReady)
	writes := make(chan mapping.Write, writesWaiting)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return render(ctx, events, rule, writes) })
	group.Go(func() error { return flush(ctx, cache, writes) })
	return group.Wait()
}

func compileOrders(ctx context.Context, dsn string) (*mapping.Mapping, error) {
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: dsn})
	if err != nil {
		return nil, err
	}
	defer func() { _ = source.Close() }()
	columns, err := source.Columns(ctx, orders.Table)
	if err != nil {
		return nil, err
	}
	return mapping.Compile(orders.Spec(), 1, columns)
}

// follow begins to read at the end of the binary log.
func follow(ctx context.Context, dsn string) (*replication.BinlogSyncer, *replication.BinlogStreamer, error) {
	account, err := driver.ParseDSN(dsn)
	if err != nil {
		return nil, nil, err
	}
	server, err := netip.ParseAddrPort(account.Addr)
	if err != nil {
		return nil, nil, err
	}
	end, err := endOfLog(ctx, dsn)
	if err != nil {
		return nil, nil, err
	}
	syncer := replication.NewBinlogSyncer(replication.BinlogSyncerConfig{ServerID: bareID, Host: server.Addr().String(), Port: server.Port(),
		User: account.User, Password: account.Passwd, Logger: slog.New(slog.DiscardHandler)})
	events, err := syncer.StartSync(end)
	return syncer, events, err
}

func endOfLog(ctx context.Context, dsn string) (end gomysql.Position, err error) {
	account, err := mysql.OpenAccount(mysql.Config{Name: "main", DSN: dsn})
	if err != nil {
		return end, err
	}
	defer func() { _ = account.Close() }()
	err = account.Each(ctx, "SHOW BINARY LOGS", nil, func(cell map[string]string) {
		size, _ := strconv.ParseUint(cell["file_size"], 10, 32) // the server's own number
		end = gomysql.Position{Name: cell["log_name"], Pos: uint32(size)}
	})
	return end, err
}

// render turns the new image of each updated row into a write.
func render(ctx context.Context, events *replication.BinlogStreamer, rule *mapping.Mapping, writes chan<- mapping.Write) error {
	for {
		event, err := events.GetEvent(ctx)
		if err != nil {
			return err
		}
		rows, ok := event.Event.(*replication.RowsEvent)
		if !ok || string(rows.Table.Table) != orders.Table {
			continue
		}
		for after := 1; after < len(rows.Rows); after += 2 {
			row := rowOf(rows.Rows[after])
			write, err := rule.Render(row.Key, &row, 0)
			if err != nil {
				return err
			}
			select {
			case writes <- write:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// rowOf converts an image of the table orders, whose columns the library decodes to integers and strings.
func rowOf(image []any) mapping.Row {
	cells := make([]mapping.Cell, len(image))
	for i, value := range image {
		switch value := value.(type) {
		case string:
			cells[i].Bytes = []byte(value)
		case int32:
			cells[i].Bytes = strconv.AppendInt(nil, int64(value), 10)
		case int64:
			cells[i].Bytes = strconv.AppendInt(nil, value, 10)
		}
	}
	return mapping.Row{Key: []string{string(cells[0].Bytes)}, Values: cells}
}

// flush sends what has been rendered in one pipeline, at intervals.
func flush(ctx context.Context, cache *redis.Client, writes <-chan mapping.Write) error {
	tick := time.NewTicker(flushEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		pipe := cache.Pipeline()
		for range len(writes) {
			write := <-writes
			pipe.Set(ctx, write.Key, write.Value, 0)
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
	}
}
