package client

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

// dbWatch knows what the connections of one pool do, and ends it when the instance stops.
type dbWatch struct {
	name   string // of the source, or a substitute
	source string // name of the source in the cluster, or empty
	log    *slog.Logger
	tasks  *tasks // of the instance
	gate   *gate  // likewise

	transactions atomic.Int64 // open
	statements   atomic.Int64 // running outside transactions
	closing      atomic.Bool  // phase transactions has begun
	direct       atomic.Bool  // a connection has shown that the ids are the server's own
	proxied      atomic.Bool  // a connection has shown that they are not
	nameless     sparse
	yield        func() // test hook between counting and checking; nil outside tests

	mu     sync.Mutex
	conns  map[*dbConn]struct{}
	issuer string   // of the newest connection with an id
	ended  []uint64 // ids of connections that were cut off: the server may not have noticed yet
}

// enter counts an operation before it checks whether the phase has begun, as the gate does. So if the phase has begun
// and the count is 0, nothing is running.
//
// While a task of the application runs, every operation is admitted. Most code does not pass the task's context on, so
// its statements cannot be told from others, and to refuse them would lose the data that the task is there to save.
func (w *dbWatch) enter(count *atomic.Int64) error {
	count.Add(1)
	if w.yield != nil {
		w.yield()
	}
	if w.closing.Load() && w.tasks.running.Load() == 0 {
		count.Add(-1)
		return fmt.Errorf("database %s: %w", w.name, ErrStopping)
	}
	return nil
}

func (w *dbWatch) cutOff() error { return fmt.Errorf("database %s: %w", w.name, ErrCutOff) }

func (w *dbWatch) open() int64 { return w.transactions.Load() + w.statements.Load() }

func (w *dbWatch) add(c *dbConn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.conns == nil {
		w.conns = map[*dbConn]struct{}{}
	}
	w.conns[c] = struct{}{}
	if c.id != 0 && c.issuer != w.issuer {
		w.issuer, w.ended = c.issuer, nil
	}
}

func (w *dbWatch) remove(c *dbConn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.conns, c)
}

// report returns the connections that may still have a transaction of this instance, those that were cut off first.
// It leaves out those of an earlier server, or of an earlier start: the pool keeps them until it tries to use them.
func (w *dbWatch) report() api.SourceConnections {
	w.mu.Lock()
	defer w.mu.Unlock()
	open := make(map[uint64]struct{}, len(w.conns))
	for c := range w.conns {
		if c.id != 0 && c.issuer == w.issuer && !c.gone.Load() {
			open[c.id] = struct{}{}
		}
	}
	ids := slices.Concat(w.ended, slices.Sorted(maps.Keys(open)))
	return api.SourceConnections{Source: w.source, IDs: ids[:min(len(ids), api.ConnectionsMax)], Issuer: w.issuer}
}

// reportCutOff returns the connections that were cut off. They are closed, so no later work uses them.
func (w *dbWatch) reportCutOff() []api.SourceConnections {
	w.mu.Lock()
	defer w.mu.Unlock()
	return []api.SourceConnections{{Source: w.source, IDs: slices.Clone(w.ended)}}
}

// pollEvery is how often a drain checks whether the database is idle.
const pollEvery = 5 * time.Millisecond

// poll waits until count returns 0 or ctx ends, and returns the last count.
func poll(ctx context.Context, count func() int64) int64 {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for {
		n := count()
		if n == 0 {
			return 0
		}
		select {
		case <-ctx.Done():
			return n
		case <-ticker.C:
		}
	}
}

// awaitTransactions is the task of phase transactions: it refuses new work and waits for running work. When a quarter
// of the time is left, it cuts off the rest.
func (w *dbWatch) awaitTransactions(ctx context.Context) error {
	w.closing.Store(true)
	patient, cancel := shorter(ctx)
	defer cancel()
	if poll(patient, w.open) == 0 {
		return nil
	}
	if ctx.Err() != nil { // the phase was not over: the drain was undone, or the process must exit now
		return context.Cause(ctx)
	}
	return w.cut(ctx)
}

// cutFor is the longest time that is reserved for cutting off.
const cutFor = 3 * time.Second

// shorter returns a context that ends when a quarter of the time is left.
func shorter(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/4, cutFor)))
}

// cut ends the work of all connections in parallel, and returns an error that describes what it has ended. It returns
// when all have ended or ctx has.
func (w *dbWatch) cut(ctx context.Context) error {
	var transactions, statements atomic.Int64
	var all sync.WaitGroup
	for _, c := range w.busy() {
		all.Go(func() {
			transaction, statement := c.breakOff(ctx)
			if transaction {
				transactions.Add(1)
			}
			if statement {
				statements.Add(1)
			}
		})
	}
	all.Wait()
	if transactions.Load()+statements.Load() == 0 { // everything that was running has ended by itself
		return nil
	}
	return fmt.Errorf("%w: %d transactions rolled back, %d statements cancelled", w.cutOff(), transactions.Load(), statements.Load())
}

// busy returns the connections with running work, which will be cut off. Their ids are still reported.
func (w *dbWatch) busy() []*dbConn {
	w.mu.Lock()
	defer w.mu.Unlock()
	var busy []*dbConn
	for c := range w.conns {
		if c.busy.Load() == 0 {
			continue
		}
		busy = append(busy, c)
		if c.id != 0 && c.issuer == w.issuer && len(w.ended) < api.ConnectionsMax {
			w.ended = append(w.ended, c.id)
		}
	}
	return busy
}

// reopen undoes awaitTransactions after the drain was undone.
func (w *dbWatch) reopen(context.Context) error {
	w.closing.Store(false)
	return nil
}

// end is the task of phase close. sql.DB.Close does not wait for open transactions, which could even be committed
// later. So end waits for the connections in use, and cuts off those that are left.
func (w *dbWatch) end(ctx context.Context, pool *sql.DB) error {
	w.closing.Store(true)
	if err := endPool(ctx, w.name, pool); err != nil {
		return errors.Join(err, w.cut(ctx))
	}
	return nil
}

func endPool(ctx context.Context, name string, pool *sql.DB) error {
	patient, cancel := shorter(ctx)
	defer cancel()
	var left error
	if n := poll(patient, func() int64 { return int64(pool.Stats().InUse) }); n > 0 {
		left = fmt.Errorf("database %s: closed with %d connections in use", name, n)
	}
	return errors.Join(left, pool.Close())
}
