package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/quiescetest"
)

// startAgent runs quiesce agent, and returns when it has told systemd that it is ready.
func startAgent(t *testing.T, addr string, flags ...string) (r *ran, socket string) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	r = &ran{Cmd: exec.Command(os.Args[0], append([]string{"agent"}, flags...)...), t: t, done: make(chan struct{})}
	r.systemd = listenAsSystemd(t)
	notify := r.systemd.LocalAddr().String()
	socket = filepath.Join(filepath.Dir(notify), "socket")
	r.Env = append(os.Environ(), envPlay+"=1", "GORACE=atexit_sleep_ms=0", client.EnvAddrs+"="+addr, client.EnvNotify+"="+notify,
		envSocket+"="+socket, client.EnvLameDuck+"=300ms")
	r.Stdout, r.Stderr = &r.out, &r.out
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(r.done); _ = r.Wait() }()
	t.Cleanup(func() {
		_ = r.Process.Kill()
		<-r.done
		if t.Failed() {
			t.Log(r.out.String())
		}
	})
	_ = r.systemd.SetReadDeadline(time.Now().Add(patience))
	state := make([]byte, 64)
	if n, err := r.systemd.Read(state); err != nil || string(state[:n]) != "READY=1" {
		t.Fatalf("systemd heard %q, %v", state[:n], err)
	}
	return r, socket
}

// socketUser is a connection to the local socket.
type socketUser struct {
	net.Conn
	t     *testing.T
	lines *bufio.Scanner
}

func askSocket(t *testing.T, socket, request string) *socketUser {
	t.Helper()
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintln(conn, request)
	return &socketUser{conn, t, bufio.NewScanner(conn)}
}

func (u *socketUser) expect(prefix string) *socketUser {
	u.t.Helper()
	if !u.lines.Scan() || !strings.HasPrefix(u.lines.Text(), prefix) {
		u.t.Fatalf("read %q and %v, want %q", u.lines.Text(), u.lines.Err(), prefix)
	}
	return u
}

// awaitDraining skips the notice of the lame duck, which is too short to be certain of.
func (u *socketUser) awaitDraining() {
	u.t.Helper()
	if u.expect("").lines.Text() == "paused" {
		u.expect("")
	}
	if u.lines.Text() != "draining" {
		u.t.Fatalf("read %q, want draining", u.lines.Text())
	}
}

func readyInstance(t *testing.T, cluster *quiescetest.Cluster) string {
	t.Helper()
	harness.Until(t, "a ready instance", func() bool {
		all := cluster.Instances()
		return len(all) == 1 && cluster.Status(all[0].ID).State == api.StateReady
	})
	return cluster.Instances()[0].ID
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// holdUpDrain drains the instance, and checks that it goes on until the watcher is closed, while locks still work.
func holdUpDrain(t *testing.T, cluster *quiescetest.Cluster, r *ran, socket string, watcher *socketUser) {
	t.Helper()
	id := readyInstance(t, cluster)
	mustSucceed(t, cluster.Pause(id))
	watcher.expect("paused")
	mustSucceed(t, cluster.Unpause(id))
	watcher.expect("serving")
	mustSucceed(t, cluster.Drain(id))
	watcher.awaitDraining()
	if cluster.Undo(id) == nil {
		t.Error("the drain could be undone although the program has been told to finish")
	}
	select {
	case <-r.done:
		t.Fatal("the drain did not wait for the program")
	case <-time.After(2 * time.Second):
	}
	_ = askSocket(t, socket, "lock flush").expect("granted ").Close()
	_ = watcher.Close()
}

func TestAgent_DrainWaitsUntilTheProgramHasClosedItsConnection(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r, socket := startAgent(t, addr, "--service", "worker", "--name", "w1")
	if state := cluster.Status(cluster.Instances()[0].ID).State; state == api.StateReady {
		t.Error("the instance is ready without a program")
	}
	holdUpDrain(t, cluster, r, socket, askSocket(t, socket, "drain").expect("serving"))
	r.wantCode(0)
	if _, err := os.Lstat(socket); err == nil {
		t.Error("the socket is still there")
	}
}

func TestAgent_DrainAfterASignalEndsWithTheGrace(t *testing.T) {
	tier.Full(t)
	t.Setenv(client.EnvGrace, "4s")
	_, addr := quiescetest.Start(t)
	r, socket := startAgent(t, addr, "--service", "worker")
	watcher := askSocket(t, socket, "drain").expect("serving")
	mustSucceed(t, r.Process.Signal(syscall.SIGTERM))
	watcher.awaitDraining()
	r.wantCode(client.ExitLeftovers)
}

func TestAgent_WrongUseIsExplained(t *testing.T) {
	pool.Parallel(t)
	for args, want := range map[string]string{
		"agent":                                   "--socket PATH",
		"agent --socket s --ttl 10ms":             "--ttl must be",
		"agent --socket s --name a":               "need --service",
		"agent --socket s --service A":            "lower-case",
		"agent --socket s --max-connections 0":    "--max-connections must be",
		"run --service a --socket-group g -- top": "needs --socket",
	} {
		var out bytes.Buffer
		c := &cli{getenv: func(string) string { return "" }, out: &out, err: &out}
		if code := c.run(strings.Fields(args)); code != exitUsage || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d and %q, want %q", args, code, out.String(), want)
		}
	}
}

const tellSocket = `echo "[$QUIESCE_SOCKET]" >path; ` + serveScript

func (r *ran) socket() string {
	r.t.Helper()
	r.file("self")
	return strings.Trim(r.file("path"), "[]\n")
}

func TestRunSocket_CommandIsSignalledOnlyAfterItsDrainConnectionIsClosed(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r := startRun(t, cluster, addr, tellSocket)
	socket := r.socket()
	holdUpDrain(t, cluster, r, socket, askSocket(t, socket, "drain").expect("serving"))
	r.wantCode(7)
	if _, err := os.Lstat(filepath.Dir(socket)); err == nil {
		t.Error("the directory of the socket is still there")
	}
}

func TestRunSocket_DrainThatCanBeUndoneLooksLikeAPause(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r := startRun(t, cluster, addr, tellSocket, "--grace", "10m", "--lame-duck", "2m")
	watcher := askSocket(t, r.socket(), "drain").expect("serving")
	id := readyInstance(t, cluster)
	mustSucceed(t, cluster.Drain(id))
	watcher.expect("paused")
	mustSucceed(t, cluster.Undo(id))
	watcher.expect("serving")
}

func TestRunSocket_CommandThatNeverClosesStillGetsItsSignal(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r := startRun(t, cluster, addr, tellSocket, "--drain-timeout", "8s")
	watcher := askSocket(t, r.socket(), "drain").expect("serving")
	mustSucceed(t, r.Process.Signal(syscall.SIGTERM))
	watcher.awaitDraining()
	r.wantCode(7)
}

func TestRunSocket_CommandRunsWithoutOneUnlessItWasAskedFor(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	_, addr := quiescetest.Start(t)
	tooLong := filepath.Join(t.TempDir(), strings.Repeat("x", 110))
	mustSucceed(t, os.Mkdir(tooLong, 0o700))
	for _, tmp := range []string{tooLong, filepath.Join(tooLong, "missing")} {
		run := func(flags ...string) ([]byte, error) {
			args := append(append([]string{"run", "--service", "orders"}, flags...), "--", "sh", "-c", `echo "[$QUIESCE_SOCKET]"`)
			cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
			cmd.Env = append(os.Environ(), envPlay+"=1", "GORACE=atexit_sleep_ms=0", client.EnvAddrs+"="+addr, "TMPDIR="+tmp, envSocket+"=outer")
			return cmd.CombinedOutput()
		}
		if out, err := run(); err != nil || string(out) != "[]\n" {
			t.Errorf("it prints %q, %v", out, err)
		}
		if out, err := run("--socket", tooLong); err == nil || !strings.HasPrefix(string(out), "quiesce: cannot create the socket") {
			t.Errorf("with --socket it prints %q, %v", out, err)
		}
	}
	if left, err := os.ReadDir(tooLong); err != nil || len(left) > 0 {
		t.Errorf("it left %v behind, %v", left, err)
	}
}
