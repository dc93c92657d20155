package firstuse

import (
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// withNode sets up a node, with further flags for init, and starts it.
func (u *user) withNode(flags string) *harness.Process {
	u.Must(u.t, `quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(u.t)+" "+flags)
	u.withEnv("quiesce-node")
	return u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
}

const shopTables = `CREATE TABLE shop.users (id INT PRIMARY KEY, email VARCHAR(50) NOT NULL UNIQUE, password TEXT, height FLOAT, active TINYINT(1));
	CREATE TABLE shop.items (id INT PRIMARY KEY, order_id INT, secret TEXT, FOREIGN KEY (order_id) REFERENCES shop.orders (id));
	CREATE TABLE shop.products (id INT PRIMARY KEY, name TEXT);
	INSERT INTO shop.users VALUES (1, 'ada@example.org', 'x', 1.7, 1); INSERT INTO shop.items VALUES (1, 1, 'x'); INSERT INTO shop.products VALUES (1, 'lamp')`

const shopFile = `name: shop
caches:
  orders: {embed: [items], exclude: [items.secret]}
  users: {key: "user:{email}", exclude: [password], where: {column: active, op: "=", value: true}}
  products: {adopt: ["product:{id}"]}
services:
  web: {replicas: 3, depends_on: [api]}
  api: {min_available: 50%}
`

func TestApply_ResultDependsOnlyOnTheFile(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.redis.Do("SET", "product:1", `{"id":1,"name":"lamp"}`)
	u.Write(t, "shop.yaml", shopFile)
	u.want("quiesce diff -f shop.yaml", 65, "+ cache orders", "5 to add")
	u.want("quiesce apply -f shop.yaml </dev/null", 64, "add --yes")
	u.want("echo y | quiesce apply -f shop.yaml", 0, "The plan was applied")
	first := u.Must(t, "quiesce export | tee exported.yaml")
	scans := u.Must(t, "quiesce reconciliation ls -o json | grep -c '\"mapping\"'")

	u.Must(t, "quiesce service freeze web")
	u.want("quiesce apply -f - --yes <shop.yaml; quiesce diff -f exported.yaml", 0, "Nothing to change")
	u.want("quiesce reconciliation ls -o json | grep -c '\"mapping\"'", 0, scans)
	u.want("quiesce service show web", 0, "frozen")

	u.Write(t, "other.yaml", `{name: shop, services: {web: {min_ready: 1s}},
caches: {orders: {columns: [id], ttl: 1h, no_schedule: true}, users: {key: "user:{email}", columns: [email]}}}`)
	u.want("quiesce apply -f other.yaml --yes", 0, "no longer has cache products, service api")
	u.want("quiesce cache add orders --ttl 2h --dry-run", 0, "a YAML file (name: shop) declares this cache", "its next apply undoes")
	u.want("quiesce apply -f shop.yaml --yes", 0)
	if again := u.Must(t, "quiesce export"); again != first {
		t.Errorf("at first the file gave\n%s\nand after another one\n%s", first, again)
	}
}

func TestRepair_DryRunComparesAnAdoptedCacheWhoseValuesCanBeRead(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.redis.Do("MSET", "product:1", `{"id":1,"name":"lamp"}`, "user:1", "<p>Ada</p>")
	u.Must(t, `echo 'caches: {products: {adopt: ["product:{id}"], no_schedule: true}, users: {adopt: ["user:{id}"]}}' | quiesce apply -f - --yes`)
	u.want("quiesce cache repair products --dry-run", 0)

	const stale = `{"id":1,"name":"desk"}`
	u.redis.Do("SET", "product:1", stale)
	u.want("quiesce cache repair products --dry-run", 65, "product:1")
	if got := u.redis.Do("GET", "product:1"); got != stale {
		t.Errorf("after a dry run Redis has %v", got)
	}
	u.want("quiesce cache repair users --dry-run", 64, "cannot read the values of this cache")
}

func TestApply_TableOfAnotherDatabaseIsExplained(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE DATABASE blog; CREATE TABLE blog.articles (id INT PRIMARY KEY)")
	u.withNode("")
	u.want("echo 'caches: {articles: {}}' | quiesce apply -f - --yes", 64, "it has: orders. For another database than shop, write DATABASE.TABLE")
	u.want("echo 'caches: {articles: {database: blog}}' | quiesce apply -f - --yes", 64, "that the nodes may read. The nodes' accounts need SELECT")
}

func TestApply_ChangedOptionOfAColumnIsInRedisWhenItEnds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	u.Must(t, "echo 'caches: {orders: {columns: [id]}}' | quiesce apply -f - --yes")
	u.want("echo 'caches: {orders: {columns: [{name: id, string: true}]}}' | quiesce apply -f - --yes", 0, "1 of 1 are in the cache")
	if got := u.redis.Do("GET", "orders:1"); got != `{"id":"1"}` {
		t.Errorf("Redis has %v", got)
	}
}

func TestApply_OneBadEntryChangesNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	for entry, says := range map[string]string{
		"users: {exclude: [pasword]}":                            `line 4: caches.users: --exclude: table "users" has no column "pasword"`,
		"users: {key: 'orders:{id}'}":                            "line 4: caches.users: it can have the same keys as the cache orders",
		"o: {table: orders, embed: items, exclude: items.secrt}": `has no column "secrt"`,
		"absent: {}": "line 4: caches.absent",
	} {
		u.Write(t, "bad.yaml", "services: {web: {}}\ncaches:\n  orders: {}\n  "+entry+"\n")
		u.want("quiesce apply -f bad.yaml --yes", 64, says, "nothing was changed")
	}
	u.want("quiesce cache add orders --key 'o:#{id}' --dry-run", 64, "write o:{id}")
	u.want("quiesce export", 0, "caches: {}", "services: {}")
	u.want("quiesce cache status --check", 66, "nothing was checked")
	u.want("quiesce why", 0, "Nothing needs attention")
}

func TestApply_PrunesOnlyWhatItsFileHasDeclared(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("--triggers")
	u.Shell = u.With("QUIESCE_MYSQL_DSN=mysql://admin:" + escapedPassword + "@" + u.addr + "/shop")
	u.redis.Do("SET", "product:1", "pickled")
	u.Write(t, "ours.yaml", `{name: ours, caches: {orders: {}, products: {adopt: "product:{id}"}}}`)
	u.Write(t, "theirs.yaml", `{name: theirs, caches: {items: {}}}`)
	u.want("quiesce apply -f ours.yaml -f theirs.yaml --yes; quiesce cache add users", 0)
	u.followsAChange("desk")
	u.want("echo '{name: ours, caches: {items: {}}}' | quiesce diff -f -", 1, "the file with the name theirs has declared it")
	u.want("echo 'name: ours' | quiesce apply -f - --prune --keys --yes", 0, "2 to remove")
	if left := strings.Fields(u.Must(t, "quiesce cache status -o json | sed -n 's/.*\"name\": //p'")); len(left) != 2 {
		t.Errorf("%q are left", left)
	}
	if u.redis.Do("EXISTS", "orders:1") != int64(0) || u.redis.Do("EXISTS", "product:1") != int64(1) {
		t.Error("a key of Quiesce is left, or one of the application is gone")
	}
}

func TestWhy_NamesABrokenCacheAndTheCommandThatWorks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.withNode("")
	u.Must(t, "quiesce cache add orders")
	u.exec("ALTER TABLE shop.orders CHANGE item title TEXT; UPDATE shop.orders SET title = 'desk'")
	const command = "quiesce cache add orders --renamed 'item=title'"
	u.await("quiesce why", 0, command)
	u.want("quiesce why cluster", 0, "The cache orders may be wrong")
	u.want(command+"; quiesce cache status --check", 0)
}

func TestAdd_SecondServersWorkAndUninstallRemovesAll(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE DATABASE crm; CREATE TABLE crm.leads (id INT PRIMARY KEY); INSERT INTO crm.leads VALUES (1)")
	node := u.withNode("")
	u.want(`quiesce-node add --redis "$R/2"`, 64, "--name")
	u.want(`quiesce-node add --redis "$R/2" --name cache`, 64, "another Redis")
	for range 2 {
		u.want(`quiesce-node add --mysql "${M%/*}/crm" --yes; quiesce-node add --redis "$R/2" --name second`, 0, "checks passed")
	}
	u.want(`grep -rlF "$(sed -n 's/^mysql.crm=//p' quiesce-node/passwords)" quiesce-node | wc -l`, 0, "1")
	must(t, node.Signal(syscall.SIGHUP))
	u.await("quiesce cache add leads --source crm --target second", 0)
	u.Must(t, "echo 'caches: {orders: {}}' | quiesce apply -f - --yes")
	u.want("echo 'caches: {leads: {}}' | quiesce diff -f -", 64, "name its source")

	u.want("quiesce uninstall </dev/null", 64, "orders:* in cache are removed")
	out := u.Must(t, "quiesce uninstall --yes")
	must(t, node.Signal(syscall.SIGTERM))
	node.Wait(t, harness.ReadyWithin)
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "    DROP ") {
			u.exec(line)
		}
	}
	var tables int
	must(t, u.db.QueryRow(`SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_NAME LIKE 'quiesce\_%'`).Scan(&tables))
	if keys := u.redis.Do("INFO", "keyspace").(string); tables+u.accounts() > 0 || strings.Contains(keys, "keys=") {
		t.Errorf("%d tables, %d accounts and these keys are left: %s", tables, u.accounts(), keys)
	}
}

func TestRepair_OfAnEmptyTableSucceeds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("DELETE FROM shop.orders")
	u.withNode("")
	u.want("quiesce cache add orders && quiesce cache repair orders", 0)
}

func TestExport_IsAcceptedAfterAParentsColumnIsRenamed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.want("quiesce cache add items --parent orders --exclude secret", 0)
	u.want("quiesce cache add some --table items --parent orders --columns id,orders.item", 0)
	u.want("quiesce cache adopt products --key 'product:{id}' --parent orders:id --columns orders.item", 0)
	u.exec("ALTER TABLE shop.orders RENAME COLUMN item TO title")
	u.await("quiesce cache status | grep -c -e --renamed", 0, "2")
	u.want("quiesce cache add items --renamed orders.item=title && quiesce cache add some --renamed orders.item=title", 0)
	u.want("quiesce export | quiesce apply -f - --yes", 0, "exported with all columns", "The plan was applied")
	u.want("quiesce cache wait && quiesce export | quiesce diff -f -", 0, "Nothing to change")
}

func TestApply_NamesEachCacheThatFailsAndCountsTheChanges(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	file := "caches:\n"
	for _, table := range strings.Fields("a b c d e f g h") {
		u.exec("CREATE TABLE shop." + table + " (id INT PRIMARY KEY)")
		file += "  " + table + ": {}\n"
	}
	u.Write(t, "shop.yaml", file)
	u.withNode("")

	apply := u.start("sh -c '(until [ -e confirmed ]; do sleep 0.1; done; echo y) | quiesce apply -f shop.yaml'", "Apply this plan?")
	u.exec("DROP TABLE shop.b, shop.c")
	u.Write(t, "confirmed", "")
	apply.AwaitOutput(t, "changes: 1 made, 2 failed (cache b, cache c), 5 skipped")
	for _, want := range []string{"add cache b\n    failed ", "add cache c\n    failed "} {
		if !strings.Contains(apply.Output(), want) {
			t.Errorf("want %q in:\n%s", want, apply.Output())
		}
	}
}

func TestApply_AdvisesTheFieldOfTheFileForAParentOrAnEmbeddedTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("CREATE TABLE shop.notes (id INT PRIMARY KEY, order_id INT, INDEX (order_id))")
	u.withNode("")

	const advice = `parents: ["orders:order_id"]`
	u.Write(t, "shop.yaml", "caches:\n  notes: {parents: [orders]}\n")
	u.want("quiesce diff -f shop.yaml", 64, advice)
	u.Write(t, "shop.yaml", "caches:\n  notes: {"+advice+"}\n")
	u.want("quiesce diff -f shop.yaml", 65, "1 to add")

	u.Write(t, "shop.yaml", "caches:\n  orders: {embed: [notes]}\n")
	u.want("quiesce diff -f shop.yaml", 64, `embed: ["notes:COLUMN"]`)
	u.Write(t, "shop.yaml", "caches:\n  orders: {embed: [\"notes:order_id\"]}\n")
	u.want("quiesce diff -f shop.yaml", 65, "1 to add")
}
