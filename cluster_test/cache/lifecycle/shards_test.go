package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// shardedScene has the tables orders_0 to orders_3, with the rows 1 to 8 spread over them.
func shardedScene(t *testing.T) *scene {
	t.Parallel()
	return shardedSceneAlone(t)
}

// shardedSceneAlone is for a test that keeps the processors so busy that those beside it would time out.
func shardedSceneAlone(t *testing.T) *scene {
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	for n := range 4 {
		s.exec(fmt.Sprintf("CREATE TABLE @_%d %s", n, shardColumns), fmt.Sprintf("INSERT INTO @_%d VALUES (%d, 10), (%d, 10)", n, n+1, n+5))
	}
	return s
}

func TestShards_ComeAndGoWithoutACommand(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*'", 0, "4 tables now", "@_0, @_1, @_2, @_3", "8 of 8")
	compared := s.status().Compared.Reconciliation

	s.exec("INSERT INTO @_3 VALUES (1, 11)", "DELETE FROM @_0 WHERE id = 1", "DELETE FROM @_1 WHERE id = 2")
	s.wantPrice("@:1", 11)
	s.wantPrice("@:2", 0)
	s.exec("CREATE TABLE @_4 LIKE @_0", "INSERT INTO @_4 VALUES (2, 12)", "CREATE TABLE @_5 (PRIMARY KEY (id)) SELECT id + 50 AS id, price FROM @_4")
	s.wantPrice("@:2", 12)
	s.wantPrice("@:52", 12)

	s.exec("CREATE TABLE staged "+shardColumns, "INSERT INTO staged VALUES (60, 16)", "RENAME TABLE staged TO @_6")
	s.wantPrice("@:60", 16)
	s.unlogged("CREATE TABLE @_7 "+shardColumns, "INSERT INTO @_7 VALUES (70, 17)")
	s.awaitPrice("@:70", 17)
	s.exec("DROP TABLE @_4, @_6")
	s.wantPrice("@:2", 0)
	s.wantPrice("@:60", 0)
	if status := s.status(); status.Shards != 6 || status.Compared.Reconciliation != compared {
		t.Errorf("it should have 6 shards, and no further comparison of all of them: %+v", status)
	}
	s.added = true
	s.remove()
}

func TestShards_MigrationHoldsUpOnlyThoseThatDoNotFit(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*'", 0)

	s.exec("ALTER TABLE @_2 MODIFY id BIGINT", "INSERT INTO @_2 VALUES (5000000000, 15)", "ALTER TABLE @_3 ADD extra INT FIRST", "UPDATE @_3 SET price = 13")
	s.wantPrice("@:5000000000", 15)
	s.wantPrice("@:4", 13)

	s.exec("ALTER TABLE @_1 CHANGE price cost INT", "UPDATE @_1 SET cost = 21")
	s.awaitWhy("@", "changes wait in 1 of 4 shards, such as @_1: column price is gone")
	s.exec("UPDATE @_0 SET price = 20", "DELETE FROM @_0 WHERE id = 5")
	s.awaitPrice("@:1", 20)
	s.awaitPrice("@:5", 0)
	s.awaitPrice("@:2", 0)
	s.exec("ALTER TABLE @_0 CHANGE price cost INT", "ALTER TABLE @_2 CHANGE price cost INT", "ALTER TABLE @_3 CHANGE price cost INT")
	s.run(t, s.awaitWhy("@", "4 of 4 shards").Next+" --timeout 1m").Want(t, 0, "are in the cache")
	s.wantPrice("@:2", 21)
}

func TestShards_OnlineSchemaChangeAndLockDisturbNoOtherShard(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.exec("RENAME TABLE @_0 TO a_@, @_1 TO b_@")
	s.quiesce("cache add @ --table '*_@'", 0, "2 tables now")
	s.exec("CREATE TABLE _a_@ LIKE a_@", "INSERT INTO _a_@ SELECT id, 77 FROM a_@")
	s.wantPrice("@:1", 10)
	s.exec("RENAME TABLE a_@ TO _old_a_@, _a_@ TO a_@")
	s.wantPrice("@:1", 77)

	lock, err := admin(t, s.pair).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for _, statement := range []string{"LOCK TABLES a_orders WRITE", "UPDATE a_orders SET price = 78"} {
		services.Exec(t, lock, statement)
	}
	for price := 21; price <= 23; price++ {
		s.exec(fmt.Sprint("UPDATE b_@ SET price = ", price))
		s.awaitPrice("@:2", price)
	}
	s.awaitWhy("@", "shard a_@: another session holds a lock")
	lock.Close()
	s.wantPrice("@:1", 78)
}

func TestShards_RowInTwoOfThemIsReported(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*'", 0)
	s.exec("INSERT INTO @_2 SELECT * FROM @_0 WHERE id = 1")
	s.awaitWhy("@", "a row with the same key is in both @_0 and @_2")
	s.quiesce("reconciliation run @", 65, "in both @_0 and @_2")
	s.exec("DELETE FROM @_0 WHERE id = 1")
	s.await("@")
	s.wantPrice("@:1", 10)

	s.unlogged("UPDATE @_3 SET price = 5", "DELETE FROM @_1 WHERE id = 2")
	s.awaitPrice("@:4", 5) // by a spot check
	s.awaitWhy("@", "without a row")
}

func TestShards_TenantsHaveKeysOfTheirOwn(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	s.exec(grantTenants)
	s.addTenant(s.pair, "tenant_a", 10)
	s.addTenant(s.pair, "tenant_b", 20)
	s.quiesce("cache add @ --table 'tenant_*.@' --key 'u:{id}'", 64, "put {shard} into the key")
	file := filepath.Join(t.TempDir(), "shop.yaml")
	const entries = `caches:
  users: {table: "tenant_*.users", key: "t:{shard}:user:{id}"}
  read: {table: "tenant_*.users", adopt: ["r:{shard}:{id}", "r:{shard}:all"]}
  present: {table: "tenant_*.users", key: "p:{shard}:{id}", mode: write_through_if_present}
`
	if err := os.WriteFile(file, []byte(entries), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"r:a:1", "r:a:all", "r:b:1", "r:b:all", "p:a:1"} {
		s.redis.Do("SET", key, `{"id":1,"price":`+map[byte]string{'a': "10", 'b': "20"}[key[2]]+"}")
	}
	s.quiesce("apply --yes -f '"+file+"'", 0)
	s.quiesce("diff -f '"+file+"'", 0)
	s.quiesce("export >'"+file+"' && quiesce diff -f '"+file+"'", 0)
	s.quiesce("key check @ t:b:user:1", 0, "equal")

	s.exec("UPDATE tenant_a.@ SET price = 11")
	s.wantPrice("t:a:user:1", 11)
	s.awaitPrice("p:a:1", 11)
	s.awaitPrice("r:a:1", 0)
	s.awaitPrice("r:a:all", 0)
	s.wantPrice("r:b:1", 20)
	s.wantPrice("r:b:all", 20)

	s.exec("CREATE DATABASE tenant_c", "CREATE TABLE tenant_c.teams (id INT PRIMARY KEY)", "INSERT INTO tenant_c.teams VALUES (30)",
		"CREATE TABLE tenant_c.@ (id INT PRIMARY KEY, price INT, FOREIGN KEY (price) REFERENCES teams (id) ON DELETE CASCADE)",
		"INSERT INTO tenant_c.@ VALUES (1, 30)")
	s.wantPrice("t:c:user:1", 30)
	s.exec("DELETE FROM tenant_c.teams", "DROP DATABASE tenant_a")
	s.wantPrice("t:c:user:1", 0)
	s.wantPrice("t:a:user:1", 0)
	s.wantPrice("t:b:user:1", 20)
}

func TestShards_TenantThatTheAccountMayNotSeeIsReported(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	s.addTenant(s.pair, "tenant_a", 10)
	s.exec("GRANT SELECT, REFERENCES ON tenant_a.* TO quiesce_read, quiesce_binlog")
	s.quiesce("cache add @ --table 'tenant_*.@'", 0)
	s.addTenant(s.pair, "tenant_b", 20)
	s.awaitWhy("@", "tenant_b.@: the account of source main may not see it")
	s.exec(grantTenants)
	s.awaitPrice("@:b:1", 20)
	s.await("@")
}

func TestShards_WrongRequestsSayWhatToDo(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*' --way trigger", 64, "follows the binary log")
	s.quiesce("cache add @ --table '@_*' --way outbox", 64, "follows the binary log")
	s.quiesce("cache add @ --table 'order_*'", 64, "no table that the nodes may read matches order_*")
	s.quiesce("cache add @ --table '*_*_*'", 64, "one star")
	s.quiesce("cache add @ --table @_0 --key 'o:{shard}:{id}'", 64, "needs a pattern")
	s.quiesce("cache add @ --table '@_*' --source main,nowhere", 64, `no source "nowhere"`)
	s.quiesce("cache adopt '@_*'", 64, "--key")
	s.exec("CREATE TABLE @_items (id INT PRIMARY KEY, order_id INT)", "CREATE TABLE `star*` (id INT PRIMARY KEY)", "CREATE TABLE stars (id INT PRIMARY KEY)")
	s.quiesce("cache add @ --table '@_*' --embed @_items", 64, "cannot have embed")
	s.quiesce("cache add @ --table '@_*'", 64, "@_items differs from the other tables", "--skip-tables")
	s.quiesce("cache add @ --table '@_*' --skip-tables @_items", 0, "8 of 8")
	s.quiesce("cache add @ --ttl 1h", 0, "4 tables now")
	s.quiesce("cache add star --table 'star*'", 0, "!tables now")
}

// With so many tables a delivery looks for a row outside its round.
func TestShards_RowIsFoundAmongHundreds(t *testing.T) {
	tier.Full(t)
	s := shardedSceneAlone(t)
	var statements []string
	for n := 4; n < 520; n++ {
		statements = append(statements, fmt.Sprintf("CREATE TABLE @_%d LIKE @_0", n))
	}
	s.unlogged(statements...)
	s.quiesce("cache add @ --table '@_*'", 0, "520 tables now", "8 of 8")
	s.exec("INSERT INTO @_519 VALUES (1, 11)", "DELETE FROM @_0")
	s.wantPrice("@:1", 11)
	s.wantPrice("@:5", 0)
}

func TestShards_MoreThanTheLimitAreRefusedAtOnce(t *testing.T) {
	tier.Full(t)
	s := shardedSceneAlone(t)
	var statements []string
	for n := 4; n <= fsm.ShardsMax; n++ {
		statements = append(statements, fmt.Sprintf("CREATE TABLE @_%d (id INT PRIMARY KEY) ENGINE = MEMORY", n)) // the fastest to create
	}
	s.unlogged(statements...)
	s.quiesce("cache add @ --table '@_*'", 64, "more than 4,096 tables match", "narrower patterns")
}

func TestShards_NumbersKeepCopiesOut(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*' --dry-run", 0, "the pattern @_{n} matches the same tables")
	s.quiesce("cache add @ --table '@_{n}'", 0, "4 tables now", "8 of 8")
	s.exec("CREATE TABLE @_0_bak LIKE @_0", "INSERT INTO @_0_bak SELECT * FROM @_0", "DELETE FROM @_0", "CREATE TABLE @_tags (tag INT PRIMARY KEY)",
		"CREATE TABLE @_10 LIKE @_0", "INSERT INTO @_10 VALUES (10, 11)")
	s.wantPrice("@:1", 0)
	s.wantPrice("@:10", 11)
	s.quiesce("export >caches.yaml && quiesce diff -f caches.yaml", 0)
	s.quiesce("cache add @ --table '@_*' --skip-tables @_tags --dry-run", 0, "@_0_bak is named unlike the other tables")
}

func TestShards_NewcomerThatLooksLikeACopyIsAcceptedOrTakesItsValuesAway(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*'", 0)
	s.exec("CREATE TABLE @_0_restore LIKE @_0", "INSERT INTO @_0_restore VALUES (1, 5), (70, 5)")
	s.awaitWhy("@", "@_0_restore matches @_* and has become a shard")
	s.awaitPrice("@:1", 5)
	s.exec("DROP TABLE @_0_restore")
	s.wantPrice("@:1", 10)
	s.wantPrice("@:70", 0)

	s.exec("CREATE TABLE @_eu LIKE @_0", "INSERT INTO @_eu VALUES (80, 8)")
	s.awaitWhy("@", "If it is a shard, run `quiesce cache add @`.")
	s.quiesce("cache add @", 0)
	s.await("@")
	s.wantPrice("@:80", 8)
}

func TestShards_TableOfAnotherKindHoldsNothingBack(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_*'", 0)
	s.exec("CREATE TABLE @_tags (order_id INT, tag INT, PRIMARY KEY (order_id, tag))", "INSERT INTO @_tags VALUES (1, 1)",
		"CREATE TABLE @_notes (id INT PRIMARY KEY, body TEXT)", "INSERT INTO @_notes VALUES (1, ''), (2, ''), (99, '')")
	s.awaitWhy("@", "2 of 6 shards")
	s.exec("DELETE FROM @_0 WHERE id = 1", "UPDATE @_1 SET price = 12", "DROP TABLE @_2")
	s.awaitPrice("@:1", 0)
	s.awaitPrice("@:2", 12)
	s.awaitPrice("@:3", 0)
	s.obey(s.awaitWhy("@", "it is not a shard, so leave"))
	s.await("@")
}

func TestShards_AdoptedKeyWithRowsInSeveralFollowsWhenOneLeaves(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "orders")
	for n := range 5 {
		s.exec(fmt.Sprintf("CREATE TABLE @_%d (id INT PRIMARY KEY, user_id INT, KEY (user_id))", n), fmt.Sprintf("INSERT INTO @_%d VALUES (%d, 7)", n, n))
	}
	s.redis.Do("SET", "user:7:orders", pickled)
	s.quiesce("cache adopt '@_{n}' --name @ --key 'user:{user_id}:orders'", 0)
	for name, leave := range map[string]func(){
		"DROP":     func() { s.exec("DROP TABLE @_0") },
		"TRUNCATE": func() { s.exec("TRUNCATE @_1") },
		"RENAME":   func() { s.exec("RENAME TABLE @_2 TO archive") },
		"skip":     func() { s.quiesce("cache adopt '@_{n}' --name @ --key 'user:{user_id}:orders' --skip-tables @_3", 0) },
		"a PUT of the mapping": func() {
			s.exec("CREATE TABLE @_9 LIKE @_4", "INSERT INTO @_9 VALUES (9, 7)")
			s.quiesce("cache wait @ --within 1m", 0)
			s.redis.Do("SET", "user:7:orders", pickled)
			s.applyMapping("{source: main, target: cache, table: '@_{n}', skip_tables: [@_9], primary_key: [id], key_columns: [user_id], " +
				"key: 'user:{user_id}:orders', mode: invalidate, owns_prefix: true}")
		},
	} {
		s.quiesce("cache wait @ --within 1m", 0)
		s.redis.Do("SET", "user:7:orders", pickled)
		leave()
		if s.quiesce("cache wait @ --within 1m", 0); s.get("user:7:orders") != "" {
			t.Errorf("the key has stayed after %s", name)
		}
	}
}

func TestShards_OneGetsUnsignedIDs(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_{n}'", 0)
	s.exec("ALTER TABLE @_2 MODIFY id BIGINT UNSIGNED", "INSERT INTO @_2 VALUES (18446744073709551615, 15)", "INSERT INTO @_1 VALUES (-4, 14)")
	s.await("@")
	s.wantPrice("@:18446744073709551615", 15)
	s.wantPrice("@:-4", 14)
	s.exec("DELETE FROM @_2")
	s.wantPrice("@:18446744073709551615", 0)
}

func TestShards_ColumnIsRenamedDuringARefill(t *testing.T) {
	tier.Full(t)
	s := shardedScene(t)
	s.quiesce("cache add @ --table '@_{n}'", 0)
	release := s.hold("LOCK TABLES @_0 WRITE")
	s.redis.Do("FLUSHALL")
	s.awaitWhy("@", "0 % done")
	s.exec("ALTER TABLE @_1 CHANGE price cost INT", "ALTER TABLE @_2 CHANGE price cost INT", "ALTER TABLE @_3 CHANGE price cost INT")
	release()
	s.exec("ALTER TABLE @_0 CHANGE price cost INT")
	s.obey(s.awaitWhy("@", "4 of 4 shards"))
	s.await("@")
	s.wantPrice("@:8", 10)
}

func TestShards_ServerKeepsNamesInLowerCase(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newScene(t, newWorld(t, api.WayBinlog, 1), "users")
	if !s.isMariaDB() {
		t.Skip("MySQL takes this setting only for a new data folder")
	}
	s.keepLowerCase()
	s.exec(grantTenants)
	for _, tenant := range []string{"Acme", "plain", "Test"} {
		s.addTenant(s.pair, "Tenant_"+tenant, 10)
		s.redis.Do("SET", "t:"+tenant+":1", pickled)
	}
	s.quiesce("cache add @ --table 'Tenant_*.Users' --skip-tables Tenant_Test.Users", 0, "2 tables now", "{shard} is in lower case")
	s.wantPrice("@:acme:1", 10)
	s.quiesce("cache adopt 'Tenant_*.Users' --name read --key 't:{shard}:{id}'", 0, "!have no row")
	s.addTenant(s.pair, "Tenant_BigCorp", 10)
	for _, tenant := range []string{"Acme", "BigCorp", "plain"} {
		key := "t:" + tenant + ":1"
		for range 2 { // the first removal may be that of the repair
			s.redis.Do("SET", key, pickled)
			s.exec("UPDATE Tenant_" + tenant + ".@ SET price = price + 1")
			s.awaitPrice(key, 0)
			s.await("read")
		}
	}
}
