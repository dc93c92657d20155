package lifecycle

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// adviceCases have at least one case for each reason of the status, except those that a case in another file names.
func adviceCases() (all []trial) {
	for _, c := range slices.Concat(delayAdvice(), tableAdvice(), repairAdvice(), rightsAdvice(), adoptionAdvice()) {
		all = append(all, c.trial())
	}
	return all
}

// executing returns a cause that consists of some statements.
func executing(statements ...string) func(*scene) func() {
	return func(s *scene) func() {
		s.exec(statements...)
		s.try("cache wait @ --within 1s") // it makes the leader look at the table now
		return nil
	}
}

func delayAdvice() []advised {
	return []advised{
		{reason: api.CacheCatchingUp, when: "a long pause has ended", cause: func(s *scene) func() {
			s.quiesce("outbox pause --mapping @", 0)
			s.exec("UPDATE @ SET price = 1")
			<-time.After(7 * time.Second)
			s.quiesce("outbox resume --mapping @", 0)
			return nil
		}, own: true},
		{reason: api.CachePaused, when: "a pause was forgotten", cause: func(s *scene) func() {
			s.quiesce("outbox pause --mapping @", 0)
			s.exec("UPDATE @ SET price = 1")
			return nil
		}},
		{reason: api.CacheRemoving, when: "the wrong cache was named", says: "cleanup cancel", cause: func(s *scene) func() {
			var begun api.CacheRemoval
			s.cluster.Must(harness.Request{Method: http.MethodDelete, Path: "/v1/caches/" + s.table + "?keys=true&owns_prefix=true"}, &begun)
			return func() { s.quiesce(fmt.Sprint("cleanup cancel ", begun.Cleanup), 0) }
		}},
		{reason: api.CacheEventsPending, when: "the table is locked", own: true, before: alwaysReadRows, cause: func(s *scene) func() {
			return s.hold("LOCK TABLES @ WRITE", "UPDATE @ SET price = 1")
		}},
		{reason: api.CacheChangesUnread, when: "the outbox table is locked", way: api.WayTrigger, own: true, cause: func(s *scene) func() {
			return s.hold("LOCK TABLES quiesce_outbox WRITE")
		}},
		{reason: api.CacheTransactionOpen, when: "an application has died after it prepared events", cause: func(s *scene) func() {
			events := []api.RowEvent{{Mapping: s.table, PK: []json.RawMessage{json.RawMessage("1")}}}
			s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare", Body: api.PrepareEvents{Events: events, TTLMs: 15_000}}, nil)
			return nil
		}, way: api.WayTrigger},
		{reason: api.CacheTargetSilent, when: "Redis hangs", own: true, cause: func(s *scene) func() {
			s.redis.Freeze()
			return s.redis.Thaw
		}},
		{reason: api.CacheTargetSilent, when: "Redis has got a password", says: "password", own: true, cause: func(s *scene) func() {
			s.redis.Do("CONFIG", "SET", "requirepass", "not known to the nodes")
			s.redis.Do("CLIENT", "KILL", "TYPE", "normal")
			return func() { s.redis.Do("CONFIG", "SET", "requirepass", "") }
		}},
		{reason: api.CacheSourceSilent, when: "MySQL hangs", way: api.WayTrigger, own: true, cause: func(s *scene) func() {
			s.pair.FreezeMySQL()
			return s.pair.ThawMySQL
		}},
		{reason: api.CacheTableUnchecked, when: "MySQL hangs while the node starts", own: true, cause: func(s *scene) func() {
			s.withoutNodes(s.pair.FreezeMySQL)
			return s.pair.ThawMySQL
		}},
		{reason: api.CacheNotSpotChecked, when: "the table is locked for a minute", own: true, cause: func(s *scene) func() {
			return s.hold("LOCK TABLES @ WRITE")
		}},
		{reason: api.CacheTargetFull, when: "Redis is full", own: true, cause: func(s *scene) func() {
			s.fillRedis("noeviction", 1<<20)
			s.exec("INSERT INTO @ VALUES (50, 1, 'new', 1)")
			return s.makeRoom
		}},
	}
}

// alwaysReadRows makes the node read changed rows, because a lock does not hold back those that it takes from the binary log.
func alwaysReadRows(s *scene) {
	settings := s.cluster.Nodes[0].Settings
	s.withoutNodes(func() {
		settings["sources"] = strings.Replace(settings["sources"], "binlog: {", "binlog: {read_rows: true, ", 1)
	})
}

// splitTable makes the table of a case one of two shards. It needs servers of its own.
func splitTable(s *scene) {
	s.table = "orders_0"
	s.exec("CREATE TABLE orders_1 (" + columns + ")")
}

func tableAdvice() []advised {
	const split = "table: 'orders_*', key: '@:{id}'"
	return []advised{
		{reason: api.CacheTableChanged, when: "a column has another type", cause: executing("ALTER TABLE @ MODIFY price DECIMAL(9,2)")},
		{reason: api.CacheTableChanged, when: "a column is renamed", amends: true, cause: renamedNote},
		{reason: api.CacheTableChanged, when: "a listed column is renamed", entry: "columns: [id, price, note]", amends: true, cause: renamedNote},
		{reason: api.CacheTableChanged, when: "a link table matches the star", own: true, before: splitTable, entry: split, amends: true,
			cause: executing("CREATE TABLE orders_tags (order_id INT, tag INT, PRIMARY KEY (order_id, tag))", "DELETE FROM @ WHERE id = 2")},
		{reason: api.CacheShardUnexpected, when: "rows are saved to a copy", own: true, before: splitTable, entry: split, amends: true,
			cause: executing("CREATE TABLE @_bak LIKE @", "INSERT INTO @_bak SELECT * FROM @", "DELETE FROM @ WHERE id < 5")},
		{reason: api.CacheShardUnexpected, when: "an old dump is loaded beside a shard", own: true, before: splitTable, entry: split, amends: true,
			cause: executing("CREATE TABLE @_restore LIKE @", "INSERT INTO @_restore SELECT id, 0, 'old', owner FROM @")},
		{reason: api.CacheWayBroken, when: "a trigger is dropped", way: api.WayTrigger,
			cause: executing("DROP TRIGGER quiesce_@_au", "UPDATE @ SET price = 77")},
		{reason: api.CacheDirectEvents, when: "the source has no outbox account", own: true, entry: "way: outbox", unreported: true,
			options: func(o *harness.Options) { o.Outbox = "" },
			cause:   func(*scene) func() { return nil }},
		{reason: api.CacheRowsNotComparable, when: "a row is too large", says: "could not be compared", cause: func(s *scene) func() {
			s.unlogged("INSERT INTO @ VALUES (50, 1, REPEAT('x', 9000000), 1)")
			s.try("cache repair @")
			return func() { s.exec("UPDATE @ SET note = 'shorter' WHERE id = 50") }
		}},
	}
}

func renamedNote(s *scene) func() {
	s.noteColumn = "remark"
	return executing("ALTER TABLE @ RENAME COLUMN note TO remark")(s)
}

func repairAdvice() []advised {
	loseKeys := func(s *scene) { s.redis.Do("FLUSHALL") }
	return []advised{
		{reason: api.CacheNeedsRepair, when: "the table is swapped",
			cause: executing("CREATE TABLE @_new LIKE @", "INSERT INTO @_new SELECT id, 5, note, owner FROM @", "RENAME TABLE @ TO @_old, @_new TO @")},
		{reason: api.CacheAwaitsApproval, when: "the table is replaced by an empty one",
			cause: executing("CREATE TABLE @_new LIKE @", "RENAME TABLE @ TO @_old, @_new TO @")},
		{reason: api.CacheRepairPostponed, when: "Redis is flushed again and again", own: true, cause: func(s *scene) func() {
			s.eventually("the leader to put a repair off", func() bool {
				loseKeys(s)
				s.try("cache wait @ --within 10s")
				return s.status().Reason == api.CacheRepairPostponed
			})
			return nil
		}},
		{reason: api.CacheRepairPaused, when: "a reconciliation was left paused", own: true, cause: func(s *scene) func() {
			var started api.Reconciliation
			_ = json.Unmarshal([]byte(s.quiesce("reconciliation run @ --repair --rate 1 --no-wait -o json", 0)), &started) // or the next line fails
			s.quiesce(fmt.Sprint("reconciliation pause ", started.ID), 0)
			loseKeys(s)
			return nil
		}},
		{reason: api.CacheDeadLetters, when: "a key has another type", cause: func(s *scene) func() {
			s.redis.Do("RPUSH", s.table+":50", "job")
			s.exec("INSERT INTO @ VALUES (50, 5, 'new', NULL)")
			return func() { s.redis.Do("DEL", s.table+":50") }
		}},
		{reason: api.CacheChangesMissed, when: "a dead letter is discarded", entry: "no_schedule: true", cause: func(s *scene) func() {
			s.redis.Do("RPUSH", s.table+":50", "job")
			s.exec("INSERT INTO @ VALUES (50, 5, 'new', NULL)")
			s.awaitWhy("@", "could not be written")
			s.redis.Do("DEL", s.table+":50")
			s.quiesce("outbox dead discard --mapping @", 0)
			return nil
		}},
		{reason: api.CacheKeysDiffer, when: "a key is spoiled", entry: "no_schedule: true", cause: func(s *scene) func() {
			s.redis.Do("SET", s.table+":5", `{"id":5,"price":0,"note":"first"}`)
			return nil
		}},
		{reason: api.CacheKeysDiffer, when: "keys without a row may be another program's", says: "without a row under", amends: true,
			before: func(s *scene) { s.redis.Do("SET", s.table+":1", `{"id":1,"price":10,"note":"first"}`) }, cause: executing("TRUNCATE @")},
		{reason: api.CacheNeverCompared, when: "the mapping was declared without a fill", entry: "no_schedule: true", cause: func(s *scene) func() {
			spec := json.RawMessage(s.declaration())
			s.quiesce("cache rm @", 0)
			s.cluster.Must(harness.Request{Method: http.MethodPut, Path: "/v1/mappings/" + s.table, Body: spec}, nil)
			return nil
		}},
	}
}

func rightsAdvice() []advised {
	return []advised{
		{reason: api.CacheWayUnverified, when: "the outbox account lacks PROCESS", way: api.WayTrigger, own: true, cause: func(s *scene) func() {
			s.withoutNodes(func() { s.exec("REVOKE PROCESS ON *.* FROM quiesce_outbox") })
			return nil
		}},
		{reason: api.CacheWayBroken, when: "the binlog account may not read the log", says: "may not", own: true, cause: func(s *scene) func() {
			s.withoutNodes(func() { s.exec("REVOKE REPLICATION SLAVE ON *.* FROM quiesce_binlog", "UPDATE @ SET price = 77") })
			return nil
		}},
		{reason: api.CacheTargetUnverified, when: "the account may not use markers", own: true, cause: func(s *scene) func() {
			s.redis.Do("ACL", "SETUSER", "default", "resetkeys", s.named("~@:*"), s.named("~qg:{@:*"))
			return nil
		}},
		{reason: api.CacheOrphansUnseen, when: "the account may not scan", own: true, entry: "owns_prefix: false", cause: func(s *scene) func() {
			s.redis.Do("ACL", "SETUSER", "default", "-scan")
			s.exec("CREATE TABLE @_new LIKE @", "INSERT INTO @_new SELECT * FROM @", "RENAME TABLE @ TO @_old, @_new TO @")
			return func() { s.redis.Do("ACL", "SETUSER", "default", "+scan", "+dbsize") }
		}},
	}
}

func adoptionAdvice() []advised {
	const adopted = "adopt: ['@:{id}']"
	return []advised{
		{reason: api.CacheNotSettled, when: "a transaction stays open", own: true, entry: adopted, cause: func(s *scene) func() {
			release := s.hold("BEGIN", "SELECT * FROM @")
			s.exec("UPDATE @ SET price = 77")
			return release
		}},
		{reason: api.CacheTransactionsUnseen, when: "the account lacks PROCESS", own: true, entry: adopted, cause: func(s *scene) func() {
			// No reader brings the only key back, so the log must say that it was seen before the leader stops.
			s.eventually("the cache to be in step", func() bool { return s.status().State == api.CacheInStep })
			s.withoutNodes(func() { s.exec("REVOKE PROCESS ON *.* FROM quiesce_read") })
			return nil
		}},
		{reason: api.CacheNoKeySeen, when: "no reader has asked yet", says: "Redis has no key", entry: "adopt: ['@:{id}', '@_page:{id}']",
			cause: func(s *scene) func() {
				return func() {
					s.eventually("the key to be seen", func() bool {
						s.redis.Do("SET", s.table+"_page:1", pickled) // the repeats of earlier changes remove it
						return s.status().Reason != api.CacheNoKeySeen
					})
				}
			}},
		{reason: api.CacheOldKeys, when: "Redis has pickles", entry: "adopt: ['@:{id}', '@_old:{id}'], owns_prefix: true",
			before: func(s *scene) {
				for _, id := range []int{1, 2, 3, -1} { // no change removes the last key
					s.redis.Do("SET", fmt.Sprint(s.table, "_old:", id), pickled)
				}
			},
			cause: func(*scene) func() { return nil }},
		{reason: api.CacheComparisonFailed, when: "somebody asks to fill an adopted cache", entry: adopted, cause: func(s *scene) func() {
			s.await("@")
			s.try("reconciliation run @ --repair --fill-missing")
			return nil
		}},
	}
}
