package lifecycle

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// outboxIncident is a case in which one step between an application's transaction and Redis is broken. The cache @ and the adopted
// cache "adopted" use the outbox, and the cache "logged" follows the binary log of the same source.
type outboxIncident struct {
	name  string
	says  []string // parts of what why prints
	nodes int      // default: 1

	// cause breaks the step, and changes a row. It returns what a person does instead of the printed command, or nil.
	cause func(*scene) (byHand func())

	staysCurrent bool // no change of @ is missed
	onlyThis     bool // the adopted cache is not affected
	everyDay     bool // the full tier plays it too
}

const (
	changeRow  = "UPDATE @_rows SET price = price + 1 WHERE id = 1"
	reportRow  = "INSERT INTO quiesce_outbox (mapping, pk) VALUES ('@', '[1]')"
	invalidRow = `INSERT INTO quiesce_outbox (mapping, pk) VALUES ('@', '{"id": 1}')`
)

func outboxIncidents() []outboxIncident {
	revoke := func(privilege, table string, statements ...string) func(*scene) func() {
		return commits(append([]string{"REVOKE " + privilege + " ON " + table + " FROM quiesce_outbox"}, statements...)...)
	}
	misnamed := func(name string, everyDay bool) outboxIncident {
		return outboxIncident{name: "a row names " + name, says: []string{"unknown cache", "quiesce_refused (such as id", "quiesce cache repair @"},
			onlyThis: true, everyDay: everyDay, cause: commits(changeRow, strings.Replace(reportRow, "'@'", name, 1))}
	}

	return []outboxIncident{
		{name: "the table is dropped with unread rows", says: []string{"the table quiesce_outbox is missing"}, cause: dropWithUnreadRows, everyDay: true},
		{name: "the table is dropped, and the caches are repaired without it", says: []string{"the table quiesce_outbox is missing"},
			cause: func(s *scene) func() {
				s.exec("DROP TABLE quiesce_outbox")
				s.awaitText("why", s.printing("why"), "the table quiesce_outbox is missing")
				s.try("cache repair @ --yes")
				s.try("cache repair adopted --yes")
				s.redis.Do("SET", "person:1", "opaque", "EX", 3600) // as a reader does after the repair
				s.exec("DELETE FROM people")                        // which nobody can report
				return nil
			}},
		{name: "the table is dropped, and is back before the node", says: []string{"the table quiesce_outbox is missing"}, cause: func(s *scene) func() {
			dropWithUnreadRows(s)
			return func() {
				command := s.status().Next
				s.cluster.Nodes[0].Kill()
				s.runAdvice(command)
				s.cluster.Nodes[0].Start()
				s.cluster.AwaitReady()
			}
		}},
		{name: "the table is dropped while the node is stopped", says: []string{"the table quiesce_outbox is missing"}, cause: func(s *scene) func() {
			s.exec("DO SLEEP(6)") // the leader notes every five seconds which caches have the table
			s.cluster.Nodes[0].Kill()
			s.exec(changeRow, reportRow, "DELETE FROM people", "DROP TABLE quiesce_outbox")
			s.cluster.Nodes[0].Start()
			s.cluster.AwaitReady()
			return nil
		}},
		{name: "the table lacks a column", says: []string{"quiesce_outbox needs the columns", "old_key"}, cause: func(s *scene) func() {
			s.exec("ALTER TABLE quiesce_outbox DROP old_key", changeRow, reportRow)
			return func() { s.exec("ALTER TABLE quiesce_outbox ADD old_key TEXT") }
		}},
		{name: "the table is locked", says: []string{"lock on the table quiesce_outbox"}, cause: lockOutbox},
		{name: "SELECT is revoked", says: []string{"may not read it"}, cause: revoke("SELECT", "quiesce_outbox", changeRow, reportRow)},
		{name: "DELETE is revoked", says: []string{"may not delete from the table quiesce_outbox"}, everyDay: true, cause: func(s *scene) func() {
			revoke("DELETE", "quiesce_outbox", changeRow, reportRow)(s)
			s.awaitText("check", s.checkNode, "FAILED", "GRANT SELECT, DELETE ON", "1 failed")
			s.exec(changeRow, reportRow) // this one is stuck
			return nil
		}},
		{name: "INSERT on quiesce_refused is revoked", says: []string{"quiesce_refused is missing, or"},
			cause: revoke("INSERT", "quiesce_refused", changeRow, invalidRow)},
		{name: "quiesce_refused is dropped", says: []string{"the table quiesce_refused is missing"},
			cause: commits("DROP TABLE quiesce_refused", changeRow, invalidRow)},

		misnamed("'@_rows'", true), misnamed("UPPER('@')", false), misnamed("'@_items'", false), misnamed("'@s'", false),
		{name: "a row has a key of the wrong form", says: []string{"no JSON array", "quiesce cache repair @"}, onlyThis: true,
			cause: commits(changeRow, invalidRow)},
		{name: "a row names nothing that resembles a cache", says: []string{`unknown cache "invoices"`}, staysCurrent: true, cause: func(s *scene) func() {
			s.exec("INSERT INTO quiesce_outbox (mapping, pk) VALUES ('invoices', '[1]')")
			return func() { s.addQuietCaches("invoices") }
		}},

		{name: "a transaction hangs after its fence", says: []string{"the prepared event p", "quiesce transaction kill"}, onlyThis: true, cause: hangAfterFence},
		{name: "the fence table is dropped", says: []string{"no table quiesce_fence"}, staysCurrent: true, cause: func(s *scene) func() {
			s.exec("DROP TABLE quiesce_fence")
			s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepared/" + s.prepareRow().ID + "/cancel"}, nil)
			return func() { s.addToConfiguration("quiesce-node add --outbox --name main") }
		}},
		{name: "INSERT on the fences is revoked", says: []string{"quiesce_fence is missing, or"}, onlyThis: true, cause: func(s *scene) func() {
			s.exec("REVOKE INSERT ON quiesce_fence FROM quiesce_outbox")
			s.exec("INSERT INTO quiesce_fence (id) VALUES ('"+s.prepareRow().Fence.ID+"')", changeRow) // and the application dies
			return nil
		}},
		{name: "DELETE on the fences is revoked", says: []string{"Old fences pile up"}, staysCurrent: true, cause: func(s *scene) func() {
			s.exec("REVOKE DELETE ON quiesce_fence FROM quiesce_outbox", "INSERT INTO quiesce_fence VALUES ('old', 1, NOW() - INTERVAL 2 DAY)")
			return func() { s.runAdvice(regexp.MustCompile("GRANT .*`").FindString(s.printing("why")())) }
		}},

		{name: "one node was not reloaded", says: []string{"lacks sources.main.outbox.dsn"}, nodes: 3, staysCurrent: true, cause: followerWithoutOutbox,
			everyDay: true},
	}
}

func outboxIncidentCases() (all []trial) {
	for _, c := range outboxIncidents() {
		all = append(all, trial{name: "incident: outbox: " + c.name, way: api.WayBinlog, own: true, play: c.play})
	}
	return append(all,
		trial{name: "incident: outbox: harmless names", way: api.WayBinlog, own: true, play: harmlessNames},
		trial{name: "incident: outbox: the forms of the manual", way: api.WayBinlog, own: true, play: keyFormsOfTheManual},
		trial{name: "incident: outbox: a cache precedes its table", way: api.WayBinlog, own: true, play: cachePrecedesOutboxTable},
		trial{name: "incident: outbox: a cache leaves a broken outbox", way: api.WayBinlog, own: true, play: leaveBrokenOutbox})
}

func TestOutboxIncident_IsReportedAndItsStepEndsIt(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	plays := map[string]func(*scene) string{"harmless names": harmlessNames, "a cache precedes its table": cachePrecedesOutboxTable}
	for _, c := range outboxIncidents() {
		if c.everyDay {
			plays[c.name] = c.play
		}
	}

	for name, play := range plays {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(&scene{t: t, table: "order", late: harness.Lateness(t)})
		})
	}
}

func (c outboxIncident) play(s *scene) string {
	s.beginWithOutbox(max(c.nodes, 1))
	byHand := c.cause(s)

	var says []string
	for _, part := range c.says {
		says = append(says, s.named(part))
	}
	s.t.Logf("%s", s.awaitText("why", s.printing("why"), says...))
	s.quiesce("why --check", exitDifferent)
	s.quiesce("status --check", 0) // rolling restarts depend on it

	s.exec("UPDATE logged SET price = 77")
	for cache, isCurrent := range map[string]bool{s.table: c.staysCurrent, "adopted": c.staysCurrent || c.onlyThis, "logged": true} {
		if isCurrent {
			s.quiesce("cache wait "+cache, 0)
			continue
		}

		var barrier api.BarrierResult
		s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/barrier", Body: api.Barrier{Caches: []string{cache}, WaitMs: 1000}}, &barrier)
		if barrier.Current || s.run(s.t, "quiesce cache wait --within 3s "+cache).Code == 0 {
			s.t.Errorf("the cache %s is called current", cache)
		}
	}

	if byHand == nil {
		s.runAdvice(s.status().Next)
	} else {
		byHand()
	}

	// An invalid row that was stuck is refused only now, and has a step of its own.
	s.awaitText("why", func() string {
		if cache := s.status(); strings.Contains(cache.Why, "no JSON array") && cache.Incident == nil && cache.Next != "" {
			s.runAdvice(cache.Next)
		}
		return s.printing("why --check")()
	}, "Nothing needs attention")

	s.expectRightKeys()
	s.exec(changeRow, reportRow)
	s.expectRightKeys()
	return reported
}

// beginWithOutbox starts nodes with the three caches. None has a schedule, so no spot check repairs a key.
func (s *scene) beginWithOutbox(nodes int) {
	s.moveToWorld(newWorld(s.t, api.WayBinlog, nodes))
	s.exec("CREATE TABLE @_rows ("+columns+")", "INSERT INTO @_rows VALUES (1, 10, 'first', 1), (2, 10, 'first', 1)",
		"CREATE TABLE @_items (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES @_rows (id))",
		"CREATE TABLE people (id INT PRIMARY KEY)", "INSERT INTO people VALUES (1)")

	s.addQuietCaches("logged")
	s.quiesce("cache add @ --table @_rows --embed @_items --key '@:{id}' --way outbox --no-schedule", 0)
	s.quiesce("cache adopt people --name adopted --key 'person:{id}' --owns-prefix --way outbox --no-schedule", 0)
	s.redis.Do("SET", "person:1", "opaque", "EX", 3600) // a key from before the adoption would make the state unknown
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")
}

func (s *scene) expectRightKeys() {
	s.t.Helper()
	s.quiesce("cache wait", 0)
	want := `"price":` + s.texts("SELECT price FROM @_rows WHERE id = 1", 0)[0] + ","
	if got := fmt.Sprint(s.redis.Do("GET", s.table+":1")); !strings.Contains(got, want) {
		s.t.Errorf("behind a true barrier, Redis has %s, want %s in it", got, want)
	}

	isStale := s.texts("SELECT COUNT(*) FROM people", 0)[0] == "0"
	if isCached := s.redis.Do("EXISTS", "person:1") == int64(1); isCached == isStale {
		s.t.Errorf("the adopted key exists: %t, and its row was deleted: %t", isCached, isStale)
	}
}

// runAdvice runs a command as it is printed, for an administrator whose mysql knows the server.
func (s *scene) runAdvice(command string) {
	s.t.Helper()
	if !strings.HasPrefix(command, "GRANT ") {
		administrator := configOf(s.t, s.pair.MySQLAdminDSN)
		host, port, _ := net.SplitHostPort(administrator.Addr)
		command = fmt.Sprintf(`mysql() { MYSQL_PWD=%q %q --no-defaults -h %s -P %s -u %s "$@"; }; %s`,
			administrator.Passwd, services.Client(s.t), host, port, administrator.User, command)
	}
	s.obey(api.Cache{Next: command})
}

func commits(statements ...string) func(*scene) func() {
	return func(s *scene) func() {
		s.exec(statements...)
		return nil
	}
}

func dropWithUnreadRows(s *scene) func() {
	s.quiesce("outbox pause --source main", 0)
	s.exec(changeRow, reportRow, "DELETE FROM people", "INSERT INTO quiesce_outbox (mapping, pk) VALUES ('adopted', '[1]')", "DROP TABLE quiesce_outbox")
	s.quiesce("outbox resume --source main", 0)
	return nil
}

func (s *scene) prepareRow() (prepared api.Prepared) {
	events := []api.RowEvent{{Mapping: s.table, PK: []json.RawMessage{json.RawMessage("1")}}}
	s.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/prepare", Body: api.PrepareEvents{Events: events, TTLMs: 2000}}, &prepared)
	return prepared
}

func hangAfterFence(s *scene) (byHand func()) {
	s.exec("GRANT PROCESS /*!80000 , CONNECTION_ADMIN */ /*M! , CONNECTION ADMIN */ ON *.* TO quiesce_read")
	s.killSessions()
	holder := services.Open(s.t, s.dsn("app"))
	services.ExecAll(s.t, holder, "BEGIN", "INSERT INTO quiesce_fence (id) VALUES ('"+s.prepareRow().Fence.ID+"')", s.named(changeRow))

	return func() {
		var id string
		s.eventually("the transaction to be listed", func() bool {
			id = regexp.MustCompile(`(?m)^main\.\S+`).FindString(s.run(s.t, s.status().Next).Output)
			return id != ""
		})
		s.quiesce("transaction kill "+id+" --reason 'it hangs'", 0)
	}
}

func followerWithoutOutbox(s *scene) (byHand func()) {
	odd := s.cluster.Follower()
	whole, err := os.ReadFile(odd.Config())
	if err != nil {
		s.t.Fatal(err)
	}
	reloadWith := func(config []byte) {
		if err := os.WriteFile(odd.Config(), config, 0o600); err != nil {
			s.t.Fatal(err)
		}
		odd.Signal(syscall.SIGHUP)
	}

	reloadWith([]byte(strings.Replace(string(whole), fmt.Sprintf(", outbox: {dsn: %q}", s.dsn("quiesce_outbox")), "", 1)))
	s.awaitText("why", s.printing("why"), "The configuration of "+odd.ID+" lacks")
	s.quiesce("source ls", 0, "is missing on "+odd.ID)

	// If that node leads all the same, it hands over, and nobody is told to add the outbox again.
	s.quiesce("node lead "+odd.ID, 0)
	s.exec(changeRow, reportRow)
	if out := s.awaitText("why", s.printing("why"), "the leader's configuration lacks"); strings.Contains(out, "add --outbox") {
		s.t.Errorf("why advises a command that was run already:\n%s", out)
	}
	s.eventually("another node to lead", func() bool { return s.cluster.Leader() != odd })
	s.expectRightKeys()
	return func() { reloadWith(whole) }
}

// harmlessNames reports changes to caches that are gone, that do not need them, or that are about to be added.
func harmlessNames(s *scene) string {
	s.beginWithOutbox(1)
	s.quiesce("cache add old --table @_rows --key 'old:{id}' --way outbox --no-schedule", 0)
	s.quiesce("cache rm old --keys", 0)

	s.exec(changeRow, "INSERT INTO quiesce_outbox (mapping, pk) VALUES ('old', '[1]'), ('@_rows', '[1]'), ('@', '[1]')")
	s.expectRightKeys()
	if refused := s.texts("SELECT mapping FROM quiesce_refused ORDER BY id", 0); !slices.Equal(refused, []string{"old", s.table + "_rows"}) {
		s.t.Errorf("the refused rows name %q", refused)
	}
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")

	s.exec("CREATE TABLE @s (id INT PRIMARY KEY)", "INSERT INTO quiesce_outbox (mapping, pk) VALUES ('@s', '[1]')")
	s.expectRightKeys()
	return healed
}

// keyFormsOfTheManual reports deletions with the expressions that docs/outbox.md lists.
func keyFormsOfTheManual(s *scene) string {
	s.beginWithOutbox(1)
	manual := checks.Source(s.t, "docs/outbox.md")
	for name, c := range map[string]struct{ idType, id, template, column, expression string }{
		"large": {"BIGINT UNSIGNED", "18446744073709551615", "{id}", "pk", "JSON_ARRAY(CAST(id AS CHAR))"},
		"bytes": {"BINARY(16)", "UNHEX(MD5('a'))", "{id}", "pk", "JSON_ARRAY(LOWER(HEX(id)))"},
		"email": {"INT", "1", "{email}", "old_key", "JSON_ARRAY(email)"},
	} {
		if !strings.Contains(manual, "`"+c.column+"` is `"+c.expression+"`") {
			s.t.Errorf("the manual does not say that %s is %s", c.column, c.expression)
		}

		s.exec(fmt.Sprintf("CREATE TABLE %s (id %s PRIMARY KEY, email VARCHAR(50) NOT NULL UNIQUE)", name, c.idType),
			fmt.Sprintf("INSERT INTO %s VALUES (%s, 'Ada@example.com')", name, c.id))
		s.quiesce(fmt.Sprintf("cache add %s --key '%[1]s:%s' --way outbox --no-schedule", name, c.template), 0, "1 of 1")
		services.ExecAll(s.t, services.Open(s.t, s.pair.MySQLAdminDSN), "USE "+database, "BEGIN",
			fmt.Sprintf("INSERT INTO quiesce_outbox (mapping, %s) SELECT '%s', %s FROM %[2]s", c.column, name, c.expression),
			"DELETE FROM "+name, "COMMIT")
		s.quiesce("cache wait "+name, 0)
		if keys := fmt.Sprint(s.redis.Do("KEYS", name+":*")); keys != "[]" {
			s.t.Errorf("the deleted row of %s has left the keys %s", name, keys)
		}
	}
	return healed
}

// cachePrecedesOutboxTable has a cache whose barriers are false for lack of that table, and which keeps its keys when it is created.
func cachePrecedesOutboxTable(s *scene) string {
	s.moveToWorld(newWorld(s.t, api.WayBinlog, 1))
	s.exec("DROP TABLE quiesce_outbox, quiesce_refused, quiesce_fence", "CREATE TABLE @_rows ("+columns+")")
	s.addQuietCaches("logged")
	s.awaitText("the relay", s.printing("outbox stats"), "no cache needs one")
	s.awaitText("why", s.printing("why --check"), "Nothing needs attention")

	s.exec("INSERT INTO @_rows VALUES (1, 10, 'first', 1)")
	s.redis.Do("SET", "row:1", "opaque", "EX", 3600)
	s.quiesce("cache adopt @_rows --name @ --key 'row:{id}' --way outbox --no-schedule", 0)
	s.cluster.Nodes[0].Kill()
	s.cluster.Nodes[0].Start()
	s.cluster.AwaitReady()
	s.awaitText("why", s.printing("why"), "the table quiesce_outbox is missing")
	s.quiesce("why --check", exitDifferent)

	s.runAdvice("quiesce source tables --no-accounts | mysql shop")
	s.exec("INSERT INTO quiesce_outbox (mapping, pk) VALUES ('@', '[2]')")
	s.eventually("the relay to read the table", func() bool { return s.texts("SELECT COUNT(*) FROM quiesce_outbox", 0)[0] == "0" })
	s.quiesce("cache wait", 0)
	if s.redis.Do("EXISTS", "row:1") != int64(1) {
		s.t.Error("the new table has cost the key of an unchanged row")
	}

	s.quiesce("cache rm @", 0) // the keys of an adopted cache are not ours to remove
	s.added = false
	return healed
}

// leaveBrokenOutbox switches a cache to the binary log while one of its rows is stuck in the outbox table.
func leaveBrokenOutbox(s *scene) string {
	s.beginWithOutbox(1)
	s.exec("REVOKE SELECT ON quiesce_outbox FROM quiesce_outbox")
	s.awaitText("why", s.printing("why"), "may not read it")
	s.exec("DELETE FROM people", "INSERT INTO quiesce_outbox (mapping, pk) VALUES ('adopted', '[1]')")

	s.try("cache add adopted --way binlog --yes")
	s.run(s.t, "quiesce cache wait adopted --within 2m").Want(s.t, 0)
	if s.redis.Do("EXISTS", "person:1") != int64(0) {
		s.t.Error("the key of the deleted row is there behind a true barrier")
	}
	return healed
}
