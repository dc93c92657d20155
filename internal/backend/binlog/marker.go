package binlog

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/pause"
)

// tablesSteadyFor is how long the number of tables in the database must stay the same before the marker table is created.
const tablesSteadyFor = time.Second

// commitMarker commits a change of a row. Commits become visible in the order of the log, so all earlier ones are when it
// returns. It creates the table if that is gone, as it is after DROP DATABASE.
func (s *Server) commitMarker(ctx context.Context) error {
	err := s.writeMarker(ctx)
	if mysql.ErrorNumber(err) == errorNoTable && s.mayCreateMarker(ctx) {
		if err := s.createMarker(ctx); err != nil {
			return s.explainMarker(ctx, err)
		}
		err = s.writeMarker(ctx)
	}
	return s.explainMarker(ctx, err)
}

// checkMarker returns the error that commitMarker would return, but creates no table.
func (s *Server) checkMarker(ctx context.Context) error {
	err := s.writeMarker(ctx)
	if mysql.ErrorNumber(err) == errorNoTable && s.mayCreateMarker(ctx) {
		return nil
	}
	return s.explainMarker(ctx, err)
}

// writeMarker changes a row of the marker table.
//
// The table is in the application's database, so it may be in the middle of being restored from a dump: created, but not
// filled yet. That is why any row will do, and a new row gets a random key. A key that the dump has too would make the
// restore fail.
func (s *Server) writeMarker(ctx context.Context) error {
	changed, err := s.account.Exec(ctx, "UPDATE "+markerTable+" SET commits = commits + 1 ORDER BY reader LIMIT 1")
	if err == nil && changed == 0 {
		_, err = s.account.Exec(ctx, "INSERT INTO "+markerTable+" (reader, commits) VALUES (?, 1)", rand.Uint32())
	}
	return err
}

// mayCreateMarker reports whether the account has the privilege, and the database has other tables. Some tools for migrations
// begin only in a database that is empty.
func (s *Server) mayCreateMarker(ctx context.Context) bool {
	missing, err := s.account.Lacks(ctx, []mysql.Privilege{{Name: "CREATE", Table: markerTable}})
	if err != nil || len(missing) > 0 {
		return false
	}

	tables, err := s.countTables(ctx)
	return err == nil && tables > 0
}

// createMarker does nothing while tables come and go. A dump that is being restored creates the marker table itself, and would fail
// if that were there.
func (s *Server) createMarker(ctx context.Context) error {
	before, err := s.countTables(ctx)
	if err != nil {
		return err
	}

	if err := pause.For(ctx, tablesSteadyFor); err != nil {
		return err
	}
	after, err := s.countTables(ctx)
	if err != nil || after != before {
		return err
	}

	_, err = s.account.Exec(ctx, MarkerStatements(s.account.Database(), accountName)[0])
	return err
}

func (s *Server) countTables(ctx context.Context) (tables int, err error) {
	const count = "SELECT COUNT(*) AS n FROM information_schema.TABLES WHERE TABLE_SCHEMA = ?"
	err = s.account.Each(ctx, count, []any{s.account.Database()}, func(cell map[string]string) { tables, _ = strconv.Atoi(cell["n"]) })
	return tables, err
}

// explainMarker adds the remedy to an error that means that the table or a privilege is missing.
func (s *Server) explainMarker(ctx context.Context, err error) error {
	if number := mysql.ErrorNumber(err); number == errorNoTable || number == errorTableDenied {
		return &UnfitError{Why: "without GTIDs, the binlog account must write table " + markerTable + " to learn when commits are visible",
			Mend: strings.Join(MarkerStatements(s.account.Database(), s.accountName(ctx)), "; ")}
	}
	return err
}
