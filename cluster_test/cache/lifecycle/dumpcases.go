package lifecycle

import (
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const restores = 3

// slowRestore pauses between the creation of each table of Quiesce and its rows, as the restore of a large database may. That is
// when a write of the leader could collide with the dump, so a few restores show what would otherwise take dozens. A changed primary key
// makes the leader write its marker, because no row can show that this commit is visible.
func slowRestore(s *scene, dump string) string {
	const rows = "LOCK TABLES `quiesce_"
	return strings.ReplaceAll(dump, rows, s.named("UPDATE @ SET id = -id WHERE id IN (9, -9); DO SLEEP(0.5); ")+rows)
}

// dumpCases show that the tables of Quiesce do not break the programs that dump and restore a database.
func dumpCases() []trial {
	var all []trial
	for _, program := range []string{"mysqldump", "mariadb-dump"} {
		all = append(all, trial{name: fmt.Sprintf("a dump of %s is restored %d times", program, restores), own: true,
			play: func(s *scene) string { return dumpAndRestore(s, program) }})
	}
	return all
}

// dumpAndRestore has a database of its own, which it restores whole. Only the application's table is left out, so that the
// application keeps capture busy all the time.
func dumpAndRestore(s *scene, program string) string {
	dump, client := services.DumpProgram(s.t, program), services.Client(s.t)
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	restored := []string{"accounts", "orders", "zones"} // before and after the tables of Quiesce
	for _, table := range restored {
		s.exec("CREATE TABLE "+table+" (id INT PRIMARY KEY, v INT)", "INSERT INTO "+table+" VALUES (1, 0)")
		s.quiesce("cache add "+table, 0)
	}
	arguments := []string{"--ignore-table=" + database + "." + s.table, database}
	if program == "mysqldump" && strings.Contains(s.texts("SELECT VERSION()", 0)[0], "MariaDB") {
		arguments = append(arguments, "--column-statistics=0")
	}
	began := time.Now()
	for round := range restores {
		text := services.RunTool(s.t, s.pair.MySQLAdminDSN, "", dump, arguments...)
		s.exec("UPDATE zones SET v = v + 1")
		if s.way == api.WayTrigger { // whose writes need the outbox table, which the restore drops for a moment
			s.app.without(func() { services.RunTool(s.t, s.pair.MySQLAdminDSN, text, client, database) })
		} else {
			services.RunTool(s.t, s.pair.MySQLAdminDSN, slowRestore(s, text), client, database)
		}
		if v := s.number("SELECT v FROM zones"); v != 0 {
			s.t.Fatalf("restore %d has left out the last table", round)
		}
		s.t.Logf("restore %d has ended after %v", round+1, time.Since(began).Round(time.Second))
	}
	for _, table := range restored {
		s.await(table)
		if got := s.redis.Get(table + ":1"); got != `{"id":1,"v":0}` {
			s.t.Errorf("%s:1 is %q", table, got)
			return silentlyWrong
		}
	}
	return s.judge(changedTable)
}
