package harness

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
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

// CommandLine returns a shell in an empty folder, in which the command quiesce is the present command line.
func CommandLine(t T) Shell {
	t.Helper()
	s := Shell{Dir: t.TempDir()}
	if err := os.Symlink(Build(t, "", "cmd/quiesce"), filepath.Join(s.Dir, "quiesce")); err != nil {
		t.Fatal(err)
	}
	return s.With(Path(s.Dir))
}

// Shell returns a [CommandLine] that leads to this cluster.
func (c *Cluster) Shell() Shell { return CommandLine(c.t).With(c.Env()...) }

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
func (s Shell) Start(t T, script string, arguments ...string) *Process {
	p := s.start(t, script, arguments)
	t.Cleanup(func() {
		if out := p.Output(); t.Failed() {
			t.Logf("== %.60s\n%s", script, out[max(0, len(out)-logBytesMax):])
		}
	})
	return p
}

// Run runs a script until a command of it fails.
func (s Shell) Run(t T, script string, arguments ...string) Result {
	t.Helper()
	result := s.start(t, script, arguments).Result(t, scriptWithin)
	result.Command = strings.Join(append([]string{script}, arguments...), " ")
	return result
}

// Try is Run for a caller that needs only the output, without the space around it, and the exit code.
func (s Shell) Try(t T, script string, arguments ...string) (output string, code int) {
	t.Helper()
	result := s.Run(t, script, arguments...)
	return strings.TrimSpace(result.Output), result.Code
}

// Must runs a script that must succeed, and returns its output.
func (s Shell) Must(t T, script string, arguments ...string) string {
	t.Helper()
	return strings.TrimSpace(s.Run(t, script, arguments...).Want(t, 0))
}

func (s Shell) start(t T, script string, arguments []string) *Process {
	words := append([]string{"-e", "-o", "pipefail", "-c", `cd "$0"; ` + script, s.Dir}, arguments...)
	return Exec(t, "bash", filepath.Join(t.TempDir(), "output"), s.Env, words...)
}

// Write writes a file below the shell's folder.
func (s Shell) Write(t T, name, text string) {
	path := filepath.Join(s.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Command runs the command line against the cluster, checks its exit code, and returns its standard output.
func (c *Cluster) Command(t T, code int, arguments ...string) string {
	t.Helper()
	stderr := filepath.Join(t.TempDir(), "stderr")
	result := c.Shell().Run(t, `exec quiesce "${@:2}" 2>"$1"`, append([]string{stderr}, arguments...)...)
	if result.Code != code {
		complaints, _ := os.ReadFile(stderr) // the exit code is reported without them too
		t.Errorf("quiesce %q exits with %d, not %d: %s%s", arguments, result.Code, code, result.Output, complaints)
	}
	return result.Output
}
