package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// sessionsMax is the number that docs/sharing.md gives for a leader with the accounts dsn, outbox and binlog.
const sessionsMax = 30

// costCases show that Quiesce does not overload MySQL, and that one job cannot starve another.
func costCases() []trial {
	return []trial{
		{name: "six tables are locked for an import", alone: true, play: lockedTables},
		{name: "the marker table is locked", way: api.WayBinlog, alone: true, play: lockedMarker},
		{name: "embedded tables have the statistics of empty ones", alone: true, play: emptyStatistics},
		{name: "70 groups have 10,000 rows each", way: api.WayBinlog, alone: true, play: largeGroups},
		{name: "another database has a compressed transaction of 300 MB", way: api.WayBinlog, alone: true, play: compressedTransaction},
		{name: "a million rows change while their Redis is down", own: true, play: longOutage, reason: api.CacheOutboxFull},
	}
}

// number returns the only value of a query.
func (s *scene) number(query string) int {
	n, err := strconv.Atoi(s.texts(query, 0)[0])
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

// digits creates the table @_d with the numbers from 0 to 99.
func (s *scene) digits() {
	s.exec("CREATE TABLE @_d (n INT PRIMARY KEY)",
		"INSERT INTO @_d WITH RECURSIVE r (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM r WHERE n < 99) SELECT n FROM r")
}

// addFile adds a cache from a mapping, and returns what the command prints.
func (s *scene) addFile(name, mapping, flags string, says ...string) string {
	file := filepath.Join(s.t.TempDir(), "mapping.yaml")
	if err := os.WriteFile(file, []byte(s.named(mapping)), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return s.quiesce("cache add "+name+" -f '"+file+"' "+flags, 0, says...)
}

// hold runs statements in one session, which ends with the returned function.
func (s *scene) hold(statements ...string) (release func()) {
	db := admin(s.t, s.pair)
	conn, err := db.Conn(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	for _, statement := range statements {
		if _, err := conn.ExecContext(s.t.Context(), s.named(statement)); err != nil {
			s.t.Fatalf("%s failed: %v", statement, err)
		}
	}
	release = func() { _ = conn.Close() }
	s.t.Cleanup(release)
	return release
}

// watchSessions requires for some time that the nodes have no more sessions than documented, and that none of their
// statements lasts long.
func (s *scene) watchSessions(length time.Duration) {
	const ours = ` FROM information_schema.PROCESSLIST WHERE USER LIKE 'quiesce\_%'`
	most, longest, late := 0, 0, s.late()
	for began := time.Now(); time.Since(began) < length; <-time.After(500 * time.Millisecond) {
		most = max(most, s.number("SELECT COUNT(*)"+ours))
		longest = max(longest, s.number("SELECT IFNULL(MAX(TIME), 0)"+ours+" AND COMMAND = 'Query'"))
	}
	s.t.Logf("the nodes had at most %d sessions, and the longest statement took %d s", most, longest)
	if most > sessionsMax || time.Duration(longest)*time.Second > 3*time.Second+s.late()-late {
		s.t.Error("that is too much")
	}
}

// columnsToRead has a FLOAT, so that changed rows must be read. A lock does not hold back those that are taken from the binary log.
const columnsToRead = "id INT PRIMARY KEY, v FLOAT"

func lockedTables(s *scene) string {
	s.begin()
	var tables, updates []string
	for i := range 6 {
		table := fmt.Sprint("@_", i)
		s.exec("CREATE TABLE "+table+" ("+columnsToRead+")", "INSERT INTO "+table+" VALUES (1, 0)")
		s.quiesce("cache add "+table, 0)
		tables, updates = append(tables, table), append(updates, "UPDATE "+table+" SET v = 1")
	}
	release := s.hold(append([]string{"LOCK TABLES " + strings.Join(tables, " WRITE, ") + " WRITE"}, updates...)...)
	s.watchSessions(40 * time.Second)
	if s.way == api.WayBinlog { // with triggers, MySQL locks the outbox table too
		s.quiesce("cache status @_0", 0, "holds a lock")
		s.deliver("UPDATE @ SET price = 12 WHERE id = 1")
	}
	release()
	for _, table := range tables {
		if s.quiesce("cache wait "+table, 0); s.redis.Get(s.named(table+":1")) != `{"id":1,"v":1}` {
			s.t.Errorf("%s has not followed", table)
		}
		s.quiesce("cache rm "+table+" --keys", 0)
	}
	return s.judge(lostData)
}

func lockedMarker(s *scene) string {
	s.begin()
	release := s.hold("LOCK TABLES quiesce_marker READ")
	s.watchSessions(20 * time.Second)
	release()
	return s.judge(lostData)
}

func emptyStatistics(s *scene) string {
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_c (id INT PRIMARY KEY, v INT) STATS_AUTO_RECALC = 0",
		"CREATE TABLE @_p (id INT PRIMARY KEY, c INT, t INT, KEY (c)) STATS_AUTO_RECALC = 0",
		"INSERT INTO @_c SELECT 100 * a.n + b.n, 0 FROM @_d a, @_d b WHERE a.n < 6",
		"INSERT INTO @_p SELECT 10000 * a.n + 100 * b.n + c.n, (100 * b.n + c.n) % 600, 0 FROM @_d a, @_d b, @_d c WHERE a.n < 2",
		"FLUSH TABLES @_c, @_p") // the server reads the stored statistics again
	s.quiesce("cache add @_c --embed @_p:c", 0, "600 of 600")
	s.exec("UPDATE @_p SET t = 1")
	s.watchSessions(5 * time.Second)
	s.hold("SET lock_wait_timeout = 5", "ALTER TABLE @_p ADD note INT")()
	s.quiesce("cache wait @_c", 0)
	s.quiesce("reconciliation run @_c", 0)
	s.quiesce("cache rm @_c --keys", 0)
	return s.judge(lostData)
}

func largeGroups(s *scene) string {
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_members (id INT PRIMARY KEY, team INT, KEY (team))",
		"INSERT INTO @_members SELECT 10000 * g.n + 100 * a.n + b.n, g.n FROM @_d g, @_d a, @_d b WHERE g.n < 70")
	s.addFile("@_teams", "{source: main, target: cache, table: @_members, primary_key: [id], key_columns: [team], key: '@_team:{team}', "+
		"mode: write_through, encoding: set, columns: [{name: id}], group: {max: 10000}, owns_prefix: true}", "", "70 of 70")
	if n := services.GoRedis(s.redis).SCard(s.t.Context(), s.table+"_team:69").Val(); n != 10_000 {
		s.t.Errorf("the last group has %d members", n)
	}
	s.quiesce("reconciliation run @_teams", 0)
	s.quiesce("cache rm @_teams --keys", 0)
	return s.judge(lostData)
}

// peakMiB returns the most memory that a node has had since the last call.
func (s *scene) peakMiB(n *harness.Node) (peak int) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err == nil {
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		_, err = fmt.Sscan(rest, &peak)
	}
	if err == nil {
		err = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return peak >> 10
}

func compressedTransaction(s *scene) string {
	s.begin()
	s.digits()
	s.exec("CREATE DATABASE @_other", "CREATE TABLE @_other.files (body LONGBLOB)")
	leader := s.cluster.Leader()
	s.peakMiB(leader)
	before := s.peakMiB(leader)
	s.hold("SET autocommit = 1 /*!80020 , binlog_transaction_compression = ON */",
		"INSERT INTO @_other.files SELECT REPEAT('x', 1000000) FROM @_d a, @_d b WHERE a.n < 3")()
	s.quiesce("cache wait @", 0)
	after := s.peakMiB(leader)
	if s.t.Logf("the leader had %d MiB before, and at most %d MiB since", before, after); after > before+50 {
		s.t.Error("it has held the transaction in memory")
	}
	s.exec("DROP DATABASE @_other")
	return s.judge(lostData)
}

// longOutage has a cluster of its own, with a second Redis for the cache that gets stuck.
func longOutage(s *scene) string {
	const rows = 200_000 // that stay, so that the repair does not take long; more than the outbox has taken
	down := services.OwnRedis(s.t)
	s.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) {
		o.Settings["targets"], o.Redis = fmt.Sprintf("{cache: {addr: %q}, down: {addr: %q}}", o.Redis, down.Addr), ""
	}))
	s.addFlags = " --target cache"
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_long (id VARCHAR(255) CHARACTER SET ascii COLLATE ascii_bin PRIMARY KEY, v INT)", "INSERT INTO @_long VALUES ('gone', 0)")
	s.quiesce("cache add @_long --target down", 0)
	s.eventually("the marker to be written", func() bool { return len(down.Keys("qg:marker:{*")) > 0 })
	down.Do("SAVE")
	down.Stop()
	s.exec("INSERT INTO @_long SELECT LPAD(10000 * a.n + 100 * b.n + c.n, 255, '0'), 1 FROM @_d a, @_d b, @_d c ORDER BY 1",
		fmt.Sprintf("DELETE FROM @_long WHERE id >= LPAD(%d, 255, '0')", rows)) // and the row that Redis has

	harness.Eventually(s.t, 10*time.Minute, "the other cache to be current", func() error {
		s.quiesce("lock run nightly -- true", 0)
		s.quiesce("run --service web -- echo started", 0, "started")
		if out, code := s.shell(s.t, s.named("quiesce cache wait @")); code != 0 {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	s.quiesce("lock run nightly -- true", 0)
	s.quiesce("why cache/@_long", 0, "the outbox holds for one cache")
	full := s.statusOf("@_long")
	if full.Reason != api.CacheOutboxFull {
		s.t.Errorf("got %+v, want the reason %v", full, api.CacheOutboxFull)
	}
	s.run(s.t, s.withPrograms(full.Next)).Want(s.t, 1, "no Redis listens at the address in targets.down")
	outcome := s.judge(lostData)

	down.Start()
	harness.Eventually(s.t, 15*time.Minute, "the stuck cache to be in step", func() error {
		out, code := s.shell(s.t, s.named("quiesce cache status @_long --check"))
		if code == 0 {
			return nil
		}
		// If the leader cannot repeat the writes that the restart may have lost, the orphan key needs a person's approval.
		if strings.Contains(out, "quiesce reconciliation approve") {
			s.t.Logf("the repair had to be approved")
			s.shell(s.t, s.statusOf("@_long").Next)
		}
		<-time.After(2 * time.Second)
		return fmt.Errorf("%s", out)
	})
	keys := 0
	for range services.GoRedis(down).Scan(s.t.Context(), 0, s.table+"_long:*", 10_000).Iterator().Vals(s.t.Context()) {
		keys++
	}
	if keys != rows || down.Exists(s.table+"_long:gone") != 0 {
		s.t.Errorf("in step with %d keys for %d rows", keys, rows)
		return silentlyWrong
	}
	s.quiesce("cache rm @_long", 0)
	return outcome
}
