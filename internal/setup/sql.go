package setup

import (
	"context"
	"crypto/rand"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/binlog"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const markerTable = "quiesce_marker"

// Account is the one MySQL account of a node.
type Account struct{ User, Password string }

// NewAccount returns an account with a random password. Its name has a random part too, so that it cannot be the account of
// another cluster.
func NewAccount() Account {
	// The end satisfies every policy of validate_password, and replication allows 32 characters.
	return Account{User: "quiesce_" + strings.ToLower(rand.Text()[:6]), Password: rand.Text() + "-q7Q"}
}

var ownAccount = regexp.MustCompile(`^quiesce_[a-z2-7]{6}:[A-Z2-7]+-q7Q$`)

// MadeByInit reports whether the account is one of [NewAccount]. Only such a one can be written into statements.
func (a Account) MadeByInit() bool { return ownAccount.MatchString(a.User + ":" + a.Password) }

// Statements returns the SQL that creates the account, with all that it needs. It needs no SUPER, and grants none.
func (s *Servers) Statements(a Account, triggers bool) []string {
	account := "'" + a.User + "'@'%'"
	all := []string{"CREATE USER IF NOT EXISTS " + account + " IDENTIFIED BY '" + a.Password + "'"}
	grant := func(privileges, scope string) { all = append(all, "GRANT "+privileges+" ON "+scope+" TO "+account) }
	database := mysql.Quote(s.MySQL.Database)
	if triggers {
		for _, create := range mysql.OutboxTables {
			all = append(all, strings.Replace(create, " quiesce_", " "+database+".quiesce_", 1))
		}
		grant("SELECT, REFERENCES, TRIGGER", database+".*") // without TRIGGER it cannot see that one is missing
		grant("PROCESS", "*.*")
		grant("DELETE", database+".quiesce_outbox")
		grant("INSERT", database+".quiesce_refused")
		grant("INSERT, DELETE", database+".quiesce_fence")
		return all
	}
	grant("SELECT, REFERENCES", database+".*")
	grant("REPLICATION SLAVE, REPLICATION CLIENT, PROCESS", "*.*")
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
