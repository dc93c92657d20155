package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"

	"github.com/quiescehq/quiesce/client/internal/mysqlerr"
)

const resourceBytesMax = 300

// Fence protects one resource: it knows where the resource's token is stored.
type Fence struct {
	statements *statements
	key        []any
	resource   string // for errors
	wrong      error  // error of the key, returned by the first call
}

// Do begins a transaction, advances the fence, calls work, and commits. If work is nil, it only advances the fence:
// from then on no holder with a lower token can write. After any error but ErrCommitUnknown nothing was changed.
func (f Fence) Do(ctx context.Context, db *sql.DB, token uint64, work func(*sql.Tx) error) error {
	if err := f.check(token); err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("fence %s: begin: %w", f.resource, err)
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit; if it fails, the end of the connection rolls back
	if err := f.Advance(ctx, tx, token); err != nil {
		return err
	}
	if work != nil {
		if err := work(tx); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil {
			err = context.Cause(ctx) // ctx has ended first, which has ended the transaction
		}
		return fmt.Errorf("fence %s: %w: %w", f.resource, ErrCommitUnknown, err)
	}
	return nil
}

// Advance stores a token, and must be the first statement of the caller's transaction. If it returns no error, no other
// token can write before the transaction ends, and no lower one after its commit. After an error, roll back.
//
// It takes a transaction, not a connection, because the check is worthless once the row is unlocked.
func (f Fence) Advance(ctx context.Context, tx *sql.Tx, token uint64) error {
	return f.AdvanceIn(ctx, tx, token)
}

// AdvanceIn is Advance for the transaction of a library such as GORM or sqlx:
//
//	err := db.Transaction(func(tx *gorm.DB) error {
//		if err := f.AdvanceIn(ctx, tx.Statement.ConnPool, lock.Token()); err != nil {
//			return err
//		}
//		…
//
// It returns ErrNoTransaction unless tx has the methods Commit and Rollback.
func (f Fence) AdvanceIn(ctx context.Context, tx Conn, token uint64) error {
	if _, isTransaction := tx.(driver.Tx); !isTransaction {
		return fmt.Errorf("fence %s: %w, and got a %T: begin one first", f.resource, ErrNoTransaction, tx)
	}
	if err := f.check(token); err != nil {
		return err
	}
	if err := f.advance(ctx, tx, token); err != nil {
		return fmt.Errorf("fence %s: %w", f.resource, f.withSetup(err))
	}
	return nil
}

// withSetup adds the remedy to an error that may mean that the table or the column for the tokens is missing.
func (f Fence) withSetup(err error) error {
	if mysqlerr.Number(err) != f.statements.missing {
		return err
	}
	return fmt.Errorf("%w; if the fence is not set up yet, run: %s", err, f.statements.setup)
}

func (f Fence) check(token uint64) error {
	err := f.wrong
	if err == nil {
		err = CheckToken(token)
	}
	if err != nil {
		return fmt.Errorf("fence %s: %w", f.resource, err)
	}
	return nil
}

// advance first tries to raise the token, and reads it only if it was not raised. It raises only strictly lower tokens,
// so that a server returns the same number whether it counts matched or changed rows.
func (f Fence) advance(ctx context.Context, tx Conn, token uint64) error {
	if f.statements.insert != "" {
		if _, err := tx.ExecContext(ctx, f.statements.insert, f.arguments(nil, token, token)...); err != nil {
			return err
		}
	} else if raised, err := f.raise(ctx, tx, token); raised || err != nil {
		return err
	}
	seen, err := f.look(ctx, tx)
	switch {
	case err != nil:
		return err
	case seen > token:
		return &FencedError{Token: token, Seen: seen}
	case seen == token:
		return nil
	}
	// The row was created between the two statements. It is locked now.
	raised, err := f.raise(ctx, tx, token)
	if err == nil && !raised {
		err = ErrNoRow
	}
	return err
}

// raise reports whether it raised the token of exactly one row. If it raised several, look returns an error.
func (f Fence) raise(ctx context.Context, on Conn, token uint64) (bool, error) {
	result, err := on.ExecContext(ctx, f.statements.raise, f.arguments([]any{token}, token)...)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n == 1, err
}

// look reads the stored token and locks its row. A locking read returns the last commit, regardless of what the
// transaction has read before.
func (f Fence) look(ctx context.Context, on Conn) (seen uint64, err error) {
	rows, err := on.QueryContext(ctx, f.statements.look, f.key...)
	if err != nil {
		return 0, err
	}
	defer func() { _ = rows.Close() }() // rows.Err returns its errors
	found := 0
	for ; rows.Next(); found++ {
		if err := rows.Scan(&seen); err != nil {
			return 0, err
		}
	}
	switch err := rows.Err(); {
	case err != nil:
		return 0, err
	case found == 0:
		return 0, ErrNoRow
	case found > 1:
		return 0, ErrManyRows
	}
	return seen, nil
}

// arguments returns before, the key and after as one list.
func (f Fence) arguments(before []any, after ...any) []any {
	return slices.Concat(before, f.key, after)
}
