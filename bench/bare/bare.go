// Package bare is a follower of the binary log that guarantees nothing. Benchmarks use it as the least that such a follower costs.
//
// It runs as a process of its own: a benchmark passes [Command] and [Run] to package command, and calls [Start].
package bare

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
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	driver "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Command is the first argument with which a benchmark runs as the follower.
const Command = "bare"

const (
	dsnVariable = "QUIESCE_BENCH_DSN"
	ready       = "following the binary log"
	serverID    = 77

	flushEvery    = 5 * time.Millisecond
	writesWaiting = 10_000
)

// Start starts the follower for some tables, and waits until it reads the log. The first column of each must be its primary key, id.
// A key is the name of the table, a colon and that id.
func Start(t harness.T, dsn, redisAddr string, tables ...string) (pid int, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	args := append([]string{Command, redisAddr}, tables...)
	p := harness.Exec(t, self, filepath.Join(t.TempDir(), "bare.log"), []string{dsnVariable + "=" + dsn}, args...)
	p.AwaitOutput(t, ready)
	return p.PID(), nil
}

// Run copies changed rows from the binary log to Redis. It stores no position, reads no row, and checks nothing.
func Run(ctx context.Context, args []string, stderr io.Writer) error {
	if len(args) < 2 {
		return errors.New("the address of Redis and the names of tables are needed")
	}
	rules, err := compile(ctx, os.Getenv(dsnVariable), args[1:])
	if err != nil {
		return err
	}
	syncer, events, err := follow(ctx, os.Getenv(dsnVariable))
	if err != nil {
		return err
	}
	defer syncer.Close()
	cache := redis.NewClient(&redis.Options{Addr: args[0]})
	defer func() { _ = cache.Close() }()
	fmt.Fprintln(stderr, ready)
	writes := make(chan mapping.Write, writesWaiting)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return render(ctx, events, rules, writes) })
	group.Go(func() error { return flush(ctx, cache, writes) })
	return group.Wait()
}

// compile returns a mapping of all columns for each table.
func compile(ctx context.Context, dsn string, tables []string) (map[string]*mapping.Mapping, error) {
	source, err := mysql.Open(mysql.Config{Name: "main", DSN: dsn})
	if err != nil {
		return nil, err
	}
	defer func() { _ = source.Close() }()
	rules := map[string]*mapping.Mapping{}
	for _, table := range tables {
		columns, err := source.Columns(ctx, table)
		if err != nil {
			return nil, err
		}
		spec := mapping.Spec{Source: "main", Target: "cache", Table: table, PrimaryKey: []string{"id"}, Key: table + ":{id}",
			Mode: mapping.WriteThrough, Encoding: mapping.JSON}
		for _, c := range columns {
			column := mapping.ColumnSpec{Name: c.Name}
			if c.Kind == mapping.KindBinary {
				column.Binary = mapping.BinaryHex
			}
			spec.Columns = append(spec.Columns, column)
		}
		if rules[table], err = mapping.Compile(spec, 1, columns); err != nil {
			return nil, err
		}
	}
	return rules, nil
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
	syncer := replication.NewBinlogSyncer(replication.BinlogSyncerConfig{ServerID: serverID, Host: server.Addr().String(), Port: server.Port(),
		User: account.User, Password: account.Passwd, TimestampStringLocation: time.UTC, Logger: slog.New(slog.DiscardHandler)})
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

// render turns each changed row into a write.
func render(ctx context.Context, events *replication.BinlogStreamer, rules map[string]*mapping.Mapping, writes chan<- mapping.Write) error {
	for {
		event, err := events.GetEvent(ctx)
		if err != nil {
			return err
		}
		rows, ok := event.Event.(*replication.RowsEvent)
		if !ok {
			continue
		}
		rule := rules[string(rows.Table.Table)]
		if rule == nil {
			continue
		}
		step := 1
		if rows.Type() == replication.EnumRowsEventTypeUpdate { // each row comes as it was before, and then as it is
			step = 2
		}
		for i := step - 1; i < len(rows.Rows); i += step {
			row := rowOf(rule, rows.Rows[i])
			key := row.Key
			if rows.Type() == replication.EnumRowsEventTypeDelete {
				row = nil
			}
			write, err := rule.Render(key, row, 0)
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

// rowOf converts the values that the library has decoded.
func rowOf(rule *mapping.Mapping, image []any) *mapping.Row {
	cells := make([]mapping.Cell, len(image))
	for i, value := range image {
		switch value := value.(type) {
		case nil:
			cells[i].Null = true
		case string:
			cells[i].Bytes = []byte(value)
		case []byte:
			cells[i].Bytes = value
		case int32:
			cells[i].Bytes = strconv.AppendInt(nil, int64(value), 10)
		case int64:
			cells[i].Bytes = strconv.AppendInt(nil, value, 10)
			if c := rule.Columns()[i]; c.Kind == mapping.KindText { // an ENUM
				cells[i].Bytes = []byte(c.Members()[value-1])
			}
		default:
			cells[i].Bytes = fmt.Append(nil, value)
		}
	}
	return &mapping.Row{Key: []string{string(cells[0].Bytes)}, Values: cells}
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
			if write := <-writes; write.Op == mapping.OpDel {
				pipe.Del(ctx, write.Key)
			} else {
				pipe.Set(ctx, write.Key, write.Value, 0)
			}
		}
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
	}
}
