package client

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/internal/mysqlerr"
)

const (
	// txEventsMax is the largest number of events in one EnqueueTx.
	txEventsMax = 10_000
	// txRowsMax is the largest number of rows in one statement. It is below the servers' limits of arguments and packet
	// size.
	txRowsMax = 500

	outboxInsert = "INSERT INTO quiesce_outbox (mapping, pk, old_key, new_key) VALUES "
)

// ErrNoTransaction means that a call that belongs in a transaction was given a pool.
var ErrNoTransaction = errors.New("client: the call needs the transaction that changes the rows")

// Execer runs statements in a transaction. It is a sql.Tx, or a sql.Conn on which a transaction was begun.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// isPool reports whether each statement is certain to be committed at once. That is known only of the pools of database/sql, this
// package, sqlx and GORM: another type that embeds a pool may send its statements to a transaction.
func isPool(db Execer) bool {
	switch fmt.Sprintf("%T", db) {
	case "*sql.DB", "*sqlx.DB":
		return true
	case "*gorm.PreparedStmtDB":
		inner, _ := reflect.ValueOf(db).Elem().FieldByName("ConnPool").Interface().(Execer)
		return isPool(inner)
	}
	_, isOwn := db.(*DB)
	return isOwn
}

// EnqueueTx writes events into the outbox table of the transaction's own database, without contacting the cluster. The
// events exist if and only if the transaction commits. The cluster's relay finds them within 50 ms, or sooner if it is
// nudged. Transactions of an [App.OpenDB] nudge it after their commit. For others, call committed after the commit; it
// never waits and is optional. source is the cluster's name for the server.
//
// The rows are new, so no other transaction waits for them. CacheKeys are ignored: invalidate them after the commit.
// A pool is refused with ErrNoTransaction, because its events could be delivered before the rows have changed.
func (c *Client) EnqueueTx(ctx context.Context, tx Execer, source string, changes ...Change) (committed func(), err error) {
	if isPool(tx) {
		return nil, fmt.Errorf("%w, and EnqueueTx got a %T: pass that transaction (with GORM, its Statement.ConnPool), "+
			"or call Enqueue after the commit", ErrNoTransaction, tx)
	}
	if source != "" && !sourceName.MatchString(source) {
		return nil, fmt.Errorf("%w: source %q", ErrConfig, source)
	}
	if len(changes) > txEventsMax {
		return nil, fmt.Errorf("%w: %d events in a transaction, and at most %d", ErrChange, len(changes), txEventsMax)
	}
	rows, err := dirtyRows(changes)
	if err != nil {
		return nil, err
	}
	once := sync.OnceFunc(func() { c.nudges.nudge(source) })
	ctx = context.WithValue(ctx, commitKey{}, func(watched string) {
		if watched != "" {
			c.nudges.nudge(watched)
		}
	})
	for len(rows) > 0 {
		n := min(len(rows), txRowsMax)
		statement, args := outboxRows(rows[:n])
		if _, err := tx.ExecContext(ctx, statement, args...); err != nil {
			return nil, fmt.Errorf("enqueue %d events in a transaction: %w", len(rows), withSetup(err))
		}
		rows = rows[n:]
	}
	return once, nil
}

// EnqueueTx writes events into the outbox table in a transaction. See [Client.EnqueueTx].
func (a *App) EnqueueTx(ctx context.Context, tx Execer, source string, changes ...Change) (committed func(), err error) {
	return a.client.EnqueueTx(ctx, tx, source, changes...)
}

// withSetup adds the remedy to an error that means that one of Quiesce's tables is missing, or closed to the application.
func withSetup(err error) error {
	if n := mysqlerr.Number(err); n != mysqlerr.NoTable && n != mysqlerr.TableDenied {
		return err
	}
	return fmt.Errorf(`%w; set the outbox up with "quiesce-node add --outbox", and grant the application INSERT on quiesce_outbox and `+
		"quiesce_fence (docs/outbox.md). A cache that follows the binary log needs no such call", err)
}

func outboxRows(rows []*dirtyRow) (statement string, args []any) {
	for _, r := range rows {
		args = append(args, r.event.Mapping, keyColumn(r.event.PK), keyColumn(r.event.OldKey), keyColumn(r.event.NewKey))
	}
	return outboxInsert + strings.TrimSuffix(strings.Repeat("(?,?,?,?),", len(rows)), ","), args
}

// keyColumn returns a key as a JSON array, or NULL.
func keyColumn(key []json.RawMessage) any {
	if key == nil {
		return nil
	}
	text, err := json.Marshal(key)
	if err != nil {
		panic(err) // json.Marshal has produced the parts
	}
	return string(text)
}

// commitKey is the context key for statements whose transaction must be reported after its commit. The value is a
// func(source string).
type commitKey struct{}

// nudger notifies relays of new rows. For each source, one call is under way at a time, and one more covers all rows
// that arrive meanwhile. A failed call is not repeated, because the relay polls anyway.
type nudger struct {
	client *Client

	mu      sync.Mutex
	closed  bool
	sources map[string]*nudges
}

type nudges struct{ running, again bool }

// nudgeSourcesMax is the largest number of sources of one process.
const nudgeSourcesMax = 100

func (n *nudger) nudge(source string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := n.sources[source]
	if at == nil {
		if len(n.sources) >= nudgeSourcesMax || source == "" {
			return
		}
		at = &nudges{}
		n.sources[source] = at
	}
	switch {
	case n.closed:
	case at.running:
		at.again = true
	default:
		at.running = true
		n.client.joined.Go(func() { n.run(source, at) })
	}
}

func (n *nudger) run(source string, at *nudges) {
	for {
		_, err := n.client.do(n.client.life, call{method: "POST", path: "/v1/outbox/nudge", body: api.Nudge{Source: source}, timeout: patience, retryFor: 1})
		if err != nil {
			n.client.log.Debug("could not notify a relay", "source", source, "error", err)
		}
		n.mu.Lock()
		at.running = at.again && !n.closed
		at.again = false
		more := at.running
		n.mu.Unlock()
		if !more {
			return
		}
	}
}

// close refuses later calls, so that Client.Close can wait for the goroutines.
func (n *nudger) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
}
