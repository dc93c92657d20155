package api

// Modes of a lock. A free name has no mode: its next holder chooses one.
const (
	ModeExclusive = "exclusive" // one holder
	ModeShared    = "shared"    // any number of holders, all of them shared
	ModePermits   = "permits"   // holders whose permits together do not exceed the limit: a counting semaphore
)

// AcquireLocks requests locks, and can wait for them. With only a ticket, it continues an earlier wait. Several names
// are granted all together or not at all.
type AcquireLocks struct {
	Session     string       `json:"session,omitempty" maxLength:"64"`
	Owner       string       `json:"owner,omitempty" maxLength:"256" doc:"Owner within the session, such as a thread: an owner never waits for itself, but two owners of a session wait for each other"`
	Locks       []LockWanted `json:"locks,omitempty" maxItems:"16" doc:"Each name once; all locks are granted together or none"`
	WaitMs      uint64       `json:"wait_ms,omitempty" maximum:"86400000" doc:"0: respond at once. With a ticket: how long this request may wait, 0 for a minute"`
	ClaimMs     uint64       `json:"claim_ms,omitempty" maximum:"86400000" doc:"How long a lock that was granted to a waiter may stay unclaimed; 0 for 10 s"`
	Reentrant   bool         `json:"reentrant,omitempty" doc:"If this owner already holds the lock reentrantly in the same mode, raise its count instead of refusing"`
	LockDelayMs uint64       `json:"lock_delay_ms,omitempty" maximum:"600000" doc:"Time after the expiry of the holder's session during which no client gets the lock. There is no delay after a release or a closed session"`
	Value       string       `json:"value,omitempty" maxLength:"4096" doc:"Shown with the grant, such as the address of the holder; at most 4096 bytes"`
	Ticket      uint64       `json:"ticket,omitempty" maximum:"9007199254740991" doc:"Ticket of a wait to continue; only wait_ms may be sent with it"`

	HoldAtLeastMs uint64 `json:"hold_at_least_ms,omitempty" maximum:"86400000" doc:"No client gets the locks again before this time has passed since the grant, even if they are released or the session ends. For exclusive locks"`
	Confirm       bool   `json:"confirm,omitempty" doc:"hold_at_least_ms and lock_delay_ms take effect only when the grants are confirmed, so a lost response blocks nobody. If the response says unconfirmed, confirm before you begin the work"`
}

// LockWanted is one requested lock.
type LockWanted struct {
	Name    string `json:"name" minLength:"1" maxLength:"256"`
	Mode    string `json:"mode,omitempty" enum:"exclusive,shared,permits" doc:"exclusive is the default"`
	Permits uint64 `json:"permits,omitempty" maximum:"1000000" doc:"For mode permits: how many; 0 for 1"`
	Limit   uint64 `json:"limit,omitempty" maximum:"1000000" doc:"For mode permits: how many there are in total. If callers disagree, the lowest limit among the holders and the caller applies"`
}

// Acquired is the answer to an acquire: the grants (200), or the ticket of a wait (202).
type Acquired struct {
	Grants           []Grant   `json:"grants,omitempty"`
	LeaseRemainingMs uint64    `json:"lease_remaining_ms,omitempty" doc:"Of the session, counted from when the request was sent"`
	Ticket           uint64    `json:"ticket,omitempty"`
	Position         int       `json:"position,omitempty" doc:"In the queue, from 1; with several names in the longest queue. Absent if the node cannot be sure of it"`
	Holder           string    `json:"holder,omitempty" doc:"Session that holds one of the locks"`
	HolderToken      uint64    `json:"holder_token,omitempty" doc:"Token of that holder"`
	Deadlock         []WaitFor `json:"deadlock,omitempty" doc:"This wait completes a deadlock, which only ends by a timeout, a cancellation or a release"`
	Unconfirmed      bool      `json:"unconfirmed,omitempty" doc:"Send the grants to /v1/locks/confirm, and begin the work only after its success"`
}

// Grant is a held lock with its fencing token.
type Grant struct {
	Name  string `json:"name" minLength:"1" maxLength:"256"`
	Token uint64 `json:"token" maximum:"9007199254740991"`
	Count uint64 `json:"count,omitempty" doc:"In responses: how often a reentrant owner holds it, if more than once"`
}

// WaitFor is one wait in a deadlock: the waiter, the lock, and its holder.
type WaitFor struct {
	Ticket        uint64 `json:"ticket"`
	Session       string `json:"session"`
	SessionName   string `json:"session_name,omitempty"`
	Owner         string `json:"owner,omitempty"`
	Name          string `json:"name" doc:"The lock that is waited for"`
	BlockedBy     string `json:"blocked_by" doc:"Session that blocks it: the holder of the lock, or an earlier waiter"`
	BlockedByName string `json:"blocked_by_name,omitempty" doc:"Name of that session"`
	BlockedByTurn bool   `json:"blocked_by_turn,omitempty" doc:"The blocking session is an earlier waiter"`
}

// ReleaseLocks releases locks, all or none. For a reentrant lock it reduces the count.
type ReleaseLocks struct {
	Session string  `json:"session" minLength:"1" maxLength:"64"`
	Locks   []Grant `json:"locks" minItems:"1" maxItems:"16"`
	Unused  bool    `json:"unused,omitempty" doc:"No work was done with these grants, so hold_at_least_ms ends with them. It has no effect on reentrant grants"`
}

// ConfirmLocks tells the cluster that unconfirmed grants have reached their holder.
type ConfirmLocks struct {
	Session string  `json:"session" minLength:"1" maxLength:"64"`
	Locks   []Grant `json:"locks" minItems:"1" maxItems:"16"`
}

// DowngradeLock makes an exclusive lock shared. The lock keeps its token, and no other writer can get it in between.
type DowngradeLock struct {
	Session string `json:"session" minLength:"1" maxLength:"64"`
	Name    string `json:"name" minLength:"1" maxLength:"256"`
	Token   uint64 `json:"token" minimum:"1" maximum:"9007199254740991"`
}

// CancelWait ends a wait. If the lock was granted but not yet claimed, it is released.
type CancelWait struct {
	Ticket uint64 `json:"ticket" minimum:"1" maximum:"9007199254740991"`
	Reason string `json:"reason,omitempty" maxLength:"256" doc:"Why an operator cancels the wait, for the audit log"`
}

// HandOffLock passes a lock on to a waiting session, in one log entry.
type HandOffLock struct {
	Session string `json:"session" minLength:"1" maxLength:"64"`
	Name    string `json:"name" minLength:"1" maxLength:"256"`
	Token   uint64 `json:"token,omitempty" maximum:"9007199254740991" doc:"Optional if the session holds the lock only once"`
	To      string `json:"to,omitempty" maxLength:"64" doc:"Session of a waiter that gets the lock even if others wait before it; absent: the first waiter"`
}

// HandedOff is the new holder of a lock.
type HandedOff struct {
	Session string `json:"session"`
	Token   uint64 `json:"token"`
	Ticket  uint64 `json:"ticket"`
}

// ForceReleaseLock takes a lock away from its holders. It is for operators. A former holder may not notice at once:
// only resources that check fencing tokens are safe from it.
type ForceReleaseLock struct {
	Name   string `json:"name" minLength:"1" maxLength:"256"`
	Token  uint64 `json:"token,omitempty" maximum:"9007199254740991" doc:"Only this grant; absent: all grants of the name"`
	Reason string `json:"reason" minLength:"1" maxLength:"256" doc:"For the audit log"`
	By     string `json:"by,omitempty" maxLength:"256" doc:"Who does it, for the audit log"`
}

// RevokeLock asks the holders to release a lock, and takes it away after a deadline.
type RevokeLock struct {
	Name     string `json:"name" minLength:"1" maxLength:"256"`
	Token    uint64 `json:"token,omitempty" maximum:"9007199254740991" doc:"Only this grant; absent: all grants of the name"`
	WithinMs uint64 `json:"within_ms,omitempty" minimum:"1" maximum:"3600000" doc:"Holders are notified by their next keepalive, so with less than their TTL they may lose the lock without knowing it. Absent: the longest TTL of the holders, plus 30 s"`
	Reason   string `json:"reason" minLength:"1" maxLength:"256" doc:"For the holders and the audit log"`
	By       string `json:"by,omitempty" maxLength:"256"`
}

// Taken lists the grants that a forced release took away, or that a revocation asked to release.
type Taken struct {
	Grants []TakenGrant `json:"grants"`

	TakenInMs uint64 `json:"taken_in_ms,omitempty" doc:"Only for a revocation: the time after which the holders lose the lock"`
	Warning   string `json:"warning,omitempty" doc:"For people. A holder may lose the lock before it hears of the revocation"`
}

// TakenGrant is one grant of Taken.
type TakenGrant struct {
	Session string `json:"session"`
	Owner   string `json:"owner,omitempty"`
	Token   uint64 `json:"token"`
}

// ValidateLock checks whether a token belongs to a present holder.
type ValidateLock struct {
	Name  string `json:"name" minLength:"1" maxLength:"256"`
	Token uint64 `json:"token" maximum:"9007199254740991"`
}

// LockValidity is the answer to ValidateLock.
type LockValidity struct {
	Valid            bool   `json:"valid"`
	Holder           string `json:"holder,omitempty" doc:"Session with the grant of this token, or with the newest grant of the name"`
	Token            uint64 `json:"token,omitempty" doc:"Token of that grant"`
	LeaseRemainingMs uint64 `json:"lease_remaining_ms,omitempty" doc:"Of that session"`
}

// Locks is a page of locks.
type Locks struct {
	Page
	Locks []Lock `json:"locks"`
}

// Lock is a name that has holders or waiters.
type Lock struct {
	Name             string   `json:"name"`
	Mode             string   `json:"mode,omitempty" doc:"Absent if there are no holders"`
	Limit            uint64   `json:"limit,omitempty" doc:"For mode permits"`
	InUse            uint64   `json:"in_use,omitempty" doc:"For mode permits: how many are taken"`
	Holders          []Holder `json:"holders,omitempty" doc:"Oldest grant first, at most 100"`
	HoldersTotal     int      `json:"holders_total"`
	Queue            []Wait   `json:"queue,omitempty" doc:"First waiter first, at most 100"`
	Waiting          int      `json:"waiting" doc:"Number of waiters"`
	DelayRemainingMs uint64   `json:"delay_remaining_ms,omitempty" doc:"Time during which no client gets the lock, because its last holder was lost or asked to hold it at least so long"`
	HeldOn           bool     `json:"held_on,omitempty" doc:"The delay is the rest of hold_at_least_ms; a forced release ends it"`
}

// Holder is one grant of a lock.
type Holder struct {
	Session          string `json:"session"`
	SessionName      string `json:"session_name,omitempty"`
	Owner            string `json:"owner,omitempty"`
	Token            uint64 `json:"token"`
	Permits          uint64 `json:"permits,omitempty"`
	Count            uint64 `json:"count,omitempty" doc:"How often a reentrant owner holds it, if more than once"`
	HeldMs           uint64 `json:"held_ms"`
	LeaseRemainingMs uint64 `json:"lease_remaining_ms,omitempty" doc:"Known to the leader only"`
	Unclaimed        bool   `json:"unclaimed,omitempty" doc:"Granted to a waiter that has not claimed it yet"`
	Unconfirmed      bool   `json:"unconfirmed,omitempty" doc:"Its holder has not confirmed it, so it would leave neither a least hold nor a delay"`
	Value            string `json:"value,omitempty"`
	RevokedInMs      uint64 `json:"revoked_in_ms,omitempty" doc:"It is asked to release the lock, and loses it after this time"`
	RevokeReason     string `json:"revoke_reason,omitempty"`
}

// Wait is one waiter in a queue.
type Wait struct {
	Ticket      uint64   `json:"ticket"`
	Session     string   `json:"session"`
	SessionName string   `json:"session_name,omitempty"`
	Owner       string   `json:"owner,omitempty"`
	Mode        string   `json:"mode"`
	Permits     uint64   `json:"permits,omitempty"`
	Names       []string `json:"names,omitempty" doc:"All names of the ticket, if there are several"`
	RemainingMs uint64   `json:"remaining_ms"`
}

// Deadlocks lists cycles of waits.
type Deadlocks struct {
	Index  uint64     `json:"index"`
	Cycles []Deadlock `json:"cycles" doc:"At most 100"`
	Cut    bool       `json:"cut,omitempty" doc:"The search reached its limit, so there may be more"`
}

// Deadlock is one cycle of waits. Cancelling any of its tickets ends it.
type Deadlock struct {
	Waits []WaitFor `json:"waits"`
}

// Page has the common fields of all lists.
type Page struct {
	Index  uint64 `json:"index" doc:"Revision of the state shown; a long poll waits for a newer one"`
	Cursor string `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last"`
}
