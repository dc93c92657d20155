package capture_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/outbox/capture"
)

// With semi-synchronous replication and no replica that answers, a commit is in the log and stays invisible.
func TestVisible_CommitThatIsHeldBackIsAwaited(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		prefix := "rpl_semi_sync_master_"
		if !w.mariaDB {
			prefix = "rpl_semi_sync_source_"
			w.exec("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
		}
		w.exec("INSERT INTO items VALUES (1, 0)")
		w.follow("items")
		var old atomic.Int32
		w.log.intercept(func(_ context.Context, c fsm.CaptureChanges) (fsm.Result, error) {
			v := 0
			if err := w.db.QueryRow("SELECT v FROM items").Scan(&v); len(c.Events) > 0 && (err != nil || v != 1) {
				old.Add(1)
			}
			return fsm.Result{}, nil
		})
		before := must(w.server.Look(w.Context()))
		w.exec("SET GLOBAL "+prefix+"wait_point = AFTER_SYNC", "SET GLOBAL "+prefix+"timeout = 600000", "SET GLOBAL "+prefix+"enabled = ON")
		var writer sync.WaitGroup
		writer.Go(func() { _, _ = w.db.Exec("UPDATE items SET v = 1") })
		harness.Until(w, "the commit is in the log", func() bool { return before.Offset.Before(must(w.server.Look(w.Context())).Offset) })
		harness.Until(w, "capture has waited for it, or logged it", func() bool { return w.task.Status()[0].State == capture.StateFailing || old.Load() > 0 })
		w.awaitFault("items", "wait for a semi-synchronous replica")
		if v := w.ask("SELECT v FROM items"); v != "0" {
			w.Errorf("control: a plain read sees the commit")
		}
		w.exec("SET GLOBAL " + prefix + "enabled = OFF")
		writer.Wait()
		if w.expect(`items["1"]`); old.Load() > 0 {
			w.Error("the key was logged while its old row was read")
		}
	})
}

func TestCapture_IdleSourceCausesNoWrites(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		w.config.PositionEvery = time.Millisecond
		w.follow("items")
		w.exec("INSERT INTO items VALUES (1, 0)")
		w.expect(`items["1"]`)
		for range 3 { // the position passes the marker
			time.Sleep(w.config.PositionEvery)
			w.drain()
		}
		entries, head := w.log.count(), must(w.server.Look(w.Context()))
		for range 20 {
			w.drain()
		}
		if now := must(w.server.Look(w.Context())); w.log.count() != entries || now.Offset != head.Offset {
			w.Errorf("%d more entries, and the log has grown from %v to %v", w.log.count()-entries, head.Offset, now.Offset)
		}
	})
}

func TestServer_ThatRestartsOrStandsStillLosesNothing(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, own *services.Instance) {
		w.connect(w.dsn.Addr, func(c *mysql.Config) { c.QueryTimeout = time.Second })
		w.follow("items")
		for i, fault := range [][2]func(){{own.StopMySQL, own.StartMySQL}, {own.KillMySQL, own.StartMySQL}, {own.FreezeMySQL, own.ThawMySQL}} {
			fault[0]()
			mark := w.task.Mark(sourceName)
			if w.awaitFault("items", "is not read"); w.task.Drained(sourceName, mark) {
				w.Errorf("fault %d: drained without a server", i)
			}
			fault[1]()
			w.exec("FLUSH BINARY LOGS", fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", i))
			var needs []string
			if crashed := i == 1; crashed && !w.hasGTIDs() {
				needs = []string{"items", "has crashed"}
			}
			if keys := w.expectNeeds(needs...); len(keys) == 0 || keys[len(keys)-1] != fmt.Sprintf(`items["%d"]`, i) {
				w.Errorf("fault %d: keys are %v", i, keys)
			}
		}
	})
}

func TestServer_ThatHasPurgedOrResetItsLogCausesAReconciliation(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		w.follow("items")
		w.stop()
		w.exec("INSERT INTO items VALUES (1, 0)", "FLUSH BINARY LOGS")
		if w.mariaDB && !strings.HasPrefix(w.ask("SELECT @@version"), "10.") {
			w.exec("SET GLOBAL slave_connections_needed_for_purge = 0")
		}
		head := must(w.server.Look(w.Context()))
		harness.Until(w, "the old files are purged", func() bool { // not while the server still sends one
			w.exec("PURGE BINARY LOGS TO '" + head.Offset.File + "'")
			rows := must(w.db.Query("SHOW BINARY LOGS"))
			defer rows.Close()
			return rows.Next() && !rows.Next()
		})
		w.start()
		w.expect("", "items", "purged")
		w.exec("INSERT INTO items VALUES (2, 0)")
		w.expect(`items["2"]`)

		w.stop()
		reset := "RESET BINARY LOGS AND GTIDS"
		if w.mariaDB || strings.HasPrefix(w.ask("SELECT @@version"), "8.0.") {
			reset = "RESET MASTER"
		}
		harness.Until(w, reset, func() bool { _, err := w.db.Exec(reset); return err == nil })
		w.start()
		w.expect("", "items", "were missed")
		w.exec("INSERT INTO items VALUES (3, 0)")
		w.expect(`items["3"]`)
	})
}

// replicate makes a server the replica of another one that has the same tables, and returns a function that waits until it
// has caught up, and makes it a primary.
func replicate(primary, replica *world) (promote func()) {
	host, port, _ := strings.Cut(primary.dsn.Addr, ":")
	head := must(primary.server.Look(primary.Context()))
	change := fmt.Sprintf("CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = '%s', MASTER_PASSWORD = '%s'", host, port, primary.user(), password)
	_, gtids, _ := strings.Cut(head.Position(), " ")
	reset := "RESET BINARY LOGS AND GTIDS"
	if primary.mariaDB || strings.HasPrefix(primary.ask("SELECT @@version"), "8.0.") {
		reset = "RESET MASTER"
	}
	replica.exec("SET GLOBAL server_id = 2", reset)
	switch change8 := strings.NewReplacer("CHANGE MASTER", "CHANGE REPLICATION SOURCE", "MASTER", "SOURCE").Replace(change) + ", GET_SOURCE_PUBLIC_KEY = 1"; {
	case primary.mariaDB:
		replica.exec("SET GLOBAL gtid_slave_pos = '"+gtids+"'", change+", MASTER_USE_GTID = slave_pos")
	case strings.HasPrefix(head.Position(), "gtid"):
		replica.exec("SET GLOBAL gtid_purged = '"+gtids+"'", change8+", SOURCE_AUTO_POSITION = 1")
	default:
		replica.exec(fmt.Sprintf("%s, SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %d", change8, head.Offset.File, head.Offset.Bytes))
	}
	replica.exec("START REPLICA")
	return func() {
		const rows = "SELECT COUNT(*) FROM items"
		harness.Until(primary, "the replica has all rows", func() bool { return replica.ask(rows) == primary.ask(rows) })
		replica.exec("STOP REPLICA")
	}
}

func TestFailover_NeedsAReconciliationUnlessGTIDsShowThatNothingIsMissing(t *testing.T) {
	tier.Full(t)
	for _, lacking := range []bool{false, true} {
		t.Run(fmt.Sprint("lacking=", lacking), func(t *testing.T) {
			eachPosition(t, func(w *world, _ *services.Instance) {
				next, own := ownWorld(w.T, itemsTable)
				gtids := w.hasGTIDs()
				if gtids {
					next.useGTIDs()
				}
				if w.mariaDB {
					own.StopMySQL()
					own.StartMySQLWith("--log-slave-updates")
				}
				next.exec("SET sql_log_bin = 0", "CREATE USER reader IDENTIFIED BY '"+password+"'", "GRANT SELECT ON *.* TO reader")
				w.exec("CREATE USER reader IDENTIFIED BY '"+password+"'", "GRANT SELECT ON *.* TO reader")
				address := services.NewAddress(w.T, w.dsn.Addr)
				w.reader = "reader"
				w.connect(address.Addr, nil)
				promote := replicate(w, next)
				w.exec("INSERT INTO items VALUES (0, 0)") // MariaDB continues only from a GTID that it has logged itself
				w.follow("items")
				w.exec("INSERT INTO items VALUES (1, 0)")
				if promote(); lacking {
					w.exec("INSERT INTO items VALUES (2, 0)", "INSERT INTO items VALUES (3, 0)")
				}
				w.expectNeeds()
				w.exec("SET GLOBAL read_only = ON")
				w.awaitFault("items", "not the primary")
				next.exec("INSERT INTO items VALUES (4, 0)", "INSERT INTO items VALUES (5, 0)", "INSERT INTO items VALUES (6, 0)")
				address.Move(next.dsn.Addr)
				if lacking || !gtids {
					w.expect("", "items", "were missed")
				} else if keys := strings.Join(w.expectNeeds(), " "); !strings.HasSuffix(keys, `items["4"] items["5"] items["6"]`) {
					w.Errorf("keys are %s", keys)
				}
				next.exec("INSERT INTO items VALUES (7, 0)")
				w.expect(`items["7"]`)
			})
		})
	}
}

func TestCapture_ReadsCompressedTransactions(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		const rows = 2*fsm.EventsBatchMax + 1
		w.follow("items")
		compress, event := "SET GLOBAL binlog_transaction_compression = ON", "Transaction_payload"
		if w.mariaDB {
			compress, event = "SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10", "compressed"
		}
		w.exec(compress)
		w.exec(fill("items", rows))
		if keys := w.expectNeeds(); len(keys) != rows {
			w.Errorf("%d keys, want %d", len(keys), rows)
		}
		w.exec("UPDATE items SET id = 0 WHERE id = 1", "TRUNCATE TABLE items")
		w.expect(`items["0"] items["1"]`, "items", "TRUNCATE")
		events, seen := must(w.db.Query("SHOW BINLOG EVENTS IN '"+must(w.server.Look(w.Context())).Offset.File+"'")), false
		for ignored, kind := new(any), ""; events.Next() && events.Scan(ignored, ignored, &kind, ignored, ignored, ignored) == nil; {
			seen = seen || strings.Contains(kind, event)
		}
		if events.Close(); !seen {
			w.Error("control: the server compressed nothing")
		}
	})
}

func TestDDL_NamesInTheLogGiveANewLeaderTheRightKeys(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, _ := ownWorld(t, itemsTable, "INSERT INTO items VALUES (1, 100), (2, 200)", "SET GLOBAL binlog_row_metadata = FULL")
	w.follow("items")
	w.stop()
	w.exec("DELETE FROM items WHERE id = 1", "ALTER TABLE items MODIFY id INT UNSIGNED AFTER v", "DELETE FROM items WHERE id = 2")
	w.start()
	w.expect(`items["1"] items["2"]`, "items", "ALTER")
}

func TestTLS_IsUsedAndVerified(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	w, own := ownWorld(t, itemsTable)
	w.exec("ALTER USER " + w.user() + " REQUIRE SSL")
	files := services.NewCertificates(t)
	own.StopMySQL()
	own.StartMySQLWith("--ssl-cert="+files.Cert, "--ssl-key="+files.Key)
	trust := func(file string) func(*mysql.Config) {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must(os.ReadFile(file)))
		return func(c *mysql.Config) { c.TLS = &tls.Config{RootCAs: roots} }
	}
	w.connect(w.dsn.Addr, trust(files.Cert))
	w.follow("items")
	w.exec("INSERT INTO items VALUES (1, 0)")
	w.expect(`items["1"]`)
	w.connect(w.dsn.Addr, trust(services.NewCertificates(t).Cert))
	w.start()
	w.awaitFault("items", "is not read")
}

// It does not run beside other tests, because it looks at the memory of the process.
func TestCapture_StatementWithMoreRowsThanMayBePendingIsReadInParts(t *testing.T) {
	tier.Full(t)
	const rows = fsm.PendingMax + 400_000
	w, _ := ownWorld(t, itemsTable)
	w.log.forgetful, w.config.StuckAfter = true, time.Hour
	w.config.ProposeTimeout = time.Hour
	w.follow("items")
	w.exec(fill("items", rows))
	harness.Eventually(t, 5*time.Minute, "the outbox to be full", func() error { // a million rows, with the race detector
		if state := w.task.Status()[0].State; state != capture.StateFull {
			return fmt.Errorf("the reader is %v", state)
		}
		return nil
	})
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // pools keep their buffers for one round
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	// The reader proposes its batch again and again. What these attempts allocate during a collection counts as live, and
	// is more the longer the collection takes. So the reader is measured while it stands still in one attempt.
	parked := make(chan struct{}, 1)
	w.log.intercept(func(ctx context.Context, _ fsm.CaptureChanges) (fsm.Result, error) {
		parked <- struct{}{}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	<-parked
	waiting := heap()
	w.stop()
	held := waiting - heap()
	t.Logf("the reader held %d bytes", held)
	if held > 2<<20 { // the keys that wait in the server would take ten times as much
		t.Error("the reader holds more than its batches")
	}
	w.log.intercept(nil)
	w.start()
	mark, settled := w.task.Mark(sourceName), map[string]bool{}
	for pending := 1; pending > 0 || !w.task.Drained(sourceName, mark); time.Sleep(time.Millisecond) {
		var settle fsm.SettleEvents
		w.log.View(func(s *fsm.State) {
			m, _ := s.Mapping("items")
			s.Events(fsm.RowRef{}, func(e fsm.Event) bool {
				settle.Events, settled[e.PK] = append(settle.Events, fsm.Settlement{Row: fsm.RowRef{Mapping: e.Mapping, PK: e.PK}, Revision: m.Revision, Token: e.Token}), true
				return len(settle.Events) < 10_000
			})
		})
		w.log.Must(t, settle)
		drained := w.task.Drained(sourceName, mark)
		if w.log.View(func(s *fsm.State) { pending = s.PendingCount() }); !drained {
			pending++
		}
	}
	if len(settled) != rows {
		t.Errorf("%d of %d rows had an event", len(settled), rows)
	}
}

func TestCapture_PassesWhatOthersWriteIntoTheLog(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, _ *services.Instance) {
		w.follow("items")
		w.exec("CREATE TABLE copied SELECT 1 AS id", "CREATE TABLE old (id INT) ENGINE=MyISAM", "INSERT INTO old VALUES (1)", "CREATE TABLE filled LIKE old",
			"CREATE TEMPORARY TABLE scratch SELECT 1 AS id", "BEGIN", "INSERT INTO old VALUES (2)", "INSERT INTO copied VALUES (2)", "ROLLBACK",
			"DROP TEMPORARY TABLE scratch",
			"CREATE USER somebody IDENTIFIED BY '"+password+"'", "CREATE ROLE some_role", "GRANT some_role TO somebody", "SET PASSWORD FOR somebody = ''", "FLUSH PRIVILEGES",
			"CREATE PROCEDURE wipe() DELETE FROM items", "CREATE EVENT never ON SCHEDULE EVERY 1 DAY DISABLE DO TRUNCATE items", "OPTIMIZE TABLE old", "FLUSH LOGS", "DROP TABLE filled")
		if w.mariaDB || !w.hasGTIDs() { // MySQL refuses it otherwise
			w.exec("BEGIN", "INSERT INTO copied VALUES (3)", "SAVEPOINT s", "INSERT INTO old VALUES (3)", "ROLLBACK TO s", "COMMIT")
		}
		var special []string
		switch {
		case w.mariaDB:
			special = []string{"CREATE SEQUENCE numbers", "SELECT NEXT VALUE FOR numbers", "SET gtid_domain_id = 7"}
		case w.hasGTIDs() && !strings.HasPrefix(w.ask("SELECT @@version"), "8.0."):
			special = []string{"SET gtid_next = '3e11fa47-71ca-11e1-9e33-c80aa9429562:5'", "BEGIN", "COMMIT", "SET gtid_next = 'AUTOMATIC:job'"}
		default:
			special = []string{"SET binlog_rows_query_log_events = ON"}
		}
		w.exec(append(special, "INSERT INTO items VALUES (1, 0)")...)
		w.expect(`items["1"]`)
		w.exec("INSERT INTO items VALUES (2, 0)")
		w.expect(`items["2"]`)
		w.start()
		w.exec("INSERT INTO items VALUES (3, 0)")
		if keys := strings.Join(w.expectNeeds(), " "); strings.TrimPrefix(keys, `items["2"] `) != `items["3"]` {
			w.Errorf("a new leader logs %s", keys)
		}
	})
}
