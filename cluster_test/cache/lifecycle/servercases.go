package lifecycle

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// server returns a case that begins with a cache that is right.
func server(name string, event func(*scene)) trial {
	return trial{name: name, alone: true, play: func(s *scene) string {
		s.begin()
		event(s)
		return s.judge(lostData)
	}}
}

func serverCases() []trial {
	return []trial{
		server("FLUSHALL", func(s *scene) { s.redis.Do("FLUSHALL") }),
		server("Redis restarts empty", func(s *scene) { s.replaceRedis(services.OwnRedis(s.world.t)) }),
		server("Redis restarts with an older dump", func(s *scene) {
			s.redis.Do("SAVE")
			s.deliver("UPDATE @ SET price = 99", "DELETE FROM @ WHERE id = 5")
			s.redis.Kill()
			s.redis.Start()
		}),
		server("a replica of Redis that is behind takes over", func(s *scene) {
			replica := services.OwnReplica(s.world.t, s.redis)
			replica.Do("REPLICAOF", "NO", "ONE")
			s.deliver("UPDATE @ SET price = 99")
			s.replaceRedis(replica)
		}),
		server("Redis is switched over as planned", func(s *scene) {
			former, next := s.redis, services.OwnReplica(s.world.t, s.redis)
			next.Do("REPLICAOF", "NO", "ONE")
			host, port, _ := net.SplitHostPort(next.Addr)
			former.Do("REPLICAOF", host, port)
			s.target.Move(next.Addr)
			s.redis = next
			s.resumes()
		}),
		server("Redis is flushed while no node runs", func(s *scene) { s.withoutNodes(func() { s.redis.Do("FLUSHALL") }) }),
		server("the table is restored without triggers while no node runs", func(s *scene) {
			s.withoutNodes(func() {
				s.app.without(func() {
					s.exec("CREATE TABLE @_copy AS SELECT * FROM @", "DROP TABLE @", "CREATE TABLE @ ("+columns+")", "INSERT INTO @ SELECT id, 5, note, owner FROM @_copy")
				})
			})
		}),
		server("the leader is killed", func(s *scene) {
			leader := s.cluster.Leader()
			s.exec("UPDATE @ SET price = 98")
			leader.Kill()
			s.exec("UPDATE @ SET price = 99")
			leader.Start()
			s.cluster.AwaitWhole()
		}),
		{name: "cache add of more than Redis can hold", alone: true, play: func(s *scene) string {
			s.create("")
			for id := 10; id < 60; id++ {
				s.exec(fmt.Sprintf("INSERT INTO @ VALUES (%d, 1, REPEAT('x', 200000), NULL)", id))
			}
			used, _ := strconv.Atoi(s.redis.Info("memory", "used_memory"))
			s.redis.Do("SET", "session", "of a customer", "EX", "600")
			s.redis.Do("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
			s.redis.Do("CONFIG", "SET", "maxmemory", used+4<<20)
			defer s.redis.Do("CONFIG", "SET", "maxmemory-policy", "noeviction")
			defer s.redis.Do("CONFIG", "SET", "maxmemory", 0)
			if s.quiesce("cache add @", 1, "MiB in Redis", "nothing was changed"); s.redis.Do("EXISTS", "session") != int64(1) {
				s.t.Error("a session was evicted")
			}
			return reported
		}},
		{name: "the outbox account has the grants of an earlier release", way: api.WayTrigger, alone: true, play: func(s *scene) string {
			s.begin()
			s.exec("REVOKE TRIGGER, REFERENCES ON shop.* FROM quiesce_outbox", "REVOKE PROCESS ON *.* FROM quiesce_outbox")
			s.withoutNodes(func() { s.exec("DROP TRIGGER quiesce_@_au", "UPDATE @ SET price = 77") })
			return s.judge(changedTable)
		}},
		server("MySQL is killed and starts again", func(s *scene) {
			s.exec("UPDATE @ SET price = 99")
			s.app.without(func() {
				s.pair.KillMySQL()
				s.pair.StartMySQL()
				s.reconnect()
			})
		}),
		server("MySQL fails over to a server that lacks commits", func(s *scene) {
			next := s.copyOfMySQL()
			s.deliver("UPDATE @ SET price = 99", "DELETE FROM @ WHERE id = 5")
			s.app.without(func() {
				s.pair.KillMySQL()
				s.moveTo(next)
			})
		}),
		server("MySQL is switched over as planned", func(s *scene) {
			s.app.without(func() {
				next := s.copyOfMySQL()
				s.exec("SET GLOBAL read_only = 1")
				s.moveTo(next)
			})
			if s.way == api.WayBinlog {
				s.resumesAfterGap()
			} else {
				s.resumes()
			}
		}),
	}
}

func (s *scene) replaceRedis(next *services.RedisServer) {
	s.redis.Kill()
	s.target.Move(next.Addr)
	s.redis = next
}

func (s *scene) withoutNodes(f func()) {
	for _, n := range s.cluster.Nodes {
		n.Kill()
	}
	f()
	for _, n := range s.cluster.Nodes {
		n.Start()
	}
	s.cluster.AwaitWhole()
}

// copyOfMySQL returns another server with the accounts, and with the table as it is now.
func (s *scene) copyOfMySQL() *services.Instance {
	next := services.Own(s.world.t)
	s.prepare(s.t, next)
	services.ExecAll(s.t, admin(s.t, next), s.dump()...)
	return next
}

func (s *scene) moveTo(next *services.Instance) {
	s.pair = next
	s.source.Move(configOf(s.t, next.MySQLAdminDSN).Addr)
	s.reconnect()
}

// reconnect ends the application's connection.
func (s *scene) reconnect() {
	s.appDB.SetMaxIdleConns(0)
	s.appDB.SetMaxIdleConns(1)
}

// resumesAfterGap is for a binary log that does not continue the former one. The reader begins at its end, so only a row that goes
// on changing shows when delivery is back. A row that was committed before then has to arrive too, but through a reconciliation.
func (s *scene) resumesAfterGap() {
	s.exec("INSERT INTO @ VALUES (61, 6, 'during the switch', NULL)")
	s.resumes("UPDATE @ SET price = price + 1 WHERE id = 60")
	harness.Until(s.t, "the row from the gap is cached", func() bool { return s.get("@:61") != "" })
}

// resumes requires that a change reaches Redis within five seconds. It repeats some statements while it waits.
func (s *scene) resumes(meanwhile ...string) {
	began, late := time.Now(), s.late()
	s.exec("INSERT INTO @ VALUES (60, 6, 'after the switch', NULL)")
	for s.redis.Exists(s.table+":60") == 0 {
		for _, statement := range meanwhile {
			s.exec(statement)
		}
		if <-time.After(20 * time.Millisecond); time.Since(began) > lostData+s.late()-late {
			s.t.Fatalf("delivery has not resumed after %v", time.Since(began))
		}
	}
	s.t.Logf("delivery resumed after %v", time.Since(began))
}
