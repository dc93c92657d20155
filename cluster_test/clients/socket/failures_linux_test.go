package socket

import (
	"database/sql"
	"net/http"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestFailure_ProgramDies(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	holder, rival := w.holder(w.agent(longTTL), works, ""), w.rival()
	holder.signal(syscall.SIGKILL)
	wantSuccession(holder, rival) // long before the lease could end
}

func TestFailure_AgentDiesAndRestarts(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent(shortTTL)
	holder := w.holder(agent, works, "")
	agent.signal(syscall.SIGKILL)
	agent.Wait(t, patience)
	next := w.program(w.agentAt(agent.socket, shortTTL), works, "lock job")
	holder.await("read end of file")
	holder.await("finished")
	wantPromiseKept(holder, next)
}

func TestFailure_AgentIsStopped(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent(shortTTL)
	rivalsAgent := w.agent(longTTL)
	holder := w.holder(agent, hangs, "")
	rival := w.program(rivalsAgent, works, "lock job")
	agent.signal(syscall.SIGTERM)
	if code := agent.Wait(t, patience); code != 0 {
		t.Errorf("the agent exits with %d: %s", code, agent.Output())
	}
	wantPromiseKept(holder, rival)
}

// The process that connected may be a helper such as socat, whose end does not stop the work.
func TestFailure_AgentEndsTheProcessThatConnected(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent("10s")
	rivalsAgent := w.agent(longTTL)
	holder := w.holder(agent, hangs, "on_lost=kill")
	rival := w.program(rivalsAgent, works, "lock job")
	agent.signal(syscall.SIGTERM)
	wantPromiseKept(holder, rival)
}

func TestFailure_LibraryClosesAtTheEndOfFile(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent("10s")
	rivalsAgent := w.agent(longTTL)
	holder := w.holder(agent, closesAtEnd, "")
	rival := w.program(rivalsAgent, works, "lock job")
	agent.signal(syscall.SIGTERM)
	holder.await("read lost the agent is stopping")
	wantPromiseKept(holder, rival)
}

func TestFailure_AgentIsFrozen(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent(shortTTL)
	holder, rival := w.holder(agent, works, ""), w.rival()
	agent.signal(syscall.SIGSTOP)
	holder.await("read timeout")
	holder.await("finished")
	wantPromiseKept(holder, rival)
	agent.signal(syscall.SIGCONT)
	rival.signal(syscall.SIGKILL)
	w.holder(agent, works, "")
}

// The answer "valid" lies in the socket while the program is frozen and its lock passes to another.
func TestFailure_ProgramReadsALineLate(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	late := w.program(w.agent(longTTL), readsLate, "lock job ping=3s")
	late.awaitFrozen()
	rival := w.program(w.agent(longTTL), works, "lock job")
	rival.await("work ")
	late.signal(syscall.SIGCONT)
	late.await("finished")
	wantPromiseKept(late, rival)
}

func TestFailure_AgentIsCutOff(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent, cut := w.agentBehindALink(shortTTL)
	holder, rival := w.holder(agent, works, ""), w.rival()
	cut()
	holder.await("read lost the lease ended")
	holder.await("finished")
	wantPromiseKept(holder, rival)
}

func TestFailure_ClusterIsAway(t *testing.T) {
	tier.Full(t)
	for name, fault := range map[string]struct{ begin, end func(*harness.Node) }{
		"killed": {(*harness.Node).Kill, (*harness.Node).Start},
		"frozen": {(*harness.Node).Pause, (*harness.Node).Resume},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, harness.Options{})
			agent := w.agent(shortTTL, "--timeout", "2s")
			holder := w.holder(agent, works, "")
			for _, n := range w.Nodes {
				fault.begin(n)
			}
			holder.await("read lost the lease ended")
			w.program(agent, works, "lock other wait=0").await("read error unavailable ")
			for _, n := range w.Nodes {
				fault.end(n)
			}
			w.AwaitReady()
			wantPromiseKept(holder, w.holder(w.agent(longTTL), works, ""))
			w.program(agent, works, "lock other").await("work ")
		})
	}
}

func TestFailure_StandbyOutlastsAnOutage(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, harness.Options{})
	leader := w.program(w.agent(shortTTL), works, "campaign job one")
	leader.await("work ")
	agent := w.agent(shortTTL, "--timeout", "1s")
	standby := w.program(agent, works, "campaign job two")
	w.awaitLock("a waiter", func(l api.Lock) bool { return l.Waiting == 1 })
	w.program(agent, works, "lock other").await("work ") // so the agent has also read the answer with its ticket
	for _, n := range w.Nodes {
		n.Kill()
	}
	leader.await("finished")
	w.program(agent, works, "lock other wait=0").await("read error unavailable ")
	for _, n := range w.Nodes {
		n.Start()
	}
	wantPromiseKept(leader, standby)
}

func TestFailure_RestoreBringsBackALock(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	agent := w.agent("15s")
	holder := w.holder(agent, works, "")
	backup := w.Backup(w.Leader())
	holder.signal(syscall.SIGKILL)
	w.program(agent, hangs, "lock job").await("read granted ") // the first grant has been released
	answer, err := w.Restore(w.Leader(), backup, "reason=test")
	if err != nil || answer.Status != http.StatusOK {
		t.Fatalf("the restore is answered with %d %s, %v", answer.Status, answer.Body, err)
	}
	w.holder(w.agent(longTTL), works, "")
}

func TestFailure_ProgramHangs(t *testing.T) {
	tier.Full(t)
	t.Run("and keeps the lock", func(t *testing.T) {
		w := newWorld(t, oneNode)
		w.holder(w.agent(shortTTL), hangs, "")
		w.program(w.agent(longTTL), works, "lock job wait=15s").await("read busy") // a lease ends within two TTLs
	})
	t.Run("and has asked to lose it", func(t *testing.T) {
		w := newWorld(t, oneNode)
		rivalsAgent := w.agent(longTTL)
		holder := w.holder(w.agent(longTTL), hangs, "ping=3s")
		wantPromiseKept(holder, w.program(rivalsAgent, works, "lock job"))
	})
}

func TestFailure_ProgramNeverReads(t *testing.T) {
	tier.Full(t)
	for _, fault := range []string{"agent is cut off", "agent is stopped"} {
		t.Run(fault, func(t *testing.T) {
			w := newWorld(t, oneNode)
			agent, cut := w.agentBehindALink("10s")
			holder := w.holder(agent, neverRead, "on_lost=kill")
			w.awaitLock("the grant", func(l api.Lock) bool { return l.HoldersTotal == 1 })
			rival := w.rival()
			if fault == "agent is cut off" {
				cut()
			} else {
				agent.signal(syscall.SIGTERM)
			}
			holder.await("SIGTERM")
			if code := holder.Wait(t, patience); code != -1 {
				t.Errorf("the program exits with %d, and not by a signal", code)
			}
			wantSuccession(holder, rival)
		})
	}
}

func TestFailure_ForkedChildKeepsTheDescriptor(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	parent := w.program(w.agent(shortTTL), forks, "lock job")
	child := int(number(t, parent.await("child ")))
	t.Cleanup(func() { _ = syscall.Kill(child, syscall.SIGKILL) })
	parent.await("work ")
	rival := w.rival()
	parent.signal(syscall.SIGKILL)
	wantPromiseKept(parent, rival) // the child may rely on the parent's last answer
	if err := syscall.Kill(child, 0); err != nil {
		t.Errorf("the child has not kept the connection open: %v", err)
	}
}

// Program and agent stand still together, after the program has checked its time and before it writes.
func TestFailure_MachineIsSuspended(t *testing.T) {
	tier.Full(t)
	w := newWorld(t, oneNode)
	dsn := services.Require(t).MySQLDSN
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("CREATE TABLE reports (id INT PRIMARY KEY, fence_token BIGINT NOT NULL) SELECT 1 id, 0 fence_token"); err != nil {
		t.Fatal(err)
	}
	agent := w.agent(shortTTL)
	sleeper := w.program(agent, writeLate, "lock job", envDSN+"="+dsn)
	sleeper.awaitFrozen()
	agent.signal(syscall.SIGSTOP)
	if changed := w.program(w.agent(longTTL), writes, "lock job", envDSN+"="+dsn).await("changed rows: "); changed != "1" {
		t.Errorf("the next holder changed %s rows", changed)
	}
	agent.signal(syscall.SIGCONT)
	sleeper.signal(syscall.SIGCONT)
	if changed := sleeper.await("changed rows: "); changed != "0" {
		t.Errorf("the former holder changed %s rows", changed)
	}
}
