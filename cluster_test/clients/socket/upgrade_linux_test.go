package socket

import (
	"os"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// point makes a symbolic link lead to an agent's socket, as ln -sfn does.
func (w *world) point(link string, agent *process) {
	w.t.Helper()
	next := w.file("link")
	if err := os.Symlink(agent.socket, next); err != nil {
		w.t.Fatal(err)
	}
	if err := os.Rename(next, link); err != nil {
		w.t.Fatal(err)
	}
}

func TestUpgrade_SecondAgentBehindALinkEndsNoJob(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	link := &process{socket: w.file("link")}
	old := w.agent(longTTL)
	w.point(link.socket, old)
	job := w.holder(link, works, "")

	w.point(link.socket, w.agent(longTTL))
	next := w.program(link, works, "lock job")
	w.awaitLock("a waiter at the new agent", func(l api.Lock) bool {
		return l.Waiting == 1 && l.Queue[0].Session != l.Holders[0].Session
	})
	if !job.Running() {
		t.Errorf("the job has ended: %q", job.printed("read lost "))
	}
	job.signal(syscall.SIGKILL)
	wantSuccession(job, next)
	old.signal(syscall.SIGTERM)
	old.Wait(t, patience)
	w.program(link, works, "lock job wait=0").await("read busy")
}

func TestSchedule_JobRunsOnceAlthoughEveryMachineStartsIt(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	const request = "lock job at_least=10m wait=0"
	first := w.program(w.agent(longTTL), works, request)
	first.await("work ")
	other := w.agent(longTTL)
	w.program(other, works, request).await("read busy")
	first.signal(syscall.SIGKILL)
	w.awaitLock("the release", func(l api.Lock) bool { return l.HoldersTotal == 0 })
	w.program(other, works, request).await("read busy")
}
