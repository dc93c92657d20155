package sdk_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// envRole is the environment variable that makes the test binary run as an application, so that real signals reach a
// real process.
const envRole = "QUIESCE_TEST_ROLE"

const (
	roleApp   = "app"   // uses the SDK as its manual says
	roleStuck = "stuck" // the same, with a handler and a flush that never end
	roleNaive = "naive" // the control: calls Shutdown as soon as the signal comes
	roleIdle  = "idle"  // joins, and never calls Run
	roleJoins = "joins" // logs that it listens before it joins
	rolePlain = "plain" // the manual's example, without any options
	roleServe = "serve" // joins, and serves requests without Run
)

const (
	childGrace = 6 * time.Second
	slowFor    = 2 * time.Second
)

func playChild(role string) int {
	log := slog.New(slog.NewJSONHandler(os.Stderr, nil))
	switch role {
	case roleNaive:
		return playNaive(log)
	case roleApp, roleStuck:
		return playApp(log, role)
	case rolePlain:
		return playPlain()
	case roleIdle, roleJoins, roleServe:
		return playWithoutRun(log, role)
	}
	return 2
}

func playApp(log *slog.Logger, role string) int {
	app, err := client.Join("orders", client.LameDuck(300*time.Millisecond), client.FromEnv(), client.Logger(log))
	if err != nil {
		log.Error("join", "error", err)
		return 3
	}
	mux := routes()
	mux.Handle("/readyz", app.Readiness())
	if role == roleStuck {
		mux.HandleFunc("/stuck", func(http.ResponseWriter, *http.Request) { select {} })
		app.Flush("stuck", func(context.Context) (int, error) { select {} })
	}
	return app.Run(&http.Server{Addr: "127.0.0.1:0", Handler: app.Handler(mux)})
}

func playPlain() int {
	app, err := client.Join("orders", client.FromEnv())
	if err != nil {
		return 3
	}
	app.Flush("cache", func(context.Context) (int, error) { panic("on purpose") })
	return app.Run(&http.Server{Addr: os.Getenv("ADDR"), Handler: app.Handler(routes())}) //nolint:gosec // only this test connects
}

func playWithoutRun(log *slog.Logger, role string) int {
	if role == roleJoins {
		log.Info("listening", "addr", "")
	}
	app, err := client.Join("orders", client.FromEnv(), client.Logger(log), client.LameDuck(0))
	if err != nil {
		log.Error("join", "error", err)
		return 3
	}
	if role == roleServe {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return 3
		}
		app.Ready()
		log.Info("listening", "addr", l.Addr().String())
		log.Error("serve", "error", http.Serve(l, app.Handler(routes()))) //nolint:gosec // only this test connects
		return 4
	}
	log.Info("listening", "addr", "")
	select {}
}

func routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /work", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-time.After(2 * time.Millisecond)
		_, _ = w.Write([]byte("done"))
	})
	mux.HandleFunc("GET /slow", func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).Flush() // shows the caller that the handler has begun
		<-time.After(slowFor)
		_, _ = w.Write([]byte("done"))
	})
	return mux
}

func playNaive(log *slog.Logger) int {
	mux := routes()
	mux.HandleFunc("/readyz", func(http.ResponseWriter, *http.Request) {})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 3
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	server := &http.Server{Handler: mux}
	stopped := make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(stopped)
		_ = server.Shutdown(context.Background())
	})
	log.Info("listening", "addr", l.Addr().String())
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return 4
	}
	<-stopped
	return 0
}

// child is a process that runs as an application with a role.
type child struct {
	t      *testing.T
	cmd    *exec.Cmd
	addr   string
	exited chan struct{}
}

// startChild starts a child, and waits until it listens.
func startChild(t *testing.T, role, name, cluster string, env ...string) *child {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	executable, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := &child{t: t, cmd: exec.Command(executable), exited: make(chan struct{})}
	c.cmd.Env = append(os.Environ(), envRole+"="+role, client.EnvInstance+"="+name, client.EnvAddrs+"="+cluster, client.EnvGrace+"="+childGrace.String())
	c.cmd.Env = append(c.cmd.Env, env...)
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stderr, err := c.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	listening := make(chan string, 1)
	go func() {
		defer close(c.exited)
		lines := bufio.NewScanner(stderr)
		for lines.Scan() {
			var line struct{ Msg, Addr string }
			if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "listening" {
				select {
				case listening <- line.Addr:
				default: // a second such line
				}
			}
			t.Logf("%s: %s", name, lines.Text())
		}
		_ = c.cmd.Wait() // ProcessState has the exit code
	}()
	t.Cleanup(func() {
		_ = c.cmd.Process.Kill()
		<-c.exited
	})
	select {
	case c.addr = <-listening:
	case <-c.exited:
		t.Fatalf("%s ended at once with %d", name, c.cmd.ProcessState.ExitCode())
	case <-time.After(patient):
		t.Fatalf("%s does not listen", name)
	}
	return c
}

func (c *child) signal(sig os.Signal) {
	c.t.Helper()
	if err := c.cmd.Process.Signal(sig); err != nil {
		c.t.Fatal(err)
	}
}

// exitsWithin waits until the process has ended, which must take at most d. It returns the exit code.
func (c *child) exitsWithin(d time.Duration) int {
	c.t.Helper()
	late, began := harness.Lateness(c.t), time.Now()
	select {
	case <-c.exited:
	case <-time.After(patient):
		c.t.Fatalf("still running after %v", patient)
	}
	if took := time.Since(began); took > d+late() {
		c.t.Errorf("ended after %v, not within %v", took, d)
	}
	return c.cmd.ProcessState.ExitCode()
}
