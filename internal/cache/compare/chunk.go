package compare

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// chunkRows is the number of rows whose digests are compared together. One change in flight has all of them examined.
const chunkRows = 100

// cachedRow is a row with its keys, what Redis holds for them, and the place for its result.
type cachedRow struct {
	row    *mapping.Row
	keys   []string
	values []mapping.Actual
	result *Result
}

// matchByDigests compares the count and the digest of the values that some rows should have with those of their keys. If they are
// the same, it sets the results. It returns the rows that must still be examined one by one, which are all of them otherwise.
func (r *rules) matchByDigests(chunk []cachedRow) (unmatched []cachedRow) {
	if r.byMeaning || !r.mapping.NeedsRow() { // only the bytes that Quiesce writes can be predicted
		return chunk
	}

	var table, cache mapping.Sum
	for _, c := range chunk {
		if !r.isUpToDigests(c) || !r.digest(c) {
			unmatched = append(unmatched, c)
			continue
		}
		table.Merge(c.result.Expected)
		cache.Merge(c.result.Actual)
	}

	if table != cache {
		return chunk
	}
	return unmatched
}

// isUpToDigests reports whether a row's verdict depends only on its values. A digest does not show a wrong expiry, nor that a
// key may be absent.
func (r *rules) isUpToDigests(c cachedRow) bool {
	return c.row.Twin == "" && !slices.ContainsFunc(c.values, func(value mapping.Actual) bool {
		if value.Type == mapping.TypeNone {
			return r.fill || r.mapping.AllowsAbsence()
		}
		return !r.mapping.AllowsExpiry(value)
	})
}

// digest hashes both sides of a row, and sets the result that holds if its chunk is equal. It returns false for a row that has
// no value to cache.
func (r *rules) digest(c cachedRow) bool {
	*c.result = Result{Verdict: mapping.Equal, Key: c.keys[0], Values: c.values}
	for i, key := range c.keys {
		expected, hasValue := r.digests.DigestRow(key, c.row)
		if !hasValue {
			return false
		}
		c.result.Expected.Add(expected)

		if actual, isCached := r.digests.DigestActual(key, c.values[i]); isCached {
			c.result.Actual.Add(actual)
		}
	}
	return true
}
