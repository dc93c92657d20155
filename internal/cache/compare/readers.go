package compare

import "github.com/quiescehq/quiesce/internal/mapping"

// Distrust determines which values count as stale that readers have stored in another form than a mapping of mode
// write_through_if_present has. Their repair removes them.
type Distrust uint8

const (
	DistrustWrong  Distrust = iota // those that certainly differ from their rows
	DistrustUnread                 // also those that cannot be compared
	DistrustAll                    // also right ones, which may have the form of the mapping's former revision
)

// reconsider returns the result for a key whose bytes differ from those that the mapping writes.
func (r *rules) reconsider(byBytes mapping.Examined, row *mapping.Row, value mapping.Actual) mapping.Examined {
	if r.ofReaders == nil || r.distrust == DistrustAll || !r.ofReaders.OfReaders(row.Key, row, value) {
		return byBytes
	}
	switch verdict, why := r.ofReaders.JudgeReaders(row, value); {
	case verdict == mapping.FormatOnly:
		return mapping.Examined{Verdict: verdict, Expected: byBytes.Expected, HasExpected: true, Actual: byBytes.Expected, HasActual: true}
	case verdict == mapping.NotComparable && r.distrust == DistrustWrong:
		return mapping.Examined{Verdict: verdict, Why: why}
	}
	return byBytes
}
