package mysql_test

import (
	"slices"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// In these statements, DB is the database, ESCAPED its name with escapes, STEM its beginning, and APP the user. The test connects
// from 127.0.0.1.
var formerGrants = []struct {
	name       string
	statements []string
	isUnseen   bool // the account cannot see the grant that it uses

	// MySQL lets the wildcard of an active role hide this privilege. A session without the role has it, so a new grant repeats it.
	mayGain string
}{
	{name: "plain", statements: []string{"GRANT ALL ON `DB`.* TO APP"}},
	{name: "plain and narrow", statements: []string{"GRANT SELECT, INSERT ON `DB`.* TO APP"}},
	{name: "escaped", statements: []string{"GRANT INSERT, DELETE ON `ESCAPED`.* TO APP"}},
	{name: "wildcard", statements: []string{"GRANT INSERT, CREATE ON `STEM%`.* TO APP WITH GRANT OPTION"}},
	{name: "wildcard with all", statements: []string{"GRANT ALL ON `STEM%`.* TO APP"}},
	{name: "wildcard behind a narrower one", statements: []string{"GRANT DELETE ON `STE%`.* TO APP", "GRANT INSERT ON `STEM%`.* TO APP"}},
	{name: "wildcard behind a plain one", statements: []string{"GRANT DELETE ON `STEM%`.* TO APP", "GRANT INSERT ON `DB`.* TO APP"}},
	{name: "columns", statements: []string{"GRANT UPDATE (n) ON `DB`.t TO APP"}},
	{name: "role", statements: []string{"GRANT INSERT, DELETE ON `STEM%`.* TO ROLE", "GRANT ROLE TO APP", "SET DEFAULT ROLE ROLE FOR APP"}},
	{name: "role and wildcard", mayGain: "INSERT", statements: []string{"GRANT CREATE ON `STE%`.* TO ROLE", "GRANT INSERT ON `STEM%`.* TO APP",
		"GRANT ROLE TO APP", "SET DEFAULT ROLE ROLE FOR APP"}},
	{name: "role with a plain grant", statements: []string{"GRANT DELETE ON `DB`.* TO ROLE", "GRANT ROLE TO APP", "SET DEFAULT ROLE ROLE FOR APP"}},
	{name: "hosts with their own grants", statements: []string{"CREATE USER APP@'127.0.0.%' IDENTIFIED BY 'pw'",
		"GRANT ALL ON `DB`.* TO APP", "GRANT INSERT ON `STEM%`.* TO APP@'127.0.0.%'"}},
	{name: "another host's grant on the database", isUnseen: true, statements: []string{"CREATE USER APP@'127.0.0.%' IDENTIFIED BY 'pw'",
		"GRANT INSERT, DELETE ON `DB`.* TO APP"}},
	{name: "another host's grant on the table", isUnseen: true, statements: []string{"CREATE USER APP@'127.0.0.%' IDENTIFIED BY 'pw'",
		"GRANT DELETE, UPDATE (id, n) ON `DB`.t TO APP"}},
	{name: "a network's grant", isUnseen: true, statements: []string{"CREATE USER APP@'127.0.0.0/255.255.255.0' IDENTIFIED BY 'pw'",
		"CREATE USER APP@'127.0.0.1' IDENTIFIED BY 'pw'", "GRANT INSERT ON `DB`.* TO APP@'127.0.0.0/255.255.255.0'"}},
	{name: "an unrelated host's grant", statements: []string{"CREATE USER APP@'10.%' IDENTIFIED BY 'pw'", "GRANT ALL ON `DB`.* TO APP@'10.%'",
		"GRANT INSERT ON `DB`.t TO APP"}},
}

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
		"APP", a.user, "DEFAULT ROLE", "DEFAULT ROLE", "CREATE ROLE", "CREATE ROLE", "DROP ROLE", "DROP ROLE", "ROLE", "r"+unique)
	t.Cleanup(func() {
		for _, host := range []string{"%", "127.0.0.%", "127.0.0.1", "127.0.0.0/255.255.255.0", "10.%"} {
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

// abilities returns what a new session of the account can do. The server decides that, and not the code under test.
func (a *sharedAccount) abilities() (can []string) {
	db := services.Open(a, a.login)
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

// grantAsAdministrator returns the statements that give each account of the user SELECT on the database and on its table.
func (a *sharedAccount) grantAsAdministrator() []string {
	byHost, err := a.open(a.dsn).Grantees(a.Context(), a.user)
	if err != nil {
		a.Fatal(err)
	}
	var accounts []mysql.Grantee
	for _, account := range byHost {
		accounts = append(accounts, account)
	}
	return slices.Concat(mysql.Grant(accounts, mysql.Scope{Database: a.database}, "SELECT", "TRIGGER"),
		mysql.Grant(accounts, mysql.Scope{Database: a.database, Table: "t"}, "SELECT"))
}

// grantAsAdvised returns the statements that a node with the account would print.
func (a *sharedAccount) grantAsAdvised() []string {
	statements, err := a.open(a.login).Lacks(a.Context(), []mysql.Privilege{{Name: "SELECT"}, {Name: "TRIGGER"}, {Name: "SELECT", Table: "t"}})
	if err != nil {
		a.Fatal(err)
	}
	return statements
}

func TestGrant_AddsItsPrivilegesAndChangesNoOther(t *testing.T) {
	t.Parallel()
	for _, former := range formerGrants {
		for _, ending := range []string{"hop", "hop_prod"} { // an underscore is a wildcard in a grant
			for _, by := range []string{"administrator", "advice"} {
				t.Run(former.name+"/"+ending+"/"+by, func(t *testing.T) {
					t.Parallel()
					a := newSharedAccount(t, ending, former.statements)
					before := a.abilities()
					want := slices.Compact(slices.Sorted(slices.Values(append(before, "SELECT"))))

					statements := a.grantAsAdministrator()
					if by == "advice" {
						statements = a.grantAsAdvised()
					}
					if by == "advice" && former.isUnseen {
						if len(statements) != 1 || !strings.HasPrefix(statements[0], "/* The account") {
							t.Errorf("got %q, want a comment instead of a grant", statements)
						}
						return
					}

					a.exec(statements...)
					after := slices.DeleteFunc(a.abilities(), func(can string) bool { return can == former.mayGain && !slices.Contains(before, can) })
					if len(before) == 0 || !slices.Equal(after, want) {
						t.Errorf("the account could %v, and after %q it can %v; want %v", before, statements, after, want)
					}
				})
			}
		}
	}
}

func TestGrant_OnAPatternKeepsTheWiderGrant(t *testing.T) {
	t.Parallel()
	a := newSharedAccount(t, "hop_1", []string{"GRANT INSERT ON `STE%`.* TO APP"})
	byHost, err := a.open(a.dsn).Grantees(t.Context(), a.user)
	if err != nil {
		t.Fatal(err)
	}

	statements := mysql.Grant([]mysql.Grantee{byHost["%"]}, mysql.Scope{Database: strings.TrimSuffix(a.database, "1") + "*", IsPattern: true}, "SELECT")
	a.exec(statements...)
	if got := a.abilities(); !slices.Equal(got, []string{"INSERT", "SELECT"}) {
		t.Errorf("after %q the account can %v, want INSERT and SELECT", statements, got)
	}
}
