package health

import (
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Facts holds all that the leader knows of one cache at one moment.
type Facts struct {
	Now   time.Time
	NowMs uint64 // cluster time

	// From the replicated state, which is only read.
	State      *fsm.State
	Mapping    fsm.Mapping
	Spec       mapping.Spec
	Unfinished fsm.Reconciliation // of the mapping; zero if there is none
	Abandoned  fsm.Reconciliation // has found wrong keys that are still open, and was cancelled, has failed, or has read only some rows

	// From the watchers.
	Way            Way
	Follows        bool // the changes of the table arrive from now on
	CatchesUp      bool // a reader of the binary log has begun, and has not reached its end yet
	Room           Room // of the target
	Source, Target Server
	Horizon        Horizon
	Spots          spot.Report
	Claim          Claim
	OtherServers   string // which nodes mean another source or target by the same name, if any do
	LacksAccount   string // which account of its way the leader lacks although other nodes have it, if any
	Warning        string // see api.Cache
	Denied         Denied
	ConfigFile     string        // the path of this node's configuration, if it has one
	MayEvict       bool          // changes add keys to the target even if it is full
	Unmatched      Advice        // a key template of which Redis has had no key
	FenceFault     Advice        // why the probes of its source's fences fail
	TemplateNote   string        // what speaks against a template that counts as seen
	OtherSpelling  spot.Spelling // the last such key that this leader has found
	PrefixNote     string        // see Parts
	HeldBack       string        // see Parts
	Found          *spot.Found   // only while a spot check reports new differences

	SourceIncident, TargetIncident *api.Incident // nil while the server works
	OutboxIncident                 *api.Incident // nil while the outbox tables work, or if the cache does not use them

	// From this package.
	shards   shardFacts
	unkeyed  mapping.UnkeyedRow
	progress progress
	starts   starts
	policy   Policy
}

// progress is how far the changes of a cache have come.
type progress struct {
	delivered time.Time // all earlier changes have reached Redis, or were left out for lack of room
	current   time.Time // all earlier changes have reached Redis; zero if there is no such time
	settled   time.Time // and have had their repeats
	waitsOn   *finding  // what holds later changes up
}

// Advice is a problem and the command that helps.
type Advice struct{ Why, Next string }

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

// Denied lists the optional rights that the account of a target lacks.
type Denied struct {
	Claims       bool // read and write the claims
	ScriptExists bool
	NoTouch      bool
}
