package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/address"
	"github.com/quiescehq/quiesce/internal/binlog"
	"github.com/quiescehq/quiesce/internal/mysql"
)

const markerTable = "quiesce_marker"

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Capture says which parts of a source are set up.
type Capture struct {
	Triggers bool // the binary log is not read; triggers need the outbox
	Outbox   bool // the source has the outbox, also beside the binary log
}

func (c Capture) hasOutbox() bool { return c.Triggers || c.Outbox }

// accountNames returns the accounts of a user on some hosts, as GRANT names them.
func accountNames(user string, hosts []string) (names []string) {
	for _, host := range hosts {
		names = append(names, literal(user)+"@"+literal(host))
	}
	return names
}

// Statements returns the SQL that creates the account, with all that it needs. It needs no SUPER, and grants none.
func (s *Servers) Statements(a Account, capture Capture) []string {
	var all []string
	names := accountNames(a.User, s.hosts)
	for _, name := range names {
		all = append(all, "CREATE USER IF NOT EXISTS "+name+" IDENTIFIED BY "+literal(a.Password))
	}

	account := strings.Join(names, ", ")
	grant := func(privileges, scope string) { all = append(all, "GRANT "+privileges+" ON "+scope+" TO "+account) }
	allTables := mysql.DatabaseScope(s.MySQL.Database, s.partialRevokes)

	monitor := "REPLICATION CLIENT" // with which it sees whether the server is a replica that lags behind
	if s.mariaDB && !s.rds {        // the master user of Amazon RDS cannot grant it
		monitor += ", SLAVE MONITOR"
	}

	if s.RecordsFounding {
		all = append(all, mysql.FoundingStatements(s.MySQL.Database, account)...)
	}

	if capture.hasOutbox() {
		all = append(all, s.outboxStatements(account)...)
	}
	if capture.Triggers {
		grant("PROCESS, "+monitor, "*.*")
		return all
	}

	if !capture.Outbox {
		grant("SELECT, REFERENCES", allTables)
	}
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

// OutboxStatements returns the SQL that adds the outbox to a source whose account exists. own is the address that the nodes use.
func (s *Servers) OutboxStatements(ctx context.Context, own address.MySQL) ([]string, error) {
	names, err := s.existingAccounts(ctx, own)
	if err != nil {
		return nil, err
	}
	account := strings.Join(names, ", ")
	return append(s.outboxStatements(account), "GRANT PROCESS ON *.* TO "+account), nil // with which it sees a TRUNCATE
}

// existingAccounts returns the accounts of the nodes on this server. It never guesses, because MariaDB can respond to a GRANT for an
// unknown account by creating it without a password.
func (s *Servers) existingAccounts(ctx context.Context, own address.MySQL) ([]string, error) {
	here, err := s.account.Fingerprint(ctx)
	if err != nil {
		return nil, err
	}
	current, there, loginErr := logInAs(ctx, own) // the account may be limited to other machines
	if loginErr == nil && here != there {
		return nil, fmt.Errorf("the source is at %s, and --mysql leads to another server; correct that address, or choose another --name", own.Addr)
	}

	var hosts []string
	_ = s.account.Each(ctx, "SELECT Host AS host FROM mysql.user WHERE User = ? ORDER BY 1", []any{own.User}, // not every administrator may
		func(cell map[string]string) { hosts = append(hosts, cell["host"]) })
	switch {
	case len(hosts) > 0:
		return accountNames(own.User, hosts), nil
	case loginErr != nil:
		return nil, fmt.Errorf("the nodes' account %s was not found; create it first, or name an administrator who may read mysql.user: %w",
			own.User, loginErr)
	}
	return []string{current}, nil
}

// logInAs returns the account that an address logs in to, as GRANT names it, and the fingerprint of its database.
func logInAs(ctx context.Context, own address.MySQL) (name, fingerprint string, err error) {
	account, err := mysql.OpenAccount(mysql.Config{Name: "main", DSN: own.URL(), Setting: "the nodes' configuration",
		DialTimeout: dialWithin, QueryTimeout: statementWithin})
	if err != nil {
		return "", "", err
	}
	defer account.Close()

	if name, err = account.CurrentUser(ctx); err != nil {
		return "", "", err
	}
	fingerprint, err = account.Fingerprint(ctx)
	return name, fingerprint, err
}

// outboxStatements returns the SQL that creates the outbox tables, and lets an account use them.
func (s *Servers) outboxStatements(account string) (all []string) {
	database := mysql.Quote(s.MySQL.Database)
	for _, create := range mysql.OutboxTables {
		all = append(all, strings.Replace(create, " quiesce_", " "+database+".quiesce_", 1))
	}

	// Without TRIGGER, the account cannot see that a trigger is missing.
	grant := func(privileges, scope string) { all = append(all, "GRANT "+privileges+" ON "+scope+" TO "+account) }
	grant("SELECT, REFERENCES, TRIGGER", mysql.DatabaseScope(s.MySQL.Database, s.partialRevokes))
	grant("DELETE", database+".quiesce_outbox")
	grant("INSERT", database+".quiesce_refused")
	grant("INSERT, DELETE", database+".quiesce_fence")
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
