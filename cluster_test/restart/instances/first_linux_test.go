package instances

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/cluster_test/restart/rolling"
)

// firstProcess is the first process of a PID namespace, as in a container without an init. The kernel ignores signals
// that such a process does not handle.
type firstProcess struct {
	*exec.Cmd
	out   shared
	ended chan struct{}
}

// shared is a buffer that can be read while a process writes to it.
type shared struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *shared) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *shared) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func startFirst(t *testing.T, program, name string, variables ...string) *firstProcess {
	t.Helper()
	p := &firstProcess{Cmd: exec.Command(program), ended: make(chan struct{})}
	p.Env = append(append(os.Environ(), variables...), "QUIESCE_INSTANCE="+name)
	p.Stdout, p.Stderr = &p.out, &p.out
	p.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		p.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		p.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}}
		p.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}}
	}
	err := p.Start()
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EINVAL) {
		t.Skipf("this machine gives no PID namespace: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		_ = p.Wait() // ProcessState has the result
	}()
	t.Cleanup(func() {
		_ = p.Process.Kill()
		<-p.ended
		if t.Failed() {
			t.Logf("%s:\n%s", name, p.out.String())
		}
	})
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(status)) {
		if fields := strings.Fields(line); fields[0] == "NSpid:" && fields[len(fields)-1] != "1" {
			t.Fatalf("it is not the first of its namespace: %s", line)
		}
	}
	return p
}

func (p *firstProcess) says(message string) func() bool {
	return func() bool { return strings.Contains(p.out.String(), `"msg":"`+message+`"`) }
}

// end sends SIGTERM, and returns the exit code of the process, which must end in time.
func (p *firstProcess) end(t *testing.T, within time.Duration) int {
	t.Helper()
	late, began := harness.Lateness(t), time.Now()
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := harness.Poll(seenWithin, "its end", func() bool {
		select {
		case <-p.ended:
			return true
		default:
			return false
		}
	}); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > within+late() {
		t.Errorf("it ended after %s", took)
	}
	return p.ProcessState.ExitCode()
}

// The first process of a container gets SIGTERM: once while it serves, and once while it waits for the first answer of
// the cluster.
func TestShutdown_FirstProcessOfAContainerEndsCleanly(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	b := watchInstances(t, c)
	program := harness.Build(t, "", rolling.AppProgram)
	serves := startFirst(t, program, "serves", append(rolling.Environment(c, cutGrace), "APP_SERVICE=first")...)
	if err := b.await("it to be ready", seenWithin, func(all map[string]api.Instance) bool {
		for _, v := range all {
			if v.State == api.StateReady {
				return true
			}
		}
		return false
	}); err != nil {
		t.Fatal(err)
	}
	if code := serves.end(t, cutGrace+exitTolerance); code != client.ExitClean {
		t.Errorf("exit code %d", code)
	}
	between := newRelay(t, c.Nodes[0].HTTPAddr)
	between.cut()
	joins := startFirst(t, program, "joins", append(rolling.Environment(c, cutGrace), "QUIESCE_ADDRS="+between.addr, "APP_SERVICE=first")...)
	if err := harness.Poll(seenWithin, "it to start", joins.says("starting")); err != nil {
		t.Fatal(err)
	}
	if code := joins.end(t, cutGrace+exitTolerance); code < 0 {
		t.Errorf("it ended by the signal itself, %s", joins.ProcessState)
	}
	if err := b.await("nobody to be left", seenWithin, func(all map[string]api.Instance) bool {
		for _, v := range all {
			if v.State != api.StateLeft {
				return false
			}
		}
		return len(all) > 0
	}); err != nil {
		t.Error(err)
	}
}
