package health

import (
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Facts holds all that the leader knows of one cache at one moment.
type Facts struct {
	Now   time.Time
	NowMs uint64 // cluster time

	doubt.Record // from the replicated state

	// From the watchers.
	Way            observe.Way
	Follows        bool         // the changes of the table arrive from now on
	CatchesUp      bool         // a reader of the binary log has begun, and has not reached its end yet
	Room           observe.Room // of the target
	Source, Target observe.Server
	Horizon        observe.Horizon
	Spots          spot.Report
	Claim          observe.Claim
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
	shards     shardFacts
	unkeyed    mapping.UnkeyedRow
	busyParent observe.BusyParent
	progress   progress
	starts     starts
	policy     Policy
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

// Denied lists the optional rights that the account of a target lacks.
type Denied struct {
	Claims       bool // read and write the claims
	ScriptExists bool
	NoTouch      bool
}
