// Package replica replicates the state with hashicorp/raft: it writes commands into the log and makes reads
// linearizable.
//
// # Purpose
//
// Propose writes commands into log entries, which several callers share. It has three outcomes: results, certainly not
// applied, unknown. Read and Keepalive succeed only while a majority of the voters still follows this leader. Leader
// tasks run while this node leads. Forming, joining and leaving a cluster are here too.
//
// # Invariants
//
//	R1  A result is returned only after its entry was committed and applied here.
//	R2  ErrNotApplied is returned only for commands that are in no log and never will be.
//	    (TestPropose_FullDiskAnswersUnknownNeverNotApplied)
//	R3  Read returns only after a majority of the voters has confirmed this leader's term, in answers to questions
//	    that were sent after the call. (TestRead_DeposedLeaderAnswersNothing, with raft's VerifyLeader as the
//	    negative control)
//	R4  A session whose keepalive was acknowledged is not expired before its TTL has passed since that keepalive was
//	    sent. (TestLease_ExpireInFlightAgainstAcknowledgedKeepalive)
//	R5  Until TermStart of its term is applied a leader proposes nothing else, answers no keepalive and starts no
//	    task.
//	R6  A node that belongs to no cluster does not vote. A cluster is formed once, by all expected nodes together.
//	    (TestForm_RemovedNodeAndWipedPeerDoNotElect)
//	R7  A node is removed only if at least MinVoters healthy voters remain, and these are a quorum of the remaining
//	    voters.
//	R8  A restored state is served only when a majority has it, and issues no token twice. If the others continue
//	    without it, the node that has it stops. (TestRestore_UnderLoadGivesNoTokenTwice,
//	    TestRestore_LeaderCutOffInTheMiddleNeverServesWhatOthersLack)
//	R9  If a data folder was copied, or lacks entries that the node had acknowledged, the node votes only after a
//	    leader has updated it, or for the longest log of all nodes.
//	    (TestFolder_PutBackNeverOutvotesWhatWasAcknowledged)
//	R10 Only nodes that the leader expects, or that an operator admits, become members.
//	    (TestJoin_OnlyWhoIsExpectedOrAdmitted)
//	R11 The leader logs nothing that the nodes before an upgrade could not read, until an operator finishes the upgrade
//	    or uses a new feature. It raises a cluster that is older than the last release to that release's level, and does no work
//	    beside a member that is older still. (TestUpgrade_KeepsTheLevelUntilAnOperatorActs, TestUpgrade_LeaderWaitsForAMemberThatIsTooOld)
//
// # Copied data folders
//
// Nodes notice most copies of a data directory, and exit with 78. That happens to a copy that starts while its original
// runs, and to an original that returns after its copy has taken over. It also happens to an outdated copy if another node
// remembers a later state of it; otherwise the copy catches up before it votes. If you put back copies on a majority of the
// nodes, they wait until all nodes answer, and the node with the longest log leads.
//
// # Ownership
//
// Run owns every goroutine: the proposer, the follower's duties, and for each term the leader's: rounds, expiry, ticks,
// promotion and tasks, all joined before the next term. The exception are goroutines that wait for a raft future, which
// cannot be canceled. There are at most Config.InFlight of them. State is guarded by machine.mu: raft's FSM goroutine
// writes, View reads.
//
// # Time
//
// Cluster time comes from here. It is the state's time at the leader's TermStart plus the leader's monotonic time since
// then. Entries carry it, and it never runs backwards. It stops without a leader, so deadlines come late, never early.
//
// # Failure
//
// After an error of a store, an entry that cannot be decoded, or a snapshot that raft installs again and again, OnFatal
// must end the process. The outcome of running calls is then unknown. When a node loses leadership, the leader's
// goroutines end and waiting callers get an answer.
//
// # Limits
//
// limits in config.go: queue, batch, waits. A full queue is ErrBusy, which is also ErrNotApplied.
//
// # Not here
//
// The commands themselves (fsm), connections (transport), files (replica/store), HTTP (httpapi).
package replica
