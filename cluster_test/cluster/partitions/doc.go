// Package partitions drops packets between real programs, as a dead machine or a wrong firewall rule does, and resets no
// connection. Three secured nodes with default settings, an application host and the clients each have a network
// namespace, and a router between them drops what a case tells it to. It needs root, ip, unshare and nsenter, and changes
// nothing in the machine's own network.
//
// The last line is one JSON object. lock_gap_ms_max is the longest time without a grant that any case has measured. It is
// reported and not judged, because it depends on the machine. With -programs COMMIT the nodes and the command line are
// those of that commit.
package partitions
