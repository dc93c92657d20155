package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/binlog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const (
	readerCommand = "reader"
	readerDSN     = "QUIESCE_BENCH_DSN"
	staleWriters  = 16
)

// logReader reads the keys of table items from the binary log as the leader does, without a cluster.
type logReader struct {
	source *mysql.Source
	server *binlog.Server
}

func openLogReader(dsn string) (r logReader, err error) {
	account := mysql.Config{Name: sourceName, DSN: dsn, QueryTimeout: visibleMax}
	if r.source, err = mysql.Open(account); err == nil {
		r.server, err = binlog.Open(account, r.source)
	}
	return r, err
}

func (r logReader) close() { _, _ = r.server.Close(), r.source.Close() }

// read passes batches to take until they had n keys.
func (r logReader) read(ctx context.Context, from string, n int, take func(*binlog.Stream, binlog.Batch) error) error {
	columns, err := r.source.Columns(ctx, "items")
	if err != nil {
		return err
	}
	rule, err := mapping.Compile(itemsSpec("items", mapping.JSON, mapping.WriteThrough), 1, columns)
	if err != nil {
		return err
	}
	head, err := r.server.Look(ctx)
	if err != nil {
		return err
	}
	stream, err := r.server.Follow(ctx, head, binlog.Request{Reader: 77, From: from, Mappings: map[string]*mapping.Mapping{"items": rule}, Schema: &binlog.Schema{}, KeysMax: fsm.EventsBatchMax})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, drainedMax)
	ended := make(chan struct{})
	var readErr error
	go func() { readErr = stream.Read(ctx); close(ended) }()
	defer func() { cancel(); <-ended }()
	for n > 0 {
		select {
		case <-stream.Ready():
		case <-ended:
			return readErr
		}
		batch := stream.Take()
		if n -= len(batch.Keys); len(batch.Keys) > 0 {
			if err := take(stream, batch); err != nil {
				return err
			}
		}
	}
	return nil
}

// runReader reads a number of keys from a position, and prints the most memory that was resident meanwhile.
func runReader(ctx context.Context, args []string, _ io.Writer) error {
	if len(args) != 2 {
		return errors.New("a position and a number of keys are needed")
	}
	n, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	r, err := openLogReader(os.Getenv(readerDSN))
	if err != nil {
		return err
	}
	defer r.close()
	var peak uint64
	err = r.read(ctx, args[0], n, func(stream *binlog.Stream, batch binlog.Batch) error {
		resident, err := system.Resident(os.Getpid())
		peak = max(peak, resident)
		return errors.Join(err, stream.AwaitVisible(ctx, batch))
	})
	fmt.Println(peak)
	return err
}

// readerMemory lets a process of its own read one transaction. In a node, the pending events would hide the reader.
func (b captureBench) readerMemory(ctx context.Context) error {
	w := &world{Pair: b.servers}
	r, err := openLogReader(w.MySQLDSN)
	if err != nil {
		return err
	}
	defer r.close()
	self, err := os.Executable()
	if err = errors.Join(err, w.fill(ctx, b.large)); err != nil {
		return err
	}
	var peaks []float64
	for _, rows := range []int{b.large / 10, b.large} {
		before, err := r.server.Look(ctx)
		if err = errors.Join(err, w.Exec(ctx, "UPDATE items SET n = n + 1 WHERE id <= ?", rows)); err != nil {
			return err
		}
		reader := exec.CommandContext(ctx, self, captureCommand, readerCommand, before.Position(), strconv.Itoa(rows))
		reader.Env = append(os.Environ(), readerDSN+"="+w.MySQLDSN)
		out, err := reader.CombinedOutput()
		peak, unread := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
		if err = errors.Join(err, unread); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		peaks = append(peaks, peak/(1<<20))
	}
	b.Figures["rss_mib_small"], b.Figures["rss_mib_large"], b.Figures["rss_ratio_10x"] = peaks[0], peaks[1], peaks[1]/peaks[0]
	b.Text("the reader's memory\t%.1f MiB for %d rows\t%.1f MiB for %d", peaks[0], b.large/10, peaks[1], b.large)
	return nil
}

// staleReads reads each inserted row as soon as its key is there: after the wait for its commit, and without it.
func (b captureBench) staleReads(ctx context.Context) error {
	waited, err := b.absent(ctx, b.reads, true)
	if err != nil {
		return err
	}
	plain, err := b.absent(ctx, b.reads/10, false)
	if err != nil {
		return err
	}
	b.Figures["stale_reads"], b.Figures["stale_reads_plain"] = float64(waited), float64(plain)
	b.Text("old rows read\t%d of %d\twithout the wait %d of %d", waited, b.reads, plain, b.reads/10)
	if waited > 0 {
		return fmt.Errorf("%w: %d after the wait", errInvisible, waited)
	}
	return nil
}

// absent returns how many of n rows were not there when they were read.
func (b captureBench) absent(ctx context.Context, n int, wait bool) (absent int, err error) {
	w := &world{Pair: b.servers}
	r, err := openLogReader(w.MySQLDSN)
	if err != nil {
		return 0, err
	}
	defer r.close()
	if err := w.fill(ctx, 1); err != nil {
		return 0, err
	}
	before, err := r.server.Look(ctx)
	if err != nil {
		return 0, err
	}
	group, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range staleWriters {
		group.Go(func() (err error) {
			for id := next.Add(1); id <= int64(n) && err == nil; id = next.Add(1) {
				err = w.Exec(ctx, fmt.Sprintf("INSERT INTO items VALUES (%d, 'a name', 7, 12.50, '', '2026-01-02', NULL)", id+1))
			}
			return err
		})
	}
	group.Go(func() error {
		return r.read(ctx, before.Position(), n, func(stream *binlog.Stream, batch binlog.Batch) (err error) {
			ids := make([]string, len(batch.Keys))
			for i, k := range batch.Keys {
				ids[i] = strings.Trim(k.Key, `[]"`)
			}
			if wait {
				err = stream.AwaitVisible(ctx, batch)
			}
			found := 0
			err = errors.Join(err, w.DB.QueryRowContext(ctx, "SELECT COUNT(*) FROM items WHERE id IN ("+strings.Join(ids, ",")+")").Scan(&found))
			absent += len(ids) - found
			return err
		})
	})
	err = group.Wait()
	return absent, err
}
