package lifecycle

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// shardCases have one cache on two servers.
func shardCases() []trial {
	return []trial{
		{name: "rows move between the shards of two servers", way: api.WayBinlog, own: true, play: rowsMoveBetweenServers},
		{name: "one of two servers with shards is killed", way: api.WayBinlog, own: true, play: func(s *scene) string {
			return serverWithShardsFails(s, (*services.Instance).KillMySQL, (*services.Instance).StartMySQL)
		}},
		{name: "one of two servers with shards is frozen", way: api.WayBinlog, own: true, play: func(s *scene) string {
			return serverWithShardsFails(s, (*services.Instance).FreezeMySQL, (*services.Instance).ThawMySQL)
		}},
		{name: "a tenant moves to another server", way: api.WayBinlog, own: true, play: tenantMoves},
		{name: "a tenant is copied to another server", way: api.WayBinlog, own: true, play: tenantIsCopied},
	}
}

const shardColumns = "(id INT PRIMARY KEY, price INT)"

// twoServers starts a cluster with the sources main and far, and returns the server of the second.
func (s *scene) twoServers() *services.Instance {
	far := services.Own(s.t)
	s.prepare(s.t, far)
	s.moveToWorld(newWorld(s.t, api.WayBinlog, 3, func(o *harness.Options) {
		account := func(user string) string {
			return fmt.Sprintf("%s:%s@tcp(%s)/%s", user, password, configOf(s.t, far.MySQLAdminDSN).Addr, database)
		}
		o.Settings["sources"] = fmt.Sprintf("{main: {dsn: %q, binlog: {dsn: %q}}, far: {dsn: %q, binlog: {dsn: %q}}}",
			o.MySQL, o.Binlog, account("quiesce_read"), account("quiesce_binlog"))
		o.Settings["targets"] = fmt.Sprintf("{cache: {addr: %q}}", o.Redis)
		o.MySQL, o.Binlog, o.Outbox, o.Redis = "", "", "", ""
	}))
	return far
}

func (s *scene) execAt(server *services.Instance, statements ...string) {
	for _, statement := range statements {
		services.ExecAll(s.t, admin(s.t, server), s.named(statement))
	}
}

// awaitPrice waits until a key has a price. With 0 it waits until the key is gone.
func (s *scene) awaitPrice(key string, price int) {
	s.t.Helper()
	harness.Eventually(s.t, changedTable, "the key "+key, func() error { return s.hasPrice(key, price) })
}

func (s *scene) hasPrice(key string, price int) error {
	got := s.redis.Get(s.named(key))
	if (price == 0 && got == "") || strings.Contains(got, fmt.Sprintf(`"price":%d}`, price)) {
		return nil
	}
	return fmt.Errorf("%s is %q, and should have the price %d", key, got, price)
}

// wantPrice requires a price, or with 0 no key, once the cache is current.
func (s *scene) wantPrice(key string, price int) {
	s.t.Helper()
	s.quiesce("cache wait @", 0)
	if err := s.hasPrice(key, price); err != nil {
		s.t.Fatal(err)
	}
}

// splitOver caches the rows 1 to 3 on the first server, and 11 to 13 on the second.
func (s *scene) splitOver(far *services.Instance) {
	s.exec("CREATE TABLE @_0 "+shardColumns, "INSERT INTO @_0 VALUES (1, 10), (2, 10), (3, 10)")
	s.execAt(far, "CREATE TABLE @_1 "+shardColumns, "INSERT INTO @_1 VALUES (11, 10), (12, 10), (13, 10)")
	s.added = true
	s.quiesce("cache add @ --table '@_*' --source main,far", 0, "@_0 on main", "@_1 on far", "6 of 6")
}

func rowsMoveBetweenServers(s *scene) string {
	far := s.twoServers()
	s.splitOver(far)
	s.execAt(far, "INSERT INTO @_1 VALUES (1, 21)")
	s.exec("DELETE FROM @_0 WHERE id <= 2")
	s.wantPrice("@:1", 21)
	s.wantPrice("@:2", 0)
	s.execAt(far, "INSERT INTO @_1 VALUES (2, 22)")
	s.wantPrice("@:2", 22)

	s.cluster.Leader().Kill()
	s.execAt(far, "CREATE TABLE @_2 "+shardColumns, "INSERT INTO @_2 VALUES (3, 23)")
	s.exec("DELETE FROM @_0 WHERE id = 3")
	s.wantPrice("@:3", 23)

	s.exec("INSERT INTO @_0 VALUES (11, 99)")
	s.awaitWhy("@", "in both @_0 on main and @_1 on far")
	s.exec("DELETE FROM @_0 WHERE id = 11")
	s.await("@")
	s.wantPrice("@:11", 10)
	return reported
}

func serverWithShardsFails(s *scene, fail, mend func(*services.Instance)) string {
	far := s.twoServers()
	s.splitOver(far)
	s.execAt(far, "INSERT INTO @_1 VALUES (2, 22)") // this row is on its way to the other server
	s.awaitPrice("@:2", 22)
	fail(far)
	s.exec("DELETE FROM @_0 WHERE id IN (2, 3)")
	s.awaitWhy("@", "far")
	for price := 31; price <= 33; price++ {
		s.exec(fmt.Sprint("UPDATE @_0 SET price = ", price))
		s.awaitPrice("@:1", price)
	}
	s.quiesce("outbox ls --mapping @", 0, "source_down")
	for key, price := range map[string]int{"@:2": 22, "@:3": 10, "@:11": 10} {
		if err := s.hasPrice(key, price); err != nil {
			s.t.Errorf("a key was removed on a guess: %v", err)
		}
	}
	mend(far)
	s.await("@")
	s.wantPrice("@:2", 22)
	s.wantPrice("@:3", 0)
	return healed
}

// addTenant creates a database with one row in the table @.
func (s *scene) addTenant(server *services.Instance, name string, price int) {
	s.execAt(server, "CREATE DATABASE "+name, "CREATE TABLE "+name+".@ "+shardColumns, fmt.Sprintf("INSERT INTO %s.@ VALUES (1, %d)", name, price))
}

const grantTenants = "GRANT SELECT, REFERENCES ON `tenant\\_%`.* TO quiesce_read, quiesce_binlog"

func tenantMoves(s *scene) string {
	far := s.twoServers()
	s.exec(grantTenants)
	s.execAt(far, grantTenants)
	s.addTenant(s.pair, "tenant_a", 10)
	s.addTenant(s.pair, "tenant_b", 20)
	s.added = true
	s.quiesce("cache add @ --table 'tenant_*.@' --source main,far", 0, "@:{shard}:{id}", "2 of 2")
	s.addTenant(far, "tenant_b", 21)
	s.exec("DROP DATABASE tenant_b")
	s.wantPrice("@:b:1", 21)

	far.KillMySQL()
	s.exec("DELETE FROM tenant_a.@") // its key names its shard, so it need not wait for the other server
	s.awaitPrice("@:a:1", 0)
	far.StartMySQL()
	s.await("@")
	s.wantPrice("@:b:1", 21)
	return healed
}

func tenantIsCopied(s *scene) string {
	far := s.twoServers()
	s.exec(grantTenants)
	s.execAt(far, grantTenants)
	s.addTenant(s.pair, "tenant_a", 10)
	s.addTenant(s.pair, "tenant_b", 20)
	s.exec("INSERT INTO tenant_b.@ VALUES (2, 20)")
	s.added = true
	s.quiesce("cache add @ --table 'tenant_*.@' --source main,far", 0, "3 of 3")
	s.addTenant(far, "tenant_b", 21) // without the second row, which the application has deleted there
	s.obey(s.awaitWhy("@", "leave out tenant_b.@ on main"))
	s.wantPrice("@:b:1", 21)
	s.wantPrice("@:b:2", 0)
	s.exec("UPDATE tenant_b.@ SET price = 5")
	s.wantPrice("@:b:1", 21)
	s.await("@")
	return reported
}
