package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
	"github.com/quiescehq/quiesce/cluster_test/tier"
)

const otherZone = 30 * time.Millisecond

func TestCacheAdd_BackfillsADistantRedisUnlessASettingForbidsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	services.ExecAll(t, services.Open(t, pair.MySQLDSN), "CREATE TABLE items (id INT PRIMARY KEY)", "INSERT INTO items VALUES (1)")
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Redis: harness.Distant(t, pair.RedisAddr, otherZone),
		Settings: map[string]string{"reconcile": "{target_latency_max: 20ms}"}})
	shell, node := c.Shell(), c.Nodes[0]

	shell.Start(t, "quiesce cache add items").AwaitOutput(t, "Redis responds more slowly than reconcile.target_latency_max allows")
	shell.Run(t, "quiesce why cache/items").Want(t, 0, "reconcile.target_latency_max")

	node.Kill()
	delete(node.Settings, "reconcile")
	node.Start()
	c.AwaitReady()
	if err := c.WaitCache("items", time.Minute); err != nil {
		t.Fatal(err)
	}
}

func TestManyTables_AreAppliedInOrderAndDescribedTogether(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const tables = 64
	pair := services.Own(t)
	db := services.Open(t, pair.MySQLAdminDSN)
	source, err := mysql.ParseDSN(pair.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	address := services.NewAddress(t, source.Addr)
	source.Addr = address.Addr

	file, wantAdded := "caches:\n", ""
	for i := 1; i <= tables; i++ {
		table := fmt.Sprintf("%s.t%02d", source.DBName, i)
		services.ExecAll(t, db, "CREATE TABLE "+table+" (id INT PRIMARY KEY)", "INSERT INTO "+table+" VALUES (1)")
		file += fmt.Sprintf("  t%02d: {}\n", i)
		wantAdded += fmt.Sprintf("[%d/%d] add cache t%02[1]d\n", i, tables)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: source.FormatDSN(), Binlog: source.FormatDSN(), Redis: pair.RedisAddr,
		Settings: map[string]string{"reconcile": "{spot_checks_per_second: 0}"}})
	shell := c.Shell()
	shell.Write(t, "caches.yaml", file)
	printed := shell.Run(t, "quiesce apply -f caches.yaml --yes").Want(t, 0, wantAdded)
	for _, report := range strings.Split(printed, "waiting for cache ")[1:] {
		if strings.Count(report, "1 of 1 are in the cache") != 1 {
			t.Errorf("want one result in the report of cache %s", report)
		}
	}

	c.Nodes[0].Kill()
	address.Delay(otherZone)
	services.ExecAll(t, db, "SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON")
	c.Nodes[0].Start()
	c.AwaitReady()
	if err := c.WaitCache(fmt.Sprint("t", tables), time.Minute); err != nil {
		t.Fatal(err)
	}

	services.ExecAll(t, db, "SET GLOBAL general_log = OFF", "SET GLOBAL log_output = DEFAULT")
	got := services.Value[int](t, db, "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE '%information_schema.COLUMNS%'")
	if got == 0 || got >= tables {
		t.Errorf("the new leader has asked for columns %d times, want fewer than once for each of the %d tables", got, tables)
	}
}
