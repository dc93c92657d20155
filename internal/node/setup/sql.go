package setup

import (
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/binlog"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const markerTable = "quiesce_marker"

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Statements returns the SQL that creates the account, with all that it needs. It needs no SUPER, and grants none.
func (s *Servers) Statements(a Account, triggers bool) []string {
	var all, names []string
	for _, host := range s.hosts {
		name := literal(a.User) + "@" + literal(host)
		names = append(names, name)
		all = append(all, "CREATE USER IF NOT EXISTS "+name+" IDENTIFIED BY "+literal(a.Password))
	}

	account := strings.Join(names, ", ")
	grant := func(privileges, scope string) { all = append(all, "GRANT "+privileges+" ON "+scope+" TO "+account) }
	database := mysql.Quote(s.MySQL.Database)
	allTables := mysql.DatabaseScope(s.MySQL.Database, s.partialRevokes)

	monitor := "REPLICATION CLIENT" // with which it sees whether the server is a replica that lags behind
	if s.mariaDB && !s.rds {        // the master user of Amazon RDS cannot grant it
		monitor += ", SLAVE MONITOR"
	}

	if s.RecordsFounding {
		all = append(all, mysql.FoundingStatements(s.MySQL.Database, account)...)
	}

	if triggers {
		for _, create := range mysql.OutboxTables {
			all = append(all, strings.Replace(create, " quiesce_", " "+database+".quiesce_", 1))
		}
		grant("SELECT, REFERENCES, TRIGGER", allTables) // without TRIGGER it cannot see that one is missing
		grant("PROCESS, "+monitor, "*.*")
		grant("DELETE", database+".quiesce_outbox")
		grant("INSERT", database+".quiesce_refused")
		grant("INSERT, DELETE", database+".quiesce_fence")
		return all
	}

	grant("SELECT, REFERENCES", allTables)
	for _, scope := range s.furtherScopes {
		grant("SELECT, REFERENCES", scope)
	}
	grant("REPLICATION SLAVE, "+monitor+", PROCESS", "*.*")
	if s.needsMarker {
		all = append(all, binlog.MarkerStatements(s.MySQL.Database, account)...)
	}
	if s.rds {
		grant("SELECT", "mysql.rds_configuration") // for the retention of the binary log
	}
	return all
}

// CreateMarker creates the table that following the binary log needs on some servers, and reports whether it did. It does
// nothing if the account may not; [Servers.Missing] then has the statement.
func (s *Servers) CreateMarker(ctx context.Context) bool {
	if !s.needsMarker || s.hasMarker {
		return false
	}

	_, err := s.Run(ctx, binlog.MarkerStatements(s.MySQL.Database, s.User)[:1])
	s.hasMarker = err == nil
	return s.hasMarker
}

// Missing returns all the SQL that the account of the address needs before it can follow the binary log.
func (s *Servers) Missing(ctx context.Context) ([]string, error) {
	replicationClient := "REPLICATION CLIENT"
	if strings.HasPrefix(s.MySQLVersion, "MariaDB") {
		replicationClient = "BINLOG MONITOR"
	}

	wanted := []mysql.Privilege{{Name: "REPLICATION SLAVE", Table: mysql.Everywhere}, {Name: replicationClient, Table: mysql.Everywhere}}
	var create []string
	if s.needsMarker {
		for _, name := range []string{"SELECT", "INSERT", "UPDATE"} {
			wanted = append(wanted, mysql.Privilege{Name: name, Table: markerTable})
		}
	}
	if s.needsMarker && !s.hasMarker {
		create = binlog.MarkerStatements(s.MySQL.Database, s.User)[:1]
	}

	grants, err := s.account.Lacks(ctx, wanted)
	return slices.Concat(create, grants), err
}
