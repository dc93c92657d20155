package sdk_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// bubble runs a test in a synctest bubble. Its time passes only while all its goroutines wait, so a slow machine cannot
// make it fail. A bubble keeps a processor busy, so it does not run in parallel with the tests that use real time.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// A node looks for a leader for up to a second after its last request, and time stops when the test ends.
		t.Cleanup(func() { time.Sleep(time.Second) })
		test(t)
	})
}

// start returns a cluster with the service orders. One instance may be unavailable at a time, and the cluster does not
// wait for replacements.
func start(t *testing.T) *quiescetest.Cluster {
	t.Helper()
	cluster := quiescetest.New()
	at := uint64(0)
	must(t, cluster.PutService("orders", api.PutService{MaxUnavailable: 1, MinReadyMs: &at, RestartWaitMs: &at, LostWaitMs: &at}))
	return cluster
}

// listen returns such a cluster that other processes can reach, and its address.
func listen(t *testing.T) (cluster *quiescetest.Cluster, addr string) {
	t.Helper()
	cluster = start(t)
	t.Cleanup(cluster.Close)
	return cluster, cluster.Listen()
}

// nobody is the transport to a cluster that does not run.
type nobody struct{}

func (nobody) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// over makes an instance use a given transport to its cluster.
func over(way http.RoundTripper) client.Option {
	return client.With(client.Config{Addrs: []string{quiescetest.Addr}, HTTPClient: &http.Client{Transport: way}})
}

// join creates an instance with the shortest grace. If cluster is nil, the instance cannot reach any.
func join(t *testing.T, cluster *quiescetest.Cluster, opts ...client.Option) *client.App {
	t.Helper()
	way := http.RoundTripper(nobody{})
	if cluster != nil {
		way = cluster.HTTPClient().Transport
	}
	opts = append([]client.Option{over(way), client.Name("one"), client.Grace(client.GraceMin),
		client.LameDuck(10 * time.Millisecond), client.LeaseTTL(30 * time.Second), client.Logger(harness.Logger(t)), client.Signals(nil)}, opts...)
	app, err := client.Join("orders", opts...)
	must(t, err)
	t.Cleanup(app.Close)
	return app
}

// run runs the instance. The channel receives the exit code.
func run(app *client.App, servers ...*http.Server) <-chan int {
	code := make(chan int, 1)
	go func() { code <- app.Run(servers...) }()
	return code
}

func exitCode(t *testing.T, code <-chan int) int {
	t.Helper()
	select {
	case got := <-code:
		return got
	case <-time.After(patient):
		t.Fatal("Run does not return")
		return 0
	}
}

func TestApp_ReadyIsToldToTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		if w := probe(app.Readiness()); w != http.StatusServiceUnavailable {
			t.Errorf("readiness before Ready is %d", w)
		}
		app.Ready()
		harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
		if w := probe(app.Readiness()); w != http.StatusOK {
			t.Errorf("readiness after Ready is %d", w)
		}
	})
}

func probe(h http.Handler) int {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Code
}

func TestApp_OperatorsDrainTakesTheSamePath(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		code := run(app)
		harness.Until(t, "ready", func() bool { return cluster.Instances()[0].State == api.StateReady })
		cluster.Drain(cluster.Instances()[0].ID)
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		var why *client.StopError
		if !errors.As(context.Cause(app.Context()), &why) || !strings.Contains(why.Reason, "cluster") {
			t.Errorf("the cause is %v", context.Cause(app.Context()))
		}
		if probe(app.Liveness()) != http.StatusOK || probe(app.Readiness()) != http.StatusServiceUnavailable {
			t.Error("a drained instance is alive and not ready")
		}
		if v := cluster.Instances()[0]; v.State != api.StateLeft || !slices.Contains(v.Phases, "flush") {
			t.Errorf("%+v", v)
		}
	})
}

func TestApp_FencedInstanceRefusesAndExitsWithLeftovers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster, client.ExitWhenLost())
		lock, err := app.Lock(within(t, 10*time.Second), "a")
		if err != nil {
			t.Fatal(err)
		}
		handler := app.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		if served := probe(handler); served != http.StatusOK {
			t.Errorf("does not serve: %d", served)
		}
		cluster.ExpireAll()
		harness.Until(t, "requests are refused, before any drain", func() bool { return probe(handler) == http.StatusServiceUnavailable })
		if !errors.Is(lock.Err(), client.ErrLockLost) {
			t.Errorf("the lock of a fenced instance says %v", lock.Err())
		}
		if got := exitCode(t, run(app)); got != client.ExitLeftovers {
			t.Errorf("exit code %d", got)
		}
	})
}

// released returns the names of the released locks, in order.
func released(t *testing.T, cluster *quiescetest.Cluster) (names []string) {
	t.Helper()
	for _, r := range cluster.Requests("/v1/batch") {
		var batch api.Batch
		must(t, json.Unmarshal(r.Body, &batch))
		for _, o := range batch.Ops {
			if o.Op == api.OpRelease {
				var body api.ReleaseLocks
				must(t, json.Unmarshal(o.Body, &body))
				names = append(names, body.Locks[0].Name)
			}
		}
	}
	return names
}

func TestApp_LocksAreGivenBackAfterTheFlushNewestFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		for _, name := range []string{"a", "b", "c"} {
			if _, err := app.Lock(within(t, 10*time.Second), name); err != nil {
				t.Fatal(err)
			}
		}
		app.Flush("needs the locks", func(ctx context.Context) (int, error) {
			if names := released(t, cluster); len(names) != 0 {
				t.Errorf("%v were given back before the flush", names)
			}
			if ctx.Err() != nil || app.Context().Err() == nil {
				t.Error("the flush must outlive App.Context")
			}
			return 0, nil
		})
		code := run(app)
		must(t, app.Drain(t.Context(), ""))
		if got := exitCode(t, code); got != client.ExitClean {
			t.Errorf("exit code %d", got)
		}
		if order := released(t, cluster); !slices.Equal(order, []string{"c", "b", "a"}) {
			t.Errorf("given back in the order %v", order)
		}
		if _, err := app.Lock(t.Context(), "d"); !errors.Is(err, client.ErrStopping) {
			t.Errorf("a lock after the point of no return: %v", err)
		}
	})
}

func TestApp_WhatAFlushCannotSaveIsAnExitCode(t *testing.T) {
	pool.Parallel(t)
	for name, task := range map[string]func(context.Context) (int, error){
		"left over": func(context.Context) (int, error) { return 3, nil },
		"error":     func(context.Context) (int, error) { return 0, errors.New("on purpose") },
		"panic":     func(context.Context) (int, error) { panic("on purpose") },
		"too slow":  func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster := start(t)
				grace := patient
				if name == "too slow" {
					grace = client.GraceMin
				}
				app := join(t, cluster, client.Grace(grace))
				other := make(chan struct{})
				app.Flush(name, task)
				app.Flush("other", func(context.Context) (int, error) { close(other); return 0, nil })
				code := run(app)
				go app.Shutdown(t.Context())
				if got := exitCode(t, code); got != client.ExitLeftovers {
					t.Errorf("exit code %d", got)
				}
				<-other
				if v := cluster.Instances()[0]; v.State != api.StateLeft {
					t.Errorf("a failed flush kept the drain from its end: %+v", v)
				}
			})
		})
	}
}

func TestApp_SlowRequestIsCancelledAndAnswered(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := start(t)
		app := join(t, cluster)
		began := make(chan struct{})
		handler := app.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			close(began)
			<-r.Context().Done()
			w.WriteHeader(http.StatusGatewayTimeout)
		}))
		code := run(app)
		answered := make(chan int, 1)
		go func() { answered <- probe(handler) }()
		<-began
		app.Flush("looks around", func(context.Context) (int, error) { return int(figure(t, app, "requests_in_flight")), nil })
		go app.Shutdown(t.Context())
		if got := <-answered; got != http.StatusGatewayTimeout {
			t.Errorf("answered with %d", got)
		}
		if got := exitCode(t, code); got != client.ExitLeftovers || figure(t, app, "requests_cancelled_total") != 1 {
			t.Errorf("exit code %d, %d were cancelled", got, figure(t, app, "requests_cancelled_total"))
		}
	})
}

func TestApp_SilentConnectionDoesNotHoldUpTheClose(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster := start(t)
	app := join(t, cluster, client.Grace(client.GraceDefault)) // the phase may take 2 s; http.Server alone would wait for 5 s
	connected := make(chan struct{}, 1)
	listening := make(chan string, 1)
	server := &http.Server{Addr: "127.0.0.1:0", Handler: http.NotFoundHandler(),
		BaseContext: func(l net.Listener) context.Context { listening <- l.Addr().String(); return context.Background() },
		ConnState:   func(net.Conn, http.ConnState) { connected <- struct{}{} }}
	code := run(app, server)
	conn, err := net.Dial("tcp", <-listening)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	<-connected
	late, began := harness.Lateness(t), time.Now()
	app.Shutdown(t.Context())
	exitCode(t, code)
	if took := time.Since(began); took > time.Second+late() {
		t.Errorf("took %v", took)
	}
}

func TestJoin_ClusterThatIsDown(t *testing.T) {
	pool.Parallel(t)
	t.Run("is tolerated, and found later", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			cluster := start(t)
			cluster.Hang()
			app := join(t, cluster)
			if _, err := app.Lock(within(t, time.Second), "a"); !errors.Is(err, client.ErrNotRegistered) {
				t.Errorf("exclusion without a cluster: %v", err)
			}
			app.Ready()
			cluster.Resume()
			harness.Until(t, "registered and ready", func() bool {
				all := cluster.Instances()
				return len(all) == 1 && all[0].State == api.StateReady
			})
			keys := map[string]bool{}
			for _, r := range cluster.Requests("/v1/instances") {
				keys[r.Key] = true
			}
			if len(keys) != 1 {
				t.Errorf("registered under %d keys: a late attempt would fence the instance", len(keys))
			}
		})
	})
	t.Run("is fatal when required", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			if _, err := client.Join("orders", over(nobody{}), client.Required(), client.Signals(nil)); !errors.Is(err, client.ErrUnavailable) {
				t.Errorf("got %v", err)
			}
		})
	})
}

func TestJoin_RefusesWhatCannotWork(t *testing.T) {
	pool.Parallel(t)
	for name, tc := range map[string]struct {
		opts []client.Option
		want error
	}{
		"no address":              {nil, client.ErrConfig},
		"address":                 {[]client.Option{client.Addrs("ftp://x")}, client.ErrConfig},
		"grace too short":         {[]client.Option{client.Addrs("127.0.0.1:1"), client.Grace(client.GraceMin - 1)}, client.ErrGrace},
		"lame duck does not fit":  {[]client.Option{client.Addrs("127.0.0.1:1"), client.Grace(5 * time.Second), client.LameDuck(4 * time.Second)}, client.ErrGrace},
		"client id with a slash":  {[]client.Option{client.With(client.Config{Addrs: []string{"127.0.0.1:1"}, ClientID: "a/b"})}, client.ErrConfig},
		"negative request timing": {[]client.Option{client.With(client.Config{Addrs: []string{"127.0.0.1:1"}, RetryFor: -1})}, client.ErrConfig},
	} {
		if _, err := client.Join("orders", tc.opts...); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
