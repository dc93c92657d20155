package api

import "encoding/json"

// EnqueueEvents records that the cache keys of rows may be stale.
type EnqueueEvents struct {
	Events []RowEvent `json:"events" minItems:"1" maxItems:"1000"`
}

// RowEvent identifies a row; it never has its values. If the mapping's key columns are the primary key, set pk, and
// also old_key if the key itself has changed. Otherwise new_key is the present key of the row and old_key its former
// one; set those that exist.
type RowEvent struct {
	Mapping string            `json:"mapping" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	PK      []json.RawMessage `json:"pk,omitempty" maxItems:"16" doc:"In primary-key order: text in MySQL's form, or integers below 2^53"`
	OldKey  []json.RawMessage `json:"old_key,omitempty" maxItems:"16" doc:"In the order of the mapping's key columns, null for NULL"`
	NewKey  []json.RawMessage `json:"new_key,omitempty" maxItems:"16" doc:"In the order of the mapping's key columns, null for NULL"`
}

// Enqueued has one result for each event, in the same order.
type Enqueued struct {
	Events []EventToken `json:"events"`
}

// EventToken is the position of an event in the order of all changes. An event with two keys has the later of their
// tokens. It is 0 if all parts of the keys are NULL, because then nothing needs to be delivered.
type EventToken struct {
	Token     uint64 `json:"token"`
	Coalesced bool   `json:"coalesced,omitempty" doc:"Merged into a pending event of the same row"`
}

// WaitEvent waits until an event is delivered. Identify it by pk, or by key if the mapping's key columns are not the
// primary key.
type WaitEvent struct {
	Mapping string            `json:"mapping" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	PK      []json.RawMessage `json:"pk,omitempty" maxItems:"16"`
	Key     []json.RawMessage `json:"key,omitempty" maxItems:"16"`
	Token   uint64            `json:"token" minimum:"1" maximum:"9007199254740991"`
	WaitMs  uint64            `json:"wait_ms,omitempty" maximum:"60000"`
}

// Event states.
const (
	EventDone    = "done"
	EventPending = "pending"
	EventDead    = "dead"
	EventUnknown = "unknown"
	EventSent    = "sent" // only in lists
)

// EventOutcome is the answer to WaitEvent.
type EventOutcome struct {
	State string `json:"state" enum:"done,pending,dead,unknown"`
}

// Reasons why an event is not delivered although it is due.
const (
	BlockedTargetDown    = "target_down"
	BlockedSourceDown    = "source_down"
	BlockedSourceLocked  = "source_locked"  // another session holds a lock on the table
	BlockedTargetMissing = "target_missing" // the leader's configuration has no such target
	BlockedSourceMissing = "source_missing"
	BlockedMappingBroken = "mapping_broken" // this version cannot use the stored mapping
	BlockedTableChanged  = "table_changed"  // the mapping says how it has changed, and what to do
	BlockedPaused        = "paused"
)

// Event is a pending event. PK has the values of the mapping's key columns, which are the primary key by default.
type Event struct {
	Mapping        string   `json:"mapping"`
	PK             []string `json:"pk" doc:"In canonical form"`
	State          string   `json:"state" enum:"pending,sent" doc:"sent: the leader is delivering it"`
	Blocked        string   `json:"blocked,omitempty" doc:"Why it is not delivered although it is due"`
	Token          uint64   `json:"token"`
	AgeMs          uint64   `json:"age_ms"`
	Attempts       uint32   `json:"attempts"`
	NextInMs       uint64   `json:"next_in_ms"`
	Failure        string   `json:"failure,omitempty" doc:"Class of the last failure"`
	Detail         string   `json:"detail,omitempty"`
	Reconciliation uint64   `json:"reconciliation,omitempty" doc:"The reconciliation that enqueued it"`
}

// Events is a page of pending events.
type Events struct {
	Page
	Events []Event `json:"events"`
}

// DeadLetter is an event that has failed for good. Only one of class wrong_type is still retried. Its key was removed from the cache.
type DeadLetter struct {
	Mapping  string   `json:"mapping"`
	PK       []string `json:"pk" doc:"In canonical form"`
	Token    uint64   `json:"token"`
	AgeMs    uint64   `json:"age_ms"`
	Attempts uint32   `json:"attempts"`
	Failure  string   `json:"failure"`
	Detail   string   `json:"detail,omitempty"`
}

// DeadLetters is a page of dead letters.
type DeadLetters struct {
	Page
	Dead []DeadLetter `json:"dead"`
}

// OutboxStats sums up the outbox.
type OutboxStats struct {
	Index    uint64          `json:"index"`
	Pending  int             `json:"pending"`
	Prepared int             `json:"prepared" doc:"Events whose transactions are still open"`
	Dead     int             `json:"dead"`
	LagMs    uint64          `json:"lag_ms" doc:"Age of the oldest pending event"`
	Mappings []MappingOutbox `json:"mappings"`
	Pauses   []OutboxPause   `json:"pauses"`
	Breakers []Breaker       `json:"breakers" doc:"As the leader has them"`
	Relays   []Relay         `json:"relays" doc:"As the leader has them"`
	Captures []Capture       `json:"captures,omitempty" doc:"The binary logs that the leader follows. Their unread changes are not counted as pending"`
	FanOuts  int             `json:"fan_outs,omitempty" doc:"Changed parent rows whose children have not all been updated yet. They are not counted as pending"`
}

// MappingOutbox has the numbers of one mapping. The leader counts delivered, superseded and failed events since its
// process started.
type MappingOutbox struct {
	Mapping             string               `json:"mapping"`
	Pending             int                  `json:"pending"`
	Dead                int                  `json:"dead"`
	LagMs               uint64               `json:"lag_ms"`
	Blocked             string               `json:"blocked,omitempty" doc:"Why its events are not delivered although they are due"`
	NeedsReconciliation *NeedsReconciliation `json:"needs_reconciliation,omitempty" doc:"Present while acknowledged writes may be missing in the cache"`
	Delivered           uint64               `json:"delivered"`
	Superseded          uint64               `json:"superseded"`
	Failed              uint64               `json:"failed"`
	DeadBy              map[string]int       `json:"dead_by,omitempty" doc:"Dead letters by class of failure"`
	Cache               *Cache               `json:"cache,omitempty" doc:"Whether its cache is consistent. Only the leader knows that"`
	FanOuts             int                  `json:"fan_outs,omitempty" doc:"Changed parent rows whose children have not all been updated yet"`
}

// NeedsReconciliation records that a source or target was replaced or restarted, so that acknowledged writes may be
// lost. It lasts until a reconciliation finds no difference.
type NeedsReconciliation struct {
	SinceMs        uint64 `json:"since_ms"`
	Cause          string `json:"cause"`
	CauseCode      string `json:"cause_code,omitempty" doc:"Such as flushed; the wording of cause may change"`
	Reconciliation uint64 `json:"reconciliation,omitempty" doc:"The reconciliation that was started for this"`
	AwaitsApproval bool   `json:"awaits_approval,omitempty" doc:"That reconciliation awaits approval"`
	Behind         uint64 `json:"behind,omitempty" doc:"Another reconciliation of the mapping, which must end first"`
}

// Relay moves the rows of a source's outbox table into the log.
type Relay struct {
	Source    string `json:"source"`
	State     string `json:"state" enum:"running,paused,full,failing"`
	Detail    string `json:"detail,omitempty"`
	Relayed   uint64 `json:"relayed" doc:"Rows, since the leader began to lead"`
	Refused   uint64 `json:"refused" doc:"Invalid rows that were moved to quiesce_refused, since the leader began to lead"`
	OldestMs  uint64 `json:"oldest_ms,omitempty" doc:"Age of the first row in the last reading"`
	DrainedMs uint64 `json:"drained_ms,omitempty" doc:"Time since the table was last seen empty"`
}

// Capture is the leader's reader of a source's binary log.
type Capture struct {
	Source   string `json:"source"`
	State    string `json:"state" enum:"running,paused,full,failing"`
	LagMs    uint64 `json:"lag_ms" doc:"Age of the oldest change that may be unread. The leader looks for the end of the log once a second. 0 if it has never read to the end"`
	LagBytes uint64 `json:"lag_bytes" doc:"Bytes that were unread at the last look"`
	Keys     uint64 `json:"keys" doc:"Keys of rows that this node has read from the log since its process started"`
	Fault    string `json:"fault,omitempty" doc:"Why the log is not read"`
	Next     string `json:"next,omitempty" doc:"What to do about the fault"`
}

// OutboxScope selects what to pause. Exactly one field is set.
type OutboxScope struct {
	All     bool   `json:"all,omitempty"`
	Mapping string `json:"mapping,omitempty" maxLength:"63"`
	Target  string `json:"target,omitempty" maxLength:"63"`
	Source  string `json:"source,omitempty" maxLength:"63" doc:"Stops its relay and the checks of its fences; rows wait in MySQL"`
}

// PauseOutbox stops deliveries until they are resumed. New events are still accepted.
type PauseOutbox struct {
	OutboxScope
	Reason string `json:"reason,omitempty" maxLength:"256"`
}

// OutboxPause is a pause that is in force.
type OutboxPause struct {
	OutboxScope
	Reason  string `json:"reason,omitempty"`
	SinceMs uint64 `json:"since_ms"`
	Index   uint64 `json:"index"`
}

// PrepareEvents announces events before their transaction begins. The first statement of the transaction inserts the
// fence row. After the transaction, send Submit or Cancel. If neither arrives, the leader learns from the fence row
// whether the transaction has ended.
type PrepareEvents struct {
	Events   []RowEvent `json:"events" minItems:"1" maxItems:"1000"`
	TTLMs    uint64     `json:"ttl_ms,omitempty" minimum:"1000" maximum:"3600000" default:"30000" doc:"Time after which the leader checks the fence"`
	Instance string     `json:"instance,omitempty" maxLength:"64" doc:"If this instance is lost, the leader checks the fence at once"`
}

// Fence is a row that the transaction inserts first: INSERT INTO table (id) VALUES (id). A duplicate key (error 1062)
// means that the cluster has given up waiting for the transaction: roll back.
type Fence struct {
	Source string `json:"source"`
	Table  string `json:"table"`
	ID     string `json:"id" doc:"The value that the transaction must insert into the table"`
}

// Prepared is the answer to PrepareEvents.
type Prepared struct {
	ID          string `json:"id" doc:"For submit and cancel. The transaction inserts fence.id, not this id"`
	Fence       Fence  `json:"fence"`
	ExpiresInMs uint64 `json:"expires_in_ms"`
	Warning     string `json:"warning,omitempty" doc:"For people. The source has no usable fence table, so only submit or cancel can end these events"`
}

// States of prepared events.
const (
	PreparedWaiting   = "prepared"
	PreparedSubmitted = "submitted"
	PreparedCanceled  = "cancelled"
	PreparedOver      = "over" // ended before, and its events were delivered or canceled
)

// PreparedEnd is the answer to Submit and Cancel.
type PreparedEnd struct {
	State  string       `json:"state" enum:"submitted,cancelled,over"`
	Events []EventToken `json:"events,omitempty" doc:"For submit: one for each event, in order"`
}

// PreparedEvents are the announced events of one open transaction.
type PreparedEvents struct {
	ID       string `json:"id"`
	Source   string `json:"source"`
	Events   int    `json:"events"`
	Instance string `json:"instance,omitempty"`
	AgeMs    uint64 `json:"age_ms"`
	ProbeIn  uint64 `json:"probe_in_ms" doc:"Time until the leader checks its fence"`
	Probes   uint32 `json:"probes,omitempty" doc:"Checks that found the transaction open"`
	Index    uint64 `json:"index"`
}

// PreparedList is a page of prepared events.
type PreparedList struct {
	Page
	Prepared []PreparedEvents `json:"prepared"`
}

// Nudge makes the relay of a source read its outbox table now.
type Nudge struct {
	Source string `json:"source" minLength:"1" maxLength:"63"`
}

// DeadFilter selects dead letters that match all given fields. An empty filter is refused unless all is true.
type DeadFilter struct {
	All     bool              `json:"all,omitempty"`
	Mapping string            `json:"mapping,omitempty" maxLength:"63"`
	Failure string            `json:"failure,omitempty" maxLength:"64" doc:"Class of failure"`
	PK      []json.RawMessage `json:"pk,omitempty" maxItems:"16" doc:"One row; requires the mapping"`
}

// ReplayDead enqueues dead letters again, or discards them.
type ReplayDead struct {
	Filter DeadFilter `json:"filter"`
	DryRun bool       `json:"dry_run,omitempty"`
	Rate   uint64     `json:"rate,omitempty" maximum:"100000" doc:"Events that become due per second; 0: all at once. Not for discard"`
}

// Replayed is the answer to ReplayDead.
type Replayed struct {
	Matched int         `json:"matched"`
	Changed int         `json:"changed" doc:"0 for a dry run"`
	Sample  *DeadLetter `json:"sample,omitempty" doc:"One of them"`
}

// Breaker is a circuit breaker of the delivery.
type Breaker struct {
	Name  string `json:"name" doc:"What the breaker protects"`
	State string `json:"state" enum:"closed,half_open,open"`
}
