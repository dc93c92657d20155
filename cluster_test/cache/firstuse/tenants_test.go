package firstuse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// createDatabases creates databases with a table t.
func (u *user) createDatabases(names ...string) {
	u.t.Helper()
	for _, name := range names {
		u.exec(fmt.Sprintf("CREATE DATABASE %[1]s; CREATE TABLE %[1]s.t (id INT PRIMARY KEY)", mysql.Quote(name)))
	}
}

// initWith sets up the folder made anew for some further databases, and returns the login of its account.
func (u *user) initWith(databases string, says ...string) string {
	u.t.Helper()
	u.want(`rm -rf made; quiesce-node init made --yes --mysql "$M" --redis "$R" --port `+freePort(u.t)+" --databases '"+databases+"'", 0, says...)
	return u.loginOf("made")
}

func TestInit_TheManualsRecipeCoversFutureTenants(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.createDatabases("tenant_acme")
	u.want(`quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t), 0)
	u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")
	recipe := strings.NewReplacer("--mysql URL", `--mysql "$M"`, "--redis URL", `--redis "$R"`).
		Replace(strings.TrimSpace(checks.Printed(t, "docs/shards.md", "--databases")))
	u.want("echo y | "+recipe, 0, "is set up already", "also those that you create later")
	u.want("quiesce cache add users --table 'tenant_*.t' --key 't:{shard}:{id}'", 0)

	u.createDatabases("tenant_later", "tenants")
	u.exec("INSERT INTO tenant_later.t VALUES (7)")
	u.await(`quiesce cache wait users`, 0)
	if got := u.redis.Get("t:later:7"); got != `{"id":7}` {
		t.Errorf("the row of a new tenant is %q in Redis", got)
	}
	u.readsOnly(u.loginOf("quiesce-node"), "tenant_later", "tenants")
}

func TestGrants_OfAShardedCacheDoNotCoverTheServersOwnDatabases(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.createDatabases("acme")
	u.initWith("*")
	u.start("quiesce-node --config made/node.yaml", "ready=true")
	u.withEnv("made")
	u.want("quiesce cache add all --table '*.t' --key 't:{shard}:{id}'", 0)
	u.want("quiesce mapping grants all", 0, "GRANT SELECT ON `acme`.* TO")
}

func TestInit_APatternGrantsWhatItMatchesAndNoMore(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	login := u.initWith("a%_*,*_prod", "no database matches a%_* yet", "no database matches *_prod yet")
	u.createDatabases("a%_1", "ab_1", "a%b1", "eu_prod", "eu-prod")
	u.readsOnly(login, "a%_1", "ab_1")
	u.readsOnly(login, "a%_1", "a%b1")
	u.readsOnly(login, "eu_prod", "eu-prod")

	u.exec("CREATE TABLE mysql.t (id INT PRIMARY KEY)")
	u.createDatabases("mine")
	for _, pattern := range []string{"*", "m*"} {
		u.readsOnly(u.initWith(pattern, "also matches the server's own database", "run this command again"), "mine", "mysql")
	}

	long := strings.Repeat("x_", 30)
	u.createDatabases(long + "1")
	u.readsOnly(u.initWith(long+"*", "too long", "run this command again"), long+"1", "mine")

	if !u.hasMariaDB() {
		u.exec("SET GLOBAL partial_revokes = ON")
		login = u.initWith("eu_*,asia_*", "partial_revokes", "run this command again", "no database matches asia_* yet")
		u.createDatabases("eu_later")
		u.readsOnly(login, "eu_prod", "eu_later")
	}
}

// The server uses only one of the grants that match a database.
func TestInit_APatternTakesNoRightFromTheSourcesDatabase(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.createDatabases("tenant_main")
	command := `quiesce-node init made --yes --mysql "${M%/shop}/tenant_main" --redis "$R" --port ` + freePort(t)
	u.want(command, 0)
	login := u.loginOf("made")
	account, _, _ := strings.Cut(login, ":")
	u.exec("GRANT INSERT ON `tenant\\_main`.* TO " + account)
	u.want(command+" --databases 'tenant_*'", 0, "checks passed")
	u.exec("FLUSH PRIVILEGES") // which orders the grants as a restart does
	_, err := u.connect(login).Exec("INSERT INTO tenant_main.t VALUES (1)")
	must(t, err)
}

func TestInit_RefusesFurtherDatabasesForAFolderWithTriggers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.createDatabases("tenant_acme")
	command := `quiesce-node init made --yes --mysql "$M" --redis "$R" --port ` + freePort(t)
	u.want(command+" --triggers", 0)
	u.want(command+" --databases 'tenant_*'", 64, "needs the binary log")
}
