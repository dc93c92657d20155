package reaper

import (
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

func TestWatch_TransactionOfAFlushIsSparedAndAnEarlierOneIsKilled(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	earlier := w.client(w.own.MySQLDSN)
	time.Sleep(4 * time.Second) // the server counts ages in whole seconds

	m := w.log.register(t, "a")
	w.log.Must(t, fsm.DrainInstance{ID: m.id, Incarnation: m.incarnation, Intent: fsm.IntentRestart})
	w.log.Must(t, fsm.ReportPhase{ID: m.id, Incarnation: m.incarnation, Phase: "flush", Seq: 1})
	flush := w.client(w.own.MySQLDSN)
	time.Sleep(time.Second) // so that the reading which kills one transaction has both
	w.log.report(t, m, source, earlier.thread, flush.thread)

	harness.Until(w, "a transaction is killed", func() bool { return task.Status().Sources[0].Killed > 0 })
	if !flush.commits(t) {
		t.Error("the transaction of the flush was killed, want it to commit")
	}
	if earlier.commits(t) {
		t.Error("the earlier transaction has committed, want it killed")
	}
}
