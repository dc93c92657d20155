package rolling

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/traffic"
)

const (
	service     = "orders"
	program     = "examples/orders"
	appsCount   = 3
	appGrace    = 25 * time.Second
	lameDuck    = time.Second // the balancer needs a third of it
	settle      = 1500 * time.Millisecond
	hold        = time.Minute
	requestsMin = 200 // per round: less traffic proves nothing
	samplesMin  = 100 // per round
	complainMax = 10
)

// Options configures a run.
type Options struct {
	Rounds int
	Slow   int // the number of slow rounds, which come first: in these, instances of another service stop while they have work for 15 s
	Rate   int // the maximum number of requests per second
}

// Report is the result of a run. Cut, Refused, TimedOut and Gated count attempts; Requests and Failed count requests.
type Report struct {
	OK               bool    `json:"ok"`
	Rounds           int     `json:"rounds"`
	Requests         uint64  `json:"requests"`
	Cut              uint64  `json:"cut"`
	Refused          uint64  `json:"refused"`
	Failed           uint64  `json:"failed"`
	TimedOut         uint64  `json:"timed_out"`
	Gated            uint64  `json:"gated"`
	Cancelled        int     `json:"cancelled"` // requests that a drain canceled, as the instance or the client reports
	Slow             int     `json:"slow"`      // requests, uploads and jobs of 15 s, each during a drain
	Duplicated       int     `json:"duplicated"`
	Lost             int     `json:"lost"`
	BudgetViolations int     `json:"budget_violations"`
	Samples          int     `json:"samples"`
	Grants           int     `json:"grants"`
	LeastReady       int     `json:"least_ready"`
	Seconds          float64 `json:"seconds"`
	Control          Control `json:"negative_control"`
}

// Control is what the naive servers lost.
type Control struct {
	Requests uint64 `json:"requests"`
	Cut      uint64 `json:"cut"`
	Refused  uint64 `json:"refused"`
}

// run is the state of one run.
type run struct {
	t        testing.TB
	c        *harness.Cluster
	servers  services.Services
	dir      string
	grace    time.Duration
	more     []string // additional variables of the instances
	apps     []*App
	slow     []*App // see Options.Slow
	balancer *traffic.Balancer
	load     *load
	began    time.Time
	report   Report
	odd      []string // samples with too many unavailable instances
	wrong    int
}

// Run performs a run and checks it. Every error fails the test.
func Run(t testing.TB, o Options) Report {
	t.Helper()
	r := &run{t: t, servers: services.Require(t), dir: t.TempDir(), began: time.Now(), grace: appGrace, report: Report{Rounds: o.Rounds}}
	r.report.Control = r.control()
	r.c = harness.Start(t, harness.Options{Prompt: true, Race: o.Slow > 0, MySQL: r.servers.MySQLDSN, Redis: r.servers.RedisAddr})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel() // also if the test ends early
	r.balancer = traffic.NewBalancer(ctx)
	defer r.balancer.Close()
	r.begin()
	if o.Slow > 0 {
		r.beginSlow()
	}
	r.load = newLoad(r.balancer, o.Rate)
	defer r.load.close()
	for n := range o.Rounds {
		began := time.Now()
		r.round(ctx, n < o.Slow)
		c := r.load.tally.Counts()
		t.Logf("round %d of %d took %s: %v", n+1, o.Rounds, time.Since(began).Round(time.Millisecond), c)
	}
	r.judge()
	return r.report
}

// begin declares the service and starts its instances.
func (r *run) begin() {
	r.t.Helper()
	r.declare(service)
	for n := range appsCount {
		r.apps = append(r.apps, r.startApp(fmt.Sprintf("orders-%d", n+1)))
	}
	r.settled(service)
	r.balancer.Watch()
}

func (r *run) declare(service string) {
	r.t.Helper()
	minReadyMs, holdMs := uint64(settle.Milliseconds()), uint64(hold.Milliseconds())
	r.c.Must(harness.Request{Method: http.MethodPut, Path: "/v1/services/" + service,
		Body: api.PutService{MaxUnavailable: 1, MinReadyMs: &minReadyMs, RestartWaitMs: &holdMs, LostWaitMs: &holdMs}}, nil)
}

func (r *run) settled(service string) {
	r.t.Helper()
	r.await("all instances of "+service+" to be available", func() string {
		if s := r.service(service); s.Available != appsCount {
			return fmt.Sprintf("%d of %d are", s.Available, appsCount)
		}
		return r.balancer.AllReady(appsCount)(r.t.Context())
	})
}

func (r *run) startApp(name string) *App {
	r.t.Helper()
	a := StartApp(r.t, program, r.dir, name, append(append(Environment(r.c, r.grace), r.more...), "QUIESCE_LAME_DUCK="+lameDuck.String(), "QUIESCE_LIMIT_LEAVE=5s", "ORDERS_HTTP_ADDR=127.0.0.1:0", "ORDERS_MYSQL_DSN="+r.servers.MySQLDSN,
		"ORDERS_REDIS_ADDR="+r.servers.RedisAddr, "ORDERS_KEY_PREFIX="+r.servers.Prefix)...)
	r.balancer.Put(name, a.Base)
	return a
}

// round restarts all instances and then all nodes under load. Meanwhile it samples the state of the service.
func (r *run) round(ctx context.Context, slow bool) {
	r.t.Helper()
	sampling, stop := context.WithCancel(ctx)
	var sampler sync.WaitGroup
	defer sampler.Wait()
	defer stop()
	sampler.Go(func() { r.sample(sampling) })
	began := time.Now()
	r.load.start(ctx)
	defer r.load.finish()
	r.restartApps()
	between := time.Now()
	r.restartNodes(ctx, slow)
	r.t.Logf("instances %s, nodes %s", between.Sub(began).Round(time.Millisecond), time.Since(between).Round(time.Millisecond))
}

// restartApps restarts all instances by a rollout. Like a platform, it starts an instance that has exited again under
// its name.
func (r *run) restartApps() {
	r.t.Helper()
	var rollout api.RolloutStatus
	r.c.Must(harness.Request{Method: http.MethodPost, Path: "/v1/rollouts",
		Body: api.NewRollout{RolloutRules: api.RolloutRules{Intent: api.RolloutRestart, Services: []string{service}, Reason: "rolling"}, Start: true}}, &rollout)
	restarted := 0
	r.await("the rollout to succeed", func() string {
		for i, a := range r.apps {
			if !a.Running() {
				if code := a.Wait(r.t, time.Second); code != 0 {
					r.complain("%s exited with %d", a.Name, code)
				}
				r.apps[i] = r.startApp(a.Name)
				restarted++
			}
		}
		var now api.Rollout
		r.c.Must(harness.Request{Method: http.MethodGet, Path: fmt.Sprintf("/v1/rollouts/%d", rollout.ID)}, &now)
		switch now.State {
		case api.RolloutSucceeded:
			return r.balancer.AllReady(appsCount)(r.t.Context())
		case api.RolloutRunning:
			return fmt.Sprintf("%d of %d are through", now.Done, now.Total)
		}
		r.t.Fatalf("the rollout is %s: %s", now.State, now.Why)
		return ""
	})
	if restarted != appsCount {
		r.complain("%d instances were restarted", restarted)
	}
}

// restartNodes restarts the nodes one after the other. In a slow round, an instance with slow work stops during each
// restart.
func (r *run) restartNodes(ctx context.Context, slow bool) {
	r.t.Helper()
	for i, n := range r.c.Nodes {
		finish := func() {}
		if slow {
			finish = r.restartSlow(ctx, i)
		}
		n.Term()
		if code := n.Wait(); code != 0 {
			r.complain("%s exited with %d", n.ID, code)
		}
		n.Start()
		r.c.AwaitReady(n)
		r.c.AwaitWhole()
		finish()
	}
}

func (r *run) service(service string) (s api.Service) {
	r.t.Helper()
	r.c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/services/" + service}, &s)
	return s
}

// await polls until missing returns "".
func (r *run) await(what string, missing func() string) {
	r.t.Helper()
	harness.Eventually(r.t, appsCount*harness.ReadyWithin, what, func() error { // a rollout starts every instance
		if text := missing(); text != "" {
			return fmt.Errorf("%s", text)
		}
		return nil
	})
}

// complain reports an error. Only the goroutine of the test may call it.
func (r *run) complain(format string, a ...any) {
	r.t.Helper()
	if r.wrong++; r.wrong <= complainMax {
		r.t.Errorf(format, a...)
	}
}

// Line returns the report as one line of JSON.
func (r Report) Line() string {
	text, err := json.Marshal(r)
	if err != nil {
		return err.Error() // cannot happen: all fields can be marshalled
	}
	return string(text)
}
