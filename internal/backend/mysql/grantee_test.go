package mysql_test

import (
	"database/sql"
	"net"
	"slices"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// In these statements, DB is the database, ESCAPED its name with escapes, STEM its beginning, END its end, and APP the user. The
// nodes connect from 127.0.0.1, and another client of the same user from 127.0.0.2.
var formerGrants = []struct {
	name       string
	statements []string
	refusedBy  string // a list of "administrator", "advice", and "mysql" for both on MySQL alone
}{
	{name: "plain", statements: []string{"GRANT ALL ON `DB`.* TO APP"}},
	{name: "plain and narrow", statements: []string{"GRANT SELECT, INSERT ON `DB`.* TO APP"}},
	{name: "escaped", statements: []string{"GRANT INSERT, DELETE ON `ESCAPED`.* TO APP"}},
	{name: "both spellings", statements: []string{"GRANT DELETE ON `DB`.* TO APP", "GRANT INSERT ON `ESCAPED`.* TO APP"}},
	{name: "columns", statements: []string{"GRANT UPDATE (n) ON `DB`.t TO APP"}},

	{name: "wildcard", refusedBy: both, statements: []string{"GRANT INSERT, CREATE ON `STEM%`.* TO APP"}},
	{name: "wildcard with the grant option", refusedBy: both, statements: []string{"GRANT SELECT ON `STEM%`.* TO APP WITH GRANT OPTION"}},
	{name: "two wildcards", refusedBy: "administrator", statements: []string{"GRANT ALL ON `STEM%`.* TO APP", "GRANT SELECT ON `%END`.* TO APP"}},
	{name: "wildcard for reading", refusedBy: "advice", statements: []string{"GRANT SELECT ON `STEM%`.* TO APP"}}, // advice names only TRIGGER
	{name: "wildcard with all", statements: []string{"GRANT ALL ON `STEM%`.* TO APP"}},
	{name: "wildcard behind a grant", statements: []string{"GRANT DELETE ON `STEM%`.* TO APP", "GRANT INSERT ON `ESCAPED`.* TO APP"}},

	{name: "role", refusedBy: "mysql", statements: []string{"GRANT INSERT, DELETE ON `STEM%`.* TO ROLE", "GRANT ROLE TO APP", "SET DEFAULT ROLE ROLE FOR APP"}},
	{name: "inactive role", refusedBy: "mysql", statements: []string{"GRANT ALL ON `STEM%`.* TO ROLE WITH GRANT OPTION", "GRANT ROLE TO APP",
		"GRANT SELECT ON `DB`.t TO APP"}},
	{name: "role with a plain grant", statements: []string{"GRANT DELETE ON `DB`.* TO ROLE", "GRANT ROLE TO APP", "SET DEFAULT ROLE ROLE FOR APP"}},

	{name: "hosts with their own grants", statements: []string{"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'",
		"GRANT DELETE ON `DB`.* TO APP", "GRANT INSERT ON `DB`.* TO APP@'127.0.0.1'"}},
	{name: "another host's grant on the database", refusedBy: both, statements: []string{"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'",
		"GRANT INSERT, DELETE ON `DB`.* TO APP"}},
	{name: "another host's grant on the table", refusedBy: both, statements: []string{"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'",
		"GRANT DELETE, UPDATE (id, n) ON `DB`.t TO APP"}},
	{name: "a network's grant", refusedBy: both, statements: []string{"CREATE USER APP@'127.0.0.0/255.255.255.0' IDENTIFIED BY 'pw'",
		"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'", "GRANT INSERT ON `DB`.* TO APP@'127.0.0.0/255.255.255.0'"}},
	{name: "an unrelated host's grant", statements: []string{"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'", "CREATE USER APP@'127.0.0.2' IDENTIFIED BY 'pw'",
		"GRANT DELETE ON `DB`.* TO APP@'127.0.0.2'", "GRANT INSERT ON `DB`.t TO APP@'127.0.0.1'"}},
}

const both = "administrator, advice"

// sharedAccount is an account that an application uses too.
type sharedAccount struct {
	fixture
	database, user string
	login          string // its DSN
	names          *strings.Replacer
}

func newSharedAccount(t *testing.T, ending string, statements []string) *sharedAccount {
	f := newFixture(t)
	cfg, err := driver.ParseDSN(f.dsn)
	if err != nil {
		t.Fatal(err)
	}

	unique := strings.ReplaceAll(cfg.DBName, "_", "")
	a := &sharedAccount{fixture: f, database: unique + "s" + ending, user: unique}
	a.names = strings.NewReplacer("DB", a.database, "ESCAPED", strings.ReplaceAll(a.database, "_", `\_`), "STEM", unique+"s", "STE%", unique+"%",
		"%END", "%"+unique[1:]+"s"+ending,
		"APP", a.user, "DEFAULT ROLE", "DEFAULT ROLE", "CREATE ROLE", "CREATE ROLE", "DROP ROLE", "DROP ROLE", "ROLE", "r"+unique)
	t.Cleanup(func() {
		for _, host := range []string{"%", "127.0.0.1", "127.0.0.0/255.255.255.0", "127.0.0.2"} {
			a.run("DROP USER IF EXISTS APP@'" + host + "'")
		}
		a.run("DROP ROLE ROLE", "DROP DATABASE `DB`")
	})
	a.run("CREATE DATABASE `DB`", "CREATE TABLE `DB`.t (id INT PRIMARY KEY, n INT)", "CREATE USER APP IDENTIFIED BY 'pw'", "CREATE ROLE ROLE")
	for _, statement := range statements {
		if f.isMySQL() {
			statement = strings.Replace(statement, " FOR APP", " TO APP", 1)
		}
		a.run(statement)
	}

	cfg.User, cfg.Passwd, cfg.DBName = a.user, "pw", a.database
	a.login = cfg.FormatDSN()
	return a
}

func (a *sharedAccount) run(statements ...string) {
	a.Helper()
	for _, statement := range statements {
		if _, err := a.db.Exec(a.names.Replace(statement)); err != nil {
			a.Fatalf("%s: %v", statement, err)
		}
	}
}

// abilities returns what a new session from an address can do. The server decides that, and not the code under test.
func (a *sharedAccount) abilities(from string) (can []string) {
	cfg, _ := driver.ParseDSN(a.login) // the driver has formatted it
	cfg.DialFunc = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext
	connector, err := driver.NewConnector(cfg)
	if err != nil {
		a.Fatal(err)
	}

	db := sql.OpenDB(connector)
	defer db.Close()
	for _, trial := range [][2]string{
		{"CREATE", "CREATE TABLE IF NOT EXISTS made (id INT)"},
		{"DELETE", "DELETE FROM t"},
		{"GRANT", "GRANT USAGE ON `DB`.* TO ROLE"},
		{"INSERT", "INSERT IGNORE INTO t VALUES (1, 1)"},
		{"SELECT", "SELECT * FROM t"},
		{"UPDATE", "UPDATE t SET n = 2"},
	} {
		if _, err := db.Exec(a.names.Replace(trial[1])); err == nil {
			can = append(can, trial[0])
		}
	}
	return can
}

func (a *sharedAccount) open(dsn string) *mysql.Account {
	account, err := mysql.OpenAccount(mysql.Config{Name: "shop", DSN: dsn})
	if err != nil {
		a.Fatal(err)
	}
	a.Cleanup(func() { _ = account.Close() })
	return account
}

// script returns an empty script for the account with which the nodes log in.
func (a *sharedAccount) script() *mysql.Script {
	self, err := a.open(a.login).Self(a.Context())
	if err != nil {
		a.Fatal(err)
	}
	all, err := a.open(a.dsn).Grantees(a.Context(), a.user)
	if err != nil {
		a.Fatal(err)
	}
	return &mysql.Script{Accounts: []mysql.Grantee{self}, Others: slices.DeleteFunc(all, func(g mysql.Grantee) bool { return g.Host == self.Host })}
}

// grantAsAdministrator returns the statements that give the nodes' account SELECT on the database and on its table.
func (a *sharedAccount) grantAsAdministrator() []string {
	sql := a.script()
	sql.Grant(mysql.Scope{Database: a.database}, "SELECT", "TRIGGER")
	sql.Grant(mysql.Scope{Database: a.database, Table: "t"}, "SELECT")
	if sql.HasRefusals != slices.ContainsFunc(sql.Statements, isRefusal) {
		a.Errorf("got HasRefusals %t for %q", sql.HasRefusals, sql.Statements)
	}
	return sql.Statements
}

// grantAsAdvised returns the statements that a node with the account would print.
func (a *sharedAccount) grantAsAdvised() []string {
	statements, err := a.open(a.login).Lacks(a.Context(), []mysql.Privilege{{Name: "SELECT"}, {Name: "TRIGGER"}, {Name: "SELECT", Table: "t"}})
	if err != nil {
		a.Fatal(err)
	}
	return statements
}

func isRefusal(statement string) bool { return strings.HasPrefix(statement, "/* GRANT ") }

// wantsOnlySelect runs the statements that were not refused. It requires that the nodes gain nothing but SELECT and lose nothing, and
// that an account of its own for the other client stays as it is.
func (a *sharedAccount) wantsOnlySelect(grant func() []string, wantsRefusal bool) {
	a.Helper()
	before, otherBefore := a.abilities("127.0.0.1"), a.abilities("127.0.0.2")
	statements := grant()
	if slices.ContainsFunc(statements, isRefusal) != wantsRefusal {
		a.Errorf("got %q, want a refusal: %t", statements, wantsRefusal)
	}
	a.exec(slices.DeleteFunc(slices.Clone(statements), isRefusal)...)

	after, want := a.abilities("127.0.0.1"), slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(before), "SELECT"))))
	isAsWanted := slices.Equal(after, want) || (wantsRefusal && slices.Equal(after, before))
	if len(before) == 0 || !isAsWanted {
		a.Errorf("the account could %v, and after %q it can %v; want %v", before, statements, after, want)
	}
	if otherAfter := a.abilities("127.0.0.2"); len(a.script().Others) > 0 && !slices.Equal(otherAfter, otherBefore) {
		a.Errorf("another account could %v, and after %q it can %v", otherBefore, statements, otherAfter)
	}
}

func TestGrant_AddsItsPrivilegesAndChangesNoOther(t *testing.T) {
	t.Parallel()
	for _, former := range formerGrants {
		for _, ending := range []string{"hop", "hop_prod"} { // an underscore is a wildcard in a grant
			for _, by := range []string{"administrator", "advice"} {
				t.Run(former.name+"/"+ending+"/"+by, func(t *testing.T) {
					t.Parallel()
					a := newSharedAccount(t, ending, former.statements)
					grant := a.grantAsAdministrator
					if by == "advice" {
						grant = a.grantAsAdvised
					}
					a.wantsOnlySelect(grant, strings.Contains(former.refusedBy, by) || (former.refusedBy == "mysql" && a.isMySQL()))
				})
			}
		}
	}
}

func TestGrant_IsRefusedIfAnotherAccountWouldBorrowIt(t *testing.T) {
	t.Parallel()
	for others, wantsRefusal := range map[string]bool{"DELETE ON `DB`.t": true, "DELETE ON `DB`.*": true, "SELECT ON `DB`.*": false} {
		t.Run(others, func(t *testing.T) {
			t.Parallel()
			a := newSharedAccount(t, "hop", []string{"GRANT INSERT ON `DB`.* TO APP", "CREATE USER APP@'127.0.0.2' IDENTIFIED BY 'pw'",
				"GRANT " + others + " TO APP@'127.0.0.2'"})
			a.wantsOnlySelect(a.grantAsAdministrator, wantsRefusal)
		})
	}
}

func TestGrant_ExtendsNoGrantThatAlsoMatchesAnotherDatabase(t *testing.T) {
	t.Parallel()
	a := newSharedAccount(t, "hop_1", []string{"GRANT INSERT ON `DB`.* TO APP", "CREATE DATABASE STEMhop21"})
	t.Cleanup(func() { a.run("DROP DATABASE STEMhop21") })

	a.wantsOnlySelect(a.grantAsAdministrator, true)
}

func TestGrant_OnAPatternHidesNoOtherWildcard(t *testing.T) {
	t.Parallel()
	for former, wantsRefusal := range map[string]bool{"INSERT ON `STE%`.*": true, "INSERT ON `%END`.*": true, "SELECT ON `STE%`.*": false} {
		t.Run(former, func(t *testing.T) {
			t.Parallel()
			a := newSharedAccount(t, "hop_1", []string{"GRANT " + former + " TO APP"})
			a.wantsOnlySelect(func() []string {
				sql := a.script()
				sql.Grant(mysql.Scope{Database: strings.TrimSuffix(a.database, "1") + "*", IsPattern: true}, "SELECT")
				return sql.Statements
			}, wantsRefusal)
		})
	}
}
