package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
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

// envPlay makes the test binary run the program.
const envPlay = "QUIESCE_TEST_PLAYS_MAIN"

const (
	patience = time.Minute
	shortly  = 4 * time.Second // well below a TTL
)

// ran is a running quiesce run.
type ran struct {
	*exec.Cmd
	t       *testing.T
	cluster *quiescetest.Cluster
	addr    string
	dir     string // folder of the command
	systemd *net.UnixConn
	out     bytes.Buffer
	done    chan struct{}
}

// startRun runs a shell script as instance web-1 of orders. $1 is its folder.
func startRun(t *testing.T, cluster *quiescetest.Cluster, addr, script string, flags ...string) *ran {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	dir := t.TempDir()
	args := append([]string{"run", "--service", "orders", "--name", "web-1", "--grace", "20s", "--lame-duck", "300ms", "-v"}, flags...)
	r := &ran{Cmd: exec.Command(os.Args[0], append(args, "--", "sh", "-c", `cd "$1"; `+script, "sh", dir)...), t: t, cluster: cluster, addr: addr, dir: dir, done: make(chan struct{})}
	r.systemd = listenAsSystemd(t)
	// Otherwise a process with the race detector needs a second to end.
	r.Env = append(os.Environ(), envPlay+"=1", client.EnvAddrs+"="+addr, "GORACE=atexit_sleep_ms=0", "QUIESCE_LIMIT_LEAVE=5s", client.EnvNotify+"="+r.systemd.LocalAddr().String())
	r.Stdout, r.Stderr = &r.out, &r.out
	r.WaitDelay = patience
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
	return r
}

func listenAsSystemd(t *testing.T) *net.UnixConn {
	t.Helper()
	dir, err := os.MkdirTemp("", "systemd") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = socket.Close()
		_ = os.RemoveAll(dir)
	})
	return socket
}

const serveScript = `trap 'exit 7' TERM; echo $$ >self; while :; do sleep 0.1; done`

func (r *ran) wantCode(want int) {
	r.t.Helper()
	select {
	case <-r.done:
	case <-time.After(patience):
		r.t.Fatalf("it runs on")
	}
	if got := r.ProcessState.ExitCode(); got != want {
		r.t.Errorf("exit code %d, not %d", got, want)
	}
}

func (r *ran) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// file waits for a file of the command or the program, and returns its text.
func (r *ran) file(name string) string {
	r.t.Helper()
	var text []byte
	harness.Until(r.t, "file "+name, func() (there bool) {
		var err error
		text, err = os.ReadFile(filepath.Join(r.dir, name))
		return err == nil && len(text) > 0
	})
	return strings.TrimSpace(string(text))
}

func (r *ran) has(name string) bool {
	_, err := os.Stat(filepath.Join(r.dir, name))
	return err == nil
}

func (r *ran) pid(name string) int {
	r.t.Helper()
	pid, err := strconv.Atoi(r.file(name))
	if err != nil {
		r.t.Fatal(err)
	}
	return pid
}

func alive(pid int) bool { return syscall.Kill(pid, 0) == nil }

// instance returns the first instance of the cluster.
func (r *ran) instance() quiescetest.Instance {
	all := r.cluster.Instances()
	if len(all) == 0 {
		return quiescetest.Instance{}
	}
	return all[0]
}

func (r *ran) awaitState(state string) {
	r.t.Helper()
	harness.Until(r.t, "state "+state, func() bool { return r.instance().State == state })
}

// stays checks that the state does not change for longer than a change would take.
func (r *ran) stays(state string) {
	r.t.Helper()
	enough := time.NewTimer(time.Second)
	defer enough.Stop()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		if now := r.instance().State; now != state {
			r.t.Fatalf("it is %s", now)
		}
		select {
		case <-enough.C:
			return
		case <-ticker.C:
		}
	}
}

// operate runs a command of an operator.
func (r *ran) operate(want int, args ...string) string {
	r.t.Helper()
	return operate(r.t, r.addr, want, args...)
}

func operate(t *testing.T, addr string, want int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	c := &cli{getenv: func(name string) string { return map[string]string{client.EnvAddrs: addr}[name] }, out: &out, err: &out}
	if code := c.run(args); code != want {
		t.Fatalf("quiesce %s: %d, not %d: %s", strings.Join(args, " "), code, want, out.String())
	}
	return out.String()
}

// impatient starts a cluster in which an instance of orders is available as soon as it is ready.
func impatient(t *testing.T) (*quiescetest.Cluster, string) {
	t.Helper()
	cluster, addr := quiescetest.Start(t)
	operate(t, addr, 0, "service", "set", "orders", "--min-ready", "0s")
	return cluster, addr
}

func TestRun_DrainsOnASignal(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	draining := filepath.Join(t.TempDir(), "draining")
	ready := filepath.Join(t.TempDir(), "ready")
	late := harness.Lateness(t)
	r := startRun(t, cluster, addr, `echo "$QUIESCE_ADDRS $QUIESCE_SERVICE/$QUIESCE_INSTANCE $QUIESCE_INSTANCE_ID" >env; test -z "$NOTIFY_SOCKET" && echo none >socket
trap 'date +%s%N >told; exit 7' TERM; echo $$ >self; while :; do sleep 0.1; done`, "--lame-duck", "1s", "--draining-file", draining, "--ready-file", ready)
	r.file("self")
	if got, want := r.file("env"), fmt.Sprintf("%s orders/web-1 %s", addr, r.instance().ID); got != want && (late() < identifyFor/2 || got != addr+" orders/web-1") {
		t.Errorf("%q, not %q", got, want)
	}
	r.file("socket")
	r.stays(api.StateRegistered) // the ready file does not exist yet
	if err := os.WriteFile(ready, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.awaitState(api.StateReady)
	began := time.Now()
	_ = r.Process.Signal(syscall.SIGTERM)
	harness.Until(t, "the draining file", func() bool { _, err := os.Stat(draining); return err == nil })
	r.wantCode(7)
	told, _ := strconv.ParseInt(r.file("told"), 10, 64)
	if waited := time.Unix(0, told).Sub(began); waited < time.Second {
		t.Errorf("the command heard of it after %s", waited)
	}
	if i := r.instance(); i.State != api.StateLeft || !slices.Contains(i.Phases, "lameduck") || !slices.Contains(i.Phases, "leave") {
		t.Errorf("%+v", i)
	}
}

func TestRun_DrainsWhenAnOperatorAsks(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, serveScript)
	r.awaitState(api.StateReady)
	r.pid("self")
	out := r.operate(0, "instance", "drain", "orders/web-1", "--wait", "--reason", "kernel")
	if !strings.Contains(out, "orders/web-1 has left") {
		t.Error(out)
	}
	r.wantCode(7)
}

func TestRun_WaitsServingForTheBudget(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, serveScript)
	r.awaitState(api.StateReady)
	r.operate(0, "service", "freeze", "orders")
	if out := r.operate(exitNotInTime, "instance", "drain", "orders/web-1", "--wait", "--within", "5s"); !strings.Contains(out, "orders is frozen") {
		t.Error(out)
	}
	if !alive(r.pid("self")) {
		t.Error("it does not serve")
	}
	r.operate(0, "service", "unfreeze", "orders")
	r.wantCode(7)
}

func TestRun_DrainIsUndoneBeforeTheSignal(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	draining := filepath.Join(t.TempDir(), "draining")
	r := startRun(t, cluster, addr, serveScript, "--grace", "40s", "--lame-duck", "15s", "--draining-file", draining)
	r.awaitState(api.StateReady)
	pid := r.pid("self")
	for range 2 {
		r.operate(0, "instance", "drain", "orders/web-1")
		harness.Until(t, "the draining file", func() bool { _, err := os.Stat(draining); return err == nil })
		r.operate(0, "instance", "undo", "orders/web-1")
		harness.Until(t, "no draining file", func() bool { _, err := os.Stat(draining); return errors.Is(err, os.ErrNotExist) })
		r.awaitState(api.StateReady)
	}
	if r.ended() || !alive(pid) {
		t.Error("the command ended")
	}
}

func TestRun_PauseTurnsTheReadiness(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	draining := filepath.Join(t.TempDir(), "draining")
	r := startRun(t, cluster, addr, serveScript, "--draining-file", draining)
	r.awaitState(api.StateReady)
	r.operate(0, "instance", "pause", "orders/web-1", "--force")
	harness.Until(t, "the draining file", func() bool { _, err := os.Stat(draining); return err == nil })
	r.operate(0, "instance", "resume", "orders/web-1")
	harness.Until(t, "no draining file", func() bool { _, err := os.Stat(draining); return errors.Is(err, os.ErrNotExist) })
	if r.ended() {
		t.Error("it ended")
	}
}

func TestRun_CommandThatWouldNotEndIsKilledWithItsChildren(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, `trap '' TERM; setsid sh -c 'trap "" TERM; echo $$ >child; while :; do sleep 0.1; done' & echo $$ >self; while :; do sleep 0.1; done`, "--grace", "20s")
	r.awaitState(api.StateReady)
	pids := []int{r.pid("self"), r.pid("child")}
	late, began := harness.Lateness(t), time.Now()
	_ = r.Process.Signal(syscall.SIGTERM)
	r.wantCode(exitNotInTime)
	if took := time.Since(began); took > 20*time.Second+late() {
		t.Errorf("it took %s of a grace of 20 s", took)
	}
	for _, pid := range pids {
		if alive(pid) {
			t.Errorf("%d runs", pid)
		}
	}
	if state := r.instance().State; state != api.StateLeft {
		t.Error(state)
	}
	// It is killed in its phase, before the instance reports that it has left.
	if out := r.out.String(); !strings.Contains(out, `phase=flush what=command`) {
		t.Error("the drain does not know of it")
	}
}

func TestRun_CommandThatEndsByItselfLetsTheInstanceLeave(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for name, told := range map[string]struct {
		end  string
		code int
	}{"exit": {"exit 3", 3}, "killed": {"kill -9 $$", 128 + 9}, "success": {"exit 0", 0}} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			cluster, addr := quiescetest.Start(t)
			r := startRun(t, cluster, addr, `echo $$ >self; while ! test -e go; do sleep 0.02; done; `+told.end)
			r.awaitState(api.StateReady)
			late, began := harness.Lateness(t), time.Now()
			if err := os.WriteFile(filepath.Join(r.dir, "go"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			r.wantCode(told.code)
			if took := time.Since(began); took > shortly+late() {
				t.Errorf("it took %s", took)
			}
			if state := r.instance().State; state != api.StateLeft {
				t.Error(state)
			}
			if out := r.out.String(); strings.Contains(out, "ERROR") || strings.Contains(out, "WARN") {
				t.Errorf("a normal end is told as a failure: %s", out)
			}
		})
	}
}

// A longer grace gives the command more time.
func TestRun_CommandHasWhatIsLeftOfTheGrace(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, `trap 'sleep 16; exit 7' TERM; echo $$ >self; while :; do sleep 0.1; done`, "--grace", "30s")
	r.awaitState(api.StateReady)
	r.pid("self")
	_ = r.Process.Signal(syscall.SIGTERM)
	r.wantCode(7)
}

func TestRun_OperatorsDrainGivesTheCommandAllItsTime(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	for name, tc := range map[string]struct {
		needs string // seconds
		flags []string
		code  int
	}{"as long as it needs": {"12", nil, 7}, "no longer than it may": {"60", []string{"--drain-timeout", "1s"}, exitNotInTime}} {
		t.Run(name, func(t *testing.T) {
			pool.Parallel(t)
			cluster, addr := impatient(t)
			r := startRun(t, cluster, addr, `trap 'sleep `+tc.needs+`; exit 7' TERM; echo $$ >self; while :; do sleep 0.1; done`, append([]string{"--grace", "10s"}, tc.flags...)...)
			r.awaitState(api.StateReady)
			r.pid("self")
			if err := cluster.Drain(r.instance().ID); err != nil {
				t.Fatal(err)
			}
			r.wantCode(tc.code)
		})
	}
}

// By default, systemd signals all processes of a unit at once.
func TestRun_SaysThatTheCommandWasSignalledBesideIt(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, serveScript, "--lame-duck", "5s", "--grace", "25s")
	r.awaitState(api.StateReady)
	pid := r.pid("self")
	_ = r.Process.Signal(syscall.SIGTERM)
	harness.Until(t, "the drain", func() bool { return r.instance().State == api.StateDraining })
	_ = syscall.Kill(pid, syscall.SIGTERM)
	r.wantCode(7)
	if out := r.out.String(); !strings.Contains(out, "KillMode=mixed") {
		t.Error("it does not say so")
	}
}

// A second run with the same name does not disturb the first. If the cluster has declared an instance lost, its
// successor may run already, so with --exit-when-lost its command ends.
func TestRun_ALostInstanceEndsItsCommandAndAnotherOfItsNameDoesNot(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r := startRun(t, cluster, addr, serveScript, "--exit-when-lost")
	r.awaitState(api.StateReady)
	pid := r.pid("self")
	second := startRun(t, cluster, addr, serveScript)
	second.pid("self")
	if !alive(pid) || r.instance().State != api.StateReady {
		t.Error("a second run of the name has ended the first")
	}
	cluster.ExpireSession(r.instance().Session)
	r.wantCode(exitLost)
	if alive(pid) {
		t.Error("the command runs")
	}
	if second.ended() {
		t.Error("the second ended too")
	}
}

func TestRun_SecondSignalEndsAtOnce(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	draining := filepath.Join(t.TempDir(), "draining")
	r := startRun(t, cluster, addr, `trap '' TERM; echo $$ >self; while :; do sleep 0.1; done`, "--grace", "40s", "--lame-duck", "15s", "--draining-file", draining)
	r.awaitState(api.StateReady)
	pid := r.pid("self")
	_ = r.Process.Signal(syscall.SIGTERM)
	harness.Until(t, "the draining file", func() bool { _, err := os.Stat(draining); return err == nil })
	_ = r.Process.Signal(syscall.SIGTERM) // at once, as service managers do
	<-time.After(time.Second)
	late, began := harness.Lateness(t), time.Now()
	_ = r.Process.Signal(syscall.SIGINT)
	r.wantCode(128 + int(syscall.SIGINT))
	if took := time.Since(began); took > shortly+late() || alive(pid) {
		t.Errorf("it took %s, and the command runs: %t", took, alive(pid))
	}
}

func TestRun_EndOfTheProgramEndsTheCommandAndItsChildren(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := quiescetest.Start(t)
	r := startRun(t, cluster, addr, `trap '' TERM; setsid sh -c 'trap "" TERM; echo $$ >child; while :; do sleep 0.1; done' & echo $$ >self; while :; do sleep 0.1; done`)
	pids := []int{r.pid("self"), r.pid("child")}
	_ = r.Process.Kill()
	harness.Until(t, "nobody left", func() bool { return !alive(pids[0]) && !alive(pids[1]) })
}

func TestRun_ClusterThatIsAwayKeepsNobodyFromStartingAndStopping(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	r := startRun(t, nil, "127.0.0.1:1", serveScript)
	r.file("self")
	_ = r.Process.Signal(syscall.SIGTERM)
	r.wantCode(7)
	dead := startRun(t, nil, "127.0.0.1:1", "exit 5")
	dead.wantCode(5)
}

// A server ends its workers in its own order.
func TestRun_DrainSignalIsForTheCommandAloneAndOthersArePassedOn(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, `sh -c 'trap "echo early >early" USR2; echo $$ >worker; while :; do sleep 0.1; done' &
trap 'echo again >reloaded' HUP; trap 'sleep 0.3; exit 8' USR2; while ! test -s worker; do sleep 0.02; done; echo $$ >self; while :; do sleep 0.1; done`, "--drain-signal", "usr2")
	r.awaitState(api.StateReady)
	r.pid("self")
	_ = r.Process.Signal(syscall.SIGHUP)
	r.file("reloaded")
	worker := r.pid("worker")
	_ = r.Process.Signal(syscall.SIGTERM)
	r.wantCode(8)
	if r.has("early") || alive(worker) {
		t.Errorf("the worker heard of it: %t, runs: %t", r.has("early"), alive(worker))
	}
}

func TestRun_SystemdHearsOfReadiness(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	r := startRun(t, cluster, addr, serveScript, "--ready-file", filepath.Join(t.TempDir(), "never-there"))
	r.file("self")
	told := func() string {
		text := make([]byte, 100)
		_ = r.systemd.SetReadDeadline(time.Now().Add(patience))
		n, err := r.systemd.Read(text)
		if err != nil {
			t.Fatal(err)
		}
		return string(text[:n])
	}
	if err := os.WriteFile(r.Args[slices.Index(r.Args, "--ready-file")+1], nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := told(); got != "READY=1" {
		t.Error(got)
	}
	_ = r.Process.Signal(syscall.SIGTERM)
	if got := told(); got != "STOPPING=1" {
		t.Error(got)
	}
	r.wantCode(7)
}

func TestRun_UsageIsToldBeforeAnythingStarts(t *testing.T) {
	pool.Parallel(t)
	for line, want := range map[string]int{
		"run": exitUsage, "run --service a": exitUsage, "run --service a --": exitUsage, "run -- true": exitUsage, "run --service a b -- true": exitUsage,
		"run --service a --drain-signal NONE -- true": exitUsage, "run --service a --grace 1s -- true": exitUsage, "run --service a --intent gone -- true": exitUsage,
		"run --service a --ready-file x --ready-url y -- true": exitUsage, "run --service a --ttl 1ms -- true": exitUsage, "run --service a --platform moon -- true": exitUsage,
		"run --service a -- no-such-command": 127, "run --service a -- /etc": 126,
	} {
		if text, code := (*server)(nil).quiesce(strings.Fields(line)...); code != want || strings.Count(text, "quiesce: ") != 1 {
			t.Errorf("%s: %d: %s", line, code, text)
		}
	}
}
