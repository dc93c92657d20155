package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

const markerTable = "quiesce_marker"

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Capture says which parts of a source are set up.
type Capture struct {
	Triggers bool // the binary log is not read; triggers need the outbox
	Outbox   bool // the source has the outbox, also beside the binary log
}

func (c Capture) hasOutbox() bool { return c.Triggers || c.Outbox }

// Statements returns the SQL that creates the account, with all that it needs. It needs no SUPER, and grants none. If the user may
// exist, call [Servers.FindAccounts] first.
func (s *Servers) Statements(a Account, capture Capture) *mysql.Script {
	sql := &mysql.Script{Accounts: slices.Clone(s.ofNodes), Others: s.others}
	hasHost := func(host string) bool {
		return slices.ContainsFunc(s.ofNodes, func(g mysql.Grantee) bool { return g.Host == host })
	}

	// A user that an administrator has limited to some hosts gets no account for others.
	if len(s.ofNodes) == 0 || hasHost(anyHost) {
		for _, host := range s.hosts {
			grantee := mysql.NewGrantee(a.User, host, s.partialRevokes)
			sql.Add("CREATE USER IF NOT EXISTS " + mysql.Names(grantee) + " IDENTIFIED BY " + literal(a.Password))
			if !hasHost(host) {
				sql.Accounts = append(sql.Accounts, grantee)
			}
		}
	}

	account := mysql.Names(sql.Accounts...)
	grant := func(privileges, scope string) { sql.Add("GRANT " + privileges + " ON " + scope + " TO " + account) }

	monitor := "REPLICATION CLIENT" // with which it sees whether the server is a replica that lags behind
	if s.mariaDB && !s.rds {        // the master user of Amazon RDS cannot grant it
		monitor += ", SLAVE MONITOR"
	}

	if s.RecordsFounding {
		sql.Add(mysql.FoundingStatements(s.MySQL.Database, account)...)
	}

	if capture.hasOutbox() {
		s.createOutbox(sql)
		s.grantOutbox(sql)
	}
	if capture.Triggers {
		grant("PROCESS, "+monitor, "*.*")
		return sql
	}

	if !capture.Outbox {
		sql.Grant(mysql.Scope{Database: s.MySQL.Database}, "SELECT", "REFERENCES")
	}
	for _, scope := range s.furtherScopes {
		sql.Grant(scope, "SELECT", "REFERENCES")
	}
	grant("REPLICATION SLAVE, "+monitor+", PROCESS", "*.*")
	if s.needsMarker {
		sql.Add(binlog.MarkerStatements(s.MySQL.Database, account)...)
	}
	if s.rds {
		grant("SELECT", "mysql.rds_configuration") // for the retention of the binary log
	}
	return sql
}

// OutboxStatements returns the SQL that adds the outbox for the accounts that [Servers.FindAccounts] has found, and the SQL that
// the user's other accounts would need.
func (s *Servers) OutboxStatements() (sql, forOthers *mysql.Script, err error) {
	if len(s.ofNodes) == 0 { // MariaDB can respond to a GRANT for an unknown account by creating it without a password
		return nil, nil, fmt.Errorf("the nodes' account was not found; create it first, or name an administrator who may read the database mysql "+
			"with --mysql: %w", s.loginErr)
	}

	sql, forOthers = &mysql.Script{Accounts: s.ofNodes, Others: s.others}, &mysql.Script{Accounts: s.others, Others: s.ofNodes}
	s.createOutbox(sql)
	for _, each := range []*mysql.Script{sql, forOthers} {
		s.grantOutbox(each)
		each.Add("GRANT PROCESS ON *.* TO " + mysql.Names(each.Accounts...)) // with which it sees a TRUNCATE
	}
	return sql, forOthers, nil
}

// FindAccounts finds the accounts with which the nodes log in at an address, and the other accounts of that user. If the SQL is only
// printed, its reader judges it, so the other accounts may remain unknown.
func (s *Servers) FindAccounts(ctx context.Context, own address.MySQL, isOnlyPrinted bool) error {
	here, err := s.account.Fingerprint(ctx)
	if err != nil {
		return err
	}
	self, there, loginErr := logInAs(ctx, own) // the account may be limited to other machines
	if loginErr == nil && here != there {
		return fmt.Errorf("the source is at %s, and --mysql leads to another server; correct that address, or choose another --name", own.Addr)
	}
	if s.loginErr = loginErr; loginErr == nil {
		s.ofNodes = []mysql.Grantee{self}
	}

	all, err := s.account.Grantees(ctx, own.User)
	if err != nil && loginErr == nil && !isOnlyPrinted {
		return fmt.Errorf("the effect of a GRANT depends on the other accounts of %s; name an administrator who may read the database mysql "+
			"with --mysql, or use --print-sql: %w", own.User, err)
	}

	// init has created an account for each of s.hosts, and nodes on other machines may use any of them.
	isAsInitLeftIt := Account{User: own.User}.MadeByInit() && (loginErr != nil || slices.Contains(s.hosts, self.Host))
	for _, account := range all {
		switch {
		case loginErr == nil && account.Host == self.Host: // its own session has seen more of its grants
		case len(all) == 1, isAsInitLeftIt && slices.Contains(s.hosts, account.Host):
			s.ofNodes = append(s.ofNodes, account)
		default:
			s.others = append(s.others, account)
		}
	}
	if len(s.ofNodes) == 0 && len(all) > 0 {
		return fmt.Errorf("cannot tell with which of %s the nodes log in; run the command on the machine of a node: %w", mysql.Names(all...), loginErr)
	}
	return nil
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

func (s *Servers) createOutbox(sql *mysql.Script) {
	for _, create := range mysql.OutboxTables {
		sql.Add(strings.Replace(create, " quiesce_", " "+mysql.Quote(s.MySQL.Database)+".quiesce_", 1))
	}
}

func (s *Servers) grantOutbox(sql *mysql.Script) {
	on := func(table string) mysql.Scope { return mysql.Scope{Database: s.MySQL.Database, Table: table} }
	sql.Grant(on(""), "SELECT", "REFERENCES", "TRIGGER") // without TRIGGER, the account cannot see that a trigger is missing
	sql.Grant(on("quiesce_outbox"), "DELETE")
	sql.Grant(on("quiesce_refused"), "INSERT")
	sql.Grant(on("quiesce_fence"), "INSERT", "DELETE")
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
