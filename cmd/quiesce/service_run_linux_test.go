package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// When a terminal is closed, the command in it drains. A SIGHUP from another process is passed on to the command.
func TestRun_ClosedTerminalDrains(t *testing.T) {
	tier.Full(t)
	pool.Parallel(t)
	cluster, addr := impatient(t)
	person, program := openTerminal(t, 80, 24)
	r := &ran{t: t, cluster: cluster, addr: addr, dir: t.TempDir(), done: make(chan struct{})}
	r.Cmd = exec.Command(os.Args[0], "run", "--service", "orders", "--name", "web-1", "--grace", "20s", "--lame-duck", "300ms", "--",
		"sh", "-c", `cd "$1"; trap 'echo x >hup' HUP; trap 'exit 7' TERM; echo $$ >self; while :; do sleep 0.1; done`, "sh", r.dir)
	r.Env = append(os.Environ(), envPlay+"=1", client.EnvAddrs+"="+addr, "GORACE=atexit_sleep_ms=0", "QUIESCE_LIMIT_LEAVE=5s")
	r.Stdin, r.Stdout, r.Stderr = program, program, program
	r.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(r.done); _ = r.Wait() }()
	t.Cleanup(func() {
		_ = r.Process.Kill()
		<-r.done
	})
	r.awaitState(api.StateReady)
	r.file("self")
	_ = r.Process.Signal(syscall.SIGHUP)
	r.file("hup")
	if err := os.Remove(filepath.Join(r.dir, "hup")); err != nil {
		t.Fatal(err)
	}
	r.stays(api.StateReady)
	_ = program.Close()
	_ = person.Close()
	r.wantCode(7)
	if state := r.instance().State; state != api.StateLeft || r.has("hup") {
		t.Errorf("the instance is %s, and the command was told itself: %t", state, r.has("hup"))
	}
}
