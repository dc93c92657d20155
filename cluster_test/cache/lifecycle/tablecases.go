package lifecycle

import (
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// trial is one case.
type trial struct {
	name  string
	way   string // "" for each
	alone bool   // it concerns the shared servers or the shared cluster
	own   bool   // it begins by starting servers and a cluster of its own
	play  func(*scene) (outcome string)

	reason string // of the status, if the case brings it about and follows its advice
}

// statementMax is how long a statement of the application may wait for cache add.
const statementMax = 1300 * time.Millisecond

// after returns a case whose event is some statements.
func after(name, way string, statements ...string) trial {
	return trial{name: name, way: way, play: func(s *scene) string {
		s.begin()
		s.app.without(func() { s.exec(statements...) })
		return s.judge(changedTable)
	}}
}

// cascade returns a case in which the table has a parent and a grandparent.
func cascade(name, rules, statement string) trial {
	return trial{name: name, play: func(s *scene) string {
		s.withOwner = true
		s.exec("CREATE TABLE @_teams (id INT PRIMARY KEY)", "INSERT INTO @_teams VALUES (1), (2)",
			"CREATE TABLE @_users (id INT PRIMARY KEY, team INT, FOREIGN KEY (team) REFERENCES @_teams (id) ON DELETE CASCADE)", "INSERT INTO @_users VALUES (1, 1), (2, 1), (3, 2)")
		s.create(", FOREIGN KEY (owner) REFERENCES @_users (id) " + rules)
		s.add()
		services.ExecAll(s.t, s.appDB, s.named(statement))
		outcome := s.judge(lostData)
		if outcome == reported {
			s.t.Error("the rows did not follow by themselves")
		}
		return outcome
	}}
}

func tableCases() []trial {
	return []trial{
		{name: "a dump of the table is restored", play: func(s *scene) string {
			s.begin()
			dump := s.dump()
			s.deliver("UPDATE @ SET price = 0", "INSERT INTO @ VALUES (40, 4, 'later', NULL)")
			s.app.without(func() { services.ExecAll(s.t, admin(s.t, s.pair), dump...) })
			return s.judge(changedTable)
		}},
		after("TRUNCATE and a reload", "", "TRUNCATE @", "INSERT INTO @ VALUES (1, 99, 'reloaded', NULL)"),
		after("the table is swapped", "", "CREATE TABLE @_new LIKE @", "INSERT INTO @_new SELECT * FROM @", "RENAME TABLE @ TO @_old, @_new TO @", "UPDATE @ SET price = 77"),
		after("the table is dropped and created again", "", "DROP TABLE @", "CREATE TABLE @ ("+columns+")", "INSERT INTO @ VALUES (1, 99, 'anew', NULL)"),
		after("the UPDATE trigger is dropped", api.WayTrigger, "DROP TRIGGER quiesce_@_au", "UPDATE @ SET price = 77"),
		after("a mapped column becomes a DECIMAL", "", "ALTER TABLE @ MODIFY price DECIMAL(9,2)", "UPDATE @ SET price = 7.5 WHERE id = 1"),
		after("a foreign key that cascades is added", "", "CREATE TABLE @_users (id INT PRIMARY KEY)", "INSERT INTO @_users VALUES (1), (2), (3)",
			"ALTER TABLE @ ADD FOREIGN KEY (owner) REFERENCES @_users (id) ON DELETE CASCADE", "DELETE FROM @_users WHERE id = 1"),
		{name: "a partition is dropped", play: func(s *scene) string {
			s.create(") PARTITION BY RANGE (id) (PARTITION old VALUES LESS THAN (5), PARTITION rest VALUES LESS THAN MAXVALUE")
			s.add()
			s.exec("ALTER TABLE @ DROP PARTITION old")
			return s.judge(changedTable)
		}},
		cascade("a cascade deletes rows", "ON DELETE CASCADE", "DELETE FROM @_users WHERE id = 1"),
		cascade("a cascade over two tables deletes rows", "ON DELETE CASCADE", "DELETE FROM @_teams WHERE id = 1"),
		cascade("a cascade sets NULL", "ON DELETE SET NULL", "DELETE FROM @_users WHERE id = 2"),
		cascade("a cascade updates rows", "ON UPDATE CASCADE", "UPDATE @_users SET id = 30 WHERE id = 3"),
		{name: "the mapping gets another column", play: func(s *scene) string {
			s.begin()
			text := "{source: main, target: cache, table: @, primary_key: [id], key: '@:{id}', mode: write_through, encoding: json, owns_prefix: true, " +
				"columns: [{name: id}, {name: price}, {name: note}, {name: owner}]}"
			s.withOwner = true
			s.applyMapping(text)
			s.exec("UPDATE @ SET owner = 9")
			return s.judge(changedTable)
		}},
		{name: "a row has nearly 8 MiB", play: func(s *scene) string {
			s.create("")
			s.exec("UPDATE @ SET note = REPEAT('x', 300000) WHERE id = 2", "UPDATE @ SET note = REPEAT('y', 8300000) WHERE id = 3")
			s.add()
			return s.judge(lostData)
		}},
		{name: "another program has a key of another type", play: func(s *scene) string {
			s.begin()
			services.GoRedis(s.redis).RPush(s.t.Context(), s.table+":50", "job")
			s.exec("INSERT INTO @ VALUES (50, 5, 'new', NULL)")
			for began := time.Now(); s.status().State != api.CacheDifferent; <-time.After(500 * time.Millisecond) {
				if time.Since(began) > caseMax {
					s.t.Fatal("it is not reported")
				}
			}
			services.GoRedis(s.redis).Del(s.t.Context(), s.table+":50")
			return s.judge(lostData)
		}},
		{name: "cache rm while the table is gone and events wait", play: func(s *scene) string {
			s.begin()
			s.quiesce("outbox pause --mapping @", 0)
			services.GoRedis(s.redis).Set(s.t.Context(), s.table+":lock", "of another program", 0)
			s.exec("UPDATE @ SET price = 1")
			s.app.without(func() {
				s.exec("DROP TABLE @")
				s.quiesce("cache rm @ --keys", 0, "@ is removed")
				s.exec("CREATE TABLE @ (" + columns + ")")
			})
			if s.added = false; services.GoRedis(s.redis).Del(s.t.Context(), s.table+":lock").Val() != 1 {
				s.t.Error("the key of another program is gone")
			}
			return reported
		}},
		{name: "cache add with the DSN of another database", way: api.WayTrigger, play: func(s *scene) string {
			s.create("")
			s.exec("CREATE DATABASE @_staging", "CREATE TABLE @_staging.@ LIKE @")
			s.quiesce("cache add @ --mysql '"+s.pair.MySQLAdminDSN+"@_staging'", 1, "is not the database that the nodes read", "nothing was changed")
			return reported
		}},
		{name: "cache add with an account whose triggers would fail", way: api.WayTrigger, play: func(s *scene) string {
			s.create("")
			s.exec("CREATE USER @ IDENTIFIED BY '"+password+"'", "GRANT SELECT, CREATE, TRIGGER ON shop.* TO @", "GRANT SUPER ON *.* TO @")
			add := "cache add @ --exclude owner --mysql '" + s.dsn(s.table) + "'"
			_, grants, _ := strings.Cut(s.quiesce(add, 1, "nothing was changed"), "run: ")
			s.requireNothing()
			services.ExecAll(s.t, admin(s.t, s.pair), grants[:strings.LastIndex(grants, "`")+1])
			s.added = true
			s.quiesce(add, 0, "are in the cache")
			s.judge(lostData)
			return reported
		}},
		{name: "cache add beside an open transaction", alone: true, play: func(s *scene) string {
			s.create("")
			tx, err := open(s.t, s.dsn("app")).Begin()
			if err == nil {
				_, err = tx.Exec(s.named("SELECT * FROM @"))
			}
			if err != nil {
				s.t.Fatal(err)
			}
			late := s.late()
			end := time.AfterFunc(8*time.Second, func() { _ = tx.Rollback() })
			s.add()
			end.Stop()
			_ = tx.Rollback()
			s.app.without(func() {
				if s.t.Logf("the longest statement took %v", s.app.longest); s.app.longest > statementMax+s.late()-late {
					s.t.Error("that is too long")
				}
			})
			return s.judge(lostData)
		}},
		{name: "the cache moves to triggers and back", way: api.WayBinlog, play: func(s *scene) string {
			s.begin()
			dsn := " --mysql '" + s.dsn("quiesce_triggers") + "'"
			s.quiesce("cache add @ --way trigger"+dsn, 0, "way: from binlog to trigger", "created quiesce_@_ai")
			s.judge(lostData)
			s.quiesce("cache add @ --way binlog"+dsn, 0, "way: from trigger to binlog", "dropped quiesce_@_ad")
			return s.judge(lostData)
		}},
	}
}
