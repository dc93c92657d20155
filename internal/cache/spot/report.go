// Package spot has the result of spot checks: the comparisons of a few rows with their keys that the leader makes all the
// time. Package reconcile makes them, and package health turns their result into the state of a cache.
package spot

import (
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// Report is what the spot checks of this leader have seen of one cache.
type Report struct {
	// Off is why the cache gets no spot checks, as a sentence. If it is set, all other fields but Example and NoValues are zero.
	Off      string
	NoValues bool // the cache has no value that can be compared

	Looked    time.Time // when the last look began that could read both servers; zero if there was none
	Settled   time.Time // a look that was asked for began at this time, and all its differences have a verdict
	Hindrance string    // why the last attempt could not look; empty if it could
	Unseen    string    // what cannot be looked at, as a sentence

	Hour, Term Counts        // in the last hour, and since this node began to lead
	Within     time.Duration // in which every row and key is looked at, at the present pace
	RowsWithin time.Duration // the same without the keys that have no row, which only a scan of the whole target finds

	Wrong     bool     // a confirmed difference is left, or may be
	Repairing bool     // the leader repairs it by itself
	Example   *Example // one of those differences, and a key without a row only if there is no other

	SeenSince time.Time // every row has been looked at since then, and has its verdict; zero if there is no such time

	NotComparable   string   // why a row that was looked at lately can have no key or no value
	NotComparablePK []string // of that row, if it is known

	// These are only set for an adopted cache.
	OtherMembers []string // of its values, which are not compared
	Relapsed     []string // the columns whose differences have come back after a removal
	Kept         string   // a key without a row that was seen lately, and stays because no change was missed
}

// Counts has the number of rows that were compared, and of the confirmed differences among them.
type Counts struct{ Rows, Different uint64 }

// ClassOrphan is the class of a key without a row.
const ClassOrphan = "orphan"

// Example is a key that differs.
type Example struct {
	Key   string
	Class string // as in a reconciliation: stale, missing, wrong_type, no_ttl, wrong_ttl or orphan
}

// Spelling is a key that spells its row in a way that no change of the row invalidates. Package adopt finds such keys.
type Spelling struct {
	Key         string // empty if none was found
	FoundAt     uint64 // cluster time
	IsPermanent bool   // it has no expiry, so it is not deleted unasked
}

// Found has the confirmed differences of a cache about which nothing was done yet.
type Found struct {
	Rows    []fsm.RowRef // whose keys are wrong
	Many    bool         // there are more, or were within the last minute
	Orphans bool         // there are keys without a row
}

// Remedy names the action that the leader has taken on the differences of a [Found].
type Remedy int

// The remedies.
const (
	Reported   Remedy = iota // nothing; the status shows them
	Rewritten                // each of the rows has got an event
	Reconciled               // the cache is marked for a reconciliation
)
