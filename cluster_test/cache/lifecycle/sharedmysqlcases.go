package lifecycle

import (
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const tenants = 32

// sharedMySQLCases show that many databases and tables of one server neither crowd out the application nor wait for each other.
func sharedMySQLCases() []trial {
	return []trial{
		{name: "one source serves 32 databases", way: api.WayBinlog, own: true, play: oneSource},
		{name: "32 sources share a server", way: api.WayBinlog, own: true, play: manySources},
		{name: "40 of 200 tables are locked", way: api.WayBinlog, own: true, play: manyLockedTables},
	}
}

func tenant(i int) string { return fmt.Sprintf("shop_%02d", i) }

// createTenants creates a database with one table for each tenant, and grants it as docs/shards.md says.
func (s *scene) createTenants() {
	for i := range tenants {
		db := tenant(i)
		s.exec("CREATE DATABASE "+db, "CREATE TABLE "+db+".orders (id INT PRIMARY KEY, v INT)", "INSERT INTO "+db+".orders VALUES (1, 0)")
		script := s.operator.Must(s.t, "quiesce source tables --database "+db)
		services.RunTool(s.t, s.pair.MySQLAdminDSN, strings.ReplaceAll(script, "<password>", "'"+password+"'"), services.Client(s.t))
	}
}

// changeTenants gives each tenant's row a value of its own, and requires that its key follows.
func (s *scene) changeTenants() {
	for i := range tenants {
		s.exec(fmt.Sprintf("UPDATE %s.orders SET v = %d", tenant(i), i+1))
	}
	for i := range tenants {
		s.quiesce("cache wait "+tenant(i)+".orders", 0)
		if got, want := s.get(tenant(i)+".orders:1"), fmt.Sprintf(`{"id":1,"v":%d}`, i+1); got != want {
			s.t.Errorf("the key of %s is %s, and should be %s", tenant(i), got, want)
		}
	}
}

func (s *scene) dumpThreads() int {
	return s.number("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'")
}

func oneSource(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	defer s.logins()()
	s.begin()
	s.createTenants()
	for i := range tenants {
		s.quiesce("cache add "+tenant(i)+".orders", 0, "1 of 1 are in the cache")
	}
	s.quiesce("cache add users --table mysql.user", 64, "belongs to the server itself")
	s.quiesce("cache add other --table shop_00.orders --way trigger", 64, "needs the way binlog")
	s.changeTenants()
	s.watchSessions(10 * time.Second)
	s.eventually("one reader of the binary log to be left", func() bool { return s.dumpThreads() == 1 })
	return s.judge(lostData)
}

func manySources(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) { delete(o.Settings, "reconcile") }))
	defer s.logins()()
	s.begin()
	s.createTenants()
	source := func(name, db string) string {
		dsn := func(user string) string { return strings.TrimSuffix(s.dsn(user), database) + db }
		return fmt.Sprintf("%s: {dsn: %q, outbox: {dsn: %q}, binlog: {dsn: %q}}", name, dsn("quiesce_read"), dsn("quiesce_outbox"), dsn("quiesce_binlog"))
	}
	sources := []string{source("main", database)}
	for i := range tenants {
		sources = append(sources, source(tenant(i), tenant(i)))
	}
	s.withoutNodes(func() { s.cluster.Nodes[0].Settings["sources"] = "{" + strings.Join(sources, ", ") + "}" })
	for i := range tenants {
		s.quiesce(fmt.Sprintf("cache add %s.orders --source %[1]s --table orders", tenant(i)), 0, "1 of 1 are in the cache")
	}
	s.changeTenants()
	if refused := s.texts("SHOW GLOBAL STATUS LIKE 'Connection_errors_max_connections'", 1)[0]; refused != "0" {
		s.t.Errorf("%s connections have got error 1040", refused)
	}
	sessions := s.number(`SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER LIKE 'quiesce\_%'`)
	if s.t.Logf("the node has %d sessions", sessions); sessions > len(sources)+sessionsMax+2 {
		s.t.Error("that is more than docs/sharing.md says")
	}
	return s.judge(lostData)
}

func manyLockedTables(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	defer s.logins()()
	s.begin()
	var locked, updates []string
	for i := range 199 {
		table := fmt.Sprint("@_", i)
		s.exec("CREATE TABLE "+table+" ("+columnsToRead+")", "INSERT INTO "+table+" VALUES (1, 0)")
		s.quiesce("cache add "+table, 0)
		if i < 40 {
			locked = append(locked, table)
			updates = append(updates, "UPDATE "+table+" SET v = 1")
		}
	}
	release := s.hold(append([]string{"LOCK TABLES " + strings.Join(locked, " WRITE, ") + " WRITE"}, updates...)...)
	for n := range 5 {
		note := fmt.Sprint("change ", n)
		late := s.late()
		s.exec("UPDATE @ SET note = '" + note + "' WHERE id = 1")
		began := time.Now()
		for !strings.Contains(s.get("@:1"), note) && time.Since(began) < caseMax {
			<-time.After(10 * time.Millisecond)
		}
		took := time.Since(began)
		if s.t.Logf("a change of another table took %v", took); took > time.Second+s.late()-late {
			s.t.Error("it has waited for the locked tables")
		}
		<-time.After(time.Second)
	}
	s.eventually("the status to name the lock", func() bool { return strings.Contains(s.statusOf("@_39").Why, "holds a lock") })
	release()
	s.await("@_39")
	return s.judge(lostData)
}
