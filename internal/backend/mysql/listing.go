package mysql

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// describedAtOnce is the number of tables in one query, so that none comes near the time limit.
const describedAtOnce = 100

// TableState identifies a table and its definition.
type TableState struct {
	Created string // a later time means that the table was replaced or rebuilt
	Engine  string // or its kind, if it is no base table
	Columns string // a checksum that is equal for tables with the same columns
}

// Matching returns the tables whose names may match a pattern. The server may ignore case. If
// the pattern has no database, neither have the names.
func (s *Source) Matching(ctx context.Context, pattern mapping.TableName) (names []mapping.TableName, err error) {
	inDatabase, database := matches(cmp.Or(pattern.Database, s.database))
	inTable, table := matches(pattern.Table)
	statement := "SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES WHERE TABLE_SCHEMA " + inDatabase + " AND TABLE_NAME " + inTable
	err = s.each(ctx, statement, []any{database, table}, func(cell map[string]string) {
		name := mapping.TableName{Table: cell["name"]}
		if pattern.Database != "" {
			name.Database = cell["db"]
		}
		names = append(names, name)
	})
	return names, err
}

// matches returns a comparison with a placeholder, and its argument.
func matches(pattern string) (comparison, argument string) {
	if !mapping.HasWildcard(pattern) {
		return "= ?", pattern
	}
	return "LIKE ?", likePattern(pattern)
}

func likePattern(pattern string) string {
	return mapping.FillWildcards(strings.NewReplacer(`\`, `\\`, "_", `\_`, "%", `\%`).Replace(pattern), "%")
}

// KeepsLowerCase reports whether the server turns the names of all databases and tables into lower case.
func (s *Source) KeepsLowerCase(ctx context.Context) (keeps bool, err error) {
	err = s.one(ctx, "SELECT @@lower_case_table_names = 1", &keeps)
	return keeps, s.wrap(ctx, err)
}

// TableStates describes tables by their names as given. A view, and a table that the account does not see, is absent.
func (s *Source) TableStates(ctx context.Context, names []mapping.TableName) (map[mapping.TableName]TableState, error) {
	states := make(map[mapping.TableName]TableState, len(names))
	for some := range slices.Chunk(names, describedAtOnce) {
		if err := s.addStates(ctx, some, states); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		if _, seen := states[name]; seen || len(names) == 1 {
			continue
		}
		// For several names MariaDB lists the folder, which lacks a table for a moment during ALTER TABLE.
		if err := s.addStates(ctx, []mapping.TableName{name}, states); err != nil {
			return nil, err
		}
	}
	return states, nil
}

func (s *Source) addStates(ctx context.Context, names []mapping.TableName, into map[mapping.TableName]TableState) error {
	fullName := func(name mapping.TableName) mapping.TableName {
		return mapping.TableName{Database: cmp.Or(name.Database, s.database), Table: name.Table}
	}
	var full []mapping.TableName
	for _, name := range names {
		full = append(full, fullName(name))
	}
	where, args := AmongTables(full)

	found := map[mapping.TableName]TableState{}
	err := s.each(ctx, `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name, CREATE_TIME AS created, IF(TABLE_TYPE = 'BASE TABLE', ENGINE, TABLE_TYPE) AS engine
		FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND `+where, args, func(cell map[string]string) {
		found[mapping.TableName{Database: cell["db"], Table: cell["name"]}] = TableState{Created: cell["created"], Engine: cell["engine"]}
	})
	if err != nil {
		return err
	}

	checksums := map[mapping.TableName]string{}
	err = s.each(ctx, `SELECT MIN(TABLE_SCHEMA) AS db, MIN(TABLE_NAME) AS name, BIT_XOR(CAST(CONV(LEFT(SHA2(CONCAT_WS(' ', ORDINAL_POSITION,
		COLUMN_NAME, COLUMN_TYPE, IS_NULLABLE, COLLATION_NAME, COLUMN_KEY IN ('PRI', 'UNI')), 256), 15), 16, 10) AS UNSIGNED)) AS checksum
		FROM information_schema.COLUMNS WHERE `+where+" GROUP BY HEX(TABLE_SCHEMA), HEX(TABLE_NAME)", args, func(cell map[string]string) {
		checksums[mapping.TableName{Database: cell["db"], Table: cell["name"]}] = cell["checksum"]
	})

	for _, name := range names {
		state, exists := found[fullName(name)]
		state.Columns = checksums[fullName(name)]
		if exists && state.Columns != "" {
			into[name] = state
		}
	}
	return err
}

// AmongTables returns a condition for information_schema that holds for some tables, whose names must have their databases. It may
// hold for others, too.
func AmongTables(names []mapping.TableName) (condition string, args []any) {
	databases := map[any]bool{}
	tables := map[any]bool{}
	for _, name := range names {
		databases[name.Database] = true
		tables[name.Table] = true
	}
	condition = "TABLE_SCHEMA " + oneOf(len(databases)) + " AND TABLE_NAME " + oneOf(len(tables))
	return condition, slices.AppendSeq(slices.Collect(maps.Keys(databases)), maps.Keys(tables))
}

// oneOf returns a comparison with n placeholders. With a single one, MariaDB does not list a folder.
func oneOf(n int) string {
	if n <= 1 {
		return "= ?"
	}
	return "IN (?" + strings.Repeat(", ?", n-1) + ")"
}
