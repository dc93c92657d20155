package services

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// StartAsGroupWith restarts two servers of MySQL as the primaries of one replication group. They talk over their ordinary ports, and
// so on loopback only. No state is transferred, so create the tables afterwards.
func (i *Instance) StartAsGroupWith(other *Instance) {
	i.t.Helper()
	password := rand.Text()
	first := i.startGroupMember(1, "", password)
	other.startGroupMember(2, first, password)
}

// startGroupMember joins the member at an address, or founds a group if that is empty. It returns the address of the new member.
func (i *Instance) startGroupMember(serverID int, join, password string) string {
	i.t.Helper()
	account, err := mysql.ParseDSN(i.MySQLAdminDSN)
	if err != nil {
		i.t.Fatal(err)
	}
	i.StopMySQL()
	i.StartMySQLWith(fmt.Sprint("--server-id=", serverID), "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--report-host=127.0.0.1",
		"--performance-schema=ON", "--plugin-load-add=group_replication.so", "--group-replication-start-on-boot=OFF",
		"--group-replication-group-name=aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa", "--group-replication-single-primary-mode=OFF",
		"--group-replication-communication-stack=MYSQL", "--group-replication-recovery-use-ssl=ON", "--group-replication-ssl-mode=REQUIRED",
		"--group-replication-local-address="+account.Addr, "--group-replication-group-seeds="+join)
	db := Open(i.t, i.MySQLAdminDSN)
	reset := "RESET BINARY LOGS AND GTIDS"
	if strings.HasPrefix(Value[string](i.t, db, "SELECT @@version"), "8.0.") {
		reset = "RESET MASTER"
	}
	ExecAll(i.t, db, "CREATE USER peer IDENTIFIED BY '"+password+"'",
		"GRANT REPLICATION SLAVE, CONNECTION_ADMIN, BACKUP_ADMIN, GROUP_REPLICATION_STREAM ON *.* TO peer")
	ExecAll(i.t, db, reset, fmt.Sprint("SET GLOBAL group_replication_bootstrap_group = ", join == ""),
		"CHANGE REPLICATION SOURCE TO SOURCE_USER = 'peer', SOURCE_PASSWORD = '"+password+"' FOR CHANNEL 'group_replication_recovery'",
		"START GROUP_REPLICATION")
	harness.Until(i.t, "the member accepts writes", func() bool { return !Value[bool](i.t, db, "SELECT @@read_only") })
	return account.Addr
}
