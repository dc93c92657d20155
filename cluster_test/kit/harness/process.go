package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Process is one run of a binary. Its output goes to a file, so that no goroutine has to copy it.
type Process struct {
	command *exec.Cmd
	log     string // path
	from    int64  // start of this run's part of the log
	ended   chan struct{}

	expected   atomic.Bool // the test has sent a signal, or has seen the end
	unexpected bool        // it ended before the cleanup, and the test did not notice; set by the cleanup
}

// Launch starts a node with the given arguments, as Exec does.
func Launch(t T, log string, arguments ...string) *Process {
	t.Helper()
	return Exec(t, Build(t, "", "cmd/node"), log, nil, arguments...)
}

// Exec starts a program with additional environment variables, and ends it in the cleanup. Its output is appended to
// the file log.
func Exec(t T, program, log string, variables []string, arguments ...string) *Process {
	t.Helper()
	tier.Servers(t)
	pool.Enter(t)
	command := exec.Command(program, arguments...)
	command.SysProcAttr = attributes()
	p, err := execute(t, command, log, variables)
	if err != nil {
		t.Fatalf("start %s: %v", program, err)
	}
	return p
}

func execute(t T, command *exec.Cmd, log string, variables []string) (*Process, error) {
	t.Helper()
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }() // the process has its own descriptor
	at, err := file.Seek(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	p := &Process{command: command, log: log, from: at, ended: make(chan struct{})}
	command.Stdout, command.Stderr, command.Env = file, file, append(environment(), variables...)
	if err := command.Start(); err != nil {
		return nil, err
	}
	go func() { // ends with the process, which the cleanup ends
		defer close(p.ended)
		_ = p.command.Wait() // ProcessState has the result
		pool.ChargeChild(t, p.command.ProcessState)
	}()
	t.Cleanup(func() {
		p.kill()
		p.reportBug(t)
	})
	return p, nil
}

// environment returns the test's environment without variables that would configure a node.
func environment() []string {
	var out []string
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "QUIESCE_") || strings.HasPrefix(v, "QUIESCE_RUN=") {
			out = append(out, v)
		}
	}
	return out
}

// PID returns the process id.
func (p *Process) PID() int { return p.command.Process.Pid }

// Running reports whether the process has not ended yet.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		p.expected.Store(true)
		return false
	default:
		return true
	}
}

// Signal sends a signal. It returns an error if the process has ended.
func (p *Process) Signal(s syscall.Signal) error {
	p.expected.Store(true)
	if err := p.command.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %s to process %d: %w", s, p.PID(), err)
	}
	return nil
}

func (p *Process) kill() {
	select {
	case <-p.ended:
		p.unexpected = !p.expected.Load()
	default:
	}
	_ = p.Signal(syscall.SIGKILL) // it also ends a stopped process
	<-p.ended
}

// Wait waits for the end and returns the exit code, or -1 after a signal.
func (p *Process) Wait(t T, within time.Duration) int {
	t.Helper()
	ctx, cancel := Within(t, within)
	defer cancel()
	select {
	case <-p.ended:
	case <-ctx.Done():
		t.Fatalf("waiting for process %d to end: %v", p.PID(), context.Cause(ctx))
	}
	p.expected.Store(true)
	return p.command.ProcessState.ExitCode()
}

// Output returns what this run has printed so far.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.log)
	if err != nil || int64(len(text)) < p.from {
		return ""
	}
	return string(text[p.from:])
}

// AwaitOutput waits until the process has printed a text. The test fails at once if the process ends without it.
func (p *Process) AwaitOutput(t T, text string) {
	t.Helper()
	Eventually(t, Patience, fmt.Sprintf("the output %q", text), func() error {
		running := p.Running()
		output := p.Output()
		printed := strings.Contains(output, text)
		if !printed && !running {
			t.Fatalf("the program has ended without printing %q:\n%s", text, output)
		}
		return errorUnless(printed, "it has printed: "+output)
	})
}
