package harness

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Result has the output and the exit code of a command that has ended.
type Result struct {
	Command string
	Output  string // standard output and standard error
	Code    int
}

// Result waits for the end of the process.
func (p *Process) Result(t T, within time.Duration) Result {
	t.Helper()
	code := p.Wait(t, within)
	return Result{Command: strings.Join(p.command.Args, " "), Output: p.Output(), Code: code}
}

// Finish runs a command to its end. The test fails only if the command cannot start.
func Finish(t T, command *exec.Cmd) Result {
	t.Helper()
	tier.Servers(t)
	output, err := command.CombinedOutput()
	if command.ProcessState == nil {
		t.Fatalf("start %s: %v", command, err)
	}
	return Result{Command: command.String(), Output: string(output), Code: command.ProcessState.ExitCode()}
}

// Stdout runs a command that must succeed, and returns its standard output.
func Stdout(t T, command *exec.Cmd) string {
	t.Helper()
	tier.Servers(t)
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s failed: %v\n%s%s", command, err, output, &stderr)
	}
	return string(output)
}

// GoEnv returns a setting of the go command.
func GoEnv(t T, name string) string {
	t.Helper()
	return strings.TrimSpace(Stdout(t, exec.Command("go", "env", name)))
}

// Check returns an error unless the command has the exit code, and has printed all the parts. A part that begins with "!" must
// be absent. Any run of spaces and line breaks counts as one space.
func (r Result) Check(code int, parts ...string) error {
	printed := singleSpaced(r.Output)
	for _, part := range parts {
		text, absent := strings.CutPrefix(part, "!")
		if strings.Contains(printed, singleSpaced(text)) == absent {
			return fmt.Errorf("$ %s\ndoes not fit %q:\n%s", r.Command, part, r.Output)
		}
	}
	if r.Code != code {
		return fmt.Errorf("$ %s\nexits with %d, not %d:\n%s", r.Command, r.Code, code, r.Output)
	}
	return nil
}

// Want ends the test if Check returns an error, and otherwise returns the output.
func (r Result) Want(t T, code int, parts ...string) string {
	t.Helper()
	if err := r.Check(code, parts...); err != nil {
		t.Fatal(err)
	}
	return r.Output
}

var spaces = regexp.MustCompile(`\s+`)

func singleSpaced(text string) string { return spaces.ReplaceAllString(text, " ") }
