package reaper

import (
	"database/sql/driver"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// reportIssued reports connections as the API logs them. The issuer of an older SDK is empty.
func (w *world) reportIssued(m member, issuer string, ids ...uint64) {
	w.Helper()
	w.log.Must(w, fsm.ReportConnections{ID: m.id, Incarnation: m.incarnation, Connections: []fsm.Connections{{Source: source, IDs: ids}}, Issuers: []string{issuer}})
}

func (w *world) issuer(c client) (issuer string) {
	w.Helper()
	if err := c.QueryRowContext(w.Context(), "SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port, UUID_SHORT() >> 24)").Scan(&issuer); err != nil {
		w.Fatal(err)
	}
	return issuer
}

// Pools go on reporting dead connections after a restart of the server, whose ids other programs get.
func TestProof_IDCountsOnlyWithItsIssuer(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	before := w.issuer(w.client(w.own.MySQLDSN))
	stale, older, owner := w.log.register(t, "stale"), w.log.register(t, "older"), w.log.register(t, "owner")
	var pool []uint64
	for id := range uint64(100) {
		pool = append(pool, id+1)
	}
	w.reportIssued(older, "", pool...)
	w.own.KillMySQL()
	w.own.StartMySQL()
	w.lead(w.task(w.own.MySQLDSN))
	w.old()
	stranger := w.client(w.own.MySQLDSN)

	w.reportIssued(older, "", append(pool, 101)...)
	w.log.lose(t, older)
	if got := w.reaped(older); !strings.Contains(got, "1 left alone") || !stranger.commits(t) {
		t.Fatalf("the stranger was not spared an id without an issuer: %s", got)
	}

	stranger = w.client(w.own.MySQLDSN)
	for stranger.thread <= 101 {
		_ = stranger.Raw(func(any) error { return driver.ErrBadConn })
		stranger = w.client(w.own.MySQLDSN)
	}
	w.reportIssued(stale, before, stranger.thread)
	w.log.lose(t, stale)
	if got := w.reaped(stale); !strings.Contains(got, "an earlier start") || !stranger.commits(t) {
		t.Errorf("the stranger was not spared an id of an earlier start: %s", got)
	}

	own := w.client(w.own.MySQLDSN)
	w.reportIssued(owner, w.issuer(own), own.thread)
	w.log.lose(t, owner)
	if got := w.reaped(owner); !strings.Contains(got, "1 ended") || own.commits(t) {
		t.Errorf("its own transaction was not ended: %s", got)
	}
}

func TestProof_LostInstanceKeepsWhatItBeginsLater(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	open, idle := w.client(w.own.MySQLDSN), w.client(w.own.MySQLDSN)
	services.ExecAll(w, idle, "COMMIT")
	m := w.log.register(t, "a")
	w.reportIssued(m, w.issuer(open), open.thread, idle.thread)
	w.log.lose(t, m)
	if got := w.reaped(m); open.commits(t) {
		t.Errorf("the transaction from before the loss was not ended: %s", got)
	}
	services.ExecAll(w, idle, "BEGIN", "INSERT INTO ledger (v) VALUES ('later')")
	began := time.Now()
	harness.Until(w, "some readings", func() bool {
		return time.Since(began)-task.Status().Sources[0].SeenAge > 6*mysql.TransactionReadsEvery
	})
	if !idle.commits(t) {
		t.Error("a transaction that began after the loss was ended")
	}
}

func TestProof_OperatorDoesNotEndALaterTransactionThatOnlyReads(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w := newWorld(t)
	w.watch.Threshold = time.Second
	task := w.task(w.own.MySQLDSN)
	w.lead(task)
	c := w.client(w.own.MySQLDSN)
	var listed Transaction
	read := func() string {
		services.ExecAll(w, c, "COMMIT", "BEGIN", "SELECT * FROM ledger")
		last := listed.StartedAt
		harness.Until(w, "listed", func() (ok bool) {
			listed, ok = shown(task, c.thread)
			return ok && listed.RowsModified == 0 && listed.StartedAt != last
		})
		return listed.ID
	}
	first, second := read(), read()
	if got, err := task.Kill(t.Context(), first, "why"); got.Killed || got.Detail != "it is over" && !errors.Is(err, ErrTransactionNotFound) {
		t.Fatalf("%s: got %+v, %v; want no kill, because the transaction is over or not found", first, got, err)
	}
	withoutStart, _, _ := strings.Cut(second, "-")
	if got, err := task.Kill(t.Context(), withoutStart, "why"); !got.Killed || c.commits(t) {
		t.Errorf("%s: got %+v, %v; want a killed transaction that cannot commit", withoutStart, got, err)
	}
}

func TestCleanup_KeysOfALostInstanceStay(t *testing.T) {
	t.Parallel()
	c := newCache(t)
	c.fill("a", 10)
	c.log.Must(t, fsm.PutService{Name: "orders", MaxUnavailable: 1, MinReadyMs: new(uint64), LostWaitMs: new(uint64), RestartWaitMs: new(uint64),
		Cleanup: &fsm.ServiceCleanup{Target: "cache", Patterns: []string{c.servers.Prefix + "a:*"}}})
	lead(t, c.task(c.target))
	newest := func() fsm.Cleanup {
		var id uint64
		c.log.View(func(s *fsm.State) { s.NewestCleanups(0, func(x fsm.Cleanup) bool { id = x.ID; return false }) })
		return c.over(id)
	}
	serve := func() member {
		m := c.log.register(t, "a")
		c.log.Must(t, fsm.SetInstanceReady{ID: m.id, Incarnation: m.incarnation})
		return m
	}
	c.log.lose(t, serve())
	if got := newest(); got.State != fsm.CleanupCancelled || !strings.Contains(got.Why, "orders/a was lost") || c.keys("a") != 10 {
		t.Fatalf("%d keys after %+v", c.keys("a"), got)
	}
	c.log.Must(t, fsm.CloseSession{ID: serve().session})
	if got := newest(); got.State != fsm.CleanupDone || c.keys("a") != 0 {
		t.Errorf("it came back and left: %d keys after %+v", c.keys("a"), got)
	}
}
