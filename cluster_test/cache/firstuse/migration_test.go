package firstuse

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// atTerminal returns a script that runs a command on a pseudo-terminal, and types one line for each answer.
func (u *user) atTerminal(command string, answers ...string) string {
	if runtime.GOOS != "linux" {
		u.t.Skip("it needs the command script of Linux")
	}
	return `printf '` + strings.Join(append(answers, ""), `\n`) + `' | script -qec "` + command + `" /dev/null`
}

// wantWithout runs a script, and checks its exit code and that it prints none of the parts.
func (u *user) wantWithout(script string, code int, parts ...string) {
	u.t.Helper()
	out, got := u.Try(u.t, script)
	for _, part := range parts {
		if got != code || strings.Contains(out, part) {
			u.t.Fatalf("$ %s\nexits with %d, want %d and no %q:\n%s", script, got, code, part, out)
		}
	}
}

func (u *user) wantValue(key, want string) {
	u.t.Helper()
	if got := u.redis.Get(key); got != want {
		u.t.Fatalf("%s has %q, want %q", key, got, want)
	}
}

func TestMigration_NobodyConfirmsAFormatBlindly(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.products (id INT PRIMARY KEY, price DOUBLE, note VARCHAR(20), api_token VARCHAR(20));
		INSERT INTO shop.products VALUES (1, NULL, NULL, NULL), (2, 5, 'fragile', '987654')`)
	u.withNode("")
	u.Write(t, "shop.yaml", "name: shop\ncaches: {products: {columns: [id, price, note, api_token]}}")
	u.Must(t, "quiesce apply -f shop.yaml --yes")

	u.exec("ALTER TABLE shop.products MODIFY note VARCHAR(40)")
	u.want("quiesce diff -f shop.yaml", 0, "Nothing to change")

	const column, value = "column price is now decimal(12,2), was double; ", "in products:2, 5 becomes 5.00"
	u.exec("ALTER TABLE shop.products MODIFY price DECIMAL(12,2), MODIFY api_token CHAR(20)")
	u.want("quiesce diff -f shop.yaml --show-rows", 65, column+value, "was varchar(20); no value is shown, because the column looks secret")
	u.wantWithout("quiesce diff -f shop.yaml --show-rows -o json", 65, "987654")
	u.want("quiesce diff -f shop.yaml", 65, column+"--show-rows shows")
	reader := "QUIESCE_TOKEN=" + u.newToken("reader 'read:*'")
	u.want(reader+" quiesce diff -f shop.yaml --show-rows", 65, column+"a value before and after is shown only to a token")
	u.wantWithout("quiesce cache add products --dry-run", 0, "YAML file", "987654")

	u.want(u.atTerminal("quiesce apply -f shop.yaml", "n"), 1, column+value, "nothing was changed")
	u.want(u.atTerminal("quiesce cache add products", ""), 1, column+value, "[y/N]", "nothing was changed")
	u.wantValue("products:2", `{"id":2,"price":5,"note":"fragile","api_token":"987654"}`)
	u.want(u.atTerminal("quiesce cache add products", "y"), 0, column+value)
	u.wantValue("products:2", `{"id":2,"price":5.00,"note":"fragile","api_token":"987654"}`)
	u.want("quiesce diff -f shop.yaml", 0, "Nothing to change")

	// A script is not asked.
	u.exec("ALTER TABLE shop.products DROP note")
	u.want("quiesce cache add products </dev/null", 0, `column note is gone, was varchar(40); products:2 loses "fragile"`,
		"edit the file too if it mentions what changes here")
}

func TestMigration_ThePlanFindsAValueOrSaysThatThereIsNone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.items (id INT PRIMARY KEY, order_id INT, amount INT, FOREIGN KEY (order_id) REFERENCES shop.orders (id));
		INSERT INTO shop.items VALUES (1, 1, 3);
		CREATE TABLE shop.part_0 (id INT PRIMARY KEY, size INT); CREATE TABLE shop.part_1 LIKE shop.part_0; INSERT INTO shop.part_1 VALUES (1, 7);
		CREATE TABLE shop.drafts (id INT PRIMARY KEY, size INT);
		CREATE TABLE shop.stock (id INT PRIMARY KEY, amount INT);
		INSERT INTO shop.stock WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT i, i FROM n`)
	u.withNode("")
	u.Write(t, "shop.yaml", `caches:
  orders: {embed: [items]}
  drafts: {}
  parts: {table: "part_*", key: "part:{id}"}
  stock: {encoding: hash, ttl: 1h}
  amounts: {table: items, key: "amounts:{order_id}", columns: [amount], encoding: set, group: {max: 100}}`)
	u.Must(t, "quiesce apply -f shop.yaml --yes")

	u.exec(`ALTER TABLE shop.items MODIFY amount DECIMAL(5,1); ALTER TABLE shop.drafts MODIFY size TEXT;
		ALTER TABLE shop.stock MODIFY amount DECIMAL(5,1); ALTER TABLE shop.part_0 MODIFY size TEXT; ALTER TABLE shop.part_1 MODIFY size TEXT`)
	u.redis.Do("EVAL", "for id = 1, 199 do redis.call('DEL', 'stock:' .. id) end return 0", 0)
	u.want("quiesce diff -f shop.yaml --show-rows", 65, "column items.amount is now decimal(5,1), was int", "in orders:1, 3 becomes 3.0",
		"the table has no row to cache", "in stock:200, 200 becomes 200.0", `in amounts:1, ["3"] becomes ["3.0"]`, `in part:1, 7 becomes "7"`)

	u.redis.Do("DEL", "stock:200")
	u.want("quiesce cache add stock --dry-run", 0, "no examined key has a former value to show, and stock:1 gets 1.0")
}

func TestAdoption_AsksOnceAtATerminalWhetherAllKeysAreRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(shopTables)
	u.withNode("")
	u.redis.Do("MSET", "product:1", `{"id":1,"name":"lamp"}`, "product:9", `{"id":9,"name":"gone"}`)
	const question = "a cached row, which may be deleted without asking you? [y/N]"
	adopt := func(name string) string {
		return "quiesce cache adopt products --name " + name + " --key '" + name + ":{id}'"
	}
	owns := func(name string) string {
		return "quiesce mapping show " + name + ` -o json | grep -q '"owns_prefix": *true'`
	}

	u.want("echo y | "+adopt("piped"), 0, "after a TRUNCATE", "a table swap", "a purged binary log", "--owns-prefix avoids that question")
	u.want(owns("piped"), 1)
	u.wantWithout(u.atTerminal(adopt("agreed")+" --yes", "y"), 0, "[y/N]")
	u.want(owns("agreed"), 1)
	u.wantWithout(u.atTerminal(adopt("declared")+" --owns-prefix=false", "y"), 0, "[y/N]")

	u.want(u.atTerminal(adopt("unsure"), ""), 0, question)
	u.wantWithout(u.atTerminal(adopt("unsure"), "y"), 0, "[y/N]")
	u.want(owns("unsure"), 1)
	u.want(u.atTerminal("quiesce cache adopt products --name unsure --key 'more:{id}'", "y"), 0, "unsure:{id} and more:{id} "+question)
	u.want(owns("unsure"), 0)

	u.Write(t, "shop.yaml", "name: shop\ncaches: {products: {adopt: ['product:{id}']}}")
	u.want("quiesce diff -f shop.yaml", 65, "owns_prefix: true avoids that question")
	u.want(u.atTerminal("quiesce apply -f shop.yaml", "y", "y"), 0, "1 key without a row (product:9)", question, "The plan was applied")
	u.want("quiesce diff -f shop.yaml && quiesce apply -f shop.yaml --yes", 0, "Nothing to change")
	u.want(owns("products"), 0)

	u.exec("TRUNCATE shop.products")
	u.await("quiesce cache wait products", 0)
	u.wantValue("product:1", "")
}

func TestAdd_ARowWithOnlyNullsIsNoLackOfMemory(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("INSERT INTO shop.orders (id) VALUES (2), (3), (4), (5), (6)")
	u.withNode("")
	const add = "quiesce cache add orders --encoding hash --columns item"
	u.want(add, 0, "1 of 6 are in the cache", "there is no key for 5 rows in which every cached column is NULL")
	u.want("quiesce cache wait orders", 0)

	// The keys expire, so the status does not report a full Redis.
	u.redis.Do("SETRANGE", "ballast", 20<<20, "x")
	u.redis.Do("CONFIG", "SET", "maxmemory", u.usedMemory()+1<<20)
	u.want("quiesce cache add more --table orders --encoding hash --columns item --ttl 1h --force", 77, "90 % of its maxmemory")
}

func (u *user) usedMemory() int {
	bytes, err := strconv.Atoi(u.redis.Info("memory", "used_memory"))
	must(u.t, err)
	return bytes
}
