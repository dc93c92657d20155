package lifecycle

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// sharedRedisCases show that Quiesce shares a Redis with an application, with other caches and with other clusters.
func sharedRedisCases() []trial {
	return []trial{
		{name: "a staging cluster gets the Redis of production", way: api.WayBinlog, alone: true, play: withLogins(stagingCluster)},
		{name: "a backup is restored to a new cluster", own: true, play: restoredCluster},
		{name: "one node names another Redis", way: api.WayBinlog, own: true, play: otherRedis, reason: api.CacheServersDiffer},
		{name: "two adopted caches share their keys", way: api.WayBinlog, play: withLogins(sharedKeys)},
		{name: "values go stale in a full Redis that evicts", way: api.WayBinlog, alone: true, play: withLogins(staleInFullRedis)},
		{name: "rows change while Redis refuses writes", alone: true, play: withLogins(refusedWrites)},
		{name: "keys go wrong while Redis refuses writes", way: api.WayBinlog, alone: true, play: withLogins(wrongWithoutRoom)},
		{name: "a column is dropped while Redis refuses writes", way: api.WayBinlog, alone: true, play: withLogins(changedWithoutRoom)},
		{name: "an import would fill a small Redis", own: true, play: importIntoSmallRedis},
		{name: "a million rows are imported into an adopted table", way: api.WayBinlog, own: true, play: importedRows},
	}
}

func withLogins(play func(*scene) string) func(*scene) string {
	return func(s *scene) string {
		requireAll := s.logins()
		defer requireAll()
		return play(s)
	}
}

func stagingCluster(s *scene) string {
	s.begin()
	staging := &scene{t: s.t, table: s.table, late: s.late}
	staging.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) { o.Redis = s.redis.Addr })) // by another address
	staging.exec("CREATE TABLE @ ("+columns+")", "INSERT INTO @ VALUES (1, -1, 'staging', 1)")
	const add = "cache add @ --exclude owner"
	staging.quiesce(add, 1, "belong to cache @ (table shop.@)", "nothing was changed", "--take-over")
	staging.quiesce("cleanup new --target cache --pattern '@:*' --yes", 0)
	s.judge(lostData)

	staging.quiesce(add+" --take-over", 0, "the keys are taken over from cache @")
	s.eventually("the former cache to stop", func() bool { return s.status().Reason == api.CacheKeysClaimed })
	s.exec("UPDATE @ SET price = 7 WHERE id = 1")
	s.eventually("the key to be that of staging", func() bool { return strings.Contains(s.get("@:1"), "staging") })
	s.quiesce("why cache/@", 0, "has stopped writing")

	staging.quiesce("cache rm @", 0)
	s.eventually("the former cache to go on", func() bool { return s.status().Reason != api.CacheKeysClaimed })
	s.judge(changedTable)
	return reported
}

func restoredCluster(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	defer s.logins()()
	s.begin()
	backup := s.cluster.Backup(s.cluster.Nodes[0])
	s.cluster.Nodes[0].Kill()
	s.cluster = harness.Start(s.t, s.options)
	if answer, err := s.cluster.Restore(s.cluster.Nodes[0], backup, "reason=test&foreign=true"); err != nil || answer.Status != http.StatusOK {
		s.t.Fatalf("the restore: %+v, %v", answer, err)
	}
	s.cluster.AwaitWhole()
	outcome := s.judge(changedTable)
	s.eventually("the former claim to be replaced", func() bool {
		return strings.Count(s.redis.HGet("qg:marker:claims", "claims"), `"cluster"`) == 1
	})
	s.quiesce("cache add @", 0)
	return outcome
}

func otherRedis(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 3))
	defer s.logins()()
	s.begin()
	odd := s.cluster.Follower()
	restartWith := func(targets string) {
		odd.Kill()
		odd.Settings["targets"] = targets
		odd.Start()
		s.cluster.AwaitWhole()
	}
	const cacheAt = "{cache: {addr: %q}}"
	restartWith("{}")
	s.eventually("the missing target to be named", func() bool {
		lacks := odd.ID + " lacks the target cache"
		return strings.Contains(s.try("status").Output, lacks) && strings.Contains(s.try("why cluster").Output, lacks)
	})
	restartWith(fmt.Sprintf(cacheAt, services.OwnRedis(s.t).Addr))
	s.eventually("the difference to be noticed", func() bool { return s.status().Reason == api.CacheServersDiffer })
	s.obey(s.status())
	for _, command := range []string{"status", "why cluster", "why cache/@"} {
		s.quiesce(command, 0, odd.ID+" leads to another server for the target cache")
	}
	s.redis.Freeze()
	for began := time.Now(); time.Since(began) < 20*time.Second; <-time.After(time.Second) {
		if s.cluster.Leader() == odd {
			s.t.Error("the node with the other Redis has taken over")
			break
		}
	}
	s.redis.Thaw()
	s.try("node lead " + odd.ID)
	s.eventually("that node to hand over", func() bool { return s.cluster.Leader() != odd })
	restartWith(fmt.Sprintf(cacheAt, s.redis.Addr)) // the same server by another address
	s.judge(changedTable)
	return reported
}

func sharedKeys(s *scene) string {
	s.begin()
	for i, table := range []string{"@_0", "@_1"} {
		s.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY, v INT)", fmt.Sprintf("INSERT INTO %s VALUES (%d, 0)", table, i))
		s.redis.Do("SET", fmt.Sprint(s.table, "_order:", i), fmt.Sprintf(`{"id":%d,"v":0}`, i))
	}
	for _, table := range []string{"@_0", "@_1"} {
		s.quiesce("cache adopt "+table+" --key '@_order:{id}' --owns-prefix", 0)
	}
	s.await("@_0")
	s.await("@_1")
	s.quiesce("reconciliation run @_0 --orphans", 0)
	s.redis.Do("SET", s.table+"_order:9", `{"id":9,"v":0}`)
	s.quiesce("reconciliation run @_0 --orphans", 65, "@_order:9")
	s.quiesce("cache rm @_0 --keys", 0)
	if s.get("@_order:1") == "" {
		s.t.Error("the key of the other table was removed")
	}
	s.quiesce("cache rm @_1 --keys", 0)
	return s.judge(lostData)
}

func staleInFullRedis(s *scene) string {
	s.create("")
	s.digits()
	s.exec("INSERT INTO @ SELECT 10000 + 100 * a.n + b.n, 1, 'old', 1 FROM @_d a, @_d b WHERE a.n < 50")
	s.add()
	defer s.ballast()()
	lift := s.limitMemory("allkeys-lru", 5<<20)
	s.app.without(func() {
		for id := 10_000; id < 14_000; id++ { // as if they had been evicted
			s.redis.Do("DEL", fmt.Sprint(s.table, ":", id))
		}
		s.unlogged("UPDATE @ SET note = 'new' WHERE id >= 10000")
	})
	s.eventually("the stale keys to be written again", func() bool {
		for id := 14_000; id < 15_000; id++ {
			if !strings.Contains(s.get(fmt.Sprint("@:", id)), "new") {
				return false
			}
		}
		return true
	})
	s.eventually("the cache to be in step", func() bool { return s.status().State == api.CacheInStep })
	s.quiesce("cache status @", 0, "Redis is full and evicts keys")
	if s.get("@:10000") != "" {
		s.t.Error("a key was added to the full Redis")
	}
	lift()
	return s.judge(changedTable)
}

func refusedWrites(s *scene) string {
	s.begin()
	defer s.ballast()()
	lift := s.limitMemory("noeviction", -(10 << 20))
	s.exec("INSERT INTO @ VALUES (50, 1, 'new', 1)", "UPDATE @ SET note = 'changed' WHERE id = 1", "DELETE FROM @ WHERE id = 2")
	s.eventually("the keys that exist to follow", func() bool { return strings.Contains(s.get("@:1"), "changed") && s.get("@:2") == "" })
	s.eventually("the status to say why", func() bool { return s.status().Reason == api.CacheTargetFull })
	s.unlogged("UPDATE @ SET note = 'hidden' WHERE id = 3")
	s.eventually("a spot check to repair a key", func() bool { return strings.Contains(s.get("@:3"), "hidden") })
	lift()
	return s.judge(changedTable)
}

// wrongWithoutRoom shows that the lack of keys hides no other problem, and that the advice works while Redis is full.
func wrongWithoutRoom(s *scene) string {
	s.addFlags += " --owns-prefix=false --no-schedule"
	s.begin()
	s.fillRedis("noeviction", -(10 << 20))
	defer s.makeRoom()
	onlyLacksKeys := func() {
		s.eventually("the status to name only the lack of room", func() bool { return s.status().Reason == api.CacheTargetFull })
	}
	advice := func(part string) (command string) {
		s.eventually("the status to advise "+part, func() bool {
			command = s.status().Next
			return strings.Contains(command, part)
		})
		return strings.TrimPrefix(command, "quiesce ")
	}
	s.exec("INSERT INTO @ VALUES (50, 1, 'new', 1)")
	onlyLacksKeys()

	s.unlogged("UPDATE @ SET note = 'hidden' WHERE id = 3")
	s.quiesce(advice("cache repair"), 65, "1 stale")
	s.eventually("the stale key to be written again", func() bool { return strings.Contains(s.get("@:3"), "hidden") })
	onlyLacksKeys()

	s.quiesce("outbox pause --mapping @", 0)
	s.exec("UPDATE @ SET note = 'held' WHERE id = 4")
	s.quiesce(advice("outbox resume"), 0)
	onlyLacksKeys()

	s.unlogged("DELETE FROM @ WHERE id = 2")
	claim := advice("--owns-prefix")
	s.quiesce("cache add @", 77, "rows could not be added") // it does not wait for a cache that cannot become current
	s.quiesce("cache add @ --ttl 1h", 1, "nothing was changed")
	s.quiesce(claim, 77, "rows could not be added")
	s.try(advice("reconciliation approve"))
	s.eventually("the key without a row to be removed", func() bool { return s.get("@:2") == "" })
	onlyLacksKeys()

	s.makeRoom()
	return s.judge(changedTable)
}

func changedWithoutRoom(s *scene) string {
	s.create("")
	s.withOwner = true
	s.add()
	s.fillRedis("noeviction", -(10 << 20))
	defer s.makeRoom()
	s.exec("INSERT INTO @ VALUES (50, 1, 'new', 1)")
	s.eventually("the status to name the lack of room", func() bool { return s.status().Reason == api.CacheTargetFull })
	s.exec("ALTER TABLE @ DROP COLUMN owner", "UPDATE @ SET note = 'changed' WHERE id = 1")
	s.withOwner = false
	s.eventually("the status to name the change", func() bool { return s.status().Reason == api.CacheTableChanged })
	s.exec("ALTER TABLE @ ADD COLUMN title TEXT, ADD COLUMN body TEXT")
	s.quiesce("cache add @ --columns '*'", 1, "would take")
	s.exec("ALTER TABLE @ DROP COLUMN title, DROP COLUMN body")
	said := s.quiesce(strings.TrimPrefix(s.status().Next, "quiesce "), 77, "rows could not be added")
	if strings.Contains(said, "cache rm") {
		s.t.Errorf("the advice would remove a cache that existed before:\n%s", said)
	}
	s.exec("UPDATE @ SET note = 'changed' WHERE id = 2") // the first row has lost its key while the cache waited
	s.eventually("the keys that exist to follow", func() bool { return strings.Contains(s.get("@:2"), "changed") })
	s.makeRoom()
	return s.judge(changedTable)
}

func importIntoSmallRedis(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	s.digits()
	for round, policy := range []string{"volatile-lru", "noeviction", "allkeys-lru"} {
		requireLogins := s.logins()
		lift := s.limitMemory(policy, 4<<20)
		s.exec(fmt.Sprintf("INSERT INTO @ SELECT %d + 100 * a.n + b.n, 1, REPEAT('x', 600), 1 FROM @_d a, @_d b", 100_000*(round+1)),
			"UPDATE @ SET note = '"+policy+"' WHERE id = 1")
		s.eventually("the status to name the full Redis", func() bool {
			cache := s.status()
			isFull := cache.Reason == api.CacheTargetFull || cache.State == api.CacheInStep && strings.Contains(cache.Note, "when_full")
			return isFull && strings.Contains(s.get("@:1"), policy)
		})
		s.redis.Do("SET", "login:new", strings.Repeat("x", 20_000))
		if evicted := s.redis.Info("stats", "evicted_keys"); evicted != "0" {
			s.t.Errorf("with %s, %s keys were evicted", policy, evicted)
		}
		lift()
		requireLogins()
		s.judge(changedTable)
		s.deliver("DELETE FROM @ WHERE id >= 100000")
	}
	return reported
}

func importedRows(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	defer s.logins()()
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_goods (id INT PRIMARY KEY, v INT)", "INSERT INTO @_goods VALUES (-1, 0)")
	s.redis.Do("SET", s.table+"_goods:-1", pickled)
	s.quiesce("cache adopt @_goods --key '@_goods:{id}'", 0)
	defer s.limitMemory("allkeys-lru", 4<<20)()
	s.exec("INSERT INTO @_goods SELECT 10000 * a.n + 100 * b.n + c.n, 0 FROM @_d a, @_d b, @_d c")
	harness.Eventually(s.t, 10*time.Minute, "the import to be delivered", func() error {
		if guards := s.redis.Keys(s.named("qg:{@_goods:*")); len(guards) > 0 {
			s.t.Fatalf("the import has left %d guards", len(guards))
		}
		if out, code := s.shell(s.t, s.named("quiesce cache wait @_goods --within 2s")); code != 0 {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	s.quiesce("cache rm @_goods", 0)
	return s.judge(lostData)
}
