//go:build linux

package guard

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The test binary is also the guard, an asker that can be killed or stopped, and a command that waits for a signal.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == "guard":
		os.Exit(Main())
	case len(os.Args) > 1 && os.Args[1] == "asker":
		os.Exit(playAsker(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == "hearer":
		os.Exit(playHearer(os.Args[2], os.Args[3]))
	}
	_ = os.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise a guard with the race detector needs a second to end
	pool.Use()
	goleak.VerifyTestMain(m)
}

const (
	patience = time.Minute
	far      = time.Hour

	codeHeard = 9
)

// family is a command with a child, which has a child in its own session. All of them ignore SIGTERM, and write their
// process ids to the folder.
const family = `cd "$1"; trap '' TERM
sh -c 'trap "" TERM; echo $$ >child; setsid sh -c "trap \"\" TERM; echo \$\$ >far; while :; do sleep 1; done" & while :; do sleep 1; done' &
echo $$ >self; while :; do sleep 1; done`

func shell(t *testing.T, script, argument string) Spec {
	t.Helper()
	path, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	return Spec{Path: path, Argv: []string{"sh", "-c", script, "sh", argument}, Env: append(os.Environ(), "WHO=me"), Grace: time.Second,
		Rest: EndRest, Until: In(far), TTY: NoTTY}
}

func familySpec(t *testing.T) (Spec, string) {
	t.Helper()
	dir := t.TempDir()
	return shell(t, family, dir), dir
}

func familyOf(t *testing.T, dir string) []int {
	t.Helper()
	return []int{pidIn(t, dir, "self"), pidIn(t, dir, "child"), pidIn(t, dir, "far")}
}

// hearerSpec is a command that ends when it receives the signal. It is not a shell: a shell that starts with the signal
// ignored, like SIGHUP under nohup, cannot trap it, and these tests must also pass there.
func hearerSpec(t *testing.T, sig syscall.Signal) (Spec, string) {
	t.Helper()
	dir := t.TempDir()
	s := shell(t, "", "")
	s.Path, s.Argv = os.Args[0], []string{os.Args[0], "hearer", strconv.Itoa(int(sig)), dir}
	return s, dir
}

func playHearer(number, dir string) int {
	sig, _ := strconv.Atoi(number)
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.Signal(sig))
	if err := os.WriteFile(filepath.Join(dir, "self"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	<-heard
	return codeHeard
}

func begin(t *testing.T, s Spec) *Child {
	t.Helper()
	return beginAs(t, []string{os.Args[0], "guard"}, s)
}

func beginAs(t *testing.T, self []string, s Spec) *Child {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	c, err := Start(self, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.End(0)
		select {
		case <-c.Ended():
		case <-time.After(patience):
			t.Error("the guard does not end")
			c.Kill()
			_ = c.process.Kill()
		}
	})
	return c
}

func outcome(t *testing.T, c *Child) Outcome {
	t.Helper()
	select {
	case <-c.Ended():
	case <-time.After(patience):
		t.Fatalf("the command has not ended\n%s", state(c))
	}
	got, err := c.Outcome()
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// state describes the guard, the command and their children from /proc: what each waits for, and which signals reach
// it.
func state(c *Child) string {
	parents := fmt.Sprintf("%d,%d", c.process.Pid, c.pid)
	text, err := exec.Command("ps", "-o", "pid,ppid,pgid,stat,wchan:20,pending,blocked,ignored,caught,etime,args", "-p", parents, "--ppid", parents).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s: %v", text, err)
	}
	return string(text)
}

// asker is a process that has started a family, and changes the time until which it may run.
type asker struct {
	*exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

// extend returns when the guard has received the order.
func (a *asker) extend(t *testing.T, until Instant) {
	t.Helper()
	_, err := fmt.Fprintln(a.in, int64(until))
	if err == nil {
		_, err = a.out.ReadString('\n')
	}
	if err != nil {
		t.Fatal(err)
	}
}

func startAsker(t *testing.T) (*asker, []int) {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	dir := t.TempDir()
	a := &asker{Cmd: exec.Command(os.Args[0], "asker", dir)}
	out, err := a.StdoutPipe()
	if err == nil {
		a.out = bufio.NewReader(out)
		a.in, err = a.StdinPipe()
	}
	if err == nil {
		err = a.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var pids []int
	t.Cleanup(func() {
		_ = a.Process.Kill()
		for _, pid := range pids {
			if runs(pid) { // only if the test has failed
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		_, _ = io.Copy(io.Discard, a.out)
		_ = a.Wait()
	})
	pids = familyOf(t, dir)
	return a, pids
}

func playAsker(arguments []string) int {
	c, err := Start([]string{os.Args[0], "guard"}, Spec{Path: "/bin/sh", Argv: append([]string{"sh", "-c", family, "sh"}, arguments...),
		Env: os.Environ(), Grace: 300 * time.Millisecond, Rest: EndRest, Until: In(far), TTY: NoTTY})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	go func() { // ends with the process
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("sent") {
			until, _ := strconv.ParseInt(lines.Text(), 10, 64)
			c.Extend(Instant(until))
		}
	}()
	<-c.Ended()
	return 0
}

func pidIn(t *testing.T, dir, name string) int {
	t.Helper()
	var pid int
	harness.Eventually(t, patience, "the file", func() error {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
		return err
	})
	return pid
}

// awaitGone fails if any of the processes still runs after that time. The guard or init reaps the killed ones.
func awaitGone(t *testing.T, within time.Duration, pids ...int) {
	t.Helper()
	for _, pid := range pids {
		harness.Eventually(t, within, "the process to end", func() error {
			if runs(pid) {
				return fmt.Errorf("process %d runs", pid)
			}
			return nil
		})
	}
}

// runs reports whether a process exists and is not a zombie.
func runs(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return syscall.Kill(pid, 0) == nil && !errors.Is(err, os.ErrNotExist)
	}
	rest := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	return len(rest) > 0 && rest[0] != "Z" && rest[0] != "X"
}
