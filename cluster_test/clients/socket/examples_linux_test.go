package socket

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// uses has the shell command that starts each language's program in testdata. Its arguments are the repository, the use,
// and an empty folder.
var uses = map[string]string{
	"python": `PYTHONPATH="$1/examples/socket/python" exec python3 -B "$1/cluster_test/clients/socket/testdata/use.py" "$2"`,
	"node":   `exec node "$1/cluster_test/clients/socket/testdata/use.mjs" "$2"`,
	"java":   `javac -d "$3" "$1/examples/socket/java/QuiesceLock.java" "$1/cluster_test/clients/socket/testdata/Use.java" && exec java -cp "$3" Use "$2"`,
}

// example starts a program that uses the example of a language.
func (w *world) example(agent *process, language, use string) *process {
	w.t.Helper()
	root := harness.Root(w.t)
	with := filepath.Join(root, "scripts/with.sh")
	variables := []string{"QUIESCE_SOCKET=" + agent.socket, "QUIESCE_CACHE=" + os.Getenv("QUIESCE_CACHE"),
		"QUIESCE_SERVICES=" + os.Getenv("QUIESCE_SERVICES")}
	fetch := harness.Exec(w.t, with, w.file("log"), variables, language, "true")
	if code := fetch.Wait(w.t, fetchPatience); code != 0 {
		w.t.Fatalf("%s is missing: %s", language, fetch.Output())
	}
	started := harness.Exec(w.t, with, w.file("log"), variables, language, "sh", "-c", uses[language], "sh", root, use, w.t.TempDir())
	return &process{started, w.t, agent.socket}
}

func TestExample_ServesSeveralThreadsAndProcesses(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range []struct{ language, use, want string }{
		{"python", "pool", "granted"},
		{"python", "child_leaves", "busy, 0 zeros"},
		{"python", "threads", "0 zeros"},
		{"python", "children", "0 zeros"},
		{"node", "tasks", "0 zeros"},
		{"java", "threads", "0 zeros"},
	} {
		t.Run(c.language+" "+c.use, func(t *testing.T) {
			w := newWorld(t, oneNode)
			if got := w.example(w.agent(longTTL), c.language, c.use).await("result: "); got != c.want {
				t.Errorf("the result is %q, want %q", got, c.want)
			}
		})
	}
}

// The agent is silent after its last line. An example that waited for each answer would take longer than the test waits.
func TestExample_RemembersALoss(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for language := range uses {
		t.Run(language, func(t *testing.T) {
			w := newWorld(t, oneNode)
			agent := w.agent(longTTL)
			program := w.example(agent, language, "loss")
			program.await("holding")
			agent.signal(syscall.SIGTERM)
			if got := program.await("result: "); got != "0 seconds" {
				t.Errorf("after the loss, the program got %s", got)
			}
			agent.Wait(t, patience) // the program has closed its connection
		})
	}
}
