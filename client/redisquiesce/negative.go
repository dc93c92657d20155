package redisquiesce

import (
	"bytes"
	"time"
)

// A load may return a value that equals the marker for missing values: the JSON of a nil slice is null. That one is stored
// with white space after it, so that it is the same JSON for every other reader.
const (
	jsonNull   = "null"
	loadedNull = "null \t\n"
)

// entry is a value, or the fact that there is none.
type entry struct {
	value []byte
	found bool
	hit   bool          // it was read from Redis
	ttl   time.Duration // how long a loaded value may be cached; 0 for not at all

	loadedMs int64     // when its load began, by the clock of Redis; 0 if that is unknown
	validAt  time.Time // when it was last known to be current
	stale    bool      // it was read from Redis, and may be older than the bound
	private  bool      // it was read in the caller's transaction, so nobody else may get it or its error
	outage   bool      // the load has failed without learning the state of the row
	canceled bool      // its loader may have returned a fallback, or a part of its rows, because its context has ended
	cutOff   bool      // that end has interrupted a statement, which closes its connection

	// These say where the value is cached, for an outer value that depends on it.
	slot          string
	tokenVersions []keyVersion
}

// isVerdict reports whether the entry, or the error that comes with it, says what the source has.
func (e *entry) isVerdict() bool { return !e.outage && !e.canceled }

// entryOf returns what a value in Redis stands for.
func (c *Cache) entryOf(stored []byte) entry {
	switch {
	case c.o.negativeTTL == 0:
	case bytes.Equal(stored, c.o.negative):
		return entry{}
	case string(stored) == loadedNull && string(c.o.negative) == jsonNull:
		return entry{value: []byte(jsonNull), found: true}
	}
	return entry{value: stored, found: true}
}

// stored returns the value for Redis and its ttl. The ttl is 0 for an entry that would not be read back as it is.
func (c *Cache) stored(e entry) (string, time.Duration) {
	if !e.found {
		return string(c.o.negative), c.o.negativeTTL
	}
	read := c.entryOf(e.value)
	switch {
	case read.found && bytes.Equal(read.value, e.value):
		return string(e.value), e.ttl
	case string(e.value) == jsonNull:
		return loadedNull, e.ttl
	}
	return "", 0
}
