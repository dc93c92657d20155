package firstuse

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

const addOutbox = "quiesce-node add --outbox --name main"

// withCurl defines the function call, which takes a path and further arguments of curl.
const withCurl = `call() { curl -sS -k -H "Authorization: Bearer $QUIESCE_TOKEN" -H 'Content-Type: application/json' "https://${QUIESCE_ADDRS%%,*}$1" "${@:2}"; }; `

func (u *user) outboxTables() int {
	return services.Value[int](u.t, u.db, `SELECT COUNT(*) FROM information_schema.TABLES
		WHERE TABLE_NAME IN ('quiesce_outbox', 'quiesce_refused', 'quiesce_fence')`)
}

func TestOutbox_EachRefusalPrintsTheCommandThatAddsIt(t *testing.T) {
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

func TestGrants_OfTheOutboxLeaveASharedAccountItsWrites(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, former := range []string{"ALL ON shop_prod.*", "SELECT, INSERT ON `shop%`.*"} {
		for _, flags := range []string{`--yes --mysql "${M}_prod"`, "--print-sql"} {
			t.Run(former+" "+flags, func(t *testing.T) {
				t.Parallel()
				u := newUser(t)
				u.exec("CREATE DATABASE shop_prod; CREATE TABLE shop_prod.t (id INT); CREATE USER shared IDENTIFIED BY 'pw'; GRANT " + former + " TO shared")
				peer := harness.FreeAddr(t)
				u.Must(t, `mkdir own; cat > own/node.yaml <<END
node_id: n1
data_dir: $HOME/data
http_addr: `+harness.FreeAddr(t)+`
peer_addr: `+peer+`
expect: [{id: n1, peer_addr: "`+peer+`"}]
sources: {main: {dsn: "shared:pw@tcp($DB)/shop_prod"}}
END`)

				if printed := u.Must(t, "quiesce-node add own --outbox "+flags); flags == "--print-sql" {
					u.exec(printedSQL(printed))
				}
				services.ExecAll(t, services.Open(t, "shared:pw@tcp("+u.addr+")/shop_prod"), "INSERT INTO t VALUES (1)", "DELETE FROM quiesce_outbox")
			})
		}
	}
}
