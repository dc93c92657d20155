package harness

import (
	"fmt"
	"regexp"
	"strings"
	"time"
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
