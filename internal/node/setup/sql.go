package setup

import (
	"context"
	"fmt"
	"maps"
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

// namesOf returns some accounts as a GRANT lists them.
func namesOf(accounts []mysql.Grantee) string {
	var names []string
	for _, account := range accounts {
		names = append(names, account.Name())
	}
	return strings.Join(names, ", ")
}

// ReadGrants makes [Servers.Statements] keep the privileges of a user that may exist already. It does nothing if they may not be read.
func (s *Servers) ReadGrants(ctx context.Context, user string) {
	s.existing, _ = s.account.Grantees(ctx, user)
}

// Statements returns the SQL that creates the account, with all that it needs. It needs no SUPER, and grants none.
func (s *Servers) Statements(a Account, capture Capture) []string {
	var all []string
	var accounts []mysql.Grantee
	for _, host := range s.hosts {
		grantee, exists := s.existing[host]
		if !exists || grantee.IsUnread() {
			grantee = mysql.NewGrantee(a.User, host, s.partialRevokes)
		}
		accounts = append(accounts, grantee)
		all = append(all, "CREATE USER IF NOT EXISTS "+grantee.Name()+" IDENTIFIED BY "+literal(a.Password))
	}

	account := namesOf(accounts)
	grant := func(privileges, scope string) { all = append(all, "GRANT "+privileges+" ON "+scope+" TO "+account) }

	monitor := "REPLICATION CLIENT" // with which it sees whether the server is a replica that lags behind
	if s.mariaDB && !s.rds {        // the master user of Amazon RDS cannot grant it
		monitor += ", SLAVE MONITOR"
	}

	if s.RecordsFounding {
		all = append(all, mysql.FoundingStatements(s.MySQL.Database, account)...)
	}

	if capture.hasOutbox() {
		all = append(all, s.outboxStatements(accounts)...)
	}
	if capture.Triggers {
		grant("PROCESS, "+monitor, "*.*")
		return all
	}

	if !capture.Outbox {
		all = append(all, mysql.Grant(accounts, mysql.Scope{Database: s.MySQL.Database}, "SELECT", "REFERENCES")...)
	}
	for _, scope := range s.furtherScopes {
		all = append(all, mysql.Grant(accounts, scope, "SELECT", "REFERENCES")...)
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
	accounts, err := s.existingAccounts(ctx, own)
	if err != nil {
		return nil, err
	}
	return append(s.outboxStatements(accounts), "GRANT PROCESS ON *.* TO "+namesOf(accounts)), nil // with which it sees a TRUNCATE
}

// existingAccounts returns the accounts of the nodes on this server. It never guesses, because MariaDB can respond to a GRANT for an
// unknown account by creating it without a password.
func (s *Servers) existingAccounts(ctx context.Context, own address.MySQL) ([]mysql.Grantee, error) {
	here, err := s.account.Fingerprint(ctx)
	if err != nil {
		return nil, err
	}
	current, there, loginErr := logInAs(ctx, own) // the account may be limited to other machines
	if loginErr == nil && here != there {
		return nil, fmt.Errorf("the source is at %s, and --mysql leads to another server; correct that address, or choose another --name", own.Addr)
	}

	var accounts []mysql.Grantee
	byHost, _ := s.account.Grantees(ctx, own.User) // not every administrator may read them
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		accounts = append(accounts, byHost[host])
	}

	const askAdministrator = "name an administrator who may read the database mysql with --mysql"
	switch {
	case slices.ContainsFunc(accounts, mysql.Grantee.IsUnread) && loginErr == nil && !current.UsesUnseenGrant():
		return append(accounts, current), nil // an account can read its own grants
	case len(accounts) > 0:
		return accounts, nil
	case loginErr != nil:
		return nil, fmt.Errorf("the nodes' account %s was not found; create it first, or %s: %w", own.User, askAdministrator, loginErr)
	case current.UsesUnseenGrant():
		return nil, fmt.Errorf("the account %s relies on a grant to its user for another host, which a new grant could hide; %s",
			current.Name(), askAdministrator)
	}
	return []mysql.Grantee{current}, nil
}

// logInAs returns the account that an address logs in to, and the fingerprint of its database.
func logInAs(ctx context.Context, own address.MySQL) (self mysql.Grantee, fingerprint string, err error) {
	account, err := mysql.OpenAccount(mysql.Config{Name: "main", DSN: own.URL(), Setting: "the nodes' configuration",
		DialTimeout: dialWithin, QueryTimeout: statementWithin})
	if err != nil {
		return self, "", err
	}
	defer account.Close()

	if self, err = account.Self(ctx); err != nil {
		return self, "", err
	}
	fingerprint, err = account.Fingerprint(ctx)
	return self, fingerprint, err
}

// outboxStatements returns the SQL that creates the outbox tables, and lets some accounts use them.
func (s *Servers) outboxStatements(accounts []mysql.Grantee) (all []string) {
	database := mysql.Quote(s.MySQL.Database)
	for _, create := range mysql.OutboxTables {
		all = append(all, strings.Replace(create, " quiesce_", " "+database+".quiesce_", 1))
	}

	grant := func(table string, privileges ...string) {
		all = append(all, mysql.Grant(accounts, mysql.Scope{Database: s.MySQL.Database, Table: table}, privileges...)...)
	}
	grant("", "SELECT", "REFERENCES", "TRIGGER") // without TRIGGER, the account cannot see that a trigger is missing
	grant("quiesce_outbox", "DELETE")
	grant("quiesce_refused", "INSERT")
	grant("quiesce_fence", "INSERT", "DELETE")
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
