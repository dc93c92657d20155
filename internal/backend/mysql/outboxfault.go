package mysql

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	fencesKnownFor    = 5 * time.Second
	fencesCheckWithin = 250 * time.Millisecond

	errorNoSuchColumn = 1054
	errorTableDenied  = 1142
	errorColumnDenied = 1143

	printTables = "quiesce source tables --no-accounts"
)

// tableUse is one kind of statement on one of the outbox tables.
type tableUse struct {
	table      string
	privileges []string // all that the outbox account needs on that table
	verb       string   // for messages
	exists     bool     // the statement follows one that has found the table
	trial      string   // needs the same privileges and columns, but changes nothing
}

var (
	readingOutbox  = tableUse{table: "quiesce_outbox", privileges: []string{"SELECT", "DELETE"}, verb: "read"}
	deletingOutbox = tableUse{table: "quiesce_outbox", privileges: []string{"SELECT", "DELETE"}, verb: "delete from", exists: true,
		trial: "EXPLAIN DELETE FROM quiesce_outbox WHERE id = 0"}
	insertingRefused = tableUse{table: "quiesce_refused", privileges: []string{"INSERT"}, verb: "insert into",
		trial: "EXPLAIN INSERT INTO quiesce_refused (id, mapping, reason) SELECT id, mapping, '' FROM quiesce_outbox LIMIT 0"}
	probingFences = tableUse{table: "quiesce_fence", privileges: []string{"SELECT", "INSERT", "DELETE"}, verb: "use",
		trial: "EXPLAIN INSERT INTO quiesce_fence (id, probe) SELECT id, probe FROM quiesce_fence LIMIT 0"}
	deletingFences = tableUse{table: "quiesce_fence", privileges: []string{"SELECT", "INSERT", "DELETE"}, verb: "delete from", exists: true,
		trial: "EXPLAIN DELETE FROM quiesce_fence WHERE id = ''"}
)

// TableError means that a statement has failed because one of the outbox tables is unusable.
type TableError struct {
	Problem string // what is wrong with the table; it names no account
	Command string // the shell command or the GRANT that fixes it; empty if there is none

	cause error
}

func (e *TableError) Error() string { return e.cause.Error() }

// Unwrap returns the error of the statement.
func (e *TableError) Unwrap() error { return e.cause }

// Advice returns the problem and its fix as one sentence.
func (e *TableError) Advice() string {
	if e.Command == "" {
		return e.Problem
	}
	return e.Problem + "; as an administrator of MySQL, run: " + e.Command
}

// LacksFences reports whether the table quiesce_fence is missing, lacks a column, or is closed to the account. It returns false
// if the server does not respond in time. That result holds for a few seconds, so that few callers cause a statement.
func (o *OutboxSource) LacksFences(ctx context.Context) bool {
	if checked := o.fencesChecked.Load(); checked != nil && time.Since(*checked) < fencesKnownFor {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, fencesCheckWithin)
	defer cancel()
	_, err := o.source.pool.ExecContext(ctx, probingFences.trial)
	switch serverError(err) {
	case errorNoSuchTable, errorNoSuchColumn, errorTableDenied, errorColumnDenied:
		return true
	}

	o.fencesChecked.Store(new(time.Now()))
	return false
}

// TryWrites tries the statements that change the outbox tables, and changes nothing. After an error of the relay, no row can be
// relayed. After one of the others, only invalid rows or prepared events are affected.
func (o *OutboxSource) TryWrites(ctx context.Context) (relay, others error) {
	try := func(use tableUse) error {
		_, err := o.source.pool.ExecContext(ctx, use.trial)
		if fault, isAtFault := errors.AsType[*TableError](o.diagnose(ctx, use, err)); isAtFault {
			return fault
		}
		return nil // a backup may hold a lock for now
	}

	for _, use := range []tableUse{insertingRefused, probingFences, deletingFences} {
		if others == nil {
			others = try(use)
		}
	}
	return try(deletingOutbox), others
}

// HasTable reports whether the account sees a table with a name.
func (o *OutboxSource) HasTable(ctx context.Context, name string) (found bool) {
	const query = "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = ?"
	_ = o.source.each(ctx, query, []any{name}, func(map[string]string) { found = true }) // after an error, it sees none
	return found
}

// diagnose wraps the error of a statement. It returns a [TableError] if the table is at fault.
func (o *OutboxSource) diagnose(ctx context.Context, use tableUse, err error) error {
	fault := &TableError{cause: o.wrap(ctx, err)}
	create := printTables + " | mysql " + text.Shell(o.source.database)

	switch number := serverError(err); {
	case number == errorNoSuchTable:
		fault.Problem = "the table " + use.table + " is missing"
		fault.Command = create
	case number == errorNoSuchColumn:
		fault.Problem = "the table " + use.table + " needs the columns that " + printTables + " prints"
	case number != errorTableDenied && number != errorColumnDenied:
		return fault.cause
	case use.exists:
		fault.Problem = "the outbox account may not " + use.verb + " the table " + use.table
		fault.Command = o.grantFor(ctx, use)
	default:
		// The server checks privileges first, so the table may be missing too. Creating it again changes nothing.
		fault.Problem = "the table " + use.table + " is missing, or the outbox account may not " + use.verb + " it"
		if grant := o.grantFor(ctx, use); grant != "" {
			fault.Command = create + " && mysql -e " + text.Shell(grant)
		}
	}
	return fault
}

// grantFor returns the statement that opens a table to the outbox account, or "" if the server does not name that account.
func (o *OutboxSource) grantFor(ctx context.Context, use tableUse) string {
	ctx, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()

	a, err := o.account(ctx)
	if err != nil {
		return ""
	}
	return strings.Join(a.grant(use.table, use.privileges), "; ")
}
