package tutorial

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// commandWithin leaves time for a rollout, and for a build with an empty cache.
const commandWithin = 10 * time.Minute

// terminal is one shell that outlives its commands, so that variables, functions and background jobs last as they do for a reader.
type terminal struct {
	t        *testing.T
	keyboard *os.File
	results  string // the directory with the output and the exit code of each command
	typed    int
}

func openTerminal(t *testing.T, shell harness.Shell) *terminal {
	results := t.TempDir()
	pipe := filepath.Join(results, "keyboard")
	must(t, syscall.Mkfifo(pipe, 0o600))
	keyboard, err := os.OpenFile(pipe, os.O_RDWR, 0) // with O_WRONLY, this would wait for the shell
	must(t, err)

	process := shell.Start(t, `exec bash <"$1"`, pipe)
	t.Cleanup(func() {
		_ = syscall.Kill(-process.PID(), syscall.SIGKILL) // with its background jobs
		_ = keyboard.Close()
	})
	return &terminal{t: t, keyboard: keyboard, results: results}
}

// enter runs a command, and returns its output and its exit code.
func (term *terminal) enter(command string) (output, code string) {
	term.typed++
	result := filepath.Join(term.results, fmt.Sprint(term.typed))
	_, err := fmt.Fprintf(term.keyboard, "{ %s\n} >%[2]q.out 2>&1 </dev/null; echo $? >%[2]q.code\n", command, result)
	must(term.t, err)

	harness.Eventually(term.t, commandWithin, "the end of "+command, func() error {
		written, err := os.ReadFile(result + ".code")
		if code = strings.TrimSpace(string(written)); code == "" {
			return fmt.Errorf("it has no exit code yet: %v", err)
		}
		return nil
	})

	printed, err := os.ReadFile(result + ".out")
	must(term.t, err)
	return strings.TrimSpace(string(printed)), code
}

// check runs a step, and returns an error unless it succeeds and prints what the page shows.
func (term *terminal) check(s step) error {
	output, code := term.enter(s.command)
	term.t.Logf("$ %s\n%s", s.command, output)
	if code != "0" || !matches(s.output, output) {
		return fmt.Errorf("$ %s\nexits with %s and prints:\n%s\nbut the page has:\n%s", s.command, code, output, s.output)
	}
	return nil
}
