package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	schemaQueryTimeout = 30 * time.Second
	schemaLockWait     = "10" // seconds; less than schemaQueryTimeout, because otherwise a statement could still succeed after its caller has given up

	errorBinlogCreators = 1419
)

// ErrTriggerCreators means that the server does not allow this account to create triggers while it writes a binary log.
var ErrTriggerCreators = errors.New("the server has a binary log and does not allow this account to create triggers: set log_bin_trust_function_creators = 1, or use an account with SUPER")

// Schema changes the application's schema, with an operator's account. Nodes never use it.
type Schema struct{ source *Source }

// OpenSchema checks the configuration. It does not connect.
func OpenSchema(cfg Config) (*Schema, error) {
	if cfg.QueryTimeout <= 0 {
		cfg.QueryTimeout = schemaQueryTimeout
	}
	cfg.ConnectionsMax = 1
	source, err := openWith(cfg, map[string]string{"lock_wait_timeout": schemaLockWait})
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

// CreateOutboxTables creates the outbox tables that do not exist.
func (s *Schema) CreateOutboxTables(ctx context.Context) error {
	for _, statement := range OutboxTables {
		if err := s.define(ctx, statement); err != nil {
			return err
		}
	}
	return nil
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
	return "", s.define(ctx, "DROP TABLE IF EXISTS "+strings.Join(outboxTableNames, ", "))
}

// ApplyTriggers creates the triggers of a plan. If one exists but differs, or is on the former table after a swap, the
// new one is created before the old one is dropped: some changes may then be reported twice, but none is missed. It
// returns the names of the created triggers.
func (s *Schema) ApplyTriggers(ctx context.Context, plan TriggerPlan) (made []string, err error) {
	have, err := s.source.triggers(ctx, plan.names())
	if err != nil {
		return nil, err
	}
	for _, t := range plan.Triggers {
		old, there := have[t.Name]
		steps := []string{t.create(t.Name)}
		switch {
		case there && old.Body == t.Body && s.source.sameTable(ctx, old.Table, t.Table):
			continue
		case there:
			steps = []string{dropTrigger(t.standIn()), t.create(t.standIn()), dropTrigger(t.Name), t.create(t.Name), dropTrigger(t.standIn())}
		}
		for _, statement := range steps {
			if err := s.define(ctx, statement); err != nil {
				return made, err
			}
		}
		made = append(made, t.Name)
	}
	return made, nil
}

func (p TriggerPlan) names() []string {
	names := make([]string, len(p.Triggers))
	for i, t := range p.Triggers {
		names[i] = t.Name
	}
	return names
}

// triggers returns triggers by name, if the account may see them.
func (s *Source) triggers(ctx context.Context, names []string) (map[string]Trigger, error) {
	out := map[string]Trigger{}
	args := []any{s.database}
	for _, name := range names {
		args = append(args, name)
	}
	return out, s.each(ctx, `SELECT TRIGGER_NAME AS name, EVENT_MANIPULATION AS event, EVENT_OBJECT_TABLE AS place, ACTION_STATEMENT AS body FROM information_schema.TRIGGERS
		WHERE TRIGGER_SCHEMA = ? AND TRIGGER_NAME IN (?`+strings.Repeat(", ?", len(names)-1)+`)`, args, func(cell map[string]string) {
		out[cell["name"]] = Trigger{Name: cell["name"], Event: cell["event"], Table: cell["place"], Body: cell["body"]}
	})
}

// TriggerState describes which triggers of a mapping exist, as far as the account may see them.
type TriggerState struct {
	InPlace   int    // of three, on the mapping's table
	Elsewhere string // another table with some of them, because the two tables were swapped
	Unseen    bool   // the account may not see triggers of the table
}

// String returns what is wrong with the triggers of a mapping that needs them, or "".
func (t TriggerState) String() string {
	switch {
	case t.Unseen, t.InPlace == triggersOfMapping:
		return ""
	case t.Elsewhere != "":
		return "its triggers are on table " + t.Elsewhere + ", so changes are missed"
	case t.InPlace == 0:
		return "its triggers are gone, so changes are missed unless they are reported in another way"
	}
	return fmt.Sprintf("only %d of its %d triggers are there, so changes are missed", t.InPlace, triggersOfMapping)
}

const triggersOfMapping = 3

// grantee is the account of the session, in the notation of the information schema.
const grantee = `CONCAT("'", REPLACE(CURRENT_USER(), '@', "'@'"), "'")`

// Triggers returns the state of a mapping's triggers. An account can see those of tables on which it has the privilege
// TRIGGER.
func (o *OutboxSource) Triggers(ctx context.Context, mapping, table string) (TriggerState, error) {
	names := triggerNames(mapping)
	found, err := o.source.triggers(ctx, names[:])
	if err != nil {
		return TriggerState{}, err
	}
	var state TriggerState
	for _, t := range found {
		if o.source.sameTable(ctx, t.Table, table) {
			state.InPlace++
		} else {
			state.Elsewhere = t.Table
		}
	}
	if len(found) > 0 {
		return state, nil
	}
	state.Unseen = true
	return state, o.source.each(ctx, `SELECT 1 AS may FROM information_schema.USER_PRIVILEGES WHERE GRANTEE = `+grantee+` AND PRIVILEGE_TYPE = 'TRIGGER'
		UNION ALL SELECT 1 FROM information_schema.SCHEMA_PRIVILEGES WHERE GRANTEE = `+grantee+` AND PRIVILEGE_TYPE = 'TRIGGER' AND ? LIKE TABLE_SCHEMA
		UNION ALL SELECT 1 FROM information_schema.TABLE_PRIVILEGES WHERE GRANTEE = `+grantee+` AND PRIVILEGE_TYPE = 'TRIGGER' AND TABLE_SCHEMA = ? AND TABLE_NAME = ?`,
		[]any{o.source.database, o.source.database, table}, func(map[string]string) { state.Unseen = false })
}

// DropTriggers deletes the triggers of a mapping, if they exist.
func (s *Schema) DropTriggers(ctx context.Context, mapping string) error {
	for _, name := range triggerNames(mapping) {
		if err := errors.Join(s.define(ctx, dropTrigger(name)), s.define(ctx, dropTrigger(name+standInSuffix))); err != nil {
			return err
		}
	}
	return nil
}

// OutboxTriggers returns the names of the triggers that write to the outbox table of this schema, as far as the account
// may see them.
func (s *Schema) OutboxTriggers(ctx context.Context) ([]string, error) {
	return s.column(ctx, "SELECT CONCAT(TRIGGER_SCHEMA, '.', TRIGGER_NAME) FROM information_schema.TRIGGERS WHERE ACTION_STATEMENT LIKE '%quiesce\\_outbox%' AND (TRIGGER_SCHEMA = DATABASE() OR ACTION_STATEMENT LIKE CONCAT('%', DATABASE(), '%')) ORDER BY 1 LIMIT 1000")
}

// define executes a statement that changes the schema.
func (s *Schema) define(ctx context.Context, statement string) error {
	bounded, cancel := context.WithTimeout(ctx, s.source.queryTimeout)
	defer cancel()
	_, err := s.source.pool.ExecContext(bounded, statement)
	if serverError(err) == errorBinlogCreators {
		return fmt.Errorf("source %s: %w: %w", s.source.name, ErrTriggerCreators, err)
	}
	return s.source.wrap(ctx, err)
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
