package keyscan

import (
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// The usual rates, in names that Redis examines each second.
const (
	Routine = 2_900
	Hurried = 20_000 // while the status of a cache waits for the result
)

// Reader is a check that takes keys from the scan.
type Reader struct {
	Prefixes  []string
	PerSecond uint64 // the rate that it wants; with 0, it only takes what is scanned for others

	// Take gets every batch, also one without a key for this reader.
	Take func(context.Context, Batch)
}

// Batch has the next keys of a pass, or an error.
type Batch struct {
	Pass
	Keys   []string // with a prefix of the reader; a key may come twice in a pass
	IsLast bool
	Err    error
}

// Pass is the progress of one scan from the first key to the last.
type Pass struct {
	Began  time.Time // zero if the cursor has left out some keys
	Looked uint64    // the names that Redis has examined so far
	Size   uint64    // the number of all keys
}

// Completes reports whether a reader that has joined at some time has now had every key.
func (b Batch) Completes(joined time.Time) bool { return b.IsLast && b.Began.After(joined) }

// audience has the readers of one step.
type audience struct {
	readers   []Reader
	perSecond uint64
	prefixes  []string // the longest one that all readers have in common; empty if none has a prefix

	byPrefix map[string][]int // indexes of readers
	lengths  []int            // of those prefixes
}

func newAudience(readers []Reader) *audience {
	a := &audience{readers: readers, byPrefix: map[string][]int{}}
	var all []string
	for i, r := range readers {
		a.perSecond = max(a.perSecond, r.PerSecond)
		all = append(all, r.Prefixes...)
		for _, prefix := range r.Prefixes {
			a.byPrefix[prefix] = append(a.byPrefix[prefix], i)
			a.lengths = append(a.lengths, len(prefix))
		}
	}

	slices.Sort(a.lengths)
	a.lengths = slices.Compact(a.lengths)
	if len(all) > 0 {
		a.prefixes = []string{rediscache.CommonPrefix(all)}
	}
	return a
}

// give passes a batch to each reader, with only its own keys.
func (a *audience) give(ctx context.Context, batch Batch) {
	own := make([][]string, len(a.readers))
	for _, key := range batch.Keys {
		for _, length := range a.lengths {
			for _, i := range a.byPrefix[key[:min(length, len(key))]] {
				if n := len(own[i]); n == 0 || own[i][n-1] != key { // the key may fit several prefixes of one reader
					own[i] = append(own[i], key)
				}
			}
		}
	}

	for i, r := range a.readers {
		batch.Keys = own[i]
		r.Take(ctx, batch)
	}
}
