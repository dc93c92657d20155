package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

const (
	ordersProgram = "examples/orders"
	ordersCount   = 3
	ordersGrace   = 10 * time.Second
	lameDuck      = 2 * time.Second // forty probes of the balancer, because many may be late on a busy machine
	stopLimit     = 60 * time.Second

	// stepLimit limits every wait. It is long enough for an overloaded machine.
	stepLimit = 2 * time.Minute
)

// demo is one run. A method that fails ends the run.
type demo struct {
	harness.T
	report   *report
	cluster  *harness.Cluster
	servers  *services.Instance
	db       *sql.DB
	cache    *redis.Client
	balancer *traffic.Balancer
	load     *load
	direct   *direct
	products products
	apps     map[string]*rolling.App
	dir      string // with the logs of the instances
	short    bool   // runs beside other tests, so it tolerates late requests
}

// play runs all phases, or only those of the short form. A failed check does not end the run.
func play(t harness.T, r *report, short bool) {
	r.begin("the nodes are built, and all servers start")
	d := open(t, r)
	d.short = short
	for _, p := range phases {
		if p.long && short {
			continue
		}
		r.begin(p.title)
		p.run(d)
	}
	r.finish()
	if !r.ok() {
		d.explain()
	}
}

// open starts nodes and servers and connects to them.
func open(t harness.T, r *report) *demo {
	defer r.keepSaying("  the servers are still starting; the first run downloads them")()

	d := &demo{T: t, report: r, servers: services.Own(t), apps: map[string]*rolling.App{}, dir: t.TempDir()}
	d.cluster = harness.Start(t, harness.Options{MySQL: d.servers.MySQLDSN, Binlog: d.servers.MySQLDSN, Redis: d.servers.RedisAddr})
	settings, err := mysql.ParseDSN(d.servers.MySQLDSN)
	d.must(err)
	settings.ParseTime = false // times remain text, as MySQL prints them
	connector, err := mysql.NewConnector(settings)
	d.must(err)
	d.db = sql.OpenDB(connector)
	d.cache = redis.NewClient(&redis.Options{Addr: d.servers.RedisAddr})
	d.balancer = traffic.NewBalancer(t.Context())
	d.load = newLoad(d.balancer)
	d.direct, err = newDirect(d.cluster, d.load.book)
	d.must(err)
	t.Cleanup(func() { // the context of the run has ended, which ends the goroutines that are joined here
		d.load.joined.Wait()
		d.direct.joined.Wait()
		d.products.joined.Wait()
		d.direct.client.Close()
		d.balancer.Close()
		_ = d.cache.Close()
		_ = d.db.Close()
	})
	return d
}

func (d *demo) must(err error) {
	if err != nil {
		d.Fatal(err)
	}
}

// await waits until missing returns "", which means that nothing is missing.
func (d *demo) await(what string, missing func() string) {
	harness.Eventually(d, stepLimit, what, func() error {
		if text := missing(); text != "" {
			return errors.New(text)
		}
		return nil
	})
}

func (d *demo) get(path string, into any) {
	d.cluster.Must(harness.Request{Method: http.MethodGet, Path: path}, into)
}

// explain logs the failed requests and calls. It fails the run, so that the ends of all logs are printed.
func (d *demo) explain() {
	for _, line := range d.load.tally.Odd() {
		d.Logf("odd request: %s", line)
	}
	for _, line := range d.direct.odd() {
		d.Logf("failed call: %s", line)
	}
	d.Error("a check failed")
}

func appName(n int) string { return fmt.Sprintf("orders-%d", n+1) }

// startApp starts an instance, or starts it again.
func (d *demo) startApp(name string) {
	a := rolling.StartApp(d, ordersProgram, d.dir, name, append(rolling.Environment(d.cluster, ordersGrace), "QUIESCE_LAME_DUCK="+lameDuck.String(),
		"ORDERS_HTTP_ADDR=127.0.0.1:0", "ORDERS_MYSQL_DSN="+d.servers.MySQLDSN, "ORDERS_REDIS_ADDR="+d.servers.RedisAddr, "ORDERS_KEY_PREFIX="+keyPrefix)...)
	d.apps[name] = a
	d.balancer.Put(name, a.Base)
}

// stopApp stops an instance with SIGTERM, as a platform does, and returns its exit code.
func (d *demo) stopApp(name string) int {
	d.must(d.apps[name].Signal(syscall.SIGTERM))
	return d.apps[name].Wait(d, stopLimit)
}

func (d *demo) allReady() string { return d.balancer.AllReady(ordersCount)(d.Context()) }

func (d *demo) outbox() (stats api.OutboxStats) {
	d.get("/v1/outbox/stats", &stats)
	return stats
}

// lagLooked is the number of pending events among which the nodes look for the oldest.
const lagLooked = 100

// awaitDrained waits until all pending events are newer than since. Under load there are always some.
func (d *demo) awaitDrained(since time.Time) {
	d.await("the outbox to be drained", func() string {
		stats := d.outbox()
		age := uint64(time.Since(since).Milliseconds())
		if stats.Pending == 0 || stats.Pending <= lagLooked && stats.LagMs < age {
			return ""
		}
		return pending(stats)
	})
}

func pending(stats api.OutboxStats) string {
	return fmt.Sprintf("%d events pending, the oldest for %d ms; breakers %v", stats.Pending, stats.LagMs, stats.Breakers)
}

// pause waits and returns true. If ctx ends earlier, it returns false at once.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
