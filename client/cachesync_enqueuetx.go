package client

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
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

// ErrNoTransaction means that a call that belongs in a transaction was given a pool, or a connection without one.
var ErrNoTransaction = errors.New("client: the call needs the transaction that changes the rows")

// Execer runs statements in a transaction. It is a sql.Tx, or a sql.Conn on which a transaction was begun.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// checkTransaction returns ErrNoTransaction if each statement is committed at once. A type that cannot commit may be a pool, or may send
// its statements to a transaction, so the server is asked: a savepoint outlives its statement only in a transaction.
func checkTransaction(ctx context.Context, tx Execer) error {
	if _, canCommit := tx.(driver.Tx); canCommit {
		return nil
	}

	_, err := tx.ExecContext(ctx, "SAVEPOINT quiesce")
	if err == nil {
		_, err = tx.ExecContext(ctx, "RELEASE SAVEPOINT quiesce")
	}
	isOutside := mysqlerr.Number(err) == mysqlerr.NoSavepoint

	// Some types prepare every statement, which MySQL cannot do for a savepoint. The next statement only sets the default, and is refused
	// within a transaction. It is the second choice, because a library may log that refusal.
	if mysqlerr.Number(err) == mysqlerr.NotPreparable {
		if _, err = tx.ExecContext(ctx, "SET TRANSACTION READ WRITE"); mysqlerr.Number(err) == mysqlerr.InTransaction {
			return nil
		}
		isOutside = err == nil
	}

	if isOutside {
		return fmt.Errorf("%w, and got a %T without one", ErrNoTransaction, tx)
	}
	return err
}

// EnqueueTx writes events into the outbox table of the transaction's own database, without contacting the cluster. The
// events exist if and only if the transaction commits. The cluster's relay finds them within 50 ms, or sooner if it is
// nudged. Transactions of an [App.OpenDB] nudge it after their commit. For others, call committed after the commit; it
// never waits and is optional. source is the cluster's name for the server.
//
// The rows are new, so no other transaction waits for them. CacheKeys are ignored: invalidate them after the commit.
//
// Outside a transaction, EnqueueTx returns ErrNoTransaction, because the events could be delivered before the rows have changed, or be
// lost in a crash. It writes the events all the same, because the rows may be committed already.
func (c *Client) EnqueueTx(ctx context.Context, tx Execer, source string, changes ...Change) (committed func(), err error) {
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
	reported := context.WithValue(ctx, commitKey{}, func(watched string) {
		if watched != "" {
			c.nudges.nudge(watched)
		}
	})
	for len(rows) > 0 {
		n := min(len(rows), txRowsMax)
		statement, args := outboxRows(rows[:n])
		if _, err := tx.ExecContext(reported, statement, args...); err != nil {
			return nil, fmt.Errorf("enqueue %d events in a transaction: %w", len(rows), withSetup(err))
		}
		rows = rows[n:]
	}

	switch err := checkTransaction(ctx, tx); {
	case errors.Is(err, ErrNoTransaction):
		once()
		return nil, fmt.Errorf("%w. The events are recorded, but pass the transaction to EnqueueTx, or call Enqueue after the commit. "+
			"With GORM, pass the transaction's Statement.ConnPool; under SkipDefaultTransaction, a hook has one only within db.Transaction", err)
	case err != nil:
		return nil, fmt.Errorf("enqueue %d events in a transaction: %w", len(changes), err)
	}
	return once, nil
}

// EnqueueTx writes events into the outbox table in a transaction. See [Client.EnqueueTx].
func (a *App) EnqueueTx(ctx context.Context, tx Execer, source string, changes ...Change) (committed func(), err error) {
	return a.client.EnqueueTx(ctx, tx, source, changes...)
}

// CreateOutboxTables creates the tables for EnqueueTx and InTx in the database of db, unless they exist. Call it with your own migrations,
// so that a database for development or tests needs no node. The account needs CREATE, and MySQL commits an open transaction.
func CreateOutboxTables(ctx context.Context, db Execer) error {
	for _, statement := range api.OutboxTables() {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("create the outbox tables: %w", err)
		}
	}
	return nil
}

// withSetup adds the remedy to an error that means that one of Quiesce's tables is missing, or closed to the application.
func withSetup(err error) error {
	if n := mysqlerr.Number(err); n != mysqlerr.NoTable && n != mysqlerr.TableDenied {
		return err
	}
	return fmt.Errorf(`%w; create the tables in your migrations with client.CreateOutboxTables, or with "quiesce-node add --outbox", and `+
		"grant the application INSERT on quiesce_outbox and quiesce_fence (docs/outbox.md). A cache that follows the binary log needs no such call", err)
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
