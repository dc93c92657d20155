package fence

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// Conn runs statements: a *sql.DB, *sql.Conn or *sql.Tx.
type Conn interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Row is the fence of a row that holds its own token.
type Row struct {
	Fence
	update update
}

// update is a statement with a gap for the assignments.
type update struct{ before, after string }

// Update changes the row in one statement, unless a higher token was stored. set is the text between SET and WHERE,
// with a ? for each of args, and must not name the token's column. It works with and without a transaction.
//
//	err := orders.Row(42).Update(ctx, db, lock.Token(), "status = ?, paid_at = NOW(6)", "paid")
//
// ErrFenced and ErrNoRow mean that nothing was changed. After an error of the driver on *sql.DB the outcome is unknown,
// as with any statement; it can be repeated under the same token.
func (r Row) Update(ctx context.Context, on Conn, token uint64, set string, args ...any) error {
	if err := r.check(token); err != nil {
		return err
	}
	if strings.TrimSpace(set) == "" {
		return fmt.Errorf("fence %s: %w", r.resource, ErrStatement)
	}
	if err := r.set(ctx, on, token, set, args); err != nil {
		return fmt.Errorf("fence %s: %w", r.resource, r.withSetup(err))
	}
	return nil
}

func (r Row) set(ctx context.Context, on Conn, token uint64, set string, args []any) error {
	result, err := on.ExecContext(ctx, r.update.before+set+r.update.after, r.arguments(append(args[:len(args):len(args)], token), token)...)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); n == 1 || err != nil {
		return err
	}
	return r.explain(ctx, on, token)
}

// explain returns why the number of changed rows is not one: the row already had this token and these values, or the
// update was refused, or the key matches several rows.
func (r Row) explain(ctx context.Context, on Conn, token uint64) error {
	seen, err := r.look(ctx, on)
	switch {
	case err != nil:
		return err
	case seen > token:
		return &FencedError{Token: token, Seen: seen}
	case seen < token:
		return ErrNoRow // the update would have changed it, so the row was created since
	}
	return nil
}
