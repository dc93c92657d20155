package binlog

import (
	"cmp"
	"context"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// resolve returns the name under which the log has a table.
func (s *Server) resolve(v settings, table mapping.TableName) tableName {
	return v.name(s.databaseOf(table), table.Table)
}

func (s *Server) databaseOf(table mapping.TableName) string {
	return cmp.Or(table.Database, s.source.Database())
}

// Created returns when tables were created, as text, by their names as given. A table that the account does not see is
// absent. A later time shows that a table was replaced, even if the log does not.
func (s *Server) Created(ctx context.Context, h Head, tables []mapping.TableName) (map[mapping.TableName]string, error) {
	created := map[mapping.TableName]string{}
	if len(tables) == 0 {
		return created, nil
	}

	if err := s.addCreated(ctx, h, s.account.Glance, tables, created); err != nil {
		return nil, err
	}
	for _, table := range tables {
		if created[table] != "" {
			continue
		}

		// For several names MariaDB lists the folder, which lacks a table for a moment during ALTER TABLE. A table that stays
		// locked is listed without its time.
		if err := s.addCreated(ctx, h, s.account.Each, []mapping.TableName{table}, created); err != nil {
			return nil, err
		}
		if _, seen := created[table]; !seen {
			s.account.Reconnect() // open sessions do not get new rights
		}
	}
	return created, nil
}

// queryFunc is a method of the account that runs a query.
type queryFunc func(ctx context.Context, statement string, args []any, take func(cell map[string]string)) error

func (s *Server) addCreated(ctx context.Context, h Head, ask queryFunc, tables []mapping.TableName, created map[mapping.TableName]string) error {
	var full []mapping.TableName
	for _, table := range tables {
		full = append(full, mapping.TableName{Database: s.databaseOf(table), Table: table.Table})
	}
	where, args := mysql.AmongTables(full)
	query := "SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name, CREATE_TIME AS created FROM information_schema.TABLES WHERE " + where

	times := map[tableName]string{}
	err := ask(ctx, query, args, func(cell map[string]string) {
		times[h.settings.name(cell["db"], cell["name"])] = cell["created"]
	})

	for _, table := range tables {
		if at, seen := times[s.resolve(h.settings, table)]; seen {
			created[table] = at
		}
	}
	return err
}
