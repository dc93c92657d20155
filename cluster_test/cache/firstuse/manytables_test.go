package firstuse

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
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

func TestManyTables_ShareTheLooksOfApplyAndExport(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const tables = 63
	pair := services.Own(t)
	db := services.Open(t, pair.MySQLAdminDSN)
	source, err := mysql.ParseDSN(pair.MySQLDSN)
	if err != nil {
		t.Fatal(err)
	}
	source.Addr = harness.Distant(t, source.Addr, otherZone)

	file := "caches:\n"
	for i := range tables {
		table := fmt.Sprintf("%s.t%02d", source.DBName, i)
		services.ExecAll(t, db, "CREATE TABLE "+table+" (id INT PRIMARY KEY)", "INSERT INTO "+table+" VALUES (1)")
		file += fmt.Sprintf("  t%02d: {}\n", i)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: source.FormatDSN(), Binlog: source.FormatDSN(),
		Redis: harness.Distant(t, pair.RedisAddr, otherZone), Settings: map[string]string{"reconcile": "{spot_checks_per_second: 0}"}})
	shell := c.Shell()
	shell.Write(t, "caches.yaml", file)

	// With a long timeout, the sizes of the groups do not depend on the speed of the machine.
	wantAtMost := func(command string, limits map[string]int) {
		services.ExecAll(t, db, "SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON")
		shell.Run(t, "quiesce --timeout 2m "+command).Want(t, 0)
		services.Exec(t, db, "SET GLOBAL general_log = OFF")
		for like, limit := range limits {
			got := services.Value[int](t, db, "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE '"+like+"'")
			if got == 0 || got > limit {
				t.Errorf("%s has caused %d statements like %s, want 1 to %d", command, got, like, limit)
			}
		}
	}

	// There are three groups of plans, six of additions, and one last check. Each may need a second look for its late requests.
	const looksMax = 20
	wantAtMost("apply -f caches.yaml --yes", map[string]int{
		"SELECT @@log_bin AS log_bin": looksMax, // of the source's account
		"%CURRENT_USER() AS name%":    looksMax, // of the binlog account
		"%":                           45 * tables,
	})
	wantAtMost("export", map[string]int{"%information_schema.COLUMNS%": tables / 3})
}

func TestManyTables_ShareOneScanOfALargeRedis(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const tables, keys, keysInACall = 8, 400_000, 2_500
	pair, cache := services.Own(t), services.OwnRedis(t)
	file := "caches:\n"
	for i := range tables {
		services.Exec(t, services.Open(t, pair.MySQLDSN), fmt.Sprintf("CREATE TABLE t%d (id INT PRIMARY KEY)", i))
		file += fmt.Sprintf("  t%d: {}\n", i)
	}
	cache.Do("EVAL", fmt.Sprintf("for i = 1, %d do redis.call('SET', 'session:' .. i, 1) end return redis.call('SET', 't3:cart', 1)", keys), 0)
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Redis: harness.Distant(t, cache.Addr, otherZone),
		Settings: map[string]string{"reconcile": "{spot_checks_per_second: 0}"}})
	shell := c.Shell()
	shell.Write(t, "caches.yaml", file)

	// Nobody answers the question, so the command ends after its plan.
	printed, _ := shell.Try(t, "quiesce --timeout 1m apply -f caches.yaml --show-rows </dev/null")

	// The example is the key if the plan's short scan happens to meet it, and otherwise the pattern.
	if strings.Count(printed, "so this cache owns them") != tables-1 || !strings.Contains(printed, "Redis has keys such as t3:") {
		t.Errorf("want all caches but t3 to own their keys:\n%s", printed)
	}

	// The short scans of the plans come on top of the complete one.
	var calls int
	_, _ = fmt.Sscanf(cache.Info("commandstats", "cmdstat_scan"), "calls=%d", &calls)
	if pass := keys / keysInACall; calls < pass/2 || calls > 3*pass {
		t.Errorf("got %d calls of SCAN, want about the %d of one pass", calls, pass)
	}
}

func TestPutCache_InspectsItsTableOnce(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	services.ExecAll(t, services.Open(t, pair.MySQLDSN), "CREATE TABLE items (id INT PRIMARY KEY)", "INSERT INTO items VALUES (1)")
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Redis: pair.RedisAddr})
	shell := c.Shell()
	shell.Write(t, "caches.yaml", "caches:\n  items: {}\n")

	db := services.Open(t, pair.MySQLAdminDSN)
	services.ExecAll(t, db, "SET GLOBAL log_output = 'TABLE'", "TRUNCATE mysql.general_log", "SET GLOBAL general_log = ON")
	shell.Run(t, "quiesce apply -f caches.yaml --yes").Want(t, 0)
	services.Exec(t, db, "SET GLOBAL general_log = OFF")

	// Only an inspection has the server explain a read by key.
	inspections := services.Value[int](t, db, "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE 'EXPLAIN%read_only%'")
	if inspections != 3 {
		t.Errorf("got %d inspections, want 3: for the plan, for the PUT and after the backfill", inspections)
	}
}

func TestFlush_IsRepairedWhileRowsChangeAndTheLeaderIsKilled(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const rows = 3_000
	pair, cache := services.Own(t), services.OwnRedis(t)
	db := services.Open(t, pair.MySQLDSN)
	for _, table := range []string{"emptied", "restored"} {
		services.ExecAll(t, db, "CREATE TABLE "+table+" (id INT AUTO_INCREMENT PRIMARY KEY, v INT)",
			"INSERT INTO "+table+" (v) VALUES "+strings.Repeat("(0), ", rows-1)+"(0)")
	}
	c := harness.Start(t, harness.Options{Nodes: 3, MySQL: pair.MySQLDSN, Binlog: pair.MySQLDSN, Redis: harness.Distant(t, cache.Addr, otherZone)})
	shell := c.Shell()
	shell.Write(t, "caches.yaml", "caches:\n  emptied: {}\n  restored: {}\n")
	shell.Run(t, "quiesce apply -f caches.yaml --yes").Want(t, 0)

	// One cache is empty, and the other one has a stale key and a key without a row.
	cache.Do("EVAL", `redis.call('FLUSHALL') return redis.call('MSET', 'restored:3000', '{"id":3000,"v":9}', 'restored:9999', '{"id":9999,"v":0}')`, 0)
	harness.Until(t, "the backfill has begun", func() bool { return cache.Exists("emptied:1") == 1 })
	former := c.Leader()
	for step := 1; step <= 200; step++ {
		if step == 20 {
			former.Kill()
		}
		for _, table := range []string{"emptied", "restored"} {
			services.ExecAll(t, db, fmt.Sprintf("UPDATE %s SET v = v + 1 WHERE id = %d", table, step*14),
				fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, step*14+1))
		}
	}

	c.AwaitReady(c.Others(former)...)
	for _, table := range []string{"emptied", "restored"} {
		if err := c.WaitCache(table, time.Minute); err != nil {
			t.Fatal(err)
		}
		if keys := cache.Keys(table + ":*"); len(keys) != rows-200 {
			t.Errorf("cache %s has %d keys, want %d", table, len(keys), rows-200)
		}
		for id := 1; id <= rows; id++ {
			want := fmt.Sprintf(`{"id":%d,"v":0}`, id)
			switch isChanged := id >= 14 && id <= 200*14+1; {
			case isChanged && id%14 == 0:
				want = fmt.Sprintf(`{"id":%d,"v":1}`, id)
			case isChanged && id%14 == 1:
				want = ""
			}
			if got := cache.Get(fmt.Sprint(table, ":", id)); got != want {
				t.Fatalf("%s:%d has %q, want %q", table, id, got, want)
			}
		}
	}
}
