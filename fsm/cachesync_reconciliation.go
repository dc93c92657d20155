package fsm

// ReconciliationMode selects what a reconciliation does with confirmed differences.
type ReconciliationMode string

const (
	ReconciliationDryRun     ReconciliationMode = "dry_run"    // reports them
	ReconciliationInvalidate ReconciliationMode = "invalidate" // reports them and enqueues an event for each, which removes its keys
	ReconciliationRewrite    ReconciliationMode = "rewrite"    // reports them and enqueues an event for each, which writes its keys anew
)

// ReconciliationState is the state of a reconciliation. The last three are final.
type ReconciliationState string

const (
	ReconciliationRunning          ReconciliationState = "running"
	ReconciliationPaused           ReconciliationState = "paused"            // by an operator
	ReconciliationAwaitingApproval ReconciliationState = "awaiting_approval" // see ApprovalFor
	ReconciliationDone             ReconciliationState = "done"
	ReconciliationFailed           ReconciliationState = "failed"
	ReconciliationCancelled        ReconciliationState = "cancelled"
)

func (s ReconciliationState) ended() bool {
	return s == ReconciliationDone || s == ReconciliationFailed || s == ReconciliationCancelled
}

// ReconciliationPhase is the part of a reconciliation that is running: rows, or keys without a row.
type ReconciliationPhase string

const (
	ReconciliationRows ReconciliationPhase = ""     // the table
	ReconciliationKeys ReconciliationPhase = "keys" // the target's keys, for those without a row
)

// ApprovalFor is the step for which a reconciliation needs approval.
type ApprovalFor string

const (
	ApproveCap     ApprovalFor = "cap"     // it has made as many repairs as are allowed without approval
	ApproveOrphans ApprovalFor = "orphans" // it found keys without a row, which are removed only after approval
)

// ReconciliationOptions select the rows to compare and what to do about differences. StartReconciliation,
// Reconciliation and Schedule encode them with the same keys.
type ReconciliationOptions struct {
	Mode       ReconciliationMode `cbor:"4,keyasint"`
	Cap        uint64             `cbor:"6,keyasint"`            // most repairs without approval, unless CapPercent allows more
	ConfirmMs  uint64             `cbor:"7,keyasint"`            // a difference must outlast this before it counts
	CapPercent uint64             `cbor:"17,keyasint,omitempty"` // of the rows compared so far: this many repairs are allowed if that is more than Cap
	From       string             `cbor:"18,keyasint,omitempty"` // first row key, canonical; empty: that of the table
	To         string             `cbor:"19,keyasint,omitempty"` // first row key beyond the range; empty: none
	SamplePPM  uint64             `cbor:"20,keyasint,omitempty"` // rows per million to compare, drawn at random; 0: all
	Orphans    bool               `cbor:"21,keyasint,omitempty"` // after the rows, look for keys without a row
	Fill       bool               `cbor:"22,keyasint,omitempty"` // also write keys that may be absent; needs ReconciliationRewrite. They do not count towards the cap
	RateMax    uint64             `cbor:"23,keyasint,omitempty"` // most rows, or keys, per second; 0: as many as the load allows
}

// fit reports whether the options are within bounds and compatible with each other.
func (o ReconciliationOptions) fit() bool {
	switch o.Mode {
	case ReconciliationDryRun, ReconciliationInvalidate, ReconciliationRewrite:
	default:
		return false
	}
	return o.ConfirmMs <= WaitMaxMs && o.Cap <= TokenMax && o.CapPercent <= 100 && len(o.From) <= PKBytesMax && len(o.To) <= PKBytesMax && o.SamplePPM <= 1_000_000 &&
		o.RateMax <= TokenMax && (!o.Fill || o.Mode == ReconciliationRewrite)
}

// whole reports whether the reconciliation compares every row.
func (o ReconciliationOptions) whole() bool {
	return o.From == "" && o.To == "" && o.SamplePPM%1_000_000 == 0
}

// Reconciliation is one run over one mapping. Cursor and counts are logged at each checkpoint, so that a new leader
// resumes in the middle of the table with the right figures.
type Reconciliation struct {
	ID       uint64 `cbor:"1,keyasint"`
	Mapping  string `cbor:"2,keyasint"`
	Revision uint64 `cbor:"3,keyasint"` // of the mapping when the reconciliation began; it fails if the mapping changes
	ReconciliationOptions
	State       ReconciliationState  `cbor:"5,keyasint"`
	Cursor      string               `cbor:"8,keyasint,omitempty"` // last compared row key, canonical; empty before the first
	Counts      ReconciliationCounts `cbor:"9,keyasint"`
	Expected    ReconciliationSum    `cbor:"10,keyasint"` // digest of the table's values
	Actual      ReconciliationSum    `cbor:"11,keyasint"` // digest of the cache's values
	Samples     []Difference         `cbor:"12,keyasint,omitempty"`
	StartedAt   uint64               `cbor:"13,keyasint"` // cluster time
	FinishedAt  uint64               `cbor:"14,keyasint,omitempty"`
	Reason      string               `cbor:"15,keyasint,omitempty"` // why it failed, awaits approval or stopped
	Index       uint64               `cbor:"16,keyasint"`
	Phase       ReconciliationPhase  `cbor:"24,keyasint,omitempty"`
	ApprovalFor ApprovalFor          `cbor:"25,keyasint,omitempty"` // what it asks for while it awaits approval
	Estimate    uint64               `cbor:"26,keyasint,omitempty"` // rows to compare (in its range or sample), estimated when it began
	Filled      uint64               `cbor:"27,keyasint,omitempty"` // of the repairs, those of keys that were allowed to be absent, or only got a new expiry
	Slot        uint64               `cbor:"28,keyasint,omitempty"` // of the schedule that began it; 0 if an operator did
	Keys        KeyCounts            `cbor:"29,keyasint"`
	Scan        KeyCursor            `cbor:"30,keyasint"`
	Removals    uint64               `cbor:"31,keyasint,omitempty"` // approved limit of orphan keys to remove
	Cause       Cause                `cbor:"32,keyasint,omitempty"` // why the mapping needed it, if the cluster began it
	// NotComparable has at most NotComparableMax reasons.
	NotComparable []NotComparable `cbor:"34,keyasint,omitempty"`
	Unchecked     Unchecked       `cbor:"36,keyasint,omitempty" json:",omitzero"`
	Shards        string          `cbor:"37,keyasint,omitempty" json:",omitempty"` // as the Need that it was begun for
	Decided       OrphanCounts    `cbor:"38,keyasint,omitempty" json:",omitzero"`
	Recheck       bool            `cbor:"39,keyasint,omitempty" json:",omitempty"` // see StartReconciliation
	Listed        []byte          `cbor:"40,keyasint,omitempty" json:",omitempty"` // of its last AskForApproval, until it ends

	Joined Damage `cbor:"41,keyasint,omitempty" json:",omitempty"` // read it with [Reconciliation.Damage]
	oldReconciliationFlags

	Creator uint64 `cbor:"60,keyasint,omitempty" json:",omitempty"` // the access token whose share it counts towards
}

// IsAutomatic reports whether the leader has begun the reconciliation for a need.
func (p Reconciliation) IsAutomatic() bool { return p.Cause != "" }

// Damage returns that of the need for which the leader has begun the reconciliation. It is empty for any other.
func (p Reconciliation) Damage() Damage {
	if p.Joined != 0 {
		return p.Joined
	}
	return p.oldDamage()
}

// LeadersApproval is the limit with which the leader approves its own question about keys without a row. A person's limit is lower.
const LeadersApproval = TokenMax

// IsApprovedByLeader reports whether the reconciliation deletes Quiesce's own values of deleted rows, and no other key without a row.
func (p Reconciliation) IsApprovedByLeader() bool { return p.Removals == LeadersApproval }

// IsScheduled reports whether a schedule has begun the reconciliation.
func (p Reconciliation) IsScheduled() bool { return p.Slot != 0 }

// IsWhole reports whether the reconciliation is limited to no range, sample or shard.
func (p Reconciliation) IsWhole() bool {
	return p.From == "" && p.To == "" && p.SamplePPM == 0 && p.Shards == ""
}

// Clean reports whether nothing is left to look at: no row differs, has a pending change or could not be compared, and
// no key lacks its row.
func (p Reconciliation) Clean() bool {
	return p.Counts.Differences()+p.Counts.InFlight+p.Counts.NotComparable+p.AllOrphans()+p.Keys.InFlight == 0
}

// Allowance returns the number of repairs that the reconciliation may have made so far without another approval. Filled
// keys do not count.
func (p Reconciliation) Allowance() uint64 {
	return max(p.Cap, p.Counts.Rows/100*p.CapPercent)
}

// Divergent returns the number of differences that the reconciliation found. Filled keys do not count, because they
// were allowed to be absent.
func (p Reconciliation) Divergent() uint64 {
	return p.Counts.Differences() - min(p.Filled, p.Counts.Missing) + p.AllOrphans()
}

// KeyCounts counts the keys that the second phase of a reconciliation has checked, by result.
type KeyCounts struct {
	_        struct{} `cbor:",toarray"`
	Looked   uint64   // keys that the target has scanned, approximately
	Matched  uint64   // match the pattern of the mapping's keys
	Foreign  uint64   // of these, keys that no row can have: left alone
	InFlight uint64   // without a verdict: the row came or went meanwhile, or has a pending event
	Orphan   uint64   // without a row, confirmed
	Removed  uint64   // events enqueued for orphan keys
}

// KeyCursor is a position in the scan of the target's keys. It is valid until the target restarts.
type KeyCursor struct {
	_      struct{} `cbor:",toarray"`
	Life   string
	Cursor uint64
}

// ReconciliationCounts counts rows by result. Rows = Equal + NotCached + Differences() + InFlight + NotComparable.
type ReconciliationCounts struct {
	_             struct{} `cbor:",toarray"`
	Rows          uint64   // compared so far, without those that the mapping leaves out
	Equal         uint64   // the key has the row's value
	FormatOnly    uint64   // of the equal ones: same value in another notation
	NotCached     uint64   // no key, which the mapping allows
	InFlight      uint64   // without a verdict: a change was pending
	NotComparable uint64   // the row makes no key, or a value cannot be read: see Reconciliation.NotComparable
	Stale         uint64
	Missing       uint64
	WrongType     uint64
	NoTTL         uint64
	LeftOut       uint64 // not among Rows: the mapping's where excludes them, or a key column is NULL
	Repaired      uint64 // events enqueued for differences
}

// Differences returns the number of confirmed differences.
func (c ReconciliationCounts) Differences() uint64 {
	return c.Stale + c.Missing + c.WrongType + c.NoTTL
}

// Read returns the number of rows that were read.
func (c ReconciliationCounts) Read() uint64 { return c.Rows + c.LeftOut }

// Compared returns the number of rows whose keys held, or should have held, a value.
func (c ReconciliationCounts) Compared() uint64 { return c.Equal + c.Differences() }

// NotComparable counts the rows that could not be compared for one reason, with the last of them as an example.
type NotComparable struct {
	_      struct{} `cbor:",toarray"`
	Reason string
	Rows   uint64
	PK     string // primary key of the example, as the cursor has it
	Key    string // its key; empty if the row names none
}

// ReconciliationSum is a mergeable digest over rows: a count and sums modulo 2^64.
type ReconciliationSum struct {
	_     struct{} `cbor:",toarray"`
	Count uint64
	Hi    uint64
	Lo    uint64
}

// Difference is one confirmed difference, kept as an example. Only the logs of earlier releases have the fields after Class: see [DropValues].
type Difference struct {
	_        struct{} `cbor:",toarray"`
	PK       string
	Key      string
	Class    string
	Expected string // clipped
	Actual   string // clipped
	DifferenceMark
}

// DifferenceMark describes where the two values of a difference begin to differ.
type DifferenceMark struct {
	ExpectedAt, ActualAt         uint64 // position of the first character that differs, from 1; 0 if there is none to show
	Member                       string // the member, field or column that differs; empty: the whole value
	ExpectedMember, ActualMember string // its values, clipped
}

// ReconciliationResult is the result of the reconciliation commands.
type ReconciliationResult struct {
	ID     uint64              `cbor:"1,keyasint,omitempty" json:",omitempty"`
	State  ReconciliationState `cbor:"2,keyasint,omitempty" json:",omitempty"`
	Tokens []EventToken        `cbor:"3,keyasint,omitempty" json:",omitempty"` // of the repairs in a checkpoint
}

// Reconciliation returns a reconciliation by id.
func (s *cachesync) Reconciliation(id uint64) (Reconciliation, bool) {
	return s.reconciliations.get(id)
}

// Reconciliations visits the reconciliations in the order in which they began, from the given id.
func (s *cachesync) Reconciliations(from uint64, visit func(Reconciliation) bool) {
	s.reconciliations.ascend(from, func(_ uint64, p Reconciliation) bool { return visit(p) })
}

// NewestReconciliations visits the reconciliations from the newest to the oldest, starting before the given id; 0
// starts at the newest.
func (s *cachesync) NewestReconciliations(before uint64, visit func(Reconciliation) bool) {
	newest(s.reconciliations, before, visit)
}

// Unfinished returns the unfinished reconciliation of a mapping. There is at most one.
func (s *cachesync) Unfinished(mapping string) (found Reconciliation, ok bool) {
	s.reconciliations.ascend(0, func(_ uint64, p Reconciliation) bool {
		if ok = p.Mapping == mapping && !p.State.ended(); ok {
			found = p
		}
		return !ok
	})
	return found, ok
}
