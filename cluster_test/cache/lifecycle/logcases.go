package lifecycle

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// logCases have events that the binary log or the GTIDs hide, and statements that only seem to change values. Each case of
// the first kind requires that Quiesce names the cause, which a comparison of rows cannot.
func logCases() []trial {
	return []trial{
		{name: "MySQL is restored from a snapshot and gives out its GTIDs again", own: true, play: reusedGTIDs},
		{name: "MySQL replicates rows that it does not log", way: api.WayBinlog, own: true, play: unloggedReplication},
		{name: "a filter of the binary log hides a TRUNCATE", way: api.WayBinlog, own: true, play: filteredTruncate},
		{name: "an embedded table is restored outside the log", way: api.WayBinlog, play: restoredEmbeddedTable},
		{name: "an embedded row spells its parent's key differently", play: misspelledParent},
		{name: "a new row cannot have a key", play: rowWithoutKey},
		{name: "columns that no value has are added, changed and dropped", way: api.WayBinlog, alone: true, play: unmappedColumns},
		{name: "pt-table-checksum reads another table", way: api.WayBinlog, alone: true, play: tableChecksum},
	}
}

func (s *scene) isMariaDB() bool {
	return strings.Contains(s.texts("SELECT VERSION()", 0)[0], "MariaDB")
}

// ownServer gives the case a cluster of one node, and a MySQL that it restarts with options.
func (s *scene) ownServer(options ...string) {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	if len(options) > 0 {
		s.pair.StopMySQL()
		s.pair.StartMySQLWith(options...)
	}
}

// keepLowerCase restarts MariaDB so that it keeps the names of databases and tables in lower case.
func (w *world) keepLowerCase() {
	w.pair.StopMySQL()
	if err := os.WriteFile(filepath.Join(w.pair.Dir, "mysql", "more.cnf"), []byte("[mysqld]\nlower_case_table_names = 1\n"), 0o600); err != nil {
		w.t.Fatal(err)
	}
	w.pair.StartMySQL()
}

// awaitWhy waits until a cache is not in step for a reason that has some text, and returns its status.
func (s *scene) awaitWhy(name, text string) (cache api.Cache) {
	harness.Eventually(s.t, changedTable, "the status to say "+text, func() error {
		if cache = s.statusOf(name); !strings.Contains(cache.Why, s.named(text)) {
			return fmt.Errorf("%+v", cache)
		}
		return nil
	})
	return cache
}

// holdRepairs keeps deliveries back, so that no reconciliation ends before its cause was seen in the status.
func (s *scene) holdRepairs(name string, f func()) {
	s.quiesce("outbox pause --mapping "+name, 0)
	f()
	s.quiesce("outbox resume --mapping "+name, 0)
}

// awaitNeed waits until a mapping needs reconciliation for a cause that has some text.
func (s *scene) awaitNeed(text string) {
	harness.Eventually(s.t, changedTable, "a need that says "+text, func() error {
		// A reconciliation may end the need between two looks, and keeps its cause.
		out := s.quiesce("outbox stats -o json", 0) + s.quiesce("reconciliation ls @ -o json", 0)
		if !strings.Contains(out, s.named(text)) {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

func reusedGTIDs(s *scene) string {
	s.ownServer()
	if !s.isMariaDB() {
		s.exec("SET PERSIST enforce_gtid_consistency = ON", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", "SET GLOBAL gtid_mode = ON_PERMISSIVE",
			"SET PERSIST gtid_mode = ON")
	}
	s.begin()
	s.app.without(func() {
		restore := s.pair.CopyMySQL(true)
		s.deliver("UPDATE @ SET price = 91 WHERE id = 1", "UPDATE @ SET price = 92 WHERE id = 2")
		s.holdRepairs("@", func() {
			s.source.Move("") // so that no node sees the server before it has given out the GTIDs
			restore()
			for id := 5; id <= 9; id++ {
				s.exec(fmt.Sprint("UPDATE @ SET price = 77 WHERE id = ", id))
			}
			s.moveTo(s.pair)
			if s.way == api.WayBinlog {
				s.awaitNeed("the server was restored")
			} else {
				s.awaitNeed("the MySQL server was restarted")
			}
		})
	})
	return s.judge(lostData)
}

func unloggedReplication(s *scene) string {
	if s.isMariaDB() {
		s.ownServer()
	} else {
		s.ownServer("--log-replica-updates=OFF")
	}
	s.begin()
	other := s.copyOfMySQL()
	cfg := configOf(s.t, other.MySQLAdminDSN)
	host, port, _ := net.SplitHostPort(cfg.Addr)
	change := "CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'quiesce_binlog', MASTER_PASSWORD = '%s'"
	reset := "RESET MASTER"
	if !s.isMariaDB() {
		change = strings.NewReplacer("CHANGE MASTER", "CHANGE REPLICATION SOURCE", "MASTER", "SOURCE").Replace(change) + ", GET_SOURCE_PUBLIC_KEY = 1"
		reset = "/*!80200 RESET BINARY LOGS AND GTIDS */"
	}
	services.ExecAll(s.t, admin(s.t, other), "SET GLOBAL server_id = 2", reset, s.named("UPDATE @ SET price = 7 WHERE id < 10"))
	s.exec(fmt.Sprintf(change, host, port, password), "START REPLICA")
	if cache := s.awaitWhy("@", "replicates from another one"); !strings.Contains(cache.Next, "_updates=ON") {
		s.t.Errorf("got %+v, want advice with _updates=ON", cache)
	}
	harness.Eventually(s.t, caseMax, "the rows to be replicated", func() error {
		if price := s.number("SELECT price FROM @ WHERE id = 1"); price != 7 {
			return fmt.Errorf("the price is %d", price)
		}
		return nil
	})
	s.exec("STOP REPLICA", "RESET REPLICA ALL") // a replica that has only stopped counts as behind
	s.quiesce("cache wait @", 0)
	return s.judge(lostData)
}

func filteredTruncate(s *scene) string {
	s.ownServer("--binlog-ignore-db=mysql")
	s.begin()
	s.holdRepairs("@", func() {
		s.app.without(func() { s.hold("USE mysql", "TRUNCATE "+database+".@")() })
		s.awaitNeed("its table was truncated")
	})
	return s.judge(lostData)
}

func restoredEmbeddedTable(s *scene) string {
	const items = "CREATE TABLE @_items (id INT PRIMARY KEY, cart INT, qty INT, KEY (cart))"
	s.begin()
	s.exec("CREATE TABLE @_carts (id INT PRIMARY KEY)", "INSERT INTO @_carts VALUES (1)", items, "INSERT INTO @_items VALUES (1, 1, 9)")
	s.quiesce("cache add @_carts --embed @_items:cart", 0)
	<-time.After(1100 * time.Millisecond) // tables have their time of creation in seconds
	s.holdRepairs("@_carts", func() {
		s.hold("SET sql_log_bin = 0", "CREATE TABLE @_restored LIKE @_items", "INSERT INTO @_restored VALUES (1, 1, 5)",
			"RENAME TABLE @_items TO @_former, @_restored TO @_items")()
		s.awaitNeed("(@_items) were created anew")
	})
	s.await("@_carts")
	if got := s.redis.Get(s.table + "_carts:1"); !strings.Contains(got, `"qty":5`) {
		s.t.Errorf("the document is %s", got)
		return silentlyWrong
	}
	s.quiesce("cache rm @_carts --keys", 0)
	return s.judge(lostData)
}

func misspelledParent(s *scene) string {
	const code = "VARCHAR(20) COLLATE utf8mb4_general_ci"
	s.begin()
	s.exec("CREATE TABLE @_p (code "+code+" PRIMARY KEY)", "INSERT INTO @_p VALUES ('José')",
		"CREATE TABLE @_c (id INT PRIMARY KEY, code "+code+", FOREIGN KEY (code) REFERENCES @_p (code))")
	s.quiesce("cache add @_p --embed @_c", 0)
	s.exec("INSERT INTO @_c VALUES (1, 'Jose')")
	s.awaitWhy("@_p", "could not be written")
	s.quiesce("cache rm @_p --keys", 0)
	s.judge(lostData)
	return reported
}

func rowWithoutKey(s *scene) string {
	s.begin()
	s.exec("CREATE TABLE @_roles (kind VARCHAR(50), id INT, PRIMARY KEY (kind, id))")
	s.quiesce("cache add @_roles --escape none", 0)
	s.exec("INSERT INTO @_roles VALUES ('Admin::User', 1)")
	s.awaitWhy("@_roles", "Admin::User")
	s.quiesce("cache wait @_roles", 0)
	s.quiesce("cache rm @_roles --keys", 0)
	s.judge(lostData)
	return reported
}

func unmappedColumns(s *scene) string {
	s.begin()
	s.withoutScan("@", func() {
		for _, clauses := range []string{"ADD spare INT FIRST", "MODIFY spare DECIMAL(9,2)", "DROP spare"} {
			s.deliver("ALTER TABLE @ " + clauses)
		}
		for range 5 { // as when several instances of an application align the schema with their model
			s.exec("CREATE TABLE IF NOT EXISTS @ ("+columns+")", "ALTER TABLE @ CHANGE price price INTEGER", "ALTER TABLE @ CHANGE note note MEDIUMTEXT")
		}
	})
	return s.judge(lostData)
}

func tableChecksum(s *scene) string {
	launcher, err := os.ReadFile(services.SchemaChange(s.t))
	if err != nil {
		s.t.Fatal(err)
	}
	program, err := exec.LookPath("pt-table-checksum")
	if err != nil { // the toolkit was unpacked, and its launcher starts another of its programs just as well
		program = filepath.Join(s.t.TempDir(), "pt-table-checksum")
		err = os.WriteFile(program, []byte(strings.ReplaceAll(string(launcher), "pt-online-schema-change", "pt-table-checksum")), 0o700)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.begin()
	s.digits()
	s.withoutScan("@", func() {
		cfg := configOf(s.t, s.pair.MySQLAdminDSN)
		host, port, _ := net.SplitHostPort(cfg.Addr)
		out, err := exec.CommandContext(s.t.Context(), program, "--no-version-check", "--recursion-method=none", "--no-check-binlog-format",
			"--max-load", "Threads_running=1000", "--chunk-size=30", s.named("--tables="+database+".@_d"),
			fmt.Sprintf("h=%s,P=%s,u=%s,p=%s", host, port, cfg.User, cfg.Passwd)).CombinedOutput()
		if rows := s.number("SELECT SUM(this_cnt) FROM percona.checksums"); err != nil || rows != 100 {
			s.t.Fatalf("%d rows were checked: %v: %s", rows, err, out)
		}
	})
	return s.judge(lostData)
}
