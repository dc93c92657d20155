package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Several methods ask each of these queries, so that one response serves all of them within a request.
const (
	selectTable   = "SELECT TABLE_TYPE AS type, IFNULL(ENGINE, '') AS engine FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ?"
	selectColumns = `SELECT COLUMN_NAME AS name, COLUMN_TYPE AS type, IS_NULLABLE AS nullable, COLLATION_NAME AS collation, COLUMN_KEY AS role,
		EXTRA AS extra, ORDINAL_POSITION AS place FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? ORDER BY place`
)

// Columns describes a table of the source's database. If the table does not exist, or the account may not see it, the
// error is [ErrTableChanged].
func (s *Source) Columns(ctx context.Context, table string) ([]mapping.Column, error) {
	var columns []mapping.Column
	var marked []string
	err := s.describeTable(ctx, selectColumns, []any{s.database, table}, func(cell map[string]string) {
		c := mapping.NewColumn(cell["name"], cell["type"], cell["nullable"] == "YES")
		c.Collation = cell["collation"]
		if columns = append(columns, c); cell["role"] == "PRI" {
			marked = append(marked, c.Name)
		}
	})
	if err != nil {
		return nil, err
	}
	if len(columns) == 0 || strings.HasSuffix(table, " ") { // no table name ends with a space, but MySQL ignores it in the comparison
		s.pool.awaitGrant() // the server hides a table from a session without privileges on it
		return nil, fmt.Errorf("source %s: %w: database %q has no table %q that this account may see", s.name, ErrTableChanged, s.database, table)
	}
	parts, descending, err := s.keyParts(ctx, table, marked)
	if err != nil {
		return nil, err
	}
	json, err := s.jsonColumns(ctx, table, columns)
	if err != nil {
		return nil, err
	}
	for i := range columns {
		columns[i].KeyPart, columns[i].Descending = parts[columns[i].Name], descending[columns[i].Name]
		if json[columns[i].Name] {
			columns[i].Kind = mapping.KindJSON
		}
	}
	return columns, nil
}

// Tables returns the names of the tables that the account may see, in order.
func (s *Source) Tables(ctx context.Context) (names []string, err error) {
	share := s.batches.tables.Do
	if s.forRequest {
		share = s.batches.tables.ForRequest
	}
	names, err = share(ctx, s.database, s.listTables)
	return slices.Clone(names), err
}

func (s *Source) listTables(ctx context.Context) (names []string, err error) {
	err = s.each(ctx, "SELECT TABLE_NAME AS name FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? ORDER BY 1", []any{s.database},
		func(cell map[string]string) { names = append(names, cell["name"]) })
	if err == nil && len(names) == 0 && s.pool.isOwn { // the account may not be able to use the database at all
		err = s.wrap(ctx, s.one(ctx, "SELECT 1", new(int)))
	}
	return names, err
}

// InnoDBTables returns the tables of all databases whose changes can be followed. Those of the source's own have no database.
func (s *Source) InnoDBTables(ctx context.Context) (names []mapping.TableName, err error) {
	const statement = "SELECT IF(CAST(TABLE_SCHEMA AS BINARY) = IF(@@lower_case_table_names = 1, LOWER(?), ?), '', TABLE_SCHEMA) AS db, " +
		"TABLE_NAME AS name FROM information_schema.TABLES WHERE TABLE_TYPE = 'BASE TABLE' AND ENGINE = 'InnoDB' ORDER BY 1, 2"
	err = s.each(ctx, statement, []any{s.database, s.database}, func(cell map[string]string) {
		names = append(names, mapping.TableName{Database: cell["db"], Table: cell["name"]})
	})
	return names, err
}

// IsView reports whether a name of [Source.Tables] is that of a view.
func (s *Source) IsView(ctx context.Context, table string) (view bool, err error) {
	err = s.describeTable(ctx, selectTable, []any{s.database, table}, func(cell map[string]string) { view = cell["type"] == "VIEW" })
	return view, err
}

// keyParts returns the positions of the primary key's columns, from 1, and which must be read descending. An index
// whose columns all descend is read backwards.
func (s *Source) keyParts(ctx context.Context, table string, marked []string) (parts map[string]int, descending map[string]bool, err error) {
	parts, descending = map[string]int{}, map[string]bool{}
	indexes, err := s.indexes(ctx, table)
	key := clustered(indexes, marked)
	for i, name := range key.columns {
		parts[name], descending[name] = i+1, key.descending[i] && slices.Contains(key.descending, false)
	}
	return parts, descending, err
}

// jsonColumns finds MariaDB's JSON columns. Their type is LONGTEXT, and only a check constraint distinguishes them.
// Both views are compared with constants. Otherwise the server opens every table of every database, and fails while one is locked.
func (s *Source) jsonColumns(ctx context.Context, table string, columns []mapping.Column) (map[string]bool, error) {
	if !slices.ContainsFunc(columns, func(c mapping.Column) bool { return c.Base() == "longtext" }) {
		return nil, nil
	}
	constrained := false // false for MySQL, and for a MariaDB without named constraints
	err := s.describeTable(ctx, `SELECT 1 FROM information_schema.COLUMNS
		WHERE TABLE_SCHEMA = 'information_schema' AND TABLE_NAME = 'CHECK_CONSTRAINTS' AND COLUMN_NAME = 'TABLE_NAME'`, nil, func(map[string]string) { constrained = true })
	if err != nil || !constrained {
		return nil, err
	}
	json := make(map[string]bool)
	return json, s.describeTable(ctx, `SELECT c.COLUMN_NAME AS name FROM information_schema.COLUMNS c JOIN information_schema.CHECK_CONSTRAINTS k
		ON k.CONSTRAINT_SCHEMA = ? AND k.TABLE_NAME = ? AND k.CONSTRAINT_NAME = c.COLUMN_NAME
		WHERE c.TABLE_SCHEMA = ? AND c.TABLE_NAME = ? AND c.DATA_TYPE = 'longtext'
		AND k.CHECK_CLAUSE = CONCAT('json_valid(', CHAR(96), REPLACE(c.COLUMN_NAME, CHAR(96), CONCAT(CHAR(96), CHAR(96))), CHAR(96), ')')`, []any{s.database, table, s.database, table},
		func(cell map[string]string) { json[cell["name"]] = true })
}

// sameTable reports whether two names certainly mean one table on this server.
func (s *Source) sameTable(ctx context.Context, a, b string) bool {
	folds := false
	return a == b || strings.EqualFold(a, b) && s.one(ctx, "SELECT @@lower_case_table_names > 0", &folds) == nil && folds
}
