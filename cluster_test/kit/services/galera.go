package services

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// StartAsGalera restarts MariaDB as the only node of a Galera cluster, which listens on loopback only. It keeps its default
// server id and its default GTIDs.
func (i *Instance) StartAsGalera() {
	i.t.Helper()
	i.awaitMySQL(i.launchGaleraNode(harness.FreeAddr(i.t), ""))
	i.awaitStatus("wsrep_local_state_comment", "Synced")
}

// StartAsGaleraWith restarts two servers of MariaDB as the nodes of one Galera cluster, which listens on loopback only. Create the
// tables afterwards. The programs for a state transfer are not installed, so both nodes get the files of a cluster that has lost
// power, and restore that cluster together.
func (i *Instance) StartAsGaleraWith(other *Instance) {
	i.t.Helper()
	const history = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"
	const state = "version: 2.1\nuuid: " + history + "\nseqno: 1\nsafe_to_bootstrap: 0\n"
	ids := []string{"11111111-1111-1111-1111-111111111111", "22222222-2222-2222-2222-222222222222"}
	view := fmt.Sprintf("#vwbeg\nview_id: 3 %s 2\nbootstrap: 0\nmember: %[1]s 0\nmember: %s 0\n#vwend\n", ids[0], ids[1])
	nodes := []*Instance{i, other}
	addrs := []string{harness.FreeAddr(i.t), harness.FreeAddr(i.t)}
	servers := make([]*harness.Process, len(nodes))
	for n, node := range nodes {
		node.writeDataFile("grastate.dat", state)
		node.writeDataFile("gvwstate.dat", "my_uuid: "+ids[n]+"\n"+view)
		servers[n] = node.launchGaleraNode(addrs[n], addrs[1-n], "--wsrep-start-position="+history+":1")
	}
	for n, node := range nodes {
		node.awaitMySQL(servers[n])
		node.awaitStatus("wsrep_local_state_comment", "Synced")
		node.awaitStatus("wsrep_cluster_size", "2")
	}
}

func (i *Instance) writeDataFile(name, content string) {
	err := os.WriteFile(filepath.Join(i.Dir, "mysql", "data", name), []byte(content), 0o600)
	if err != nil {
		i.t.Fatal(err)
	}
}

// launchGaleraNode restarts the server as a node with an address, and does not wait for it. Without peers, it founds a cluster.
func (i *Instance) launchGaleraNode(addr, peers string, more ...string) *harness.Process {
	i.t.Helper()
	provider := filepath.Join(Unpacked(i.t, "galera-4"), "usr", "lib", "libgalera_smm.so")
	transfers := harness.FreeAddr(i.t)
	listeners := "gmcast.listen_addr=tcp://" + addr + ";ist.recv_addr=" + transfers + ";ist.recv_bind=" + transfers

	// No node needs a state transfer, so its method is one that does not exist. With the method "skip", MariaDB's start waits for the
	// state "joiner", and hangs forever if the node has already passed through that state.
	options := []string{"--wsrep-on=ON", "--wsrep-provider=" + provider, "--wsrep-cluster-address=gcomm://" + peers,
		"--wsrep-node-address=" + addr, "--wsrep-sst-method=none", "--wsrep-provider-options=gcache.size=16M;" + listeners,
		"--log-slave-updates", "--innodb-autoinc-lock-mode=2"}
	i.StopMySQL()
	return i.launchMySQL(append(options, more...))
}

func (i *Instance) awaitStatus(variable, wanted string) {
	db, err := sql.Open("mysql", i.MySQLAdminDSN)
	if err != nil {
		i.t.Fatal(err)
	}
	defer db.Close()
	harness.Until(i.t, variable+" is "+wanted, func() bool {
		var name, value string
		err := db.QueryRow("SHOW STATUS LIKE '"+variable+"'").Scan(&name, &value)
		return err == nil && value == wanted
	})
}
