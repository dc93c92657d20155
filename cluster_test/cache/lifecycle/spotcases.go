package lifecycle

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// unseen returns a case whose damage no detector can see.
func unseen(name, way string, damage func(*scene)) trial {
	return trial{name: name, way: way, play: func(s *scene) string {
		s.begin()
		damage(s)
		return s.judge(changedTable)
	}}
}

// spotCases show that a cache is in step only when Quiesce has looked.
func spotCases() []trial {
	return []trial{
		unseen("an UPDATE is kept out of the binary log", api.WayBinlog, func(s *scene) { s.unlogged("UPDATE @ SET price = 77") }),
		unseen("a DELETE is kept out of the binary log", api.WayBinlog, func(s *scene) { s.unlogged("DELETE FROM @ WHERE id = 5") }),
		unseen("a key is changed in Redis", "", func(s *scene) { s.redis.Do("SET", s.table+":5", `{"id":5,"price":0,"note":"first"}`) }),
		unseen("a key is removed in Redis", "", func(s *scene) { s.redis.Do("DEL", s.table+":5") }),
		unseen("a key is added in Redis", "", func(s *scene) { s.redis.Do("SET", s.table+":77", `{"id":77,"price":10,"note":"first"}`) }),
		{name: "all keys get an expiry in Redis", play: unwantedExpiry},
		{name: "a wait looks at a cache that has no schedule", alone: true, play: reportedOnly},
		{name: "a table is truncated whose cache does not own its keys", play: notOwned},
		{name: "one request adds a cache", way: api.WayBinlog, play: oneRequest},
		{name: "many caches await approval", way: api.WayBinlog, own: true, play: manyApprovals},
		{name: "a second cluster follows a first one", own: true, play: secondCluster},
		{name: "the address of Redis moves while the former server stays a primary", own: true, play: movedRedis},
		{name: "the address of MySQL moves while the former server stays writable", own: true, play: movedMySQL},
		{name: "a Redis Cluster loses keys that came with slots", way: api.WayBinlog, own: true, play: lostSlots},
	}
}

// withoutSpotChecks is for a case that shows what a detector does by itself.
func withoutSpotChecks(o *harness.Options) {
	o.Settings["reconcile"] = "{threads_running_max: 10000, target_latency_max: 1m, spot_checks_per_second: 0}"
}

// unlogged runs statements in a session that writes no binary log.
func (s *scene) unlogged(statements ...string) {
	services.RunTool(s.t, s.pair.MySQLAdminDSN, s.named("SET sql_log_bin = 0; "+strings.Join(statements, "; ")), services.Client(s.t), database)
}

func unwantedExpiry(s *scene) string {
	s.begin()
	s.app.without(func() {
		for _, key := range s.keys() {
			s.redis.Do("EXPIRE", key, 3600)
		}
	})
	return s.judge(changedTable)
}

func reportedOnly(s *scene) string {
	s.addFlags = " --no-schedule"
	s.begin()
	s.redis.Do("SET", s.table+":5", "spoiled")
	s.quiesce("cache wait @ --within 8s", 75, "a spot check has found", "quiesce cache repair @")
	s.withoutNodes(func() {})
	s.awaitWhy("@", "a spot check has found") // the new leader checks the table first
	s.quiesce("cache status @ --check", 65, "different", "key @:5 has a different value from its row")
	if s.get("@:5") != "spoiled" {
		s.t.Error("a cache without a schedule was repaired")
	}
	return s.judge(lostData)
}

func notOwned(s *scene) string {
	s.exec("CREATE TABLE @_free (id INT PRIMARY KEY)")
	s.addFile("@_free", "{table: @_free, primary_key: [id], key: '@_free:{id}', mode: write_through, encoding: json, columns: [{name: id}]}", "",
		"so this cache owns them")
	s.quiesce("cache rm @_free --keys", 0)
	s.redis.Do("SET", s.table+":1", `{"id":1,"price":10,"note":"first"}`)
	s.begin()
	s.app.without(func() { s.exec("TRUNCATE @") })
	outcome := s.judge(changedTable)
	if outcome == healed {
		s.t.Error("keys were removed although nobody has said that they are the cache's own")
	}
	return outcome
}

func oneRequest(s *scene) string {
	s.create("")
	path, request := "/v1/caches/"+s.table, api.CacheRequest{Exclude: []string{"owner"}}
	var plan api.CachePlan
	s.cluster.Must(harness.Request{Method: http.MethodPost, Path: path + "/plan", Body: request}, &plan)
	if s.requireNothing(); !plan.Schedules || !plan.Fills || len(plan.Obstacles) > 0 {
		s.t.Fatalf("got %+v, want a plan with a schedule, a backfill and no obstacles", plan)
	}
	var compared []uint64
	for range 2 {
		s.cluster.Must(harness.Request{Method: http.MethodPut, Path: path, Body: request}, new(api.MappingVersion))
		s.quiesce("cache wait @", 0)
		compared = append(compared, s.status().Compared.Reconciliation)
	}
	if s.added = true; compared[0] != compared[1] {
		s.t.Error("the same request has filled the cache again")
	}
	s.quiesce("reconciliation schedule show @", 0, "0 2 * * *")
	return s.judge(0)
}

func manyApprovals(s *scene) string {
	const caches = 24 // more than may run at once
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	for i := range caches {
		table := fmt.Sprint("restored", i)
		s.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY)", "INSERT INTO "+table+" VALUES (1)")
		s.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/caches/" + table, Body: api.CacheRequest{}}, new(api.MappingVersion))
	}
	for i := range caches {
		s.await(fmt.Sprint("restored", i))
		s.exec(fmt.Sprintf("CREATE TABLE empty%d LIKE restored%[1]d", i), fmt.Sprintf("RENAME TABLE restored%d TO full%[1]d, empty%[1]d TO restored%[1]d", i))
	}
	s.eventually("all to await approval", func() bool { return strings.Count(s.quiesce("cache status", 0), "reconciliation approve") == caches })
	s.quiesce("reconciliation approve", 64, "--all")
	s.quiesce("reconciliation approve --all", 0, fmt.Sprint("approved: ", caches))
	s.eventually("their keys to be removed", func() bool { return len(s.redis.Keys("restored*")) == 0 })
	s.judge(lostData)
	return reported
}

func secondCluster(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1, withoutSpotChecks))
	s.begin()
	for range 30 { // so that the guards get tokens that the next cluster does not reach soon
		s.deliver("UPDATE @ SET price = price + 1")
	}
	s.remove()
	s.cluster.Nodes[0].Kill()
	s.cluster = harness.Start(s.t, s.options)
	s.add()
	return s.judge(0)
}

func movedRedis(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1, withoutSpotChecks))
	s.begin()
	next := services.OwnReplica(s.t, s.redis)
	next.Do("REPLICAOF", "NO", "ONE")
	s.deliver("UPDATE @ SET price = 99")
	next.Do("CONFIG", "SET", "requirepass", "not known to the nodes")
	s.target.Move(next.Addr)
	s.eventually("the refusal to be noticed", func() bool { return strings.Contains(s.status().Why, "Redis needs a password") })
	next.Do("CONFIG", "SET", "requirepass", "")
	s.redis = next
	return s.judge(lostData)
}

func movedMySQL(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1, withoutSpotChecks))
	s.begin()
	s.app.without(func() {
		next := s.copyOfMySQL()
		s.moveTo(next)
		s.exec("UPDATE @ SET price = 99")
	})
	return s.judge(lostData)
}

func lostSlots(s *scene) string {
	servers := services.OwnCluster(s.t)
	s.moveToWorld(newWorld(s.t, s.way, 1, withoutSpotChecks, func(o *harness.Options) {
		o.Redis, o.Settings["targets"] = "", fmt.Sprintf("{cache: {kind: cluster, addrs: [%q, %q]}}", servers.Addrs[0], servers.Addrs[2])
	}))
	s.digits()
	s.quiesce("cache add @_d", 0, "100 of 100")
	servers.Replicas[1].Do("CONFIG", "SET", "masterauth", "wrong") // so that it cannot connect again
	servers.Primaries[1].Do("CLIENT", "KILL", "TYPE", "replica")
	var moved []string
	for n := 0; len(moved) < 5; n++ {
		if key := fmt.Sprint(s.table, "_d:", n); servers.Owner(key) == 0 {
			servers.Migrate(key, 1)
			moved = append(moved, key)
		}
	}
	s.quiesce("cache wait @_d", 0)
	servers.Primaries[1].Kill()
	servers.Failover(1)
	s.quiesce("cache wait @_d", 0)
	reader := redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers.Addrs[:1], DialTimeout: time.Second})
	defer reader.Close()
	for _, key := range moved {
		if reader.Exists(s.t.Context(), key).Val() != 1 {
			s.t.Errorf("%s is missing", key)
			return silentlyWrong
		}
	}
	return healed
}
