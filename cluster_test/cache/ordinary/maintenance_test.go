package ordinary

import (
	"fmt"
	"net"
	"os/exec"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// These are the events of a maintenance window.

// withoutNodes stops all nodes at once, and starts them again after some work.
func (w *world) withoutNodes(work func()) {
	for _, n := range w.cluster.Nodes {
		n.Term()
	}
	for _, n := range w.cluster.Nodes {
		n.Wait()
	}

	work()
	for _, n := range w.cluster.Nodes {
		n.Start()
	}
	w.cluster.AwaitWhole()
}

// withoutCluster also ends the jobs that hold locks, whose leases nobody could renew.
func (d *day) withoutCluster(work func()) {
	d.unlock()
	d.withoutNodes(work)
	d.cluster.AwaitReady()
	d.takeLocks()
}

func (d *day) reboot() {
	d.withoutCluster(func() {
		d.restartRedis()
		d.restartMySQL()
	})
}

// migrateWithoutNodes causes a repair, because the migration would hide a restore that was not logged. Keys without a row must stay.
func (d *day) migrateWithoutNodes() {
	d.migrations++
	d.withoutCluster(func() {
		for _, table := range []string{"posts", "comments"} {
			d.exec("ALTER TABLE %s ADD offline_%d INT AFTER n, ADD INDEX (offline_%[2]d)", table, d.migrations)
		}
	})
}

func (d *day) convertToUnicode() {
	for _, table := range []string{"members", "posts", "comments"} {
		d.exec("ALTER TABLE %s CONVERT TO CHARACTER SET utf8mb4", table)
	}
	d.checkMembers()
}

func (d *day) changeSchemaOnline() {
	admin, err := mysql.ParseDSN(d.pair.MySQLAdminDSN)
	d.must(err)
	host, port, err := net.SplitHostPort(admin.Addr)
	d.must(err)
	database := services.Value[string](d, d.db, "SELECT DATABASE()")

	d.migrations++
	for _, table := range []string{"members", "comments"} {
		out, err := exec.CommandContext(d.Context(), services.SchemaChange(d), "--no-version-check", "--recursion-method=none", "--execute",
			"--alter", fmt.Sprintf("ADD INDEX online_%d (n)", d.migrations),
			fmt.Sprintf("h=%s,P=%s,u=%s,p=%s,D=%s,t=%s", host, port, admin.User, admin.Passwd, database, table)).CombinedOutput()
		if err != nil {
			d.Fatalf("pt-online-schema-change has failed: %v: %s", err, out)
		}
	}
	d.checkMembers()
}

// checkMembers waits for the repairs, and then checks that a change still invalidates the keys of both templates.
func (d *day) checkMembers() {
	d.awaitCalm()
	d.store("members:1", "member:ann")
	d.exec("UPDATE members SET n = n + 1")
	d.awaitCurrent("members")
	d.expectGone("members:1", "member:ann")
}

// dropOldPartition deletes most rows of a write-through cache.
func (d *day) dropOldPartition() {
	d.migrations++
	first := 1000 * d.migrations
	d.exec("ALTER TABLE notices ADD PARTITION (PARTITION p%d VALUES LESS THAN (%d))", first, first+1000)
	d.exec("INSERT INTO notices (id) SELECT id + %d FROM tags", first)
	d.awaitCurrent("notices")

	d.exec("ALTER TABLE notices DROP PARTITION p%d", first)
	d.awaitCalm()
	d.awaitCurrent("notices")
	d.expectGone(fmt.Sprint("notices:", first+1))
}
