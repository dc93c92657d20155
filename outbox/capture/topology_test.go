package capture_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func (w *world) needMariaDB() {
	if !w.mariaDB {
		w.Skip("only MariaDB has this")
	}
}

func TestCascade_IsFollowedThroughSystemVersionedTables(t *testing.T) {
	t.Parallel()
	const explicit = ", since TIMESTAMP(6) AS ROW START, till TIMESTAMP(6) AS ROW END, later INT, PERIOD FOR SYSTEM_TIME (since, till)"
	for name, period := range map[string]string{"hidden period": "", "named period": explicit} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.needMariaDB()
			w.exec("CREATE TABLE malls (id INT PRIMARY KEY, v INT"+period+") WITH SYSTEM VERSIONING",
				"CREATE TABLE shops (id INT PRIMARY KEY, mall INT"+period+", FOREIGN KEY (mall) REFERENCES malls (id) ON DELETE CASCADE) WITH SYSTEM VERSIONING",
				"SET system_versioning_alter_history = KEEP", "ALTER TABLE shops ADD v INT",
				"CREATE TABLE offers (id INT PRIMARY KEY, shop INT, FOREIGN KEY (shop) REFERENCES shops (id) ON DELETE CASCADE)",
				"INSERT INTO malls (id) VALUES (1), (2)", "INSERT INTO shops (id, mall) VALUES (1, 1), (2, 2), (3, 2)",
				"INSERT INTO offers VALUES (1, 1), (2, 2), (3, 3)")
			w.follow("offers")
			w.exec("UPDATE shops SET v = 1", "UPDATE malls SET v = 1")
			w.expect("")
			for i, statement := range []string{"DELETE FROM malls WHERE id = 1", "DELETE FROM shops WHERE id = 2"} {
				w.exec(statement)
				w.drain()
				if keys, needs := w.log.take(); strings.Join(keys, " ") != fmt.Sprintf(`offers["%d"]`, i+1) && needs["offers"] == "" {
					t.Errorf("%s names the keys %q, and needs no reconciliation", statement, keys)
				}
			}
		})
	}
}

func TestWitness_TableWithOnlyAUniqueKeyCostsNoCommit(t *testing.T) {
	t.Parallel()
	w := slowWorld(t, "CREATE TABLE items (id INT NOT NULL UNIQUE, v INT)")
	if w.hasGTIDs() {
		t.Skip("a server with GTIDs needs no marker")
	}
	w.follow("items")
	before := w.markerCommits()
	w.unseen("INSERT INTO items VALUES (1, 0)")
	if w.expect(`items["1"]`); w.markerCommits() != before {
		t.Error("the marker was committed")
	}
}

// twoServers returns two servers of MariaDB with the same server id, and an address that leads to the first one. Both have the
// table items, and the accounts of the first world.
func twoServers(t *testing.T, galera bool) (a, b *world, address *services.Address) {
	newWorld(t).needMariaDB()
	a, first := ownWorld(t, itemsTable, "CREATE TABLE local (id INT) ENGINE=MyISAM")
	b, second := ownWorld(t, itemsTable)
	for _, w := range []*world{a, b} {
		w.exec("CREATE USER reader IDENTIFIED BY '"+password+"'", "GRANT SELECT ON *.* TO reader")
	}
	if galera {
		first.StartAsGalera()
		second.StartAsGalera()
	}
	address = services.NewAddress(t, a.dsn.Addr)
	a.reader = "reader"
	a.connect(address.Addr, nil)
	return a, b, address
}

// The first server has more commits of its own, so the second one gives its next commits GTIDs that were read already. Its
// older files are purged, so that nothing else shows the move.
func TestFailover_ToAServerThatCountsItsOwnCommitsCausesAReconciliation(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, galera := range []bool{true, false} {
		t.Run(fmt.Sprint("galera=", galera), func(t *testing.T) {
			t.Parallel()
			a, b, address := twoServers(t, galera)
			a.follow("items")
			b.exec("FLUSH LOCAL BINARY LOGS", "FLUSH LOCAL BINARY LOGS", "FLUSH LOCAL BINARY LOGS")
			harness.Until(t, "the old files are purged", func() bool {
				b.exec("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
				rows := must(b.db.Query("SHOW BINARY LOGS"))
				defer rows.Close()
				return rows.Next() && !rows.Next()
			})
			for range 20 {
				a.exec("INSERT INTO local VALUES (1)")
			}
			a.exec("INSERT INTO items VALUES (0, 0)")
			a.expect(`items["0"]`)
			a.stop()
			for id := 1; id <= 40; id++ {
				b.exec(fmt.Sprintf("INSERT INTO items VALUES (%d, 0)", id))
			}
			address.Move(b.dsn.Addr)
			a.connect(address.Addr, nil)
			a.start()
			a.expect("", "items", "the same GTIDs may name other transactions")
			b.exec("INSERT INTO items VALUES (41, 0)")
			a.expect(`items["41"]`)
		})
	}
}

func TestFault_NamesALoadBalancerInFrontOfGalera(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	a, b, address := twoServers(t, true)
	address.Move(a.dsn.Addr, b.dsn.Addr)
	a.put(specOf("items"))
	a.start()
	if next := a.awaitFault("items", "a load balancer spreads"); !strings.Contains(next, "one server at a time") {
		t.Errorf("the remedy is %s", next)
	}
}
