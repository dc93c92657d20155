// Package reach finds out which node reaches what, and moves the leadership to a node that can do the leader's work.
//
// # Purpose
//
// Raft needs only the connections between the nodes. A leader also needs its HTTP port to be reachable, and must reach the
// sources and targets of its caches. A [Prober] answers for one node what it reaches, a [Survey] holds the answers of all
// nodes, and the leader's [Task] hands over if a survey shows a better node.
//
// # Invariants
//
//	H1  The leadership moves only to a node that does better: see [Survey.Better] and H5.
//	H2  A node that has handed over is not chosen again during its rest, which doubles with each further transfer.
//	H3  While the leader reaches its servers, the other nodes connect to them only to compare their identities, or when a person asks.
//	H4  The leadership does not move to a node that means another server by the same name, and leaves one that differs from most.
//	H5  The leadership leaves a slow disk only for a much faster one, on a node that reaches the same servers.
//
// # When the leadership moves
//
// The other nodes probe the leader's HTTP port every 400 ms. If none of them gets an answer within a second, twice in a row,
// the leadership moves to a node whose port answers.
//
// The leader probes MySQL and Redis every two seconds, unless they have just answered it. When a server does not answer, the
// other nodes try too. The leadership moves if, three times in a row, another node reaches every server that the leader
// reaches, and at least one more. So it stays when a server is down for everybody, or when a move would stop one cache for
// the sake of another.
// A leader that lacks an account which its caches need, and which other nodes have, counts as not reaching that source.
//
// A disk counts as slow when at least two appends to the log have each taken 100 ms, and 3 s together, without three quick
// ones in a row between them. On a node that is short of processor time, they must take a second each. The leadership then
// moves to a node that appends four times as fast, and reaches the same servers.
//
// A node that has handed over is not chosen again for 30 seconds. That time doubles with each transfer, up to 16 minutes, so
// that a fault cannot keep the leadership moving.
//
// The nodes ask their sources and targets who they are, whenever a node starts and every ten minutes. A node that means
// another server than the rest hands over within seconds if it wins an election.
//
// # Ownership
//
// A probe and a survey join their goroutines before they return. The task runs only while its node leads.
//
// # Failure
//
// A node that does not answer, or is too old to be asked, is absent from a survey. It is neither chosen nor believed.
//
// # Not here
//
// The calls between the nodes and the transfer itself (replica), and the sentences for people (explain). Clients are not
// asked: if only they are cut off from the leader, the other nodes forward their requests.
package reach
