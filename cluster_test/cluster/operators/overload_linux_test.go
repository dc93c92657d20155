package operators

import (
	"crypto/tls"
	"flag"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/long"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

const (
	lockShare    = 0.1 // of a core, for each node
	barrierShare = 0.2 // the second tenth is for the cache
	clientsStep  = 300
	clientsMax   = 4_500
	calmAtOnce   = 16 // clients that start at a time

	// The rates of writes and barrierShare suit a machine on which the nodes carry this many clients with lockShare.
	referenceCapacity = 1_500

	steadyFor     = 11 * time.Second // longer than a lease, so each client has renewed its own
	recoverWithin = 90 * time.Second // only tells recovery from collapse; the last line has the times

	// Under the limit, a garbage collection of the leader takes as long as a barrier may wait. So some barriers fail every 10 to 20 s
	// without any fault, and their steady period must fit between two collections.
	barriersSteadyFor = 5 * time.Second
)

var (
	nodesOf     = flag.String("nodes-of", "", "the commit whose nodes meet the overload")
	clientCount = flag.Int("clients", 0, "clients in the overload; 0 for two thirds of what the nodes carry")
	writeRate   = flag.Int("writes", 450, "writes with a barrier in each second of the overload")
)

// storm is one case of overload.
type storm struct {
	t       *testing.T
	c       *harness.Cluster
	program string
	fleet   *fleet
	clients int
	writes  int           // in a second, each with a barrier
	calm    time.Duration // that the nodes have needed to admit the clients a few at a time

	unhealthyNodes atomic.Int64
}

// A cluster that carries its clients also recovers when all of them need it at once.
func TestLong_ClusterComesBackFromOverload(t *testing.T) {
	tier.Long(t)
	total.Overload = map[string]float64{}
	harness.CommandLine(t) // so that no compiler runs beside a case
	for _, c := range []struct {
		figure, name string
		play         func(*storm)
	}{
		{"failover", "the leader is killed", (*storm).killLeader},
		{"restart", "all clients restart", (*storm).restartClients},
		{"stall", "MySQL stalls under barriers", (*storm).stallMySQL},
	} {
		long.Case(t, "overload: "+c.name, func(t *testing.T) {
			if *clientCount == 0 && !t.Run("capacity", findCapacity) {
				return
			}
			s := &storm{t: t, program: harness.Build(t, "", fleetFolder), clients: *clientCount, writes: *writeRate}
			c.play(s)
			s.awaitRecovery(c.figure)
		})
	}
}

// findCapacity adds clients at a calm pace, until one of them loses its lock or cannot get it.
func findCapacity(t *testing.T) {
	s := &storm{t: t, program: harness.Build(t, "", fleetFolder)}
	s.startNodes(harness.Options{})
	s.limit(lockShare)
	carried := 0
	for ; carried < clientsMax; carried += clientsStep {
		s.fleet.ask("/hold?clients=%d&at_once=%d", clientsStep, calmAtOnce)
		if _, settled := s.fleet.settle(carried+clientsStep, 30*time.Second); !settled || s.fleet.counts().Lost > 0 {
			break
		}
	}
	if carried == 0 {
		t.Fatalf("the nodes do not even carry %d clients", clientsStep)
	}
	total.Overload["carried"] = float64(carried)
	*clientCount = carried * 2 / 3
}

func (s *storm) startNodes(o harness.Options) {
	o.Prompt = true
	o.Binary = builds.node
	if *nodesOf != "" {
		o.Binary = harness.Build(s.t, harness.Checkout(s.t, *nodesOf), "cmd/node")
	}
	s.c = harness.Start(s.t, o)
	s.fleet = startFleet(s.t, s.c, s.program)
}

func (s *storm) limit(share float64) {
	for _, n := range s.c.Nodes {
		limitProcessor(s.t, n, share)
	}
}

func (s *storm) admit(share float64) {
	s.limit(share)
	s.fleet.ask("/hold?clients=%d&at_once=%d", s.clients, calmAtOnce)
	s.calm = s.mustSettle("the calm start")
}

// admitForBarriers admits the clients. On a machine that is slower than the reference, it raises the quota in proportion.
// Lowering the rate of writes does not help, because the leader exceeds barrierShare there even at a low rate.
func (s *storm) admitForBarriers() {
	share := barrierShare
	if carried, measured := total.Overload["carried"]; measured && carried < referenceCapacity {
		share *= (referenceCapacity + clientsStep) / (carried + clientsStep) // the first steps that fail, which gives the smaller share
		s.clients = referenceCapacity * 2 / 3
	}

	total.Overload["stall_clients"] = float64(s.clients)
	total.Overload["stall_share"] = share
	s.admit(share)
}

func (s *storm) mustSettle(after string) time.Duration {
	took, settled := s.fleet.settle(s.clients, recoverWithin)
	if !settled {
		s.t.Fatalf("%v after %s, not all of %d clients work: %+v", recoverWithin, after, s.clients, s.fleet.counts())
	}
	return took
}

// killLeader lets the first address lead. Otherwise each client would already have a connection to a node that survives.
func (s *storm) killLeader() {
	s.startNodes(harness.Options{})
	s.c.Shell().Must(s.t, "quiesce node lead n1")
	s.c.AwaitReady()
	s.admit(lockShare)
	s.c.Leader().Kill()
}

// restartClients kills the clients, so their successors must also wait until the former sessions have expired.
func (s *storm) restartClients() {
	s.startNodes(harness.Options{})
	s.admit(lockShare)
	if err := s.fleet.Signal(syscall.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
	s.fleet = startFleet(s.t, s.c, s.program)
	s.fleet.ask("/hold?clients=%d&at_once=%d", s.clients, s.clients)
}

func (s *storm) stallMySQL() {
	servers := services.Own(s.t)
	db := services.Open(s.t, servers.MySQLDSN)
	services.ExecAll(s.t, db, services.MarkerTable, "CREATE TABLE counters (id INT PRIMARY KEY, n INT NOT NULL)")
	for id := range 100 {
		services.Exec(s.t, db, "INSERT INTO counters VALUES (?, 0)", id+1)
	}
	s.startNodes(harness.Options{MySQL: servers.MySQLDSN, Binlog: servers.MySQLDSN, Redis: servers.RedisAddr})
	s.c.Shell().Must(s.t, "quiesce cache add counters")
	s.admitForBarriers()
	s.fleet.ask("/write?rate=%d&dsn=%s", s.writes, url.QueryEscape(servers.MySQLDSN))
	s.mustSettle("the first barriers")
	servers.FreezeMySQL()
	time.Sleep(2 * time.Second)
	servers.ThawMySQL()
}

func (s *storm) awaitRecovery(figure string) {
	for _, n := range s.c.Nodes {
		if n.Running() {
			s.checkHealth(n)
		}
	}
	before := s.fleet.counts()
	took, hasRecovered := s.fleet.settle(s.clients, recoverWithin)
	after := s.fleet.counts()
	total.Overload[figure+"_unhealthy_nodes"] = float64(s.unhealthyNodes.Load())
	if !hasRecovered {
		total.Overload[figure+"_clients_not_recovered"] = float64(s.clients - after.Holding)
		s.t.Errorf("%v after the fault, not all of %d clients work: %+v", recoverWithin, s.clients, after)
		return
	}

	if before.Current > 0 && after.Current-before.Current < s.writes {
		s.t.Errorf("the writers have stopped: %+v", after)
	}
	s.checkExplanation()
	s.t.Logf("%d clients were admitted in %.1f s, and all worked %.1f s after the fault: %+v", s.clients, s.calm.Seconds(), took.Seconds(), after)
	total.Overload["clients"] = float64(*clientCount)
	total.Overload[figure+"_seconds"] = math.Round(10*took.Seconds()) / 10
	total.Overload[figure+"_ratio_calm"] = math.Round(100*took.Seconds()/s.calm.Seconds()) / 100
	total.Overload[figure+"_locks_lost"] = float64(after.Lost - before.Lost)
	if before.Current > 0 {
		total.Overload[figure+"_barriers_failed"] = float64(after.Behind - before.Behind)
	}
}

// checkHealth asks /healthz until the test ends, as a kubelet does by default: on a new connection, with a second for the answer,
// and three failures in a row would kill the node. It asks ten times as often.
func (s *storm) checkHealth(n *harness.Node) {
	kubelet := &http.Client{Timeout: time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	var asking sync.WaitGroup
	s.t.Cleanup(asking.Wait)
	asking.Go(func() {
		for failures := 0; s.t.Context().Err() == nil; time.Sleep(time.Second) {
			answer, err := kubelet.Get(s.c.URL(n) + "/healthz")
			if err == nil {
				_ = answer.Body.Close()
				failures = 0
				continue
			}
			failures++
			if failures == 3 {
				s.unhealthyNodes.Add(1)
				s.t.Errorf("%s would have been killed: %v", n.ID, err)
				return
			}
		}
	})
}

// checkExplanation requires that quiesce why knows of an overload that the leader has logged.
func (s *storm) checkExplanation() {
	leader := s.c.Leader()
	if !strings.Contains(leader.Output(), "this node is overloaded") {
		return
	}
	if why := s.c.Shell().Must(s.t, "quiesce why"); !strings.Contains(why, "overloaded") {
		s.t.Errorf("%s has logged an overload, but quiesce why says:\n%s", leader.ID, why)
	}
}
