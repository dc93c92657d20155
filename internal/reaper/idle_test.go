package reaper

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// defaultWorld returns a world with the default policy and the shortest idle time that it allows.
func defaultWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.watch.Kill, w.watch.KillIdle = DefaultWatch().Kill, killIdleMin
	return w
}

// owner registers an instance that has reported the connections of these clients.
func (w *world) owner(name string, clients ...client) member {
	w.Helper()
	var threads []uint64
	for _, c := range clients {
		threads = append(threads, c.thread)
	}
	m := w.log.register(w, name)
	w.reportIssued(m, w.issuer(clients[0]), threads...)
	return m
}

// awaitVerdict waits until the verdict about a client's transaction contains a text.
func (w *world) awaitVerdict(task *Task, c client, part string) {
	w.Helper()
	harness.Until(w, "the verdict has "+part, func() bool {
		x, _ := shown(task, c.thread)
		return strings.Contains(x.Verdict, part)
	})
}

func TestIdle_LostInstanceLosesOnlyTheTransactionsThatItHasAbandoned(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := defaultWorld(t)
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	abandoned, waiting, pausing, running := w.client(w.own.MySQLDSN), w.client(w.own.MySQLDSN), w.client(w.own.MySQLDSN), w.client(w.own.MySQLDSN)
	m := w.owner("a", abandoned, waiting, pausing, running)
	gate := w.client(w.own.MySQLDSN)
	services.ExecAll(w, gate, "DO GET_LOCK('gate', 0)")
	var statements sync.WaitGroup
	defer statements.Wait()
	defer gate.ExecContext(t.Context(), "DO RELEASE_LOCK('gate')")
	begin := func(c client, statement string) {
		statements.Go(func() { _, _ = c.ExecContext(t.Context(), statement) }) // the commits below show what was killed
		harness.Until(w, "the statement runs", func() bool {
			var n int
			err := w.db.QueryRow("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = ? AND COMMAND = 'Query'", c.thread).Scan(&n)
			return err == nil && n == 1
		})
	}
	begin(waiting, "UPDATE ledger SET v = 'y' WHERE id = 1") // the row of the abandoned transaction
	begin(running, "DO GET_LOCK('gate', 600)")

	w.log.lose(t, m)
	w.awaitVerdict(task, pausing, "idle")
	harness.Until(w, "the statements of a working transaction are noticed", func() bool {
		services.ExecAll(w, pausing, "SELECT 1")
		x, _ := shown(task, pausing.thread)
		return strings.Contains(x.Verdict, "still works")
	})
	// The second kill comes two idle times after the loss. One transaction has paused for that long, and one has run a
	// statement for that long.
	harness.Until(w, "the abandoned transaction is killed, and later the one that waited for it", func() bool { return task.Status().Sources[0].Killed == 2 })
	services.ExecAll(w, gate, "DO RELEASE_LOCK('gate')")
	statements.Wait()
	w.awaitVerdict(task, running, "idle")
	if !pausing.commits(t) || !running.commits(t) {
		t.Error("a transaction that was still working was killed")
	}
	if abandoned.commits(t) || waiting.commits(t) {
		t.Error("an abandoned transaction could commit")
	}
	if got := w.reaped(m); !strings.Contains(got, "shop: 2 ended") {
		t.Errorf("the steps are %q", got)
	}
}

func TestIdle_ForcedInstanceLosesItsTransactionsAtOnce(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := defaultWorld(t)
	w.watch.KillIdle = killIdleMax
	w.lead(w.task(w.own.MySQLDSN))
	c := w.client(w.own.MySQLDSN)
	m := w.owner("a", c)
	w.log.Must(t, fsm.DrainInstance{ID: m.id, Incarnation: m.incarnation, Intent: fsm.IntentRestart, KillInMs: 1})
	harness.Until(w, "the instance is forced", func() bool {
		w.log.Advance(100 * time.Millisecond)
		w.log.Must(t, fsm.Tick{})
		return w.log.instance(m).State == fsm.InstanceForced
	})
	if got := w.reaped(m); !strings.Contains(got, "1 ended") || c.commits(t) {
		t.Errorf("the transaction was not killed: %s", got)
	}
}

func TestIdle_StatementJustBeforeTheKillSavesTheTransaction(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t)
	c, reader := w.client(w.own.MySQLDSN), w.reader(w.own.MySQLDSN)
	reading, err := reader.Read(t.Context(), time.Hour)
	if err != nil || len(reading.Transactions) != 1 {
		t.Fatalf("the reading is %+v: %v", reading, err)
	}
	processes, err := reader.Processes(t.Context(), []uint64{c.thread})
	if err != nil {
		t.Fatal(err)
	}
	seen := mysql.Seen{Transaction: reading.Transactions[0], Process: processes[c.thread], OnlyIfIdle: true}
	seen.Time = time.Hour // as if it had been idle for that long at the reading
	services.ExecAll(w, c, "SELECT 1")
	outcomes, err := reader.Kill(t.Context(), reading, []mysql.Seen{seen})
	if err != nil || outcomes[0] != mysql.KillChanged || !c.commits(t) {
		t.Errorf("Kill returns %v, %v", outcomes, err)
	}
}

func TestIdle_IsToldFromWorkByTheProcessList(t *testing.T) {
	t.Parallel()
	type sample struct {
		at, time int // seconds since the loss, and the column TIME
		command  string
	}
	const sleep, query = mysql.CommandSleep, "Query"
	for name, c := range map[string]struct {
		samples []sample
		idle    int
		works   bool
	}{
		"idle since before the loss":                 {samples: []sample{{0, 100, sleep}, {30, 130, sleep}}, idle: 30},
		"the server rounds down":                     {samples: []sample{{0, 1, sleep}, {30, 30, sleep}}, idle: 30},
		"short statements between the readings":      {samples: []sample{{0, 0, sleep}, {1, 0, sleep}, {2, 0, sleep}}, works: true},
		"one statement between two long pauses":      {samples: []sample{{0, 9, sleep}, {20, 3, sleep}, {90, 73, sleep}}, works: true},
		"a statement that a reading shows":           {samples: []sample{{0, 0, sleep}, {1, 0, query}}, works: true},
		"one long statement":                         {samples: []sample{{0, 5, query}, {60, 65, query}}},
		"one long statement after another":           {samples: []sample{{0, 5, query}, {60, 20, query}}, works: true},
		"the time includes the last statement":       {samples: []sample{{0, 5, query}, {60, 65, sleep}, {62, 67, sleep}}, idle: 2},
		"the time begins after the last statement":   {samples: []sample{{0, 5, query}, {60, 0, sleep}, {90, 30, sleep}}, idle: 30},
		"a statement that is hidden by the rounding": {samples: []sample{{0, 0, sleep}, {5, 4, sleep}}, idle: 4},
	} {
		var a activity
		for _, s := range c.samples {
			at := time.Unix(int64(s.at), 0)
			a.observe(mysql.Process{Command: s.command, Time: time.Duration(s.time) * time.Second}, at, at)
		}
		if a.works != c.works || !c.works && a.idle != time.Duration(c.idle)*time.Second {
			t.Errorf("%s: works is %v and idle is %v, want %v and %d s", name, a.works, a.idle, c.works, c.idle)
		}
	}
}
