package redisquiesce

import (
	"context"
	"fmt"
	"time"
)

// During a deploy, two versions of a type need the same key, and would replace each other's value at every read. So a reader leaves a
// recent value of another version alone, and stores its own under a side key. The header of the other value serves as its token, so
// the cluster invalidates both by deleting the one key that it knows.

// sideFor is how long a value of another version counts as recent, and the longest life of a side key.
const sideFor = time.Minute

// isRecentOfOtherType reports whether a value that a request does not accept comes from another version that is probably still running.
func (req *request) isRecentOfOtherType(stored []byte, k clock) bool {
	if req.slot != req.key || len(stored) <= headerBytes || !k.isWithin(stampOf(stored), sideFor) {
		return false
	}
	return len(req.tokens) == 0 || typeTagOf(stored) != req.typed.id[0]
}

// lookAside replaces the lookups that have found another version by those of their side keys.
func (c *Cache) lookAside(ctx context.Context, lookups []lookup) {
	var sides []lookup
	var positions []int
	for i := range lookups {
		if l := &lookups[i]; l.sideKey != "" {
			side := newLookup(&l.request, l.sideKey)
			side.redisDeadline = l.redisDeadline
			sides = append(sides, side)
			positions = append(positions, i)
		}
	}
	if len(sides) == 0 {
		return
	}

	c.readSlots(ctx, sides)
	for i, at := range positions {
		if sides[i].err == nil {
			lookups[at] = sides[i]
		}
	}
}

// sideKeyOf returns a key among the guards, or "" if it would be too long.
func (c *Cache) sideKeyOf(req *request) string {
	guard, _ := guardOf(c.o.guardPrefix, req.key) // the key was checked before
	side := fmt.Sprintf("%s:v%x", guard, req.typed.id)
	if len(side) > KeyBytesMax {
		return ""
	}
	return side
}
