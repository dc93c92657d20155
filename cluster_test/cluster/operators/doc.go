// Package operators makes the mistakes that operators make with clusters of real nodes: it changes the addresses of
// machines, copies data folders, restores them from file backups, joins nodes that had clusters of their own, loses two
// machines of three, upgrades half of the nodes, restores backups under load, and runs out of disk space, permissions
// and file descriptors. Without root some cases count as not run.
//
// Each case writes, makes the mistake, follows the nodes' advice literally, and expects a healthy cluster with
// everything that was acknowledged. The last line is one JSON object. With -node and -quiesce it tests other builds of
// the two programs.
//
// On Linux, the cases named "overload" then give the nodes too little processor time, and the cases named "slow disk" delay their
// syncs with strace. With -nodes-of COMMIT, the overload meets the nodes of that commit.
package operators
