package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// SnapshotsMax is the number of snapshots that an account can have open.
	SnapshotsMax = 2
	// SnapshotIdleMax is how long the server keeps a snapshot whose client neither sends nor receives. A snapshot delays
	// InnoDB's purge, so that of a frozen node must not stay.
	SnapshotIdleMax = 10 * time.Second

	// snapshotReadMax is how long a read may take whose rows keep coming. A parent can have a million children.
	snapshotReadMax = 30 * time.Second

	// snapshotLock, followed by the id of a connection, names a lock that marks the connection as one for snapshots. The
	// watch for long transactions leaves such connections out.
	snapshotLock = "quiesce.snapshot."
)

// openSnapshots creates a separate pool, so that snapshots never take the connections of other statements.
func openSnapshots(cfg Config) (*Source, error) {
	cfg.ConnectionsMax = SnapshotsMax
	cfg.Pool = ""
	cfg.QueryTimeout = max(cfg.QueryTimeout, snapshotReadMax)
	cfg.staysOpen = true
	limit := strconv.Itoa(int(SnapshotIdleMax.Seconds()))
	source, err := openWith(cfg, map[string]string{"wait_timeout": limit, "net_write_timeout": limit})
	if err == nil {
		source.pool.db.SetConnMaxIdleTime(SnapshotIdleMax / 2)
	}
	return source, err
}

// Snapshot is a read-only transaction that sees the rows as they were when it began. It belongs to one goroutine, but any may
// call Close. It must be closed after an error.
type Snapshot struct {
	source *Source
	conn   *sql.Conn

	account *Account // its time limit applies to each pause of the server
	tables  []string // that it has read
}

// Snapshot begins a snapshot. The caller must call End or Close.
func (a *Account) Snapshot(ctx context.Context) (*Snapshot, error) {
	bounded, cancel := context.WithTimeout(ctx, a.queryTimeout)
	defer cancel()
	conn, err := a.snapshots.pool.Conn(bounded)
	if err != nil {
		return nil, a.wrap(ctx, err)
	}

	s := &Snapshot{source: a.snapshots, conn: conn, account: a}
	_ = s.exec(ctx, "DO GET_LOCK(CONCAT('"+snapshotLock+"', CONNECTION_ID()), 0)") // Galera may refuse named locks
	for _, statement := range []string{
		"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
		"START TRANSACTION READ ONLY, WITH CONSISTENT SNAPSHOT",
		"SAVEPOINT unlocked",
	} {
		if err := s.exec(ctx, statement); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Each is [Account.Each] on the snapshot's connection, for statements that read no table.
func (s *Snapshot) Each(ctx context.Context, statement string, args []any, take func(cell map[string]string)) error {
	ctx, cancel := context.WithTimeout(ctx, s.account.queryTimeout)
	defer cancel()
	return s.source.eachVia(ctx, s.conn, statement, args, take)
}

// Lookup describes a read of the rows that have given values in the first columns of an index.
type Lookup struct {
	Database, Table, Index string

	Select []string
	By     []mapping.Column
	Values [][]mapping.Cell // as the server prints them; none is NULL
	Limit  int

	Within time.Duration // after which MySQL, but not MariaDB, ends the statement; 0 for the usual limit
}

// Find calls take with the selected cells of each row, until take returns false. MySQL then releases the table's
// metadata lock, so that DDL need not wait. MariaDB keeps it until the snapshot ends, if it has a binary log.
func (s *Snapshot) Find(ctx context.Context, l Lookup, take func([]mapping.Cell) bool) error {
	if table := quote(l.Database) + "." + quote(l.Table); !slices.Contains(s.tables, table) {
		s.tables = append(s.tables, table)
	}

	bounded, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(s.account.queryTimeout, cancel)
	defer silence.Stop()

	err := s.source.find(bounded, s.conn, l, func(cells []mapping.Cell) bool {
		silence.Reset(s.account.queryTimeout)
		return take(cells)
	})
	if err != nil {
		return s.source.wrap(ctx, err)
	}
	return s.exec(ctx, "ROLLBACK TO SAVEPOINT unlocked")
}

// HoldsUpDDL reports whether a session waits to change a table that the snapshot has read. Any other read of that table would queue up
// behind the session, so it tries one. It may be called during Find.
func (s *Snapshot) HoldsUpDDL(ctx context.Context) (bool, error) {
	if len(s.tables) == 0 {
		return false, nil
	}

	// A join can have only 61 tables, but a union has no such limit.
	trial := "/*M! SET STATEMENT lock_wait_timeout = 0 FOR */ SELECT 1 FROM " + strings.Join(s.tables, " UNION ALL SELECT 1 FROM ") + " LIMIT 0"
	err := s.account.Each(ctx, trial, nil, func(map[string]string) {})
	if ErrorNumber(err) == errorLockWait {
		return true, nil
	}
	return false, err
}

// Find is [Snapshot.Find] for the present rows.
func (a *Account) Find(ctx context.Context, l Lookup, take func([]mapping.Cell) bool) error {
	return a.wrap(ctx, a.find(ctx, a.pool, l, take))
}

func (s *Source) find(ctx context.Context, via querier, l Lookup, take func([]mapping.Cell) bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()

	statement := l.statement()
	if l.Within > 0 {
		statement = strings.Replace(statement, "SELECT", fmt.Sprintf("SELECT /*+ MAX_EXECUTION_TIME(%d) */", l.Within.Milliseconds()), 1)
	}
	rows, err := via.QueryContext(ctx, statement)
	if err != nil {
		return err
	}
	defer rows.Close()

	for more := true; more && rows.Next(); {
		cells, into := make([]mapping.Cell, len(l.Select)), make([]any, len(l.Select))
		for i := range cells {
			into[i] = &cells[i].Bytes
		}
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i := range cells {
			cells[i].Null = cells[i].Bytes == nil
		}
		more = take(cells)
	}
	return rows.Err()
}

func (l Lookup) statement() string {
	selected := make([]string, len(l.Select))
	for i, name := range l.Select {
		selected[i] = "t." + quote(name)
	}

	tuples := make([][]string, len(l.Values))
	for i, cells := range l.Values {
		for j, cell := range cells {
			text := string(cell.Bytes)
			if l.By[j].Kind == mapping.KindBinary {
				text = hex.EncodeToString(cell.Bytes)
			}
			tuples[i] = append(tuples[i], text)
		}
	}

	from := quote(l.Database) + "." + quote(l.Table) + " AS t"
	if l.Index != "" { // otherwise the values are those of a unique key, which the server always uses
		from += " FORCE INDEX (" + quote(l.Index) + ")"
	}
	return "SELECT " + strings.Join(selected, ", ") + " FROM " + from + " WHERE " + cmp.Or(amongIntegers("t.", l.By, tuples), anyOf(l.By, tuples)) +
		" LIMIT " + strconv.Itoa(l.Limit)
}

// amongIntegers returns a condition with IN for the values of one integer column, or "" for other columns. A server may scan the whole
// index, as after a large DELETE, and would then compare each row with each term of a disjunction.
func amongIntegers(table string, columns []mapping.Column, tuples [][]string) string {
	if len(columns) != 1 || columns[0].Kind != mapping.KindInteger {
		return ""
	}
	return table + quote(columns[0].Name) + " IN (" + strings.Join(slices.Concat(tuples...), ", ") + ")"
}

// Ping keeps the server from ending the snapshot for another [SnapshotIdleMax].
func (s *Snapshot) Ping(ctx context.Context) error { return s.exec(ctx, "DO 0") }

// End ends the snapshot, and keeps its connection for the next one.
func (s *Snapshot) End(ctx context.Context) {
	if s.exec(ctx, "ROLLBACK") != nil {
		s.Close()
		return
	}
	_ = s.conn.Close() // it only returns the connection to the pool
}

// Close ends the snapshot by closing its connection. It waits only for a read that is under way.
func (s *Snapshot) Close() {
	_ = s.conn.Raw(func(any) error { return driver.ErrBadConn }) // otherwise the pool would keep the connection open
	_ = s.conn.Close()
}

func (s *Snapshot) exec(ctx context.Context, statement string) error {
	bounded, cancel := context.WithTimeout(ctx, s.account.queryTimeout)
	defer cancel()
	_, err := s.conn.ExecContext(bounded, statement)
	return s.source.wrap(ctx, err)
}
