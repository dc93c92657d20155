package rediscache

import (
	"cmp"
	"time"
)

const (
	// A server counts as distant if no call of SCAN has taken less. It then spends only a small part of its time on the scan.
	distantCallMin = 10 * time.Millisecond

	strideFactor = 5
)

// stride chooses how many keys the server examines in one call of SCAN. A small cache has to scan the keys of all others,
// and at a distance nearly all of that time goes into round trips.
type stride struct {
	mayGrow  bool
	skims    bool // the keys that match are only compared by name, so a long response does no harm
	quickest time.Duration
	isLong   bool
}

func (s *stride) keys() uint64 {
	if s.isLong {
		return strideFactor * SweepKeysMax
	}
	return SweepKeysMax
}

// note takes the result of a call. The stride is long only while few keys match, so that the responses stay as small as usual.
func (s *stride) note(took time.Duration, matched int) {
	s.quickest = min(cmp.Or(s.quickest, took), took)
	hasFewMatches := uint64(matched)*strideFactor <= s.keys()
	s.isLong = s.mayGrow && s.quickest >= distantCallMin && (hasFewMatches || s.skims)
}
