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
//	H2  A node that has handed over is not chosen again during its rest, which doubles with each further handover.
//	H3  While the leader reaches its servers, the other nodes connect to them only to compare their identities, or when a person asks.
//	H4  The leadership does not move to a node that means another server by the same name, and leaves one that differs from most.
//	H5  The leadership leaves a slow disk only for a much faster one, on a node that reaches the same servers.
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
