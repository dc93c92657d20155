package mysql

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/text"
)

const (
	fencesKnownFor    = 5 * time.Second
	fencesCheckWithin = 250 * time.Millisecond

	errorNoSuchColumn = 1054
	errorTableDenied  = 1142
	errorColumnDenied = 1143

	printTables = "quiesce source tables --no-accounts"
)

// FenceTableError means that a probe has failed because the table quiesce_fence is unusable.
type FenceTableError struct {
	Problem string // what is wrong with the table, with the error of MySQL
	Command string // the shell command that fixes it; empty if there is none

	cause error
}

func (e *FenceTableError) Error() string { return e.cause.Error() }

// Unwrap returns the error of the statement.
func (e *FenceTableError) Unwrap() error { return e.cause }

// LacksFences reports whether the table quiesce_fence is missing, lacks a column, or is closed to the account. It returns false
// if the server does not respond in time. That result holds for a few seconds, so that few callers cause a statement.
func (o *OutboxSource) LacksFences(ctx context.Context) bool {
	if checked := o.fencesChecked.Load(); checked != nil && time.Since(*checked) < fencesKnownFor {
		return false
	}

	// EXPLAIN needs the same privileges and columns as a probe, but writes nothing.
	ctx, cancel := context.WithTimeout(ctx, fencesCheckWithin)
	defer cancel()
	_, err := o.source.pool.ExecContext(ctx, "EXPLAIN INSERT INTO quiesce_fence (id, probe) SELECT id, probe FROM quiesce_fence LIMIT 0")
	switch serverError(err) {
	case errorNoSuchTable, errorNoSuchColumn, errorTableDenied, errorColumnDenied:
		return true
	}

	o.fencesChecked.Store(new(time.Now()))
	return false
}

// wrapProbe wraps the error of a probe's statement. It returns a [FenceTableError] if the table is at fault.
func (o *OutboxSource) wrapProbe(ctx context.Context, err error) error {
	fault := &FenceTableError{cause: o.wrap(ctx, err)}
	create := printTables + " | mysql " + text.Shell(o.source.database)

	switch serverError(err) {
	case errorNoSuchTable:
		fault.Problem = "the table quiesce_fence is missing"
		fault.Command = create
	case errorNoSuchColumn:
		fault.Problem = "the table quiesce_fence needs the columns that " + printTables + " prints"
	case errorTableDenied, errorColumnDenied:
		// The server checks privileges first, so the table may be missing too. Creating it again changes nothing.
		fault.Problem = "the table quiesce_fence is missing, or the outbox account may not use it"
		if grant, known := o.fenceGrant(ctx); known {
			fault.Command = create + " && mysql -e " + text.Shell(grant)
		}
	default:
		return fault.cause
	}

	fault.Problem += " (" + filtered(err).Error() + ")"
	return fault
}

// fenceGrant returns the statement that opens the table to the outbox account, or false if the server does not name that account.
func (o *OutboxSource) fenceGrant(ctx context.Context) (statement string, known bool) {
	ctx, cancel := context.WithTimeout(ctx, o.source.queryTimeout)
	defer cancel()

	var user string
	if err := o.source.one(ctx, "SELECT CURRENT_USER()", &user); err != nil {
		return "", false
	}
	return "GRANT SELECT, INSERT, DELETE ON " + quote(o.source.database) + ".quiesce_fence TO " + accountName(user), true
}
