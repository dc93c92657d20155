package redisquiesce

import "context"

// want says which value a caller wants, and how it is loaded.
type want struct {
	key    string
	prefix string // a value that does not begin with it counts as missing
	after  uint64
	tokens []string // the keys on which the value depends
	bound  *bound   // may be nil
	load   func(context.Context) (entry, error)

	// A lookup sets the following fields, and adds the tokens to the prefix.
	notBeforeMs int64 // a value whose load began earlier counts as missing
	uncached    bool  // the value is neither taken from Redis nor stored
	extra       bool  // the load is needed only because of the bound
}

func (w want) isTyped() bool { return w.prefix != "" }

// mayOutliveCaller reports whether the load can run without any caller. The load of a Fetch is usually a closure of its request.
func (w want) mayOutliveCaller() bool { return w.isTyped() }

func (w want) accepts(stored []byte) bool {
	return len(stored) >= len(w.prefix) && string(stored[:len(w.prefix)]) == w.prefix
}

// isUnguarded reports whether the value can be outdated by a change that has left no trace in the guard of its key.
func (w want) isUnguarded() bool { return w.notBeforeMs > 0 || len(w.tokens) > 0 }

// leaseID begins with the prefix, so that other readers can tell whether the lease is worth waiting for.
func (w want) leaseID(id string) string { return w.prefix + id }

// beginLoad counts a load that is about to begin, and returns its time for stamp.
func (w want) beginLoad() (loadedMs int64) {
	if w.extra {
		w.bound.loads.Add(1)
	}
	return w.bound.nowMs()
}

// stamp gives the result of a load its time, and a typed value its header.
func (w want) stamp(e *entry, loadedMs int64) {
	e.loadedMs = loadedMs
	if w.isTyped() {
		copy(e.value, newHeader(w.prefix, loadedMs))
	}
}

func (w want) loadStamped(ctx context.Context) (entry, error) {
	loadedMs := w.beginLoad()
	e, err := w.load(ctx)
	w.stamp(&e, loadedMs)
	return e, err
}
