package services

import (
	"database/sql"
	"path/filepath"

	"github.com/quiescehq/quiesce/cluster_test/harness"
)

// StartAsGalera restarts MariaDB as the only node of a Galera cluster, which listens on loopback only. It keeps its default
// server id and its default GTIDs. A second node cannot join, because the programs for a state transfer are not installed.
func (i *Instance) StartAsGalera() {
	i.t.Helper()
	provider := filepath.Join(Unpacked(i.t, "galera-4"), "usr", "lib", "libgalera_smm.so")
	group := harness.FreeAddr(i.t)
	i.StopMySQL()
	i.StartMySQLWith("--wsrep-on=ON", "--wsrep-provider="+provider, "--wsrep-cluster-address=gcomm://", "--wsrep-node-address="+group,
		"--wsrep-sst-method=skip", "--wsrep-provider-options=gcache.size=16M;gmcast.listen_addr=tcp://"+group,
		"--log-slave-updates", "--innodb-autoinc-lock-mode=2")
	i.awaitSynced()
}

func (i *Instance) awaitSynced() {
	db, err := sql.Open("mysql", i.MySQLAdminDSN)
	if err != nil {
		i.t.Fatal(err)
	}
	defer db.Close()
	harness.Until(i.t, "the Galera node is synced", func() bool {
		var name, state string
		err := db.QueryRow("SHOW STATUS LIKE 'wsrep_local_state_comment'").Scan(&name, &state)
		return err == nil && state == "Synced"
	})
}
