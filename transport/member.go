package transport

// Member provides information about the transport's node. Its methods are called concurrently, and only AwaitDurable may block.
type Member interface {
	// Term returns raft's present term.
	Term() uint64
	// MayVote reports whether the node may vote for a candidate whose log ends with the entry.
	MayVote(last Entry) bool
	// MayStand reports whether the node may ask others for their votes.
	MayStand() bool
	// Follows reports whether the node is a follower in the term.
	Follows(term uint64) bool
	// Leads reports whether the node is the leader of the term, and the follower is a member.
	Leads(term uint64, follower string) bool
	// AwaitDurable returns nil when the node's own log is on disk up to an index.
	AwaitDurable(index uint64) error
	// Acknowledged is called when a follower has acknowledged its log up to the entry.
	Acknowledged(follower string, last Entry)
	// Locate returns the present address of a node. addr is the one in the cluster's configuration.
	Locate(id, addr string) string
	// Moved reports whether the cluster's configuration has another address for this node than the node itself.
	Moved() bool
}

// Entry identifies an entry of the log.
type Entry struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before reports whether a log that ends with e is less up to date than one that ends with other, as raft compares logs.
func (e Entry) Before(other Entry) bool {
	return e.Term < other.Term || e.Term == other.Term && e.Index < other.Index
}

// Stationary is a Member that never moves and may always vote.
type Stationary struct{}

var _ Member = Stationary{}

// Term returns 0, so that requests with a term above termStepMax are refused.
func (Stationary) Term() uint64 { return 0 }

// MayVote returns true.
func (Stationary) MayVote(Entry) bool { return true }

// MayStand returns true.
func (Stationary) MayStand() bool { return true }

// Follows returns false, so that all heartbeats go through raft's main loop.
func (Stationary) Follows(uint64) bool { return false }

// Leads returns false.
func (Stationary) Leads(uint64, string) bool { return false }

// AwaitDurable returns nil.
func (Stationary) AwaitDurable(uint64) error { return nil }

// Acknowledged does nothing.
func (Stationary) Acknowledged(string, Entry) {}

// Locate returns addr.
func (Stationary) Locate(_, addr string) string { return addr }

// Moved returns false.
func (Stationary) Moved() bool { return false }
