package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const (
	// OutboxRowsMax is the largest number of rows in one reading of the outbox table, and in one deletion.
	OutboxRowsMax = 1_000
	// OutboxKeyBytesMax is the length of the longest key in the outbox table. No valid key is longer, in any spelling.
	OutboxKeyBytesMax = 8 << 10

	outboxQueryTimeout   = 10 * time.Second // longer than lockWait, and than a scan over rows that are deleted but not purged
	outboxConnectionsMax = 10               // one for the relay, one to purge, the others for probes
	lockWait             = 2 * time.Second
	reasonRunesMax       = 500

	errorNoSuchTable = 1146
	errorLockWait    = 1205
	errorDeadlock    = 1213
)

// ErrNoTables means that the source's schema lacks the quiesce tables.
var ErrNoTables = errors.New("the quiesce tables are missing: quiesce-node add --outbox creates them, and quiesce source tables prints them")

// OutboxSource has the outbox tables of one source. It uses an account of its own.
type OutboxSource struct {
	source *Source
	grants atomic.Value // as text, when they were last read

	fencesChecked atomic.Pointer[time.Time] // see LacksFences
}

// OpenOutbox checks the configuration. It does not connect.
func OpenOutbox(cfg Config) (*OutboxSource, error) {
	if cfg.QueryTimeout <= 0 {
		cfg.QueryTimeout = outboxQueryTimeout
	}
	if cfg.ConnectionsMax <= 0 {
		cfg.ConnectionsMax = outboxConnectionsMax
	}
	cfg.purpose = "outbox"
	// Statements wait only briefly for locks. A probe must soon report that a transaction is still open, and no other
	// statement needs to wait.
	source, err := openWith(cfg, map[string]string{"innodb_lock_wait_timeout": strconv.Itoa(int(lockWait.Seconds()))})
	if err != nil {
		return nil, err
	}
	return &OutboxSource{source: source}, nil
}

// Close ends the pool. Calls in progress fail.
func (o *OutboxSource) Close() error { return o.source.Close() }

// Where returns the server and the database, without the account.
func (o *OutboxSource) Where() string { return o.source.Where() }

// OutboxWhole is written in place of a key that a trigger cannot determine. It means that any row of the mapping may
// have changed.
const OutboxWhole = `"*"`

// OutboxRow is a row that an application or a trigger wrote. The keys are JSON as it was written; nil for NULL.
type OutboxRow struct {
	ID      uint64
	Mapping string
	PK      []byte
	OldKey  []byte
	NewKey  []byte
	TooLong bool // a key is longer than OutboxKeyBytesMax, and that key was not read
}

// OutboxBatch has the first rows of the outbox table.
type OutboxBatch struct {
	Rows   []OutboxRow
	Oldest time.Duration // age of the first row, by the server's clock
}

// selectOutbox takes no locks and uses no cursor: an id is assigned at INSERT and visible at COMMIT, so a lower id may
// appear after a higher one was read. It reads along the primary key and ends after the limit. The derived table makes
// LIMIT count the rows of the table and not of the join.
const selectOutbox = `SELECT s.ro, s.sid, o.id, o.mapping, o.age, o.long_one, o.pk, o.old_key, o.new_key FROM ` + proof + ` LEFT JOIN (
	SELECT id, mapping, TIMESTAMPDIFF(MICROSECOND, created_at, CURRENT_TIMESTAMP(6)) AS age,
		GREATEST(IFNULL(LENGTH(pk), 0), IFNULL(LENGTH(old_key), 0), IFNULL(LENGTH(new_key), 0)) > ? AS long_one, LEFT(pk, ?) AS pk, LEFT(old_key, ?) AS old_key, LEFT(new_key, ?) AS new_key
	FROM quiesce_outbox ORDER BY id LIMIT ?) AS o ON 1 = 1 ORDER BY o.id`

// Read reads the first committed rows of the outbox table, up to limit. If it returns fewer than limit, there are no
// more.
func (o *OutboxSource) Read(ctx context.Context, limit int) (OutboxBatch, error) {
	if limit < 1 || limit > OutboxRowsMax {
		return OutboxBatch{}, fmt.Errorf("source %s: %w: %d rows asked, 1 to %d allowed", o.source.name, ErrBatchTooLarge, limit, OutboxRowsMax)
	}
	bounded, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	const n = OutboxKeyBytesMax
	rows, err := o.source.pool.QueryContext(bounded, selectOutbox, n, n+1, n+1, n+1, limit)
	if err != nil {
		return OutboxBatch{}, o.diagnose(ctx, readingOutbox, err)
	}
	defer rows.Close()
	batch, err := scanOutbox(rows)
	return batch, o.wrap(ctx, err)
}

func scanOutbox(rows *sql.Rows) (OutboxBatch, error) {
	var batch OutboxBatch
	proved := false
	for rows.Next() {
		var readOnly, server string
		var id sql.Null[uint64]
		var age sql.NullInt64
		var mapping sql.NullString
		var tooLong sql.NullBool
		var row OutboxRow
		if err := rows.Scan(&readOnly, &server, &id, &mapping, &age, &tooLong, &row.PK, &row.OldKey, &row.NewKey); err != nil {
			return OutboxBatch{}, err
		}
		if !writable(readOnly) {
			return OutboxBatch{}, fmt.Errorf("%w: server %s is read-only", ErrNotPrimary, server)
		}
		proved = true
		if !id.Valid {
			continue // only the proof: the table is empty
		}
		if len(batch.Rows) == 0 {
			batch.Oldest = time.Duration(max(age.Int64, 0)) * time.Microsecond
		}
		row.ID, row.Mapping, row.TooLong = id.V, mapping.String, tooLong.Bool
		for _, key := range []*[]byte{&row.PK, &row.OldKey, &row.NewKey} {
			if len(*key) > OutboxKeyBytesMax {
				*key = nil
			}
		}
		batch.Rows = append(batch.Rows, row)
	}
	if err := rows.Err(); err != nil {
		return OutboxBatch{}, err
	}
	if !proved {
		return OutboxBatch{}, fmt.Errorf("%w: the server answered without its proof", ErrNotPrimary)
	}
	return batch, nil
}

// Statements that lock rows look them up one by one from a list. With IN (…) the optimizer may scan the whole table,
// even if it is told to use an index, and wait for every row that an application has not committed yet. For short
// tables it must be told to use the index here, too. The list is a JSON array.
const (
	listed       = "JSON_TABLE(?, '$[*]' COLUMNS (id BIGINT UNSIGNED PATH '$')) AS x"
	deleteOutbox = "DELETE o FROM " + listed + " STRAIGHT_JOIN quiesce_outbox AS o FORCE INDEX (PRIMARY) ON o.id = x.id"
	// MySQL cannot lock a list, and MariaDB cannot lock only one table of a join. So the table is locked in a subquery
	// of its own.
	lockOutbox   = "SELECT (SELECT o.id FROM quiesce_outbox AS o FORCE INDEX (PRIMARY) WHERE o.id = x.id FOR UPDATE) FROM " + listed
	listedFences = "JSON_TABLE(?, '$[*]' COLUMNS (id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin PATH '$')) AS x STRAIGHT_JOIN quiesce_fence AS f FORCE INDEX (PRIMARY) ON f.id = x.id"
	deleteFence  = "DELETE f FROM " + listedFences
)

// Delete deletes rows of the outbox table, without waiting for other rows. Missing rows are no error.
func (o *OutboxSource) Delete(ctx context.Context, ids []uint64) error {
	if len(ids) == 0 {
		return nil
	}
	if len(ids) > OutboxRowsMax {
		return fmt.Errorf("source %s: %w: %d rows to delete, at most %d", o.source.name, ErrBatchTooLarge, len(ids), OutboxRowsMax)
	}
	bounded, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	_, err := o.source.pool.ExecContext(bounded, deleteOutbox, listOf(ids))
	return o.diagnose(ctx, deletingOutbox, err)
}

// account reads the account's grants. If they have changed, it ends the sessions, which keep the privileges of their start.
func (o *OutboxSource) account(ctx context.Context) (account, error) {
	a, err := o.source.account(ctx, "", false)
	if grants := fmt.Sprint(a.has); err == nil && o.grants.Swap(grants) != grants {
		o.source.reconnect()
	}
	return a, err
}

// Lacks returns the grants that the account needs to relay rows.
func (o *OutboxSource) Lacks(ctx context.Context) ([]string, error) {
	a, err := o.account(ctx)
	if err != nil {
		return nil, err
	}
	return a.lacks(privilege{"SELECT", "quiesce_outbox"}, privilege{"DELETE", "quiesce_outbox"}, privilege{"INSERT", "quiesce_refused"}), nil
}

// Refusal is a row that cannot be accepted, with the reason.
type Refusal struct {
	ID     uint64
	Reason string
}

// Refuse moves rows from the outbox table to quiesce_refused, in one transaction. Missing rows were moved before.
func (o *OutboxSource) Refuse(ctx context.Context, refusals []Refusal) error {
	if len(refusals) == 0 {
		return nil
	}
	if len(refusals) > OutboxRowsMax {
		return fmt.Errorf("source %s: %w: %d rows to refuse, at most %d", o.source.name, ErrBatchTooLarge, len(refusals), OutboxRowsMax)
	}
	bounded, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()
	use, err := o.refuse(bounded, refusals)
	return o.diagnose(ctx, use, err)
}

// refuse also returns the use of the statement that has failed.
func (o *OutboxSource) refuse(ctx context.Context, refusals []Refusal) (tableUse, error) {
	tx, err := o.source.pool.BeginTx(ctx, nil)
	if err != nil {
		return deletingOutbox, err
	}
	defer tx.Rollback() // does nothing after a commit
	ids := make([]uint64, len(refusals))
	var reasons strings.Builder
	args := make([]any, len(refusals))
	for i, r := range refusals {
		ids[i], args[i] = r.ID, clipRunes(r.Reason, reasonRunesMax)
		reasons.WriteString(" WHEN " + strconv.FormatUint(r.ID, 10) + " THEN ?")
	}
	// An earlier leader may be doing the same. The one that locks the rows first moves them, and the other finds none.
	list := listOf(ids)
	for _, statement := range []struct {
		text string
		args []any
		use  tableUse
	}{
		{lockOutbox, []any{list}, deletingOutbox},
		{"INSERT INTO quiesce_refused (id, mapping, pk, old_key, new_key, created_at, reason) SELECT id, mapping, pk, old_key, new_key, created_at, CASE id" + reasons.String() +
			" END FROM quiesce_outbox WHERE id IN (" + numbersOf(ids) + ")", args, insertingRefused},
		{deleteOutbox, []any{list}, deletingOutbox},
	} {
		if _, err := tx.ExecContext(ctx, statement.text, statement.args...); err != nil {
			return statement.use, err
		}
	}
	return deletingOutbox, tx.Commit()
}

func clipRunes(s string, runesMax int) string {
	s = strings.ToValidUTF8(s, "?")
	if utf8.RuneCountInString(s) <= runesMax {
		return s
	}
	return string([]rune(s)[:runesMax])
}

// listOf returns a JSON array.
func listOf(ids []uint64) string { return "[" + numbersOf(ids) + "]" }

func numbersOf(ids []uint64) string {
	b := make([]byte, 0, 12*len(ids))
	for i, id := range ids {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, id, 10)
	}
	return string(b)
}

// wrap is Source.wrap, with a hint if the outbox tables are missing.
func (o *OutboxSource) wrap(ctx context.Context, err error) error {
	if serverError(err) == errorNoSuchTable && ctx.Err() == nil {
		return fmt.Errorf("source %s: %w: %w", o.source.name, ErrNoTables, err)
	}
	return o.source.wrap(ctx, err)
}

// LacksTable reports whether the table quiesce_outbox is missing, or closed to the account. It returns false after any other error.
func (o *OutboxSource) LacksTable(ctx context.Context) bool {
	number := serverError(o.source.one(ctx, "SELECT 1 FROM quiesce_outbox LIMIT 0", new(int)))
	return number == errorNoSuchTable || number == errorTableDenied
}
