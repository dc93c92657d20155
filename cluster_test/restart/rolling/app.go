package rolling

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// listensWithin is long enough for a program with the race detector on a busy machine.
const listensWithin = 30 * time.Second

var errQuiet = errors.New("it has not said where it listens")

// App is a program that runs as an instance of a service.
type App struct {
	*harness.Process
	Name string
	Base string // URL
}

// StartApp builds and starts a program of this module by its folder, and waits until it listens. Its log is in dir.
func StartApp(t harness.T, folder, dir, name string, variables ...string) *App {
	t.Helper()
	a := BeginApp(t, folder, dir, name, variables...)
	harness.Eventually(t, listensWithin, name+" to listen", func() error {
		addr := listening(a.Output())
		if addr == "" && !a.Running() {
			t.Fatalf("%s has ended:\n%s", name, a.Output())
		}
		if addr == "" {
			return errQuiet
		}
		a.Base = "http://" + addr
		return nil
	})
	return a
}

// BeginApp starts a program like StartApp, but does not wait until it listens.
func BeginApp(t harness.T, folder, dir, name string, variables ...string) *App {
	t.Helper()
	binary := harness.Build(t, "", folder)
	a := &App{Name: name, Process: harness.Exec(t, binary, filepath.Join(dir, name+".log"), append(variables, "QUIESCE_INSTANCE="+name))}
	t.Cleanup(func() {
		out := a.Output()
		if strings.Contains(out, "WARNING: DATA RACE") {
			t.Errorf("%s has a data race", name)
		}
		if t.Failed() {
			t.Logf("%s, the last lines:\n%s", name, lastLines(out))
		}
	})
	return a
}

// Environment returns the variables that an instance needs to use the cluster.
func Environment(c *harness.Cluster, grace time.Duration) []string {
	return append(c.Env(), "QUIESCE_GRACE="+grace.String())
}

// Line finds a line of an instance's log by its message, and reads it into into, which may be nil. It returns false if
// there is no such line.
func (a *App) Line(message string, into any) bool {
	for line := range strings.Lines(a.Output()) {
		var entry struct{ Msg string }
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == message {
			return into == nil || json.Unmarshal([]byte(line), into) == nil
		}
	}
	return false
}

func listening(log string) string {
	for line := range strings.Lines(log) {
		var entry struct{ Msg, Addr string }
		if strings.HasSuffix(line, "\n") && json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == "listening" {
			return entry.Addr
		}
	}
	return ""
}

const tailLines = 25

func lastLines(log string) string {
	lines := bytes.Split(bytes.TrimSpace([]byte(log)), []byte{'\n'})
	return fmt.Sprintf("%s", bytes.Join(lines[max(0, len(lines)-tailLines):], []byte{'\n'}))
}
