package sdk_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestRun_SIGTERMUnderLoadCutsAndRefusesNothing(t *testing.T) {
	tier.Full(t)
	cluster, addr := listen(t)
	const grace = 30 * time.Second
	slowly := []string{client.EnvGrace + "=" + grace.String(), "QUIESCE_LAME_DUCK=3s", "QUIESCE_LIMIT_LEAVE=10s"} // time for the load to notice, and for all reports
	first, second := startChild(t, roleApp, "first", addr, slowly...), startChild(t, roleApp, "second", addr, slowly...)
	l := startLoad(t, first.addr, second.addr)
	for round := range 3 {
		harness.Until(t, "requests are served", func() bool { return l.ok.Load() > int64(500*(round+1)) })
		first.signal(syscall.SIGTERM)
		if code := first.exitsWithin(grace); code != client.ExitClean {
			t.Errorf("exit code %d", code)
		}
		l.end()
		t.Logf("round %d: ok %d, gated %d, refused %d, cut %d", round, l.ok.Load(), l.gated.Load(), l.refused.Load(), l.cut.Load())
		if l.refused.Load() != 0 || l.cut.Load() != 0 {
			t.Errorf("refused %d, cut %d", l.refused.Load(), l.cut.Load())
		}
		first, second = second, startChild(t, roleApp, fmt.Sprintf("again-%d", round), addr, slowly...)
		l = startLoad(t, first.addr, second.addr)
		l.ok.Store(int64(500 * (round + 1)))
	}
	gone := cluster.Instances()[0]
	want := []string{"lameduck", "reject", "consumers", "transactions", "flush", "locks", "close", "leave"}
	if phases := slices.Compact(gone.Phases); gone.State != api.StateLeft || !slices.Equal(phases, want) || gone.OverBudget {
		t.Errorf("the cluster saw %+v, want state left after %v", gone, want)
	}
}

// The control shows that the load in the test above detects lost requests.
func TestRun_ControlShutdownAtOnceLosesRequests(t *testing.T) {
	tier.Full(t)
	stays := startChild(t, roleNaive, "stays", "")
	for round := range 20 {
		goes := startChild(t, roleNaive, "goes", "")
		l := startLoad(t, stays.addr, goes.addr)
		harness.Until(t, "requests are served", func() bool { return l.ok.Load() > 200 })
		goes.signal(syscall.SIGTERM)
		goes.exitsWithin(patient)
		l.end()
		if lost := l.refused.Load() + l.cut.Load(); lost > 0 {
			t.Logf("round %d: ok %d, refused %d, cut %d", round, l.ok.Load(), l.refused.Load(), l.cut.Load())
			return
		}
	}
	t.Error("20 rounds without a loss: the harness is blind")
}

func TestRun_SecondSignalEndsItAtOnce(t *testing.T) {
	tier.Full(t)
	for _, tc := range []struct {
		name   string
		second os.Signal
		code   int
	}{{"SIGTERM", syscall.SIGTERM, 143}, {"SIGINT", syscall.SIGINT, 130}} {
		t.Run(tc.name, func(t *testing.T) {
			pool.Parallel(t)
			cluster, addr := listen(t)
			c := startChild(t, roleStuck, "stuck", addr, client.EnvGrace+"=30s")
			conn := sendStuck(t, c.addr)
			defer conn.Close()
			c.signal(syscall.SIGTERM)
			harness.Until(t, "phase reject", func() bool { return slices.Contains(cluster.Instances()[0].Phases, "reject") })
			<-time.After(forceAfter)
			c.signal(tc.second)
			if code := c.exitsWithin(2 * time.Second); code != tc.code { // one second is promised; the other is for a busy machine
				t.Errorf("exit code %d, want %d", code, tc.code)
			}
			if v := cluster.Instances()[0]; v.State == api.StateLeft {
				t.Errorf("it says that it has left, and it was cut off: %+v", v)
			}
		})
	}
}

// Supervisors signal both a process and its process group, and some repeat the signal.
func TestRun_RepeatedSignalCutsNothing(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for _, gap := range []time.Duration{0, 20 * time.Millisecond} {
		t.Run(gap.String(), func(t *testing.T) {
			pool.Parallel(t)
			cluster, addr := listen(t)
			c := startChild(t, roleApp, "repeated", addr)
			response, err := http.Get("http://" + c.addr + "/slow") // returns when the handler has begun
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = response.Body.Close() }()
			c.signal(syscall.SIGTERM)
			<-time.After(gap)
			c.signal(syscall.SIGTERM)
			if body, err := io.ReadAll(response.Body); err != nil || string(body) != "done" {
				t.Errorf("the request was cut: %q, %v", body, err)
			}
			if code := c.exitsWithin(childGrace); code != client.ExitClean {
				t.Errorf("exit code %d", code)
			}
			if v := cluster.Instances()[0]; v.State != api.StateLeft {
				t.Errorf("did not say that it left: %+v", v)
			}
		})
	}
}

// Signals within a second count as one.
func TestRun_SignalsWithinASecondAreOne(t *testing.T) {
	for _, gap := range []time.Duration{0, 300 * time.Millisecond, forceAfter - time.Millisecond} {
		t.Run(gap.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				app, signals := joinAlone(t)
				must(t, app.On(client.PhaseFlush, "saves", func(ctx context.Context) error {
					select {
					case <-time.After(300 * time.Millisecond):
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				}))
				code := run(app)
				signals.SendSIGTERM()
				<-time.After(gap)
				signals.SendSIGTERM()
				if got := exitCode(t, code); got != client.ExitClean {
					t.Errorf("exit code %d", got)
				}
			})
		})
	}
}

// sendStuck opens a connection with a request that is never answered.
func sendStuck(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte("GET /stuck HTTP/1.1\r\nHost: x\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestRun_WorkThatNeverEndsIsLeftOverWithinTheGrace(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := listen(t)
	const grace = 12 * time.Second
	c := startChild(t, roleStuck, "stuck", addr, client.EnvGrace+"="+grace.String(), "QUIESCE_LIMIT_LEAVE=5s") // time for the last report
	conn := sendStuck(t, c.addr)
	defer conn.Close()
	c.signal(syscall.SIGTERM)
	if code := c.exitsWithin(grace); code != client.ExitLeftovers {
		t.Errorf("exit code %d, want %d", code, client.ExitLeftovers)
	}
	if v := cluster.Instances()[0]; v.State != api.StateLeft {
		t.Errorf("did not say that it left: %+v", v)
	}
}

func TestRun_WithoutClusterStartsServesAndLeaves(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	c := startChild(t, roleApp, "alone", "127.0.0.1:1")
	response, err := http.Post("http://"+c.addr+"/work", "text/plain", strings.NewReader("payload"))
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%v, %v", response, err)
	}
	_ = response.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	c.signal(syscall.SIGTERM)
	if code := c.exitsWithin(childGrace); code != client.ExitClean {
		t.Errorf("exit code %d", code)
	}
}

func TestRun_ClusterThatHangsDoesNotHoldUpTheDrain(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := listen(t)
	c := startChild(t, roleApp, "hung", addr)
	cluster.Hang()
	c.signal(syscall.SIGTERM)
	if code := c.exitsWithin(childGrace); code != client.ExitClean {
		t.Errorf("exit code %d", code)
	}
}

func TestRun_TwoAtOnceLeaveOneAfterTheOther(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := listen(t)
	env := []string{client.EnvGrace + "=5m", "QUIESCE_LAME_DUCK=5s", "QUIESCE_LIMIT_LEAVE=10s", client.EnvIntent + "=remove"} // no replacement is awaited
	first, second := startChild(t, roleApp, "first", addr, env...), startChild(t, roleApp, "second", addr, env...)
	harness.Until(t, "both are ready", func() bool {
		all := cluster.Instances()
		return len(all) == 2 && all[0].State == api.StateReady && all[1].State == api.StateReady
	})
	first.signal(syscall.SIGTERM)
	harness.Until(t, "the first drains", func() bool { return cluster.Instances()[0].State == api.StateDraining })
	second.signal(syscall.SIGTERM)
	harness.Until(t, "the second waits", func() bool { return cluster.Instances()[1].State == api.StateQueued })
	response, err := http.Get("http://" + second.addr + "/readyz")
	if err != nil || response.StatusCode != http.StatusOK {
		t.Errorf("an instance in the queue must serve on: %v, %v", response, err)
	}
	_ = response.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	if a, b := first.exitsWithin(patient), second.exitsWithin(patient); a != client.ExitClean || b != client.ExitClean {
		t.Errorf("exit codes %d and %d", a, b)
	}
	for _, v := range cluster.Instances() {
		if v.State != api.StateLeft || v.OverBudget {
			t.Errorf("%+v", v)
		}
	}
}
