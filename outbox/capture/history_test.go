package capture_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestServer_ThatIsRestoredAndGivesOutItsGTIDsAgainCausesAReconciliation(t *testing.T) {
	tier.Full(t)
	for _, running := range []bool{false, true} { // the copy of a running server has the beginning of the file that was read
		t.Run(fmt.Sprint("running=", running), func(t *testing.T) {
			eachPosition(t, func(w *world, own *services.Instance) {
				w.follow("items")
				w.exec("INSERT INTO items VALUES (0, 0)")
				w.expect(`items["0"]`)
				restore := own.CopyMySQL(running)
				w.exec("INSERT INTO items VALUES (1, 0)", "INSERT INTO items VALUES (2, 0)")
				w.expectNeeds()
				w.stop()
				time.Sleep(time.Second) // files have their time of creation in seconds
				restore()
				for id := 11; id < 19; id++ {
					w.exec(fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", id))
				}
				w.start()
				w.expect("", "items", "were missed")
			})
		})
	}
}

func TestReplication_ThatTheServerDoesNotLogStopsCapture(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, own := ownWorld(t, itemsTable)
	other, _ := ownWorld(t)
	other.exec("CREATE DATABASE IF NOT EXISTS "+w.dsn.DBName, "USE "+w.dsn.DBName, itemsTable)
	if !w.mariaDB { // whose default it is
		own.StopMySQL()
		own.StartMySQLWith("--log-replica-updates=OFF")
	}
	replicate(other, w)
	w.exec("STOP REPLICA")
	w.follow("items")
	w.exec("START REPLICA")
	if next := w.awaitFault("items", "replicates from another one"); !strings.Contains(next, "_updates=ON") {
		t.Errorf("the remedy is %s", next)
	}
	if found := w.findings(specOf("items"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "_updates=ON") {
		t.Errorf("the check finds %q", found)
	}
	w.exec("STOP REPLICA")
	w.expect("", "items", "")
	if !w.mariaDB {
		return
	}
	w.stop()
	other.exec("INSERT INTO " + w.dsn.DBName + ".items VALUES (1, 0)")
	w.exec("START REPLICA")
	harness.Until(t, "the row is replicated", func() bool { return w.ask("SELECT COUNT(*) FROM items") == "1" })
	w.exec("STOP REPLICA")
	w.start()
	w.expect("", "items", "log_slave_updates is OFF")
}

func TestFilter_ThatLeavesOutAParentIsAFault(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w, own := ownWorld(t, "CREATE DATABASE far", "CREATE TABLE far.shops (id INT PRIMARY KEY)", strings.Replace(offersTable, "shops", "far.shops", 1))
	w.skipIfCascadesAreLogged()
	own.StopMySQL()
	own.StartMySQLWith("--binlog-ignore-db=far")
	w.follow("offers")
	w.awaitFault("offers", "cascade from table far.shops")
	if found := w.findings(specOf("offers"), mysql.LevelError); len(found) != 1 || !strings.Contains(found[0], "remove binlog_do_db") {
		t.Errorf("the check finds %q", found)
	}
}

func TestCascade_IsNotMissedAfterTheServerStopsLoggingIt(t *testing.T) {
	tier.Full(t)
	eachPosition(t, func(w *world, own *services.Instance) {
		var name, native string
		if _ = w.db.QueryRow("SHOW VARIABLES LIKE 'innodb_native_foreign_keys'").Scan(&name, &native); native != "OFF" {
			w.Skip("this server never logs cascades")
		}
		w.exec(shopsTable, offersTable, "INSERT INTO shops VALUES (1, 0)", "INSERT INTO offers VALUES (1, 1, 0)")
		w.follow("offers")
		own.StopMySQL()
		own.StartMySQLWith("--innodb-native-foreign-keys=ON")
		w.expectNeeds("offers", "outside the binary log")
		w.exec("DELETE FROM shops")
		w.expect(`offers["1"]`)
	})
}
