package observe

import "time"

// The watchers keep these reports in memory, and package health asks for them.

// Way describes how the changes of a mapping's table reach the cluster, as of the last check.
type Way struct {
	Name    string    // such as api.WayTrigger
	Checked time.Time // when the last check began that got all its answers and logged their consequences; zero if none did in this term
	Fault   string    // why changes are missed
	Doubt   string    // why a fault would go unnoticed
	Next    string    // the command that mends it
	Renamed string    // OLD=NEW, if a column of the table seems to have been renamed

	DDLLook DDLLook // not for the binary log, which reports DDL itself
}

// DDLLook describes the last look for DDL that has emptied or replaced a table of a source, or has dropped a trigger.
type DDLLook struct {
	SeenAsOf time.Time // after earlier DDL of that kind, the cache has a need, a gap or a fault, or is unchecked
	Failure  string    // why a later look has failed
}

// Server describes the last answer that a server gave as a primary.
type Server struct {
	At       time.Time // when it was asked; the consequences of all that it had lost by then are in the log
	Unmarked string    // why a target has no marker
	Next     string    // the command that mends that
	Silent   string    // why there has been no answer since, if more is known than that the server does not answer
	Refusal  string    // why the last new connection has failed, as a sentence with the next step; empty if that is unknown

	Replicates bool   // a source gets changes from another server, and had applied those that it had received At
	Unverified string // why it is unknown how far a source lags; see Next
}

// Horizon is the time before which every transaction of a source and its replicas has ended, so that no reader can get
// an older row. Package repeat computes it.
type Horizon struct {
	Now     uint64 // all transactions that were open at this cluster time have ended; 0 if no such time is known
	Earlier uint64 // what Now was at the mapping's repeat_after_ms ago
	HeldBy  string // the transaction or server that holds it back, if any does
	Blind   string // a server whose transactions the account may not see, or ""
	Grant   string // the statement that lets it see them
}

// Claim describes another cache that wants the same keys: see package claim.
type Claim struct {
	Rival        string // empty if there is none
	Stopped      bool   // this cache has stopped writing, because the rival had the keys first
	RivalStopped bool   // the rival has
	RivalSilent  bool   // the rival for which this cache has stopped has shown no sign of life for a while
	Restored     bool   // this cache comes from the rival's backup, and has never written; without a Rival, that is being decided
}

// Room is the memory that a target has left.
type Room struct {
	Bytes   int64
	Limited bool // it has a maxmemory
	Evicts  bool // it makes room by evicting any key, so its readers expect keys to be absent
}

// IsFull reports whether no key may be added.
func (r Room) IsFull() bool { return r.Limited && r.Bytes == 0 }
