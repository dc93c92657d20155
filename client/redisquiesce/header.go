package redisquiesce

import (
	"encoding/binary"
	"math/rand/v2"
)

// A typed value begins with a header: the marker, a fingerprint of its type and its tokens, and a number that tells it from every
// other fill. The marker and the fingerprint are its prefix. No text begins with the marker, so nobody takes the value for JSON.
//
// The high bits of the number are the time at which the load began, in milliseconds by the clock of Redis. They are random if the
// cache had no bound, which nearly always gives a time that is years away. The low bits are always random.
const (
	typedMarker = "\xc1Q"
	prefixBytes = len(typedMarker) + 8
	headerBytes = prefixBytes + 8
	randomBits  = 22
)

func prefixOf(fingerprint uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(typedMarker), fingerprint))
}

// newHeader takes 0 for a time that is unknown.
func newHeader(prefix string, loadedMs int64) []byte {
	number := rand.Uint64()
	if loadedMs > 0 {
		number = uint64(loadedMs)<<randomBits | number>>(64-randomBits)
	}
	return binary.BigEndian.AppendUint64([]byte(prefix), number)
}

func hasHeader(stored []byte) bool {
	return len(stored) >= headerBytes && string(stored[:len(typedMarker)]) == typedMarker
}

// stampOf returns the time in the header of a value, or 0.
func stampOf(stored []byte) int64 {
	if !hasHeader(stored) {
		return 0
	}
	return int64(binary.BigEndian.Uint64(stored[prefixBytes:]) >> randomBits)
}
