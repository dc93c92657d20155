package api

// OpenSession opens a session, to which locks can belong.
type OpenSession struct {
	Name  string `json:"name,omitempty" maxLength:"256" doc:"For people"`
	TTLMs uint64 `json:"ttl_ms" minimum:"1000" maximum:"600000" doc:"The session ends if there is no keepalive for this time"`
}

// Session is an open session.
type Session struct {
	ID           string `json:"id"`
	TTLMs        uint64 `json:"ttl_ms"`
	EndsWithinMs uint64 `json:"ends_within_ms" doc:"Longest time after its last keepalive until the session has ended and its locks are free, plus the time without a leader"`
	Name         string `json:"name,omitempty" doc:"Name that its client chose; SERVICE/NAME for the lease of an instance"`
	Instance     string `json:"instance,omitempty" doc:"The instance whose lease it is"`
	RemainingMs  uint64 `json:"remaining_ms,omitempty" doc:"Known to the leader only"`
	Locks        int    `json:"locks,omitempty" doc:"Number of grants that it holds"`
	Waits        int    `json:"waits,omitempty" doc:"Number of tickets with which it waits"`
}

// Sessions is a page of sessions.
type Sessions struct {
	Page
	Sessions []Session `json:"sessions"`
}

// KeepaliveSessions renews sessions.
type KeepaliveSessions struct {
	IDs []string `json:"ids" minItems:"1" maxItems:"1000"`
}

// SessionLeases is the answer to a keepalive, in the order of the request.
type SessionLeases struct {
	Sessions []SessionLease `json:"sessions"`
}

// SessionLease is the present state of a session. The remaining time counts from when the request was sent.
type SessionLease struct {
	ID          string `json:"id"`
	Gone        bool   `json:"gone,omitempty"`
	TTLMs       uint64 `json:"ttl_ms,omitempty"`
	RemainingMs uint64 `json:"remaining_ms,omitempty"`

	Revoked []Revocation `json:"revoked,omitempty" doc:"Locks that the session is asked to release, at most 100"`
	Held    *Held        `json:"held,omitempty" doc:"What the session still holds; absent beyond 100,000 grants in one response"`
}

// Held lists the grants of a session. A grant that is missing has ended, unless it is newer than the list.
type Held struct {
	Tokens []uint64 `json:"tokens,omitempty" doc:"Of its grants, in ascending order"`
	UpTo   uint64   `json:"up_to" doc:"The list says nothing about higher tokens, which were issued later"`
}

// Revocation asks a holder to release a lock.
type Revocation struct {
	Name      string `json:"name"`
	Token     uint64 `json:"token"`
	TakenInMs uint64 `json:"taken_in_ms" doc:"Time until the lock is taken away"`
	Reason    string `json:"reason,omitempty"`
}
