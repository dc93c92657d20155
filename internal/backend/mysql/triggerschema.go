package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	schemaQueryTimeout = 30 * time.Second
	// The application's statements queue behind one that waits for a table. So it waits for only lockWaitSeconds, and
	// pauses before it tries again.
	schemaLockPause = 2 * time.Second
	schemaLockTries = 20

	errorBinlogCreators = 1419
)

// ErrTriggerCreators means that the server does not allow this account to create triggers while it writes a binary log.
var ErrTriggerCreators = errors.New("the server has a binary log and does not allow this account to create triggers: set log_bin_trust_function_creators = 1, or use an account with SUPER")

// ErrTableBusy means that open transactions have used a table all the time, so that it could not be changed.
var ErrTableBusy = errors.New("an open transaction is in the way")

// Schema changes the application's schema, with an operator's account. Nodes never use it.
type Schema struct {
	Waits func(why string) // is told when a statement has to be tried again; may be nil

	source *Source
}

// OpenSchema checks the configuration. It does not connect.
func OpenSchema(cfg Config) (*Schema, error) {
	if cfg.QueryTimeout <= 0 {
		cfg.QueryTimeout = schemaQueryTimeout
	}
	cfg.ConnectionsMax = 1
	cfg.purpose = "schema"
	source, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	return &Schema{source: source}, nil
}

// Close ends the connection.
func (s *Schema) Close() error { return s.source.Close() }

// Columns describes a table, as [Source.Columns] does.
func (s *Schema) Columns(ctx context.Context, table string) ([]mapping.Column, error) {
	return s.source.Columns(ctx, table)
}

// Where returns the server and the database, without the account.
func (s *Schema) Where() string { return s.source.Where() }

// CreateOutboxTables creates the outbox tables that do not exist.
func (s *Schema) CreateOutboxTables(ctx context.Context) error {
	absent, err := s.absentOutboxTables(ctx)
	for _, table := range absent {
		if err == nil {
			err = s.define(ctx, table, OutboxTables[slices.Index(outboxTableNames, table)])
		}
	}
	return err
}

// absentOutboxTables returns the outbox tables that do not exist. Triggers need only the first, so the others count as
// present if the account has no privilege on them.
func (s *Schema) absentOutboxTables(ctx context.Context) (absent []string, err error) {
	for i, table := range outboxTableNames {
		switch _, err := s.column(ctx, "SELECT 1 FROM "+table+" LIMIT 0"); {
		case serverError(err) == errorNoSuchTable:
			absent = append(absent, table)
		case errors.Is(err, ErrDenied) && i == 0:
			if tables, err := s.source.Tables(ctx); err != nil {
				return nil, err
			} else if !slices.Contains(tables, table) {
				return outboxTableNames, nil
			}
		case err != nil && !errors.Is(err, ErrDenied):
			return nil, err
		}
	}
	return absent, nil
}

// DropOutboxTables deletes the tables if all of them are empty. Otherwise it deletes none, and returns the name of one
// that is not empty.
func (s *Schema) DropOutboxTables(ctx context.Context) (notEmpty string, err error) {
	for _, table := range outboxTableNames {
		held, err := s.column(ctx, "SELECT 1 FROM "+table+" LIMIT 1")
		switch {
		case serverError(err) == errorNoSuchTable:
		case err != nil:
			return "", err
		case len(held) > 0:
			return table, nil
		}
	}
	return "", s.define(ctx, outboxTableNames[0], "DROP TABLE IF EXISTS "+strings.Join(outboxTableNames, ", "))
}

// OutboxTriggers returns the names of the triggers that write to the outbox table of this schema, as far as the account
// may see them.
func (s *Schema) OutboxTriggers(ctx context.Context) ([]string, error) {
	return s.column(ctx, "SELECT CONCAT(TRIGGER_SCHEMA, '.', TRIGGER_NAME) FROM information_schema.TRIGGERS WHERE ACTION_STATEMENT LIKE '%quiesce\\_outbox%' AND (TRIGGER_SCHEMA = DATABASE() OR ACTION_STATEMENT LIKE CONCAT('%', DATABASE(), '%')) ORDER BY 1 LIMIT 1000")
}

// define executes a statement that needs a table for itself.
func (s *Schema) define(ctx context.Context, table, statement string) error {
	for try := 1; ; try++ {
		bounded, cancel := context.WithTimeout(ctx, s.source.queryTimeout)
		_, err := s.source.pool.ExecContext(bounded, statement)
		cancel()
		switch number := serverError(err); {
		case number == errorBinlogCreators:
			return fmt.Errorf("source %s: %w: %w", s.source.name, ErrTriggerCreators, err)
		case number != errorLockWait && number != errorDeadlock:
			return s.source.wrap(ctx, err)
		}
		err = fmt.Errorf("%w on table %s%s", ErrTableBusy, table, s.oldestTransaction(ctx))
		if try == schemaLockTries {
			return err
		}
		if s.Waits != nil {
			s.Waits(err.Error())
		}
		select {
		case <-time.After(schemaLockPause):
		case <-ctx.Done():
			return err
		}
	}
}

// oldestTransaction names the transaction that is most likely in the way, if the account may see it.
func (s *Schema) oldestTransaction(ctx context.Context) string {
	oldest, _ := s.column(ctx, `SELECT CONCAT('; the oldest is that of connection ', t.trx_mysql_thread_id, ' of ', p.USER, '@', p.HOST) FROM information_schema.INNODB_TRX AS t
		JOIN information_schema.PROCESSLIST AS p ON p.ID = t.trx_mysql_thread_id ORDER BY t.trx_started LIMIT 1`)
	return strings.Join(oldest, "")
}

// column returns the result of a query with one column.
func (s *Schema) column(ctx context.Context, statement string, args ...any) ([]string, error) {
	bounded, cancel := context.WithTimeout(ctx, s.source.queryTimeout)
	defer cancel()
	rows, err := s.source.pool.QueryContext(bounded, statement, args...)
	if err != nil {
		return nil, s.source.wrap(ctx, err)
	}
	defer rows.Close()
	var out []string
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, s.source.wrap(ctx, err)
		}
		out = append(out, text)
	}
	return out, s.source.wrap(ctx, rows.Err())
}
