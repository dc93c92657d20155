package system

import (
	"path/filepath"
	"syscall"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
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
	a.AwaitOutput(q.t, "listening on")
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
