package lifecycle

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// topologyCases have replicas, versioned tables, and nodes that differ from each other.
func topologyCases() []trial {
	return []trial{
		{name: "the source is a replica without read_only", way: api.WayBinlog, own: true, play: writableReplica},
		{name: "two servers replicate from each other", way: api.WayBinlog, own: true, play: mutualReplicas},
		{name: "a named replica is promoted", way: api.WayBinlog, own: true, play: promotedReplica},
		{name: "a frozen leader has the binary log open", way: api.WayBinlog, own: true, play: frozenLeader},
		{name: "the leader's second account is refused", own: true, play: refusedAccount},
		{name: "a prepared XA transaction has lost its client", way: api.WayBinlog, own: true, play: detachedXA},
	}
}

// primaryID is the server_id that replicate gives the server from which it replicates.
const primaryID = "2"

// replicate makes a server the replica of another one with the same tables, from now on.
func (s *scene) replicate(primary, replica *services.Instance) {
	services.ExecAll(s.t, admin(s.t, primary), "SET GLOBAL server_id = "+primaryID)
	s.startReplication(primary, replica)
}

// startReplication is replicate for servers that have different ids already.
func (s *scene) startReplication(primary, replica *services.Instance) {
	host, port, _ := net.SplitHostPort(configOf(s.t, primary.MySQLAdminDSN).Addr)
	change := "CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'quiesce_binlog', MASTER_PASSWORD = '%s'"
	reset := "RESET MASTER"
	if !s.isMariaDB() {
		change = strings.NewReplacer("CHANGE MASTER", "CHANGE REPLICATION SOURCE", "MASTER", "SOURCE").Replace(change) + ", GET_SOURCE_PUBLIC_KEY = 1"
		reset = "/*!80200 RESET BINARY LOGS AND GTIDS */"
	}
	services.ExecAll(s.t, admin(s.t, primary), reset)
	const tolerant = "SET GLOBAL slave_exec_mode = IDEMPOTENT" // a copy lacks the row of quiesce_marker
	services.ExecAll(s.t, admin(s.t, replica), tolerant, fmt.Sprintf(change, host, port, password), "START REPLICA")
}

func writableReplica(s *scene) string {
	s.ownServer("--log-slave-updates")
	s.create("")
	s.app.without(func() {
		primary := s.copyOfMySQL()
		s.replicate(primary, s.pair)
		s.eventually("the replica to connect", func() bool {
			return strings.Contains(s.quiesce("cache add @ --dry-run", 0), "the server is a replica")
		})
		s.add()
		for price, stop := range []string{"STOP REPLICA SQL_THREAD", "STOP REPLICA"} {
			s.exec(stop)
			services.ExecAll(s.t, admin(s.t, primary), s.named(fmt.Sprint("UPDATE @ SET price = ", 70+price)))
			s.quiesce("cache wait @ --within 8s", 75, "has stopped") // for five seconds the cache is still in step
			s.withoutNodes(func() {})
			s.exec(s.adviceOnStop(advisedStatement)[1])
			s.eventually("the change to arrive", func() bool { return strings.Contains(s.get("@:5"), fmt.Sprint(`"price":`, 70+price)) })
			s.quiesce("cache wait @", 0)
		}
		if s.isMariaDB() { // on MySQL, the privilege for the binary log shows the replication, too
			s.grantsWhatShowsTheLag()
		}

		s.exec("STOP REPLICA") // it is promoted
		s.quiesce("cache add @ --exclude owner --dry-run", 0, "sources.main.primary: true")
		setting := s.adviceOnStop(advisedSetting)[1]
		node := s.cluster.Nodes[0]
		node.Settings["sources"] = strings.TrimSuffix(node.Settings["sources"], "}}") + ", " + setting + "}}"
		s.withoutNodes(func() {})
		s.deliver("UPDATE @ SET price = 80")
		s.planCallsItPrimary()
	})
	s.judge(lostData)
	return reported
}

// These match the two remedies that the status offers for a replication that has stopped.
var (
	advisedStatement = regexp.MustCompile(`run (START [A-Z ]+)`)
	advisedSetting   = regexp.MustCompile(`set sources\.main\.(\w+: \w+)`)
)

// adviceOnStop waits until the status says that the replication has stopped, and returns a match in that text.
func (s *scene) adviceOnStop(remedy *regexp.Regexp) []string {
	why := s.awaitWhy("@", "has stopped").Why
	found := remedy.FindStringSubmatch(why)
	if found == nil || strings.Contains(why, "RESET") {
		s.t.Fatalf("the status says: %s", why)
	}
	return found
}

func (s *scene) planCallsItPrimary() {
	plan := s.quiesce("cache add @ --exclude owner --dry-run", 0)
	if strings.Contains(plan, "is a replica") || strings.Contains(plan, "has stopped") {
		s.t.Errorf("the plan says:\n%s", plan)
	}
}

// grantsWhatShowsTheLag takes the privilege with which MariaDB shows a replica's lag, and runs the statement of the status.
func (s *scene) grantsWhatShowsTheLag() {
	s.withoutNodes(func() { s.exec("REVOKE SLAVE MONITOR ON *.* FROM quiesce_read") })
	services.ExecAll(s.t, admin(s.t, s.pair), s.awaitWhy("@", "may not see how far").Next)
	s.eventually("the privilege to take effect", func() bool { return inStep(s.statusOf("@")) })
}

func mutualReplicas(s *scene) string {
	s.ownServer("--log-slave-updates")
	s.create("")
	s.app.without(func() {
		peer := s.copyOfMySQL()
		onPeer := func(statement string) { services.ExecAll(s.t, admin(s.t, peer), s.named(statement)) }
		listReplicas := "SHOW REPLICAS"
		if s.isMariaDB() {
			listReplicas = "SHOW REPLICA HOSTS"
			s.withoutNodes(func() { s.exec("GRANT REPLICATION MASTER ADMIN ON *.* TO quiesce_binlog") })
		}
		awaitPeerListed := func(wanted bool) {
			harness.Eventually(s.t, caseMax, "the list of replicas", func() error {
				s.exec("UPDATE @ SET price = price + 1 WHERE id = 1") // a server misses a replica only when it has something to send
				if ids := s.texts(listReplicas, 0); slices.Contains(ids, primaryID) != wanted {
					return fmt.Errorf("the replicas are %q", ids)
				}
				return nil
			})
		}
		arrives := func(price int) {
			onPeer(fmt.Sprint("UPDATE @ SET price = ", price, " WHERE id = 5"))
			s.eventually("the change to arrive", func() bool { return strings.Contains(s.get("@:5"), fmt.Sprint(`"price":`, price)) })
			s.quiesce("cache wait @", 0)
		}
		s.replicate(peer, s.pair)
		s.startReplication(s.pair, peer)
		awaitPeerListed(true)
		s.planCallsItPrimary()
		s.add()
		arrives(70)
		s.exec("STOP REPLICA")
		s.deliver("UPDATE @ SET price = 71 WHERE id = 6")
		s.exec("START REPLICA")

		// The pair is dissolved, and the application writes to the other server.
		onPeer("STOP REPLICA")
		awaitPeerListed(false)
		for price := 80; price < 90; price++ {
			arrives(price)
		}
		s.exec("STOP REPLICA")
		s.exec(s.adviceOnStop(advisedStatement)[1])

		onPeer("START REPLICA")
		awaitPeerListed(true)
		arrives(90)
		s.withoutNodes(func() {
			peer.KillMySQL()
			awaitPeerListed(false)
		})
		s.deliver("UPDATE @ SET price = 91 WHERE id = 6")
	})
	return s.judge(lostData)
}

// adopt adopts keys that no application fills, and returns a function that requires the repeats of a change to end.
func (s *scene) adopt() (settles func()) {
	s.redis.Do("SET", s.table+"_old:5", "what a reader stored")
	s.quiesce("cache adopt @ --name @_old --key '@_old:{id}'", 0)
	return func() {
		s.quiesce("cache wait @_old", 0)
		changed := time.Now()
		s.exec("UPDATE @ SET price = price + 1 WHERE id = 5")
		harness.Eventually(s.t, changedTable, "the change to settle", func() error {
			cache := s.statusOf("@_old")
			if cache.SettledAgeMs == nil || *cache.SettledAgeMs >= uint64(time.Since(changed).Milliseconds()) {
				<-time.After(500 * time.Millisecond)
				return fmt.Errorf("%+v", cache)
			}
			return nil
		})
	}
}

func promotedReplica(s *scene) string {
	s.ownServer()
	s.begin()
	s.app.without(func() {
		next := s.copyOfMySQL()
		s.replicate(s.pair, next)
		node := s.cluster.Nodes[0]
		replicas := fmt.Sprintf(", replicas: [%q]}}", configOf(s.t, next.MySQLAdminDSN).Addr)
		node.Settings["sources"] = strings.TrimSuffix(node.Settings["sources"], "}}") + replicas
		s.withoutNodes(func() {})
		settles := s.adopt()
		settles()
		services.ExecAll(s.t, admin(s.t, next), "STOP REPLICA")
		s.exec("UPDATE @ SET price = 1 WHERE id = 6") // which the replica never gets
		s.quiesce("cache wait @_old", 0)
		s.pair.KillMySQL()
		s.moveTo(next)
		settles()
	})
	return s.judge(lostData)
}

func detachedXA(s *scene) string {
	s.ownServer()
	s.begin()
	s.exec("CREATE TABLE @_other (id INT PRIMARY KEY)")
	services.RunTool(s.t, s.pair.MySQLAdminDSN, s.named("XA START 'left'; INSERT INTO @_other VALUES (1); XA END 'left'; XA PREPARE 'left'"), services.Client(s.t), database)
	s.app.without(s.adopt())
	s.exec("XA ROLLBACK 'left'")
	return s.judge(lostData)
}

func frozenLeader(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 3))
	s.begin()
	s.digits()
	s.exec("CREATE TABLE @_bulk (id INT PRIMARY KEY, text MEDIUMTEXT)")
	s.withoutScan("@", func() {
		leader := s.cluster.Leader()
		leader.Pause()
		defer s.cluster.AwaitWhole()
		defer leader.Resume()
		// The rows must not fit into the buffers of two connections, each of which may grow to over 30 MB.
		s.exec("INSERT INTO @_bulk SELECT n, REPEAT('x', 1000000) FROM @_d", "FLUSH BINARY LOGS", "FLUSH BINARY LOGS")
		harness.Eventually(s.t, changedTable, "the old files to be purged", func() error {
			files := s.texts("SHOW BINARY LOGS", 0)
			if len(files) <= 2 {
				return nil
			}
			<-time.After(time.Second)
			if !strings.Contains(s.get("@:5"), `"price":77`) { // the next leader has not read that far
				s.exec("UPDATE @ SET price = 77 WHERE id = 5")
				return fmt.Errorf("no change arrives")
			}
			<-time.After(time.Second) // for its position to be logged
			s.exec("PURGE BINARY LOGS TO '" + files[len(files)-2] + "'")
			return fmt.Errorf("the files are %q", files)
		})
	})
	return s.judge(lostData)
}

func refusedAccount(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 3))
	s.begin()
	account := map[string]string{api.WayBinlog: "quiesce_binlog:", api.WayTrigger: "quiesce_outbox:"}[s.way]
	wrong := s.cluster.Follower()
	wrong.Kill()
	wrong.Settings["sources"] = strings.Replace(wrong.Settings["sources"], account, account+"wrong", 1)
	wrong.Start()
	s.cluster.AwaitWhole()
	if out := s.quiesce("source ls", 0); !strings.Contains(out, wrong.ID) {
		s.t.Errorf("nothing names %s:\n%s", wrong.ID, out)
	}
	s.shell(s.t, "quiesce node lead "+wrong.ID) // it may refuse
	s.exec("UPDATE @ SET price = 77 WHERE id = 5")
	s.eventually("another node to lead", func() bool { return s.cluster.Leader() != wrong })
	return s.judge(changedTable)
}
