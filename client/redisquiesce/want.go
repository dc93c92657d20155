package redisquiesce

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quiescehq/quiesce/client/internal/statement"
)

// want says which value a caller wants, and how it is loaded.
type want struct {
	key    string
	typed  *valueType // nil for the bytes of a Fetch
	after  uint64
	tokens []string // the keys on which the value depends
	bound  *bound   // may be nil
	load   func(context.Context) (entry, error)

	caller      *scope        // the loader that is asking, or nil
	calledAt    time.Time     // a load that began later is new enough
	allowStale  time.Duration // see AllowStale
	neverCached bool          // the key only names the value, and Redis never has it
	skipMemory  bool

	running *atomic.Pointer[scope] // receives the scope of its load; may be nil

	binding
}

// binding is the part of a want that a lookup fills in.
type binding struct {
	slot          string       // the key under which the value is stored: the want's own key, or a side key
	prefix        string       // of a typed value that has the wanted type and the present tokens
	tokenVersions []keyVersion // from which the prefix was computed
	seenHeader    []byte       // how the unusable value in the slot begins

	notBeforeMs int64 // a value whose load began earlier counts as missing
	uncached    bool  // the value is neither taken from Redis nor stored
	extra       bool  // the load is needed only because of the bound
}

// valueType has what all values of one typed cache have in common.
type valueType struct {
	basePrefix  string // of its values that have no tokens
	id          string // differs between versions of the type, and between lists of dependencies
	maxStale    time.Duration
	allowsStale bool

	// What its loaders have read limits how many keys a GetMany loads at once.
	batchKeysMax atomic.Int64 // 0 until a batch has inherited too many keys
	recursive    atomic.Bool  // a loader has read its own cache

	observe statement.Observer // nil if the client is not attached
	warn    func(message, subject string, attributes ...any)
}

func (w *want) isTyped() bool { return w.typed != nil }

// mayOutliveCaller reports whether the load can run without any caller. The load of a Fetch is usually a closure of its request.
func (w *want) mayOutliveCaller() bool { return w.isTyped() }

func (w *want) accepts(stored []byte) bool {
	if !w.isTyped() {
		return true
	}
	if !hasHeader(stored) {
		return false
	}
	return string(stored[:prefixBytes]) == w.prefix || string(stored[:prefixBytes]) == envelopePrefix(w.prefix)
}

// tokenKeys returns the keys whose headers are a part of the prefix.
func (w *want) tokenKeys() []string {
	if w.slot == w.key {
		return w.tokens
	}
	return append(slices.Clip(w.tokens), w.key)
}

// isUnguarded reports whether the value can be outdated by a change that has left no trace in the guard of its slot.
func (w *want) isUnguarded() bool { return w.notBeforeMs > 0 || len(w.tokenVersions) > 0 }

// leaseID returns the id of a lease. Other readers decide by a typed id whether to wait or to take the lease over. See lease.lua.
func (w *want) leaseID(id string) string {
	if !w.isTyped() {
		return id
	}
	return w.prefix + w.typed.id + id
}
