package lifecycle

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func incidents() []incident {
	const wrongPassword = "refuses the user name or the password"
	return []incident{
		{name: "Redis cannot save", server: "target", says: "cannot save to its disk", quotes: "MISCONF", cause: failSaves, everyDay: true},
		{name: "Redis cannot save while no row changes", server: "target", says: "cannot save to its disk", quotes: "MISCONF", cause: failSaves, quiet: true},
		{name: "Redis lacks its replicas", server: "target", says: "min-replicas-to-write", quotes: "NOREPLICAS",
			cause: inRedis("CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0")},
		{name: "Redis is read-only", server: "target", says: "read-only replica", quotes: "READONLY", cause: func(s *scene) func() {
			host, port, _ := net.SplitHostPort(harness.FreeAddr(s.t))
			return inRedis("REPLICAOF "+host+" "+port, "REPLICAOF NO ONE")(s)
		}},
		{name: "Redis has got a password", server: "target", says: "needs a password", quotes: "NOAUTH",
			cause: inRedis("ACL SETUSER default >another", "ACL SETUSER default nopass")},
		{name: "Redis denies the keys", server: "target", says: "denies the account", quotes: "NOPERM",
			cause: inRedis("ACL SETUSER default resetkeys ~qg:*", "ACL SETUSER default allkeys")},
		{name: "Redis has too many connections", server: "target", says: "Redis has too many connections", quotes: "max number of clients",
			cause: inRedis("CONFIG SET maxclients 1", "CONFIG SET maxclients 1000")},
		{name: "Redis hangs", server: "target", says: "Redis does not respond", cause: func(s *scene) func() {
			s.redis.Freeze()
			return s.redis.Thaw
		}},
		{name: "Redis is full", says: "maxmemory", cause: func(s *scene) func() {
			s.fillRedis("noeviction", 1<<20)
			s.exec("INSERT INTO @ VALUES (50, 1, 'new', 1)")
			s.quiesce("target ls", 0, "maxmemory")
			s.awaitText("check", s.checkNode, "maxmemory")
			return s.makeRoom
		}},

		{name: "the reading account has another password", server: "source", says: wrongPassword, quotes: "1045", cause: newPassword("quiesce_read")},
		{name: "the binlog account has another password", server: "source", says: wrongPassword, quotes: "1045", cause: newPassword("quiesce_binlog")},
		{name: "the outbox account has another password", server: "source", says: wrongPassword, quotes: "1045", cause: newPassword("quiesce_outbox"),
			way: api.WayTrigger},
		{name: "the password has expired", server: "source", says: "has expired; set a new one", cause: expirePassword},
		{name: "failed logins have blocked the account", server: "source", says: "blocked after too many failed logins", cause: blockAccount},
		{name: "the outbox table is locked", server: "source", says: "lock on the table quiesce_outbox", cause: lockOutbox, way: api.WayTrigger,
			quiet: true}, // a write would wait for the lock too
		{name: "SELECT is revoked", server: "source", says: "denies the account a privilege", quotes: "SELECT command denied", everyDay: true,
			before: alwaysReadRows, cause: revokeSelect},
		{name: "SELECT is revoked before a repair", server: "source", says: "denies the account a privilege", quotes: "SELECT command denied",
			quiet: true, cause: func(s *scene) func() {
				defer s.redis.Do("FLUSHALL")
				return revokeSelect(s)
			}},
		{name: "replication is revoked", server: "source", says: "may not read the binary log", cause: func(s *scene) func() {
			s.exec("REVOKE REPLICATION SLAVE ON *.* FROM quiesce_binlog")
			s.killSessions()
			return nil
		}},
		{name: "MySQL has too many connections", server: "source", says: "raise max_connections", quotes: "1040", quiet: true, cause: useUpConnections},
		{name: "MySQL hangs", server: "source", says: "whether MySQL hangs", quiet: true, cause: func(s *scene) func() {
			s.pair.FreezeMySQL()
			return s.pair.ThawMySQL
		}},

		{name: "the table is missing", says: "--table NEW", quiet: true, cause: inMySQL("RENAME TABLE @ TO away", "RENAME TABLE away TO @")},
		{name: "a pause has a reason", says: "do NOT resume", cause: func(s *scene) func() {
			s.quiesce("outbox pause --target cache --reason 'do NOT resume'", 0)
			return func() { s.quiesce("outbox resume --target cache", 0, "target cache is resumed") } // so no step has done that
		}},
	}
}

// inRedis returns a cause and its fix, which are one command each.
func inRedis(cause, fix string) func(*scene) func() {
	return func(s *scene) func() {
		send := func(command string) {
			var words []any
			for word := range strings.FieldsSeq(command) {
				words = append(words, word)
			}
			s.redis.Do(words...)
		}

		send(cause)
		s.redis.Do("CLIENT", "KILL", "TYPE", "normal")
		return func() { send(fix) }
	}
}

// inMySQL returns a cause and its fix, which are one statement each. It logs the rate of logins between them.
func inMySQL(cause, fix string) func(*scene) func() {
	return func(s *scene) func() {
		s.exec(cause)
		s.killSessions()

		logins := func() float64 {
			count, _ := strconv.ParseFloat(s.texts("SHOW GLOBAL STATUS LIKE 'Connections'", 1)[0], 64) // the server's own number
			return count
		}
		began, before := time.Now(), logins()
		return func() {
			s.t.Logf("%.1f logins a second, with those of the test", (logins()-before)/time.Since(began).Seconds())
			s.exec(fix)
		}
	}
}

// revokeSelect is fixed with the statement that check prints.
func revokeSelect(s *scene) (fix func()) {
	const grant = "GRANT SELECT ON `shop`.* TO "
	s.exec("GRANT REFERENCES ON shop.* TO quiesce_read") // so that it can still log in, as the single account of init can
	logLogins := inMySQL("REVOKE SELECT ON shop.* FROM quiesce_read", "DO 1")(s)

	_, rest, _ := strings.Cut(s.awaitText("check", s.checkNode, grant), grant)
	account, _, _ := strings.Cut(rest, "\n")
	return func() {
		logLogins()
		s.obey(api.Cache{Next: grant + account})
	}
}

func newPassword(account string) func(*scene) func() {
	return inMySQL("ALTER USER "+account+" IDENTIFIED BY 'Another-pass-3'", "ALTER USER "+account+" IDENTIFIED BY '"+password+"'")
}

func expirePassword(s *scene) (fix func()) {
	return inMySQL("ALTER USER quiesce_read PASSWORD EXPIRE", "ALTER USER quiesce_read IDENTIFIED BY '"+password+"'")(s)
}

// blockAccount is fixed with the statement that the status advises.
func blockAccount(s *scene) (fix func()) {
	limit, unblock := "ALTER USER quiesce_read FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1", "ALTER USER quiesce_read ACCOUNT UNLOCK"
	if s.isMariaDB() {
		limit, unblock = "SET GLOBAL max_password_errors = 2", "FLUSH PRIVILEGES"
	}

	s.exec(limit)
	stranger := open(s.t, strings.Replace(s.dsn("quiesce_read"), password, "wrong", 1))
	for range 10 { // a login of the node in between resets the count
		_ = stranger.Ping()
	}
	s.killSessions()
	return func() { s.exec(unblock) }
}

func lockOutbox(s *scene) (fix func()) {
	session := services.Open(s.t, s.pair.MySQLAdminDSN)
	services.Exec(s.t, session, "LOCK TABLES shop.quiesce_outbox WRITE") // its pool keeps the connection
	return func() { services.Exec(s.t, session, "UNLOCK TABLES") }
}

func alterWaitsForATransaction(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.addQuietCaches("@")
	holder := services.Open(s.t, s.dsn("app"))
	session := services.Value[string](s.t, holder, "SELECT CONNECTION_ID()")
	services.ExecAll(s.t, holder, "BEGIN", s.named("SELECT * FROM @")) // its pool keeps the connection

	migration := admin(s.t, s.pair)
	altered := make(chan error, 1)
	go func() {
		_, err := migration.Exec(s.named("/* a migration */ ALTER TABLE @ ADD INDEX (price)"))
		altered <- err
	}()
	s.eventually("the ALTER to wait", func() bool {
		return len(s.texts("SELECT id FROM information_schema.PROCESSLIST WHERE state LIKE '%metadata lock' AND info LIKE '/* a m%'", 0)) > 0
	})
	s.redis.Do("FLUSHALL")
	s.awaitText("why", s.printing("why"), "may be the transaction of connection "+session+" (")

	s.exec("KILL " + session)
	if err := <-altered; err != nil {
		s.t.Fatal(err)
	}
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}

// expectEverywhere requires that why, the page, the webhook and the metric of an alert rule all report a trouble.
func (s *scene) expectEverywhere(notices func() string, series string, says ...string) (why string) {
	s.t.Helper()
	why = s.awaitText("why", s.printing("why"), says...)
	s.quiesce("why --check", exitDifferent)
	s.quiesce("status --check", 0) // rolling restarts depend on it
	s.awaitText("the page", s.fetching("/ui/"), says...)
	s.awaitText("the webhook", notices, says...)
	s.awaitText("the metrics", s.fetching("/metrics"), series)
	return why
}

func transactionsBlockOthers(s *scene) string {
	notices := s.beginWithWebhook(s.way, nil, func(o *harness.Options) {
		o.Settings["sources"] = fmt.Sprintf("{main: {dsn: %q, binlog: {dsn: %q}, watch: {threshold: 2s}}}", o.MySQL, o.Binlog)
		o.MySQL = "" // or the harness would write the source
	})
	begin := func(statement string) (connection string) {
		db := services.Open(s.t, s.dsn("app"))
		connection = services.Value[string](s.t, db, "SELECT CONNECTION_ID()")
		services.ExecAll(s.t, db, "BEGIN", s.named(statement)) // its pool keeps the connection
		s.awaitText("the long transactions", s.printing("transaction ls"), "main."+connection+".")
		return connection
	}
	wait := func(statement string) <-chan error {
		db, done := admin(s.t, s.pair), make(chan error, 1)
		go func() {
			_, err := db.Exec(s.named(statement))
			done <- err
		}()
		return done
	}
	s.exec("SET GLOBAL innodb_lock_wait_timeout = 600", "CREATE TABLE plain (id INT PRIMARY KEY, n INT)", "INSERT INTO plain VALUES (1, 1)")

	backup := begin("SELECT * FROM plain")
	holder := begin("UPDATE @ SET price = 11 WHERE id = 1")
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")

	written := wait("UPDATE @ SET price = 12 WHERE id = 1")
	if !s.isMariaDB() {
		const grant = "GRANT SELECT ON performance_schema"
		s.exec(regexp.MustCompile(grant + ".*").FindString(s.awaitText("why", s.printing("why"), grant)))
	}
	why := s.expectEverywhere(notices, `quiesce_transactions_waiters{source="main"} 1`, "blocks 1 session", "connection "+holder+" (")
	if strings.Contains(why, "connection "+backup+" (") {
		s.t.Errorf("why blames a transaction that has locked no row:\n%s", why)
	}
	s.run(s.t, "QUIESCE_TOKEN="+s.newToken("monitor 'read:*'")+" quiesce why --check").Want(s.t, exitDifferent, "connection "+holder+" (")
	if out := s.run(s.t, "QUIESCE_TOKEN="+s.newToken("team read:@")+" quiesce why").Output; strings.Contains(out, "transaction kill") {
		s.t.Errorf("a token for one cache sees the transactions of its source:\n%s", out)
	}

	privilege := "CONNECTION_ADMIN"
	if s.isMariaDB() {
		privilege = "CONNECTION ADMIN"
	}
	s.exec("GRANT " + privilege + " ON *.* TO quiesce_read")
	s.run(s.t, regexp.MustCompile(`quiesce transaction kill .*`).FindString(why)).Want(s.t, 0)
	if err := <-written; err != nil {
		s.t.Fatal(err)
	}
	s.awaitText("the webhook", notices, "Resolved: In source main")
	if plan := s.quiesce("cache add plain --dry-run", 0); strings.Contains(plan, "CONNECTION") {
		s.t.Errorf("a plan warns of the privilege that transaction kill advises:\n%s", plan)
	}

	// The backup is not the reason why a writer waits for a locked table.
	locker := admin(s.t, s.pair)
	services.Exec(s.t, locker, s.named("LOCK TABLES @ WRITE"))
	written = wait("UPDATE @ SET price = 13 WHERE id = 1")
	if why := s.awaitText("why", s.printing("why"), "does not say who holds it"); strings.Contains(why, "transaction kill") {
		s.t.Fatalf("why advises killing a backup for LOCK TABLES:\n%s", why)
	}
	services.Exec(s.t, locker, "UNLOCK TABLES")
	if err := <-written; err != nil {
		s.t.Fatal(err)
	}

	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	altered := wait("ALTER TABLE plain ADD note TEXT")
	s.expectEverywhere(notices, `quiesce_transactions_waiters{source="main"} `, "connection "+backup+" (")
	s.exec("KILL " + backup)
	if err := <-altered; err != nil {
		s.t.Fatal(err)
	}
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}

func programKeepsDying(s *scene) string {
	notices := s.beginWithWebhook(s.way, nil)
	start := func(deaths int) *harness.Process {
		process := s.cluster.Shell().Start(s.t, "exec quiesce run --service web --name w1 -- sleep 600")
		s.awaitText("the metrics", s.fetching("/metrics"), fmt.Sprintf(`quiesce_instances_lost_total{service="web"} %d`, deaths))
		s.awaitText("the instances", s.printing("instance ls"), "ready")
		return process
	}

	process := start(0)
	for deaths := 1; deaths <= 3; deaths++ {
		if err := process.Signal(syscall.SIGKILL); err != nil {
			s.t.Fatal(err)
		}
		process = start(deaths)
		if deaths == 1 { // as when its machine is restarted
			s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
		}
	}

	s.expectEverywhere(notices, `quiesce_service_crash_loop{service="web"} 1`, "died 3 times in a row")
	s.eventually("the loop to end", func() bool { return s.try("why --check").Code == 0 })
	s.awaitText("the webhook", notices, "Resolved: Instances of web")
	return reported
}

func parentChangesWithoutSelect(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.exec("CREATE TABLE users (id INT PRIMARY KEY, name TEXT)", "INSERT INTO users VALUES (1, 'ann')",
		"CREATE TABLE @ (id INT PRIMARY KEY, author_id INT, INDEX (author_id))", "INSERT INTO @ VALUES (1, 1)")
	s.quiesce("cache add @ --parent users:author_id", 0)
	s.added = true

	fix := revokeSelect(s)
	s.exec("UPDATE users SET name = 'bea'")
	s.awaitText("why", s.printing("why"), "denies the account a privilege")
	s.awaitText("check", s.checkNode, "its caches cannot read their rows")
	fix()
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}

func frozenService(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.cluster.Shell().Start(s.t, "exec quiesce run --service web -- sleep 600")
	s.awaitText("the instances", s.printing("instance ls"), "ready")
	s.quiesce("service freeze web --reason 'the sale ends at noon'", 0)
	s.awaitText("why web", s.printing("why web"), "is frozen", "the sale ends at noon")
	s.quiesce("service unfreeze web", 0)
	if out := s.printing("why web")(); strings.Contains(out, "noon") {
		s.t.Errorf("the reason outlives the freeze:\n%s", out)
	}
	return reported
}

func oneServerOfARedisClusterFails(s *scene) string {
	servers := services.OwnCluster(s.t, "--cluster-node-timeout", "600000") // so that no replica takes over
	s.beginWithTarget("redis+cluster://" + strings.Join(servers.Addrs, ","))
	failing := servers.Primaries[servers.Owner(s.named("@:1"))]

	s.suffer(failing.Addr, "min-replicas-to-write", func() func() {
		failing.Do("CONFIG", "SET", "min-replicas-to-write", 5)
		return func() { failing.Do("CONFIG", "SET", "min-replicas-to-write", 0) }
	})
	s.suffer(failing.Addr, "Redis does not respond", func() func() {
		failing.Freeze()
		return failing.Thaw
	})
	s.suffer(failing.Addr, "Redis has too many connections", func() func() { return useUpClients(failing) })

	failing.Kill()
	s.awaitText("a barrier", func() string {
		var result api.BarrierResult
		s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{WaitMs: 1000}}, &result)
		return result.Why
	}, failing.Addr)
	s.run(s.t, "quiesce cache wait --within 3s").Want(s.t, 75, failing.Addr)
	failing.Start()
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}

func primaryBehindSentinelHasTooManyConnections(s *scene) string {
	set := services.OwnSentinels(s.t)
	for _, sentinel := range set.Sentinels { // so that the replica does not take over
		sentinel.Do("SENTINEL", "SET", set.Name, "down-after-milliseconds", 600000)
	}
	s.beginWithTarget("redis+sentinel://" + strings.Join(set.Addrs, ",") + "/" + set.Name)
	s.suffer(set.Primary.Addr, "Redis has too many connections", func() func() { return useUpClients(set.Primary) })
	return reported
}

func useUpClients(server *services.RedisServer) (fix func()) {
	server.Do("CONFIG", "SET", "maxclients", 1)
	server.Do("CLIENT", "KILL", "TYPE", "normal")
	return func() { server.Do("CONFIG", "SET", "maxclients", 1000) }
}

func (s *scene) beginWithTarget(url string) {
	s.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) { o.Redis = url }))
	s.addQuietCaches("@")
}

// suffer requires that why names a failure of Redis and its server, and that all is well after the fix.
func (s *scene) suffer(addr, says string, cause func() (fix func())) {
	fix := cause()
	s.exec("UPDATE @ SET price = price + 1")
	s.awaitText("why", s.printing("why"), says, " at "+addr+": ")
	if out := s.printing("why")(); strings.Contains(out, ","+addr) || strings.Contains(out, addr+",") {
		s.t.Errorf("why lists all servers:\n%s", out)
	}
	fix()
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
}

// killSessions makes the nodes log in again, because open sessions keep their password and their privileges.
func (s *scene) killSessions() {
	db := admin(s.t, s.pair)
	for _, id := range s.texts("SELECT id FROM information_schema.PROCESSLIST WHERE user IN ('quiesce_read', 'quiesce_binlog', 'quiesce_outbox')", 0) {
		_, _ = db.Exec("KILL " + id) // it may have ended meanwhile
	}
}

// failSaves puts a directory in the place of the snapshot, which stops root too.
func failSaves(s *scene) (fix func()) {
	snapshot := filepath.Join(s.redis.Dir, "dump.rdb")
	if err := os.Mkdir(snapshot, 0o700); err != nil {
		s.t.Fatal(err)
	}
	s.redis.Do("CONFIG", "SET", "save", "3600 1")
	s.redis.Do("BGSAVE")
	s.eventually("the save to fail", func() bool { return s.redis.Info("persistence", "rdb_last_bgsave_status") == "err" })

	return func() {
		if err := os.Remove(snapshot); err != nil {
			s.t.Fatal(err)
		}
		s.redis.Do("SAVE")
	}
}

func useUpConnections(s *scene) (fix func()) {
	const lowestLimit = 10 // of MariaDB
	usual := s.texts("SHOW GLOBAL VARIABLES LIKE 'max_connections'", 1)[0]
	for range lowestLimit {
		services.Exec(s.t, services.Open(s.t, s.dsn("app")), "DO 1") // its pool keeps the connection
	}

	kept := services.Open(s.t, s.pair.MySQLAdminDSN)
	services.Exec(s.t, kept, "SET GLOBAL max_connections = "+strconv.Itoa(lowestLimit))
	return func() { services.Exec(s.t, kept, "SET GLOBAL max_connections = "+usual) }
}

func refusedToken(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 3))
	withToken := func(token string) harness.Shell { return s.cluster.Shell().With("QUIESCE_TOKEN=" + token) }
	outdated := withToken(s.newToken("app"))
	job := outdated.Start(s.t, "exec quiesce lock run nightly -- sh -c 'echo begun; sleep 600'")
	outdated.Start(s.t, "exec quiesce run --service web -- sleep 600")
	job.AwaitOutput(s.t, "begun")
	s.awaitText("the instances", s.printing("instance ls"), "ready")

	renewed := withToken(s.issued("token renew app"))
	s.awaitText("why", s.printing("why"), "previous secret of the access token app")
	s.quiesce("token renew app --finish", 0, "warning: a client used the previous secret")

	s.awaitText("why", s.printing("why"), "outdated secret of the access token app")
	s.awaitText("why web", s.printing("why web"), "refusing an access token")
	s.quiesce("status --check", 0, "outdated secret")
	job.AwaitOutput(s.t, "the cluster refuses the access token")
	s.cluster.Leader().AwaitOutput("outdated access token", time.Minute)

	if out := renewed.Run(s.t, "quiesce why").Want(s.t, 0, "outdated access token"); strings.Contains(out, "token app") {
		s.t.Errorf("only an administrator may see the names of tokens:\n%s", out)
	}
	renewed.Must(s.t, "quiesce lock run nightly --wait 2m -- true")
	return reported
}

func ageOutlivesLeader(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 3))
	s.addQuietCaches("@")
	fix := newPassword("quiesce_binlog")(s)
	const late = 20
	s.eventually("the age to grow", func() bool { return s.ageSeconds() > late })

	s.quiesce("node lead "+s.cluster.Follower().ID, 0)
	if age := s.ageSeconds(); age < late {
		s.t.Errorf("the new leader reports an age of %.1f s, want at least %d", age, late)
	}

	fix()
	s.eventually("the age to fall", func() bool { return s.ageSeconds() < late })
	return reported
}

func renamedForGood(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.addQuietCaches("@")
	s.exec("RENAME TABLE @ TO moved", "UPDATE moved SET price = 77")
	s.awaitText("why", s.printing("why"), s.named("run `quiesce cache add @ --table NEW`;"))

	s.quiesce("cache add @ --table moved", 0)
	s.quiesce("cache wait @", 0)
	s.exec("CREATE VIEW @ AS SELECT * FROM moved") // for the comparison
	if difference := s.difference(); difference != "" {
		s.t.Errorf("after the advice, %s", difference)
	}
	return reported
}

func bothFailUnderTwentyCaches(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.addQuietCaches("@")
	for i := range 19 {
		s.addQuietCaches("other" + strconv.Itoa(i))
	}

	fixRedis := failSaves(s)
	if out := s.awaitText("why", s.printing("why"), "It affects 20 caches"); strings.Count(out, "MISCONF") != 1 {
		s.t.Errorf("want the cause once in:\n%s", out)
	}
	fixMySQL := newPassword("quiesce_binlog")(s)
	s.awaitText("why", s.printing("why"), "is failing too")

	fixMySQL()
	fixRedis()
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
	return reported
}
