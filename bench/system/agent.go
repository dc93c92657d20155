package system

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// Agent is a process of quiesce agent.
type Agent struct {
	*harness.Process
	Socket string
}

// StartAgent builds the command line from the sources in root, and returns when its agent listens.
func (q *Quiesce) StartAgent(root string) *Agent {
	q.t.Helper()
	dir := q.t.TempDir()
	a := &Agent{Socket: filepath.Join(dir, "socket")}
	a.Process = harness.Exec(q.t, harness.Build(q.t, root, "cmd/quiesce"), filepath.Join(dir, "log"), q.Env(),
		"agent", "--socket", a.Socket, "--ttl", "1m", "--max-connections", "4096") // the TTL of the SDK's row, and room for all workers
	q.Await("the agent", func() error {
		if output := a.Output(); !strings.Contains(output, "listening on") {
			return errors.New("it has printed: " + output)
		}
		return nil
	})
	return a
}

// StopAgent ends an agent, and with it its session.
func (q *Quiesce) StopAgent(a *Agent) {
	q.t.Helper()
	if err := a.Signal(syscall.SIGTERM); err != nil {
		q.t.Fatal(err)
	}
	a.Wait(q.t, harness.ReadyWithin)
}
