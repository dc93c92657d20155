package checks

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

const (
	scriptWithin = 15 * time.Minute // a script may compile everything
	logBytesMax  = 3000
)

// Shell runs scripts in a folder.
type Shell struct {
	Dir string
	Env []string // in addition to the program's
}

// With returns a shell with more variables.
func (s Shell) With(variables ...string) Shell {
	s.Env = slices.Concat(s.Env, variables)
	return s
}

// Path returns the variable that puts folders before the present PATH.
func Path(folders ...string) string {
	return "PATH=" + strings.Join(folders, ":") + ":" + os.Getenv("PATH")
}

// Start starts a server. If t fails, its cleanup prints the end of the server's output.
func (s Shell) Start(t harness.T, script string, arguments ...string) *harness.Process {
	p := s.start(t, script, arguments)
	t.Cleanup(func() {
		if out := p.Output(); t.Failed() {
			t.Logf("== %.60s\n%s", script, out[max(0, len(out)-logBytesMax):])
		}
	})
	return p
}

// Try runs a script until a command of it fails, and returns its output and exit code.
func (s Shell) Try(t harness.T, script string, arguments ...string) (output string, code int) {
	p := s.start(t, script, arguments)
	code = p.Wait(t, scriptWithin)
	return strings.TrimSpace(p.Output()), code
}

// Must runs a script that must succeed, and returns its output.
func (s Shell) Must(t harness.T, script string, arguments ...string) string {
	output, code := s.Try(t, script, arguments...)
	if code != 0 {
		t.Fatalf("%s %q: exit code %d: %s", script, arguments, code, output)
	}
	return output
}

func (s Shell) start(t harness.T, script string, arguments []string) *harness.Process {
	words := append([]string{"-e", "-o", "pipefail", "-c", `cd "$0"; ` + script, s.Dir}, arguments...)
	return harness.Exec(t, "bash", filepath.Join(t.TempDir(), "output"), s.Env, words...)
}

// Write writes a file below the shell's folder.
func (s Shell) Write(t harness.T, name, text string) {
	path := filepath.Join(s.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Source returns the text of a file of the repository.
func Source(t harness.T, name string) string {
	text, err := os.ReadFile(filepath.Join(harness.Root(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var indented = regexp.MustCompile(`(?m)(^    .*\n)+`)

// Printed returns the first indented block of a page that has the given text.
func Printed(t harness.T, page, text string) string {
	for _, block := range indented.FindAllString(Source(t, page), -1) {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no commands with %q", page, text)
	return ""
}
