package partitions

import (
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

var leaderFaults = []fault{
	{"only the leader cannot reach MySQL", func(w *world) { onlyLeaderMisses(w, mysqlPort, "source") }},
	{"only the leader cannot reach Redis", func(w *world) { onlyLeaderMisses(w, redisPort, "target") }},
	{"no node can reach Redis", nobodyReachesRedis},
	{"the leader lacks Redis and the others lack MySQL", nobodyReachesBoth},
	{"no node can reach another one's HTTP port", nobodyReachesAPort},
	{"every leader loses its HTTP port", faultFollowsTheLeader},
}

// steadyFor is longer than a leader needs to decide that it hands over.
const steadyFor = 20 * time.Second

// shop is a cached table with one row.
type shop struct {
	*world
	db    *sql.DB
	redis *redis.Client
	stock int
}

func (w *world) startShop() (s *shop, leader *harness.Node) {
	w.net = newNetwork(w.t)
	servers := services.Own(w.t)
	db, err := sql.Open("mysql", servers.MySQLDSN)
	must(w.t, err)
	s = &shop{world: w, db: db, redis: redis.NewClient(&redis.Options{Addr: servers.RedisAddr})}
	w.t.Cleanup(func() { _, _ = db.Close(), s.redis.Close() })
	s.exec(services.MarkerTable)
	s.exec("CREATE TABLE products (id INT PRIMARY KEY, stock INT NOT NULL)")
	s.exec("INSERT INTO products VALUES (1, 0)")
	account, err := mysql.ParseDSN(servers.MySQLDSN)
	must(w.t, err)
	account.Addr = w.net.expose(account.Addr, mysqlPort)
	dsn := account.FormatDSN()
	leader = w.start(harness.Options{MySQL: dsn, Binlog: dsn, Redis: w.net.expose(servers.RedisAddr, redisPort)})
	w.run("cache add products --way binlog", 0)
	s.changeArrives()
	return s, leader
}

func (s *shop) exec(statement string) {
	services.Exec(s.t, s.db, statement)
}

func (s *shop) changeArrives() {
	s.stock++
	s.exec(fmt.Sprint("UPDATE products SET stock = ", s.stock))
	s.c.Await("the change to reach Redis", func() error {
		value, err := s.redis.Get(s.t.Context(), "products:1").Result()
		if err == nil && !strings.Contains(value, fmt.Sprint(`"stock":`, s.stock)) {
			err = fmt.Errorf("it has %s", value)
		}
		return err
	})
}

func onlyLeaderMisses(w *world, port int, kind string) {
	s, leader := w.startShop()
	w.net.cutPort(w.ips[leader], serversIP, port)
	began := time.Now()
	s.changeArrives()
	w.t.Logf("the change has arrived after %.1f s", time.Since(began).Seconds())
	next := w.awaitSuccessor(leader)
	w.run(kind+" ls", 0, "not reached by "+leader.ID)
	w.run("why cluster", 0, leader.ID+" cannot reach the "+kind)
	w.net.heal()
	w.staysFor(steadyFor, next, next)
	w.run("node lead "+leader.ID, 0, leader.ID+" leads")
	s.changeArrives()
}

func nobodyReachesRedis(w *world) {
	s, leader := w.startShop()
	w.net.cutPort(anyIP, serversIP, redisPort)
	w.staysFor(steadyFor, leader, leader)
	w.run("why cluster", 0, "n1, n2 and n3 cannot reach the target cache")
	w.net.heal()
	w.staysFor(steadyFor/2, leader, leader)
	s.changeArrives()
}

func nobodyReachesBoth(w *world) {
	_, leader := w.startShop()
	for _, n := range w.c.Others(leader) {
		w.net.cutPort(w.ips[n], serversIP, mysqlPort)
	}
	w.net.cutPort(w.ips[leader], serversIP, redisPort)
	w.staysFor(steadyFor, leader, leader)
	w.run("why cluster", 0, leader.ID+" cannot reach the target cache", "cannot reach the source main, but "+leader.ID+" can")
}

func nobodyReachesAPort(w *world) {
	leader := w.start(harness.Options{})
	for _, n := range w.c.Nodes {
		for _, other := range w.c.Others(n) {
			w.net.cutPort(w.ips[n], w.ips[other], httpPort)
		}
	}
	w.staysFor(steadyFor/2, leader, leader)
	w.run("--addrs "+w.c.Others(leader)[0].HTTPAddr+" why cluster", 0, "cannot reach the HTTP port of "+leader.ID)
}

// faultFollowsTheLeader leaves the leadership with the third node, because the other two have only just handed over.
func faultFollowsTheLeader(w *world) {
	first := w.start(harness.Options{})
	leader := first
	for range 2 {
		w.net.cutPort(anyIP, w.ips[leader], httpPort)
		leader = w.awaitSuccessor(leader)
		w.net.heal()
	}
	if leader == first {
		w.t.Fatalf("the leadership has gone back to %s", first.ID)
	}
	w.net.cutPort(anyIP, w.ips[leader], httpPort)
	w.staysFor(steadyFor/2, first, leader)
	w.awaitSuccessor(leader) // after their rest
}
