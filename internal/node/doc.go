// Package node wires the parts of one node: the replica, the HTTP API, the sources and targets, and the leader's tasks.
//
// [Open] takes the listeners and the data folder, and releases them after an error. [Node.Run] owns every goroutine, and
// returns when all is closed. Parts of one layer do not import each other; the adapters between them are here.
//
// [Node.Reload] replaces the sources, the targets and the leader's tasks as a whole: the former tasks end before the new
// ones start, as between two terms, while the replica and the API go on. [Check] tries a configuration without a node.
//
// A node never waits for the reader of its log. It keeps the last MiB of unread lines, and counts the others in
// quiesce_log_lines_dropped_total.
//
// Besides drain_delay and quorum_wait, a node has 4 s to leave, or four election timeouts if that is longer. Its process
// ends at most 2.5 s later, even if a client, a server or the disk hangs.
//
// Not here: signals and exit codes (nodecmd), and the settings (config).
package node
