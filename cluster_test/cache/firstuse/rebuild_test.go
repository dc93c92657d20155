package firstuse

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// rebuild drops the database, and creates it again with other rows, as a team does on staging.
func (u *user) rebuild() {
	u.t.Helper()
	u.exec(`DROP DATABASE shop; CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY);
		ALTER TABLE shop.orders ADD item TEXT; INSERT INTO shop.orders VALUES (1, 'chair'), (3, 'shelf')`)
}

func TestRebuiltDatabase_HealsByItself(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec("INSERT INTO shop.orders VALUES (2, 'rug')")
	u.withNode("")
	u.Write(t, "shop.yaml", "caches: {orders: {}}")
	u.Must(t, "quiesce apply -f shop.yaml --yes")

	u.rebuild()
	u.await("quiesce cache wait orders && quiesce cache status --check", 0)
	for key, want := range map[string]string{"orders:1": `{"id":1,"item":"chair"}`, "orders:2": "", "orders:3": `{"id":3,"item":"shelf"}`} {
		if got := u.redis.Get(key); got != want {
			t.Errorf("%s holds %q, want %q", key, got, want)
		}
	}
	u.followsAChange("desk")

	// One table may have been replaced by mistake.
	u.exec("CREATE TABLE shop.blank LIKE shop.orders")
	u.exec("RENAME TABLE shop.orders TO shop.former, shop.blank TO shop.orders")
	u.await("quiesce cache status", 0, "quiesce reconciliation approve")
}

func TestRebuiltDatabase_AccountThatCannotHealItIsReported(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	if u.hasMariaDB() || u.ask("SELECT @@gtid_mode") == "ON" {
		t.Skip("this server needs no marker")
	}
	u.withNode("")
	u.Write(t, "shop.yaml", "caches: {orders: {}}")
	u.Must(t, "quiesce apply -f shop.yaml --yes")
	account := u.ask(`SELECT user FROM mysql.user WHERE user LIKE 'quiesce\_%'`)
	u.exec("REVOKE CREATE ON shop.quiesce_marker FROM " + account)

	u.rebuild()
	const remedy = "CREATE TABLE IF NOT EXISTS `shop`.quiesce_marker"
	u.want("quiesce apply -f shop.yaml --yes", 1, "orders", remedy) // if a spot check has just missed the table, the plan fails already
	u.await("quiesce cache status", 0, remedy)
	u.want("quiesce diff -f shop.yaml", 0, remedy)
}

func TestRebuiltDatabase_StaysEmptyForSlowMigrationsAndLosesManyRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	for rows := 1; rows < 2048; rows *= 2 {
		u.exec(fmt.Sprintf("INSERT INTO shop.orders SELECT id + %d, item FROM shop.orders", rows))
	}
	u.withNode("")
	u.Must(t, "quiesce cache add orders")

	u.exec("DROP DATABASE shop; CREATE DATABASE shop; DO SLEEP(4)")
	u.want("quiesce cache status --check", 65)
	if tables := u.ask("SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'shop'"); tables != "0" {
		t.Errorf("the first migration finds %s tables", tables)
	}
	u.exec(`CREATE TABLE shop.orders (id INT PRIMARY KEY); DO SLEEP(5);
		ALTER TABLE shop.orders ADD item TEXT; INSERT INTO shop.orders VALUES (1, 'chair')`)
	u.await("quiesce cache status --check", 0)
	if keys := u.redis.Keys("orders:*"); len(keys) != 1 {
		t.Errorf("one row has %d keys", len(keys))
	}
	u.followsAChange("desk")
}
