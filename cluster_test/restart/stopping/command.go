package stopping

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// These cases run programs in other languages under quiesce run. Here the programs are shell scripts.

// endsAfter returns a command that needs some seconds to end after a signal.
func endsAfter(seconds string) []string {
	return []string{"sh", "-c", `trap 'echo "asked to end" >&2; sleep "$0"; echo "ended in order" >&2; exit 0' TERM; echo "it runs" >&2; while :; do sleep 0.05; done`, seconds}
}

// command starts a command with quiesce run.
func (w *world) command(flags []string, command ...string) *harness.Process {
	w.t.Helper()
	return w.quiesce(slices.Concat([]string{"run", "--service", service}, flags, []string{"--"}, command)...)
}

// commandEnds checks that a command which ends by itself causes no error.
func commandEnds(w *world) {
	w.start()
	for want, script := range map[int]string{0: "exit 0", 3: "exit 3"} {
		p := w.command(nil, "sh", "-c", "sleep 0.3; "+script)
		w.wantCode(p, want, startWithin)
		if regexp.MustCompile("(?i)error|incarnation").MatchString(p.Output()) {
			w.t.Errorf("it complains: %s", p.Output())
		}
	}
	w.wantAllLeft()
}

func commandWhileJoining(w *world) {
	cluster, connected := w.silent()
	p := w.quiesce("run", "--service", service, "--addrs", cluster, "--", "sleep", "60")
	w.awaitConnected(connected)
	w.signal(p, syscall.SIGINT)
	w.wantCode(p, byInterrupt, time.Second)
}

func commandSignalledTwice(w *world) {
	w.start()
	p := w.command(nil, endsAfter("2")...)
	w.drainsCommand(p, func() { termTwice(w, p) })
}

func commandInterrupted(w *world) {
	w.start()
	p := w.command(nil, endsAfter("2")...)
	w.drainsCommand(p, func() { interruptAll(w, p) })
}

func commandTerminalClosed(w *world) {
	w.start()
	p, hangUp := harness.ExecInTerminal(w.t, w.build("cmd/quiesce"), w.log(), w.variables(""),
		append([]string{"run", "--service", service, "--"}, endsAfter("2")...)...)
	w.explain(p, "quiesce run")
	w.drainsCommand(p, hangUp)
}

// drainsCommand checks that the command continues during the lame duck, and is then asked once to end.
func (w *world) drainsCommand(p *harness.Process, stop func()) {
	w.t.Helper()
	w.awaitSaid(p, "it runs", startWithin)
	w.awaitInstances("it to be ready", soon, func(all []api.Instance) bool { return len(all) == 1 && all[0].State == api.StateReady })
	began := time.Now()
	stop()
	w.awaitSaid(p, "asked to end", endWithin)
	if after := time.Since(began); after < 2*time.Second {
		w.t.Errorf("it was asked to end after %s, before balancers could notice", after)
	}
	w.wantCode(p, 0, endWithin)
	w.awaitSaid(p, "ended in order", 0)
	if n := strings.Count(p.Output(), "asked to end"); n != 1 {
		w.t.Errorf("it was asked to end %d times", n)
	}
	w.wantAllLeft()
}

func commandBrokenPipe(w *world) {
	w.start()
	variable, closes := w.pipe()
	mark := filepath.Join(w.t.TempDir(), "ended")
	args := []string{"-c", intoPipe, w.build("cmd/quiesce"), "run", "-v", "--service", service, "--",
		"sh", "-c", `trap 'sleep 2; echo in order >"$0"; exit 0' TERM; while :; do sleep 0.05; done`, mark}
	p := harness.Exec(w.t, "/bin/sh", w.log(), append(w.variables(""), variable), args...)
	w.awaitInstances("it to be ready", startWithin, func(all []api.Instance) bool { return len(all) == 1 && all[0].State == api.StateReady })
	w.signal(p, syscall.SIGTERM)
	time.Sleep(time.Second) // the lame duck lasts longer
	closes()
	w.wantCode(p, 0, endWithin)
	if text, err := os.ReadFile(mark); err != nil || strings.TrimSpace(string(text)) != "in order" {
		w.t.Errorf("the command has not ended in order: %q, %v", text, err)
	}
	w.wantAllLeft()
}

func commandNeedsTime(w *world) {
	w.start()
	p := w.command([]string{"--grace", "60s"}, endsAfter("18")...)
	w.awaitSaid(p, "it runs", startWithin)
	w.signal(p, syscall.SIGTERM)
	w.wantCode(p, 0, endWithin)
	w.awaitSaid(p, "ended in order", 0)
}

func commandDrained(w *world) {
	w.start()
	p := w.command([]string{"--name", "web-1"}, endsAfter("18")...)
	w.awaitSaid(p, "it runs", startWithin)
	w.must("instance", "drain", "shop/web-1", "--wait")
	w.wantCode(p, 0, soon)
	w.awaitSaid(p, "ended in order", 0)
}

func commandUncoordinated(w *world) {
	addr := harness.FreeAddr(w.t)
	p := w.quiesce("run", "--service", service, "--addrs", addr, "--", "sh", "-c", `echo "it runs" >&2; sleep 1`)
	w.wantCode(p, 0, startWithin)
	w.awaitSaid(p, "(?i)without coordination.*"+addr, 0)
	w.awaitSaid(p, "it runs", 0)
}

func commandSameName(w *world) {
	w.start()
	run := func() *harness.Process { return w.command([]string{"--name", "web-1"}, endsAfter("0")...) }
	first := run()
	w.awaitState("web-1", api.StateReady, startWithin)
	second := run()
	for _, p := range []*harness.Process{second, first} {
		w.awaitSaid(p, "(?i)another (running )?process.*web-1|web-1.*another (running )?process", 10*time.Second)
	}
	if !first.Running() {
		w.t.Error("the first has ended")
	}
	w.awaitState("web-1", api.StateReady, 0)
}

func commandSameHost(w *world) {
	w.start()
	for range 2 {
		w.contain("cmd/quiesce", "run", "--service", service, "--", "sleep", "60")
	}
	w.awaitTwoNames()
}
