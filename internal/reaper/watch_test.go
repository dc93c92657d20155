package reaper

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestWatch_DrainPastItsTransactionsLosesOnlyThoseThatItHasCutOff(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	c, flush := w.client(w.own.MySQLDSN), w.client(w.own.MySQLDSN)
	m := w.log.register(t, "a")
	w.log.report(t, m, source, c.thread, flush.thread)
	w.log.Must(t, fsm.DrainInstance{ID: m.id, Incarnation: m.incarnation, Intent: fsm.IntentRestart})
	w.log.Must(t, fsm.ReportPhase{ID: m.id, Incarnation: m.incarnation, Phase: "transactions", Seq: 1})
	time.Sleep(6 * time.Second) // twice the phase's limit
	if killed := task.Status().Sources[0].Killed; killed > 0 {
		t.Fatalf("got %d killed transactions while the instance waits for them, want none", killed)
	}

	cutOff := []fsm.Connections{{Source: source, IDs: []uint64{c.thread}}}
	w.log.Must(t, fsm.ReportPhase{ID: m.id, Incarnation: m.incarnation, Phase: "flush", Seq: 2, CutOff: cutOff})
	harness.Until(w, "ended", func() bool { return task.Status().Sources[0].Killed > 0 })
	if !flush.commits(t) {
		t.Error("the transaction of the flush was killed, want it to commit")
	}
	if v := w.log.instance(m); v.State != fsm.InstanceDraining {
		t.Errorf("the instance is %s", v.State)
	}
	if c.commits(t) {
		t.Error("it could still commit")
	}
}

func TestWatch_PolicyAllEndsLongOnesOfListedUsersAlone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.watch.Threshold, w.watch.Kill, w.watch.KillUsers = 2*time.Second, KillAll, []string{"batch"}
	batch, people := w.client(w.account("batch", "")), w.client(w.account("people", ""))
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	harness.Until(w, "both long", func() bool {
		x, ok := shown(task, people.thread)
		return ok && x.Verdict == "left alone: its user is not on the list" && task.Status().Sources[0].Killed == 1
	})
	if batch.commits(t) || !people.commits(t) {
		t.Error("the listed user's transaction, and it alone, should have been ended")
	}
}

func TestWatch_PolicyNeverEndsNothingButAnOperatorMay(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.watch.Kill, w.watch.Threshold = KillNever, time.Second
	c := w.client(w.own.MySQLDSN)
	task := w.task(w.own.MySQLDSN)
	if _, err := task.Kill(t.Context(), TransactionID(source, c.thread, "1", 1), "why"); !errors.Is(err, ErrSourceUnreachable) {
		t.Errorf("Kill on a node that does not lead: %v", err)
	}
	w.lead(task)
	m := w.log.register(t, "a")
	w.log.report(t, m, source, c.thread)
	w.log.lose(t, m)
	if got := w.reaped(m); !strings.Contains(got, "shop: 1 left alone: the policy is never") {
		t.Errorf("steps %q", got)
	}
	harness.Until(w, "long", func() bool { return task.Status().Sources[0].Long == 1 })
	x, ok := shown(task, c.thread)
	if !ok || x.Instance != m.id || x.InstanceName != "a" || x.Command != "Sleep" || x.RowsModified != 1 || x.User == "" || x.Verdict != "left alone: the policy is never" {
		t.Errorf("shown as %+v", x)
	}
	for _, id := range []string{"", "shop", "shop.1", "nowhere.1.1", "shop.x.1", "shop.999999.1", x.ID + "1"} {
		if _, err := task.Kill(t.Context(), id, "why"); !errors.Is(err, ErrTransactionNotFound) {
			t.Errorf("Kill(%q) = %v", id, err)
		}
	}
	verdict, err := task.Kill(t.Context(), x.ID, "holds up the migration")
	if err != nil || !verdict.Killed {
		t.Fatalf("Kill = %+v, %v", verdict, err)
	}
	if c.commits(t) || w.lines.count("an operator: holds up the migration") != 1 {
		t.Error("the operator's wish was not heeded, or not logged with its reason")
	}
	harness.Until(w, "undone", func() bool { _, open := shown(task, c.thread); return !open && w.lines.count("is undone") == 1 })
}

func TestWatch_OperatorDoesNotEndWhatIsAnotherTransactionNow(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.watch.Threshold = time.Second
	c := w.client(w.own.MySQLDSN)
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	harness.Until(w, "long", func() bool { _, ok := shown(task, c.thread); return ok })
	old, _ := shown(task, c.thread)
	services.ExecAll(w, c, "COMMIT", "BEGIN", "INSERT INTO ledger (v) VALUES ('y')")
	if verdict, err := task.Kill(t.Context(), old.ID, "why"); verdict.Killed || !errors.Is(err, ErrTransactionNotFound) {
		t.Errorf("Kill = %+v, %v", verdict, err)
	}
	if !c.commits(t) {
		t.Error("the next transaction was ended in place of the last")
	}
}

func TestWatch_MissingPrivilegesAreSaidOnceAndShownWhileTheyLast(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	dsn := w.account("watch", "")
	task := w.task(dsn)
	w.lead(task)
	missing := func(want ...string) func() bool {
		return func() bool { return slices.Equal(task.Status().Sources[0].Missing, want) }
	}
	harness.Until(w, "PROCESS missing", missing(privilegeProcess))
	services.ExecAll(w, w.db, "GRANT PROCESS ON *.* TO watch@'%'")
	harness.Until(w, "the other one missing", missing(privilegeKill))
	c := w.client(w.own.MySQLDSN)
	m := w.log.register(t, "a")
	w.log.report(t, m, source, c.thread)
	w.log.lose(t, m)
	harness.Until(w, "refused", func() bool {
		x, ok := shown(task, c.thread)
		return ok && strings.HasSuffix(x.Verdict, "is lost; the account lacks CONNECTION ADMIN")
	})
	for _, privilege := range []string{privilegeProcess, privilegeKill} {
		if n := w.lines.count("lacks a privilege\" source=shop privilege=" + quoted(privilege)); n != 1 {
			t.Errorf("%s was named %d times", privilege, n)
		}
	}
	if !c.commits(t) {
		t.Error("it was ended")
	}
}

func quoted(s string) string {
	if strings.Contains(s, " ") {
		return `"` + s + `"`
	}
	return s
}

func TestWatch_OneReaderNotFasterThanTheCacheAllows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	task := w.task(w.own.MySQLDSN)
	inner := task.Sources[source].Reader
	timed := &timedReader{Reader: inner}
	task.Sources[source] = Source{Reader: timed, Watch: w.watch}
	w.lead(task)
	for n := range 8 { // all of them ask for a read at once
		m := w.log.register(t, string(rune('a'+n)))
		w.log.report(t, m, source, 4_000_000)
		w.log.lose(t, m)
		w.reaped(m)
	}
	harness.Until(w, "enough readings", func() bool { return timed.reads() > 8 })
	if least := timed.least(); least < mysql.TransactionReadsEvery {
		t.Errorf("two readings were %v apart", least)
	}
}
