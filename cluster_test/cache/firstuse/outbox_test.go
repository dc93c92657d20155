package firstuse

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const addOutbox = "quiesce-node add --outbox --name main"

// withCurl defines the function call, which takes a path and further arguments of curl.
const withCurl = `call() { curl -sS -k -H "Authorization: Bearer $QUIESCE_TOKEN" -H 'Content-Type: application/json' "https://${QUIESCE_ADDRS%%,*}$1" "${@:2}"; }; `

func (u *user) outboxTables() int {
	return services.Value[int](u.t, u.db, `SELECT COUNT(*) FROM information_schema.TABLES
		WHERE TABLE_NAME IN ('quiesce_outbox', 'quiesce_refused', 'quiesce_fence')`)
}

func TestOutbox_EachRefusalPrintsTheCommandThatAddsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE TABLE shop.items (id INT PRIMARY KEY, name TEXT); INSERT INTO shop.items VALUES (1, 'old')")
	node := u.withNode("")
	u.want("quiesce cache add orders", 0)

	const prepare = withCurl + `call /v1/outbox/prepare -d '{"events":[{"mapping":"orders","pk":[1]}]}'`
	u.want(prepare, 0, addOutbox)
	u.want(withCurl+`call /v1/outbox/nudge -d '{"source":"main"}'`, 0, addOutbox)
	u.want(`quiesce cache add items --way trigger --mysql "$M"`, 1, addOutbox)
	u.want("quiesce cache add items --way outbox", 1, "nothing was changed", addOutbox)
	u.want("quiesce cache status items", 1)
	u.want(addOutbox+" </dev/null", 64, "nothing was changed", "--mysql")
	u.want("echo n | "+addOutbox+` --mysql "$M"`, 1, "CREATE TABLE", "nothing was changed")
	if u.want("grep -c outbox quiesce-node/node.yaml", 1, "0"); u.outboxTables() != 0 || u.redis.Do("EXISTS", "items:1") != int64(0) {
		t.Fatal("a refusal has left a table or a key behind")
	}

	for range 2 {
		u.want("echo y | "+addOutbox+` --mysql "$M"`, 0, "Run these statements", "checks passed", "SIGHUP")
	}
	must(t, node.Signal(syscall.SIGHUP))
	u.await("quiesce cache add items --way outbox", 0, "1 of 1 are in the cache")
	u.exec("BEGIN; UPDATE shop.items SET name = 'new'; INSERT INTO shop.quiesce_outbox (mapping, pk) VALUES ('items', '[1]'); COMMIT")
	u.want("quiesce cache wait items", 0)
	if got := u.redis.Do("GET", "items:1"); got != `{"id":1,"name":"new"}` || u.accounts() != 1 {
		t.Errorf("Redis has %v, and the nodes have %d accounts", got, u.accounts())
	}

	u.followsAChange("desk")
	if out := u.Must(t, prepare); !strings.Contains(out, `"fence"`) || strings.Contains(out, "warning") {
		t.Errorf("a prepared event gets %s", out)
	}
}

func TestOutbox_SQLCanBeLeftToAnAdministrator(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	node := u.withNode("")
	u.want("quiesce cache add orders --way direct", 0, "only direct events")
	u.want("quiesce why", 0, addOutbox)

	printed := u.Must(t, "quiesce-node add --outbox --print-sql")
	must(t, node.Signal(syscall.SIGHUP))
	node.AwaitOutput(t, "reloaded")
	u.exec("CREATE TABLE shop.items (id INT PRIMARY KEY)")
	u.want("quiesce cache add items --way outbox --dry-run", 0, "cannot read a table quiesce_outbox", addOutbox)

	u.exec(printedSQL(printed))
	u.await("quiesce cache add items --way outbox", 0)
	u.await("quiesce cache wait items", 0)

	// The outbox does not show that the application reports every change of the first cache.
	u.want("quiesce cache add orders && quiesce cache wait orders", 1, "quiesce cache add orders --way outbox")
	u.want("quiesce cache add orders --way outbox", 0)
	u.await("quiesce cache wait", 0)
}

func TestOutbox_GrantsOnlyToAnAccountThatExistsOnTheSourcesServer(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	printed := u.Must(t, `quiesce-node init --print-sql --mysql "$M" --redis "$R"`)

	u.want(addOutbox+` --yes --mysql "$M"`, 1, "nothing was changed", "was not found")
	if u.accounts() != 0 || u.outboxTables() != 0 {
		t.Fatalf("the refusal has left %d accounts and %d tables behind", u.accounts(), u.outboxTables())
	}

	u.exec(printedSQL(printed))
	u.want(`quiesce-node add --outbox --yes --mysql "$(echo "$M" | sed s/127.0.0.1/localhost/)"`, 0, "added the outbox of main")
}

// withSharedAccount runs some SQL after it has created the database shop_prod and the user shared, and writes the folder own of a node
// that logs in as that user.
func (u *user) withSharedAccount(statements string) {
	u.exec("CREATE DATABASE shop_prod; CREATE TABLE shop_prod.t (id INT); CREATE USER shared IDENTIFIED BY 'pw'; " + statements)
	peer := harness.FreeAddr(u.t)
	u.Must(u.t, `mkdir own; cat > own/node.yaml <<END
node_id: n1
data_dir: $HOME/data
http_addr: `+harness.FreeAddr(u.t)+`
peer_addr: `+peer+`
expect: [{id: n1, peer_addr: "`+peer+`"}]
sources: {main: {dsn: "shared:pw@tcp($DB)/shop_prod"}}
END`)
}

const addOutboxToOwn = `quiesce-node add own --outbox --yes --mysql "${M}_prod"`

func (u *user) grantsOf(account string) (all string) {
	rows, err := u.db.Query("SHOW GRANTS FOR " + account)
	must(u.t, err)
	defer rows.Close()

	for rows.Next() {
		var line string
		must(u.t, rows.Scan(&line))
		all += line + "\n"
	}
	must(u.t, rows.Err())
	return all
}

func TestGrants_OfTheOutboxLeaveASharedAccountItsWrites(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, former := range map[string]string{
		"all":      "GRANT ALL ON shop_prod.* TO shared",
		"unquoted": "GRANT SELECT, INSERT ON shop_prod.* TO shared; SET GLOBAL sql_quote_show_create = OFF",
	} {
		for _, command := range []string{addOutboxToOwn, "quiesce-node add own --outbox --print-sql"} {
			t.Run(name+" "+command, func(t *testing.T) {
				t.Parallel()
				u := newUser(t)
				u.withSharedAccount(former)

				if printed := u.Must(t, command); command != addOutboxToOwn {
					u.exec(printedSQL(printed))
				}
				services.ExecAll(t, services.Open(t, "shared:pw@tcp("+u.addr+")/shop_prod"), "INSERT INTO t VALUES (1)", "DELETE FROM quiesce_outbox")
			})
		}
	}
}

func TestGrants_ThatAreUncertainAreLeftToAnAdministrator(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withSharedAccount("GRANT ALL ON `shop%`.* TO shared; GRANT SELECT ON `%prod`.* TO shared")
	before := u.grantsOf("shared")

	u.want(addOutboxToOwn, 1, "is refused, because it could hide the grant of ALL PRIVILEGES on `shop%`.*", "MySQL was not changed")
	u.want("quiesce-node add own --outbox --print-sql", 1, "is refused")
	u.want("grep -c outbox own/node.yaml", 1, "0")
	if after := u.grantsOf("shared"); after != before || u.outboxTables() != 0 {
		t.Fatalf("the refusal has left %d tables, and changed the grants from\n%sto\n%s", u.outboxTables(), before, after)
	}

	u.exec("GRANT SELECT, REFERENCES, TRIGGER ON `shop\\_prod`.* TO shared")
	u.want(addOutboxToOwn, 0, "checks passed")
}

func TestGrants_HideNoGrantOfAMandatoryRole(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	if u.hasMariaDB() {
		t.Skip("only MySQL has mandatory roles")
	}
	u.withSharedAccount("GRANT SELECT ON shop_prod.t TO shared; CREATE ROLE staff; GRANT INSERT ON `shop%`.* TO staff; SET GLOBAL mandatory_roles = 'staff'")
	t.Cleanup(func() { u.exec("SET GLOBAL mandatory_roles = ''") })

	u.want(addOutboxToOwn, 1, "it could hide the grant of INSERT on `shop%`.*")
	u.exec("REVOKE INSERT ON `shop%`.* FROM staff; GRANT INSERT ON shop.* TO staff")
	u.want(addOutboxToOwn, 0, "checks passed")
}

func TestGrants_NeedAnAdministratorWhoSeesTheOtherAccounts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withSharedAccount(`GRANT SELECT ON shop_prod.* TO shared; CREATE USER owner IDENTIFIED BY 'pw';
		GRANT ALL ON shop_prod.* TO owner WITH GRANT OPTION; GRANT PROCESS ON *.* TO owner WITH GRANT OPTION`)
	const command = `quiesce-node add own --outbox --yes --mysql "mysql://owner:pw@$DB/shop_prod"`

	u.want(command, 1, "nothing was changed", "may read the database mysql")
	u.exec("GRANT SELECT ON mysql.* TO owner")
	u.want(command, 0, "checks passed")
}

func TestGrants_GoOnlyToTheAccountWithWhichTheNodesLogIn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.createDatabases("archive", "private")
	initialize := `quiesce-node init --yes --mysql "$M" --redis "$R" --port ` + freePort(t)
	u.want(initialize, 0)
	name, _, _ := strings.Cut(u.loginOf("quiesce-node"), ":")
	reader := "'" + name + "'@'10.%'"
	u.exec("CREATE USER " + reader + " IDENTIFIED BY 'pw'; GRANT SELECT ON shop.orders TO " + reader)
	before := u.grantsOf(reader)

	// The server applies a grant for all hosts to the reader too.
	u.want(addOutbox+` --yes --mysql "$M"`, 1, "would also apply it to "+reader)
	u.want(initialize+" --databases archive", 1, "would also apply it to "+reader)

	u.exec("RENAME USER " + name + " TO " + name + "@'127.0.0.1'")
	u.want(addOutbox+` --yes --mysql "$M"`, 0, "-- GRANT PROCESS ON *.* TO "+reader, "checks passed")
	u.want(initialize+" --databases archive", 0, "checks passed")
	u.readsOnly(u.loginOf("quiesce-node"), "archive", "private")
	if after := u.grantsOf(reader); after != before || u.accounts() != 2 {
		t.Errorf("the user has %d accounts, want 2; the grants of the reader have gone from\n%sto\n%s", u.accounts(), before, after)
	}
}

func TestGrants_ReachEachAccountThatInitHasMade(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE USER ''@'db.example'")
	u.want(`quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t), 0)
	name, _, _ := strings.Cut(u.loginOf("quiesce-node"), ":")

	u.want(addOutbox+` --yes --mysql "$M"`, 0, "checks passed")
	if grants := u.grantsOf(name + "@'db.example'"); !strings.Contains(grants, "quiesce_outbox") {
		t.Errorf("the account for a node on db.example has only\n%s", grants)
	}
}
