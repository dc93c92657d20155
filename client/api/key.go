package api

import "encoding/json"

// CheckKey selects a row whose cache keys are checked.
type CheckKey struct {
	Mapping string            `json:"mapping" pattern:"^[a-z0-9][a-z0-9._-]{0,62}$"`
	PK      []json.RawMessage `json:"pk" minItems:"1" maxItems:"16" doc:"In the order of the mapping's key columns"`
	Fix     bool              `json:"fix,omitempty" doc:"Enqueue an event if the two differ, unless that needs an approval"`
	Approve bool              `json:"approve,omitempty" doc:"With fix: also if the row does not exist, so that its keys are deleted whoever has written them"`
}

// KeyCheck is a row with its cache keys.
type KeyCheck struct {
	Row     *KeyRow     `json:"row,omitempty" doc:"Absent when there is no such row"`
	Keys    []CachedKey `json:"keys"`
	Pending *Event      `json:"pending,omitempty" doc:"The pending event"`
	Dead    *DeadLetter `json:"dead,omitempty"`
	Fixed   *EventToken `json:"fixed,omitempty"`
	Note    string      `json:"note,omitempty" doc:"Names the columns that the table has gained and the cache lacks"`

	NeedsApproval bool `json:"needs_approval,omitempty" doc:"There is no row, and a key may hold data that exists only in Redis. Fix deletes it only with approve"`
}

// Verdicts on a key.
const (
	VerdictEqual      = "equal"
	VerdictFormatOnly = "format_only" // same value in another notation
	VerdictStale      = "stale"
	VerdictMissing    = "missing"
	VerdictWrongType  = "wrong_type"
	VerdictNoTTL      = "no_ttl"
	// VerdictWrongTTL means that the key expires later than the mapping allows, or although it must stay.
	VerdictWrongTTL = "wrong_ttl"
	// VerdictNotCached means that there is no key, and the mapping allows that.
	VerdictNotCached = "not_cached"
	// VerdictNotComparable means that the row, or the value of the key, cannot be read as a value. Why has the reason.
	VerdictNotComparable = "not_comparable"
	// VerdictNotCompared means that the key exists, but only the application can read its value.
	VerdictNotCompared = "not_compared"
)

// Differs reports whether the key has a wrong value.
func (k CachedKey) Differs() bool {
	switch k.Verdict {
	case VerdictStale, VerdictMissing, VerdictWrongType, VerdictNoTTL, VerdictWrongTTL:
		return true
	}
	return false
}

// KeyRow is the row, as read from the primary.
type KeyRow struct {
	PK     []string           `json:"pk"`
	Values map[string]*string `json:"values" doc:"Text as the server prints it; null is NULL"`
}

// CachedKey is one key with its expected and actual value. Values are truncated after 64 KiB.
type CachedKey struct {
	Key     string     `json:"key"`
	Verdict string     `json:"verdict" enum:"equal,format_only,stale,missing,wrong_type,no_ttl,not_cached,not_comparable,not_compared,wrong_ttl" doc:"not_compared: the key exists, but only the application can read its value"`
	Why     string     `json:"why,omitempty" doc:"For not_comparable: the reason"`
	Want    string     `json:"want,omitempty"`
	Have    string     `json:"have,omitempty"`
	Type    string     `json:"type" doc:"Redis type: none, string, hash, other"`
	TTLMs   int64      `json:"ttl_ms" doc:"-1: none"`
	Guard   *GuardView `json:"guard,omitempty" doc:"absent: there is none"`
}

// GuardView shows the guard that protects a key from older writes.
type GuardView struct {
	Key           string `json:"key"`
	Token         uint64 `json:"token,omitempty" doc:"Token of the last write"`
	InvalidatedAt uint64 `json:"invalidated_at_ms,omitempty" doc:"Milliseconds by the target's clock"`
	TTLMs         int64  `json:"ttl_ms"`
}

// KeyTimeline lists the latest deliveries of a row, oldest first, as far as the leader remembers them.
type KeyTimeline struct {
	SinceMs uint64     `json:"since_ms" doc:"How far back the leader's memory reaches"`
	Entries []KeyEntry `json:"entries"`
	Cache   *Cache     `json:"cache,omitempty" doc:"The whole cache: a change that is still in the binary log or the outbox table has no entry yet"`
}

// KeyEntry is one delivery of a row.
type KeyEntry struct {
	AgeMs  uint64 `json:"age_ms"`
	What   string `json:"what" enum:"applied,superseded,renewed,failed,dead"`
	Token  uint64 `json:"token,omitempty"`
	Detail string `json:"detail,omitempty"`
}
