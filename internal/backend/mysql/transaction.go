package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

const (
	// TransactionReadsEvery is the shortest time between two readings of INNODB_TRX. The server updates that table only
	// if nobody has read it for 100 ms, so with faster readings it would never change.
	TransactionReadsEvery = 250 * time.Millisecond
	// TransactionsMax is the largest number of rows in one reading. The oldest come first.
	TransactionsMax = 10_000

	transactionsTimeout = 5 * time.Second // of one call, because the server may be overloaded
	processesMax        = 500             // ids in one statement
	readTries           = 4
	startTries          = 3
)

// ErrLacksProcess means that the account may not read INNODB_TRX. The error also wraps [ErrDenied].
var ErrLacksProcess = errors.New("the account lacks the privilege PROCESS")

// Error numbers of the server that are used here.
const (
	errorNoSuchThread   = 1094
	errorNotOwner       = 1095
	errorNeedsPrivilege = 1227
)

// Life identifies a server between two restarts: after a restart, connection ids begin again. If a server starts twice
// within a second, both have the same Life.
type Life struct {
	Server    string // id, host name and port, as the server reports them
	StartedAt int64  // Unix seconds of the server's clock
}

// Transaction is a row of INNODB_TRX. Trx, Thread and StartedAt together identify it until the server restarts.
type Transaction struct {
	Trx          string // 0 or a large number for one that has not written anything yet
	Thread       uint64 // connection id; 0 if the connection has ended and the rollback is still running
	StartedAt    int64  // Unix seconds of the server's clock
	State        string // RUNNING, LOCK WAIT, ROLLING BACK or COMMITTING
	Age          time.Duration
	Waited       time.Duration // for its present row lock; 0 if it waits for none
	RowsModified uint64        // during a rollback: rows that are left
	RowsLocked   uint64
	IsProbe      bool   // it is a node's probe of a fence, which waits on purpose
	Statement    string // from Scrub; only if the transaction is old enough, see [TransactionReader.Read]
}

// Same reports whether two readings of the same Life have the same transaction.
func (t Transaction) Same(other Transaction) bool {
	return t.Trx == other.Trx && t.Thread == other.Thread && t.StartedAt == other.StartedAt
}

// States of a transaction.
const (
	StateLockWait    = "LOCK WAIT"
	StateRollingBack = "ROLLING BACK"
)

// Process is a connection in the process list.
type Process struct {
	User    string
	Host    string // with the port, so that it is unique among present connections
	Command string // Sleep if no statement runs, Killed if it is being killed

	// Time is the age of the running statement, in whole seconds. For an idle connection it counts from the last
	// statement: from its beginning or its end, depending on the server.
	Time time.Duration
}

// CommandSleep is the command of a connection that waits for its client.
const CommandSleep = "Sleep"

// Idle reports whether the connection waits for its client.
func (p Process) Idle() bool { return p.Command == CommandSleep }

// Reading is the content of INNODB_TRX at one moment.
type Reading struct {
	Life         Life
	Issuer       string        // the server and its start, as instances report them with their connections
	Connection   uint64        // number of the reader's connection, which ends when the server restarts
	Uptime       time.Duration // of the server, in whole seconds
	Transactions []Transaction // oldest first, at most TransactionsMax
	Whole        bool          // false if there are more
}

// TransactionReader reads the open transactions of one server, and can kill them. It has one connection, and belongs to
// one goroutine at a time.
type TransactionReader struct {
	source *Source // has the pool, with one connection
	aside  *Source // for questions while that connection is in use

	conn     *sql.Conn // nil when there is none
	number   uint64    // of conn, counting all connections of this reader
	opened   time.Time
	thread   uint64 // id of the reader's own connection
	life     Life
	started  time.Time // when the server did, by our clock
	issuer   string
	user     string // user@host, as the server has matched the account
	version  string
	lastRead time.Time
	turns    *turns
	proofs   uint64 // counts the readings
	ownSeen  bool   // the last reading had a transaction of the reader, while that ran this very reading

	hasInstruments bool // the Performance Schema is on; otherwise its tables are empty
	mayNotSeeWaits bool // the server has refused the last question about waits for rows
}

// OpenTransactions checks the configuration. It does not connect. The database of the DSN is optional and not used. Readers
// with the same [Sharing] leave time between their readings of one server.
func OpenTransactions(cfg Config) (*TransactionReader, error) {
	cfg.database, cfg.purpose = "information_schema", "transactions"
	if cfg.QueryTimeout <= 0 {
		cfg.QueryTimeout = transactionsTimeout
	}
	cfg.ConnectionsMax = 1
	cfg.staysOpen = true
	cfg.Pool = ""
	// The reader keeps its connection between readings, and replaces it after connectionLifeMax.
	source, err := openWith(cfg, map[string]string{"wait_timeout": strconv.Itoa(2 * int(connectionLifeMax.Seconds()))})
	if err != nil {
		return nil, err
	}
	aside, err := Open(cfg)
	if err != nil {
		return nil, errors.Join(err, source.Close())
	}
	return &TransactionReader{source: source, aside: aside, turns: &cfg.Sharing.at(source.address).turns}, nil
}

// Close ends the connection.
func (r *TransactionReader) Close() error {
	r.Release()
	return errors.Join(r.source.Close(), r.aside.Close())
}

// Release closes the connection until the next reading.
func (r *TransactionReader) Release() {
	if r.conn != nil {
		_ = r.conn.Raw(func(any) error { return driver.ErrBadConn }) // otherwise the pool would keep the connection open
		_ = r.conn.Close()
	}
	r.conn = nil
}

// Read reads INNODB_TRX. It first waits until TransactionReadsEvery has passed since the last reading. Only
// transactions that are at least statementsFrom old have their statements.
func (r *TransactionReader) Read(ctx context.Context, statementsFrom time.Duration) (Reading, error) {
	if time.Since(r.opened) > connectionLifeMax {
		r.Release()
	}
	reading, err := r.read(ctx, statementsFrom)
	return reading, r.judge(ctx, err)
}

// judge closes the connection after an error, and classifies the error.
func (r *TransactionReader) judge(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	r.Release()
	if serverError(err) == errorNeedsPrivilege {
		return &GrantError{Statement: "GRANT PROCESS ON *.* TO " + accountName(r.user),
			Err: fmt.Errorf("source %s: %w: %w", r.source.name, ErrDenied, ErrLacksProcess)}
	}
	return r.source.wrap(ctx, err)
}

// GrantError is an error that a GRANT statement would end.
type GrantError struct {
	Statement string
	Err       error
}

// Error implements error.
func (e *GrantError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *GrantError) Unwrap() error { return e.Err }

func serverError(err error) uint16 {
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return server.Number
	}
	return 0
}

// connect opens the connection and reads its id and the server's Life.
func (r *TransactionReader) connect(ctx context.Context) error {
	if r.conn != nil {
		return nil
	}
	conn, err := r.source.pool.Conn(ctx)
	if err != nil {
		return err
	}
	r.conn, r.opened, r.ownSeen = conn, time.Now(), false
	r.number++
	// trx_started is in the time zone of the server's process, regardless of the session's zone.
	if _, err := conn.ExecContext(ctx, "SET time_zone = 'SYSTEM'"); err != nil {
		return err
	}
	const identify = "SELECT CONNECTION_ID(), CONCAT_WS('/', @@server_id, @@hostname, @@port), CURRENT_USER(), @@version, @@performance_schema"
	if err := conn.QueryRowContext(ctx, identify).Scan(&r.thread, &r.life.Server, &r.user, &r.version, &r.hasInstruments); err != nil {
		return err
	}
	// The upper bits of UUID_SHORT() have the second of the start. The SDK uses it because it costs less than startOf.
	if err := conn.QueryRowContext(ctx, "SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port, UUID_SHORT() >> 24)").Scan(&r.issuer); err != nil {
		return err
	}
	var uptime time.Duration
	r.life.StartedAt, uptime, err = startOf(ctx, conn)
	r.started = time.Now().Add(-uptime)
	return err
}

// startOf returns the second in which the server started, and the time since. It reads the clock and the uptime within the same second.
func startOf(ctx context.Context, conn *sql.Conn) (start int64, since time.Duration, err error) {
	for range startTries {
		var before, uptime, after int64
		var name string
		for _, q := range []struct {
			statement string
			into      []any
		}{
			{"SELECT UNIX_TIMESTAMP()", []any{&before}},
			{"SHOW GLOBAL STATUS LIKE 'Uptime'", []any{&name, &uptime}}, // needs no performance_schema
			{"SELECT UNIX_TIMESTAMP()", []any{&after}},
		} {
			if err := conn.QueryRowContext(ctx, q.statement).Scan(q.into...); err != nil {
				return 0, 0, err
			}
		}
		if before == after {
			return after - uptime, seconds(uptime), nil
		}
	}
	return 0, 0, fmt.Errorf("%w: three small statements took more than a second", ErrUnreachable)
}

// pause waits until INNODB_TRX may be read again.
func (r *TransactionReader) pause(ctx context.Context) error {
	wait := max(0, TransactionReadsEvery-time.Since(r.lastRead))
	timer := time.NewTimer(time.Until(r.turns.take(time.Now().Add(wait))))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ErrFrozen means that INNODB_TRX was not updated, because another program reads it constantly.
var ErrFrozen = errors.New("INNODB_TRX returns outdated rows")

func (r *TransactionReader) read(ctx context.Context, statementsFrom time.Duration) (Reading, error) {
	if err := r.pause(ctx); err != nil {
		return Reading{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, transactionsTimeout)
	defer cancel()
	if err := r.connect(ctx); err != nil {
		return Reading{}, err
	}
	return r.rows(ctx, statementsFrom)
}

// prove returns a reading that is certainly newer than the call of begins: it contains a transaction that prove has begun for
// this purpose, with the number of this reading in its statement.
func (r *TransactionReader) prove(ctx context.Context, begins func()) (Reading, error) {
	if err := r.pause(ctx); err != nil {
		return Reading{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, transactionsTimeout)
	defer cancel()
	if err := r.connect(ctx); err != nil {
		return Reading{}, err
	}
	begins()
	if _, err := r.conn.ExecContext(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT"); err != nil {
		return Reading{}, err
	}
	reading, err := r.rows(ctx, never)
	if err != nil {
		return Reading{}, err
	}
	if _, err := r.conn.ExecContext(ctx, "COMMIT"); err != nil {
		return Reading{}, err
	}
	if !r.ownSeen {
		return Reading{}, ErrFrozen
	}
	return reading, nil
}

// never is an age for which no transaction has its statement read.
const never = 1_000_000 * time.Hour

// selectTransactions follows the number of the reading. It leaves out each [Snapshot], which holds no lock and ends by itself.
const selectTransactions = "UNIX_TIMESTAMP(), trx_id, trx_mysql_thread_id, UNIX_TIMESTAMP(trx_started), trx_state, trx_rows_modified, trx_rows_locked," +
	" UNIX_TIMESTAMP(trx_wait_started), LOCATE('" + probeStatement + "', trx_query) <=> 1," +
	" IF(trx_started <= NOW() - INTERVAL ? SECOND OR trx_mysql_thread_id = CONNECTION_ID(), trx_query, NULL) FROM information_schema.INNODB_TRX" +
	" WHERE NOT (trx_is_read_only AND IS_USED_LOCK(CONCAT('" + snapshotLock + "', trx_mysql_thread_id)) <=> trx_mysql_thread_id)" +
	" ORDER BY trx_started LIMIT ?"

// rows reads INNODB_TRX. It tries again if MySQL 9 stumbles over a statement, because most statements have ended a moment later.
func (r *TransactionReader) rows(ctx context.Context, statementsFrom time.Duration) (Reading, error) {
	for try := 1; ; try++ {
		reading, err := r.rowsOnce(ctx, statementsFrom)
		if serverError(err) != errorCannotConvert || try == readTries || r.pause(ctx) != nil {
			return reading, err
		}
	}
}

func (r *TransactionReader) rowsOnce(ctx context.Context, statementsFrom time.Duration) (Reading, error) {
	defer func() { r.lastRead = time.Now() }()
	defer r.turns.ended()
	r.proofs++
	proof := "SELECT " + strconv.FormatUint(r.proofs, 10) + ", "
	rows, err := r.conn.QueryContext(ctx, proof+selectTransactions, int64(statementsFrom/time.Second), TransactionsMax+1)
	if err != nil {
		return Reading{}, err
	}
	defer rows.Close()
	r.ownSeen = false
	reading := Reading{Life: r.life, Issuer: r.issuer, Connection: r.number, Whole: true}
	for rows.Next() {
		t, statement, err := scanTransaction(rows)
		switch {
		case err != nil:
			return Reading{}, err
		case t.Thread == r.thread:
			r.ownSeen = strings.Contains(statement, proof)
		case len(reading.Transactions) == TransactionsMax:
			reading.Whole = false
		default:
			reading.Transactions = append(reading.Transactions, t)
		}
	}
	if err := rows.Err(); err != nil {
		return Reading{}, err
	}
	reading.Uptime = time.Since(r.started).Truncate(time.Second)
	return reading, nil
}

func scanTransaction(rows *sql.Rows) (t Transaction, unscrubbed string, err error) {
	var proof, now int64
	var waitsSince sql.NullInt64
	var statement sql.NullString
	err = rows.Scan(&proof, &now, &t.Trx, &t.Thread, &t.StartedAt, &t.State, &t.RowsModified, &t.RowsLocked, &waitsSince, &t.IsProbe, &statement)
	if t.State == StateLockWait && waitsSince.Int64 > 0 {
		t.Waited = seconds(now - waitsSince.Int64)
	}
	t.Age = seconds(now - t.StartedAt)
	t.Statement = Scrub(statement.String)
	return t, statement.String, err
}

func seconds(n int64) time.Duration { return time.Duration(max(n, 0)) * time.Second }

// Processes returns the connections that still exist. They are of the same Life as the last reading.
func (r *TransactionReader) Processes(ctx context.Context, threads []uint64) (map[uint64]Process, error) {
	found, err := r.processes(ctx, threads)
	return found, r.judge(ctx, err)
}

var errNoConnection = fmt.Errorf("%w: no connection since the last reading", ErrUnreachable)

func (r *TransactionReader) processes(ctx context.Context, threads []uint64) (map[uint64]Process, error) {
	if r.conn == nil {
		return nil, errNoConnection
	}
	ctx, cancel := context.WithTimeout(ctx, transactionsTimeout)
	defer cancel()
	found := make(map[uint64]Process, len(threads))
	for len(threads) > 0 {
		some := threads[:min(len(threads), processesMax)]
		threads = threads[len(some):]
		if err := r.someProcesses(ctx, some, found); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (r *TransactionReader) someProcesses(ctx context.Context, threads []uint64, found map[uint64]Process) error {
	ids := make([]string, len(threads))
	for i, thread := range threads {
		ids[i] = strconv.FormatUint(thread, 10)
	}

	return r.source.eachSession(ctx, r.conn, "ID, USER, HOST, COMMAND, TIME", "ID IN ("+strings.Join(ids, ",")+")", func(cell map[string]string) {
		if slices.Contains(ids, cell["id"]) {
			id, _ := strconv.ParseUint(cell["id"], 10, 64) // the server's own numbers
			elapsed, _ := strconv.ParseInt(cell["time"], 10, 64)
			found[id] = Process{User: cell["user"], Host: cell["host"], Command: cell["command"], Time: seconds(elapsed)}
		}
	})
}
