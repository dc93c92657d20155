package reconcile

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// tally has the sums of rows with a final verdict.
type tally struct {
	counts           fsm.ReconciliationCounts
	expected, actual mapping.Sum
	notComparable    []fsm.NotComparable
	unchecked        fsm.Unchecked
	filled           uint64 // rows whose keys were written without events
}

// count adds a row. pk returns its primary key. The sums only include rows with a verdict, so equal sums mean that
// there is no difference, even if other rows have no verdict.
func (t *tally) count(l *compare.Result, pk func() string) {
	if l.LeftOut {
		t.counts.LeftOut++
		return
	}
	t.counts.Rows++
	switch l.Verdict {
	case mapping.FormatOnly:
		t.counts.FormatOnly++
	case mapping.NotComparable:
		t.addNotComparable(fsm.NotComparable{Reason: l.Why, Rows: 1, PK: pk(), Key: l.Key})
	}
	*t.class(l.Verdict)++
	t.expected.Merge(l.Expected)
	t.actual.Merge(l.Actual)
}

// otherReasons is the reason for all rows beyond the limit of distinct reasons.
const otherReasons = "for other reasons"

// addNotComparable adds rows to those with the same reason.
func (t *tally) addNotComparable(add fsm.NotComparable) {
	at := slices.IndexFunc(t.notComparable, func(n fsm.NotComparable) bool { return n.Reason == add.Reason })
	if at < 0 && len(t.notComparable) == fsm.NotComparableMax {
		at, add.Reason = fsm.NotComparableMax-1, otherReasons
	}
	if at >= 0 {
		add.Rows += t.notComparable[at].Rows
		t.notComparable[at] = add
		return
	}
	t.notComparable = append(t.notComparable, add)
}

func (t *tally) countFilled() {
	t.filled++
	t.counts.Repaired++
}

func (t *tally) countHot() {
	t.counts.Rows++
	t.counts.InFlight++
}

func (t *tally) class(v mapping.Verdict) *uint64 {
	switch v {
	case mapping.Equal, mapping.FormatOnly:
		return &t.counts.Equal
	case mapping.NotCached:
		return &t.counts.NotCached
	case mapping.NotComparable:
		return &t.counts.NotComparable
	case mapping.Missing:
		return &t.counts.Missing
	case mapping.WrongType:
		return &t.counts.WrongType
	case mapping.NoTTL, mapping.WrongTTL:
		return &t.counts.NoTTL
	}
	return &t.counts.Stale
}

func (t *tally) merge(o tally) {
	c := &t.counts
	c.Rows += o.counts.Rows
	c.Equal += o.counts.Equal
	c.FormatOnly += o.counts.FormatOnly
	c.NotCached += o.counts.NotCached
	c.InFlight += o.counts.InFlight
	c.NotComparable += o.counts.NotComparable
	c.LeftOut += o.counts.LeftOut
	c.Stale += o.counts.Stale
	c.Missing += o.counts.Missing
	c.WrongType += o.counts.WrongType
	c.NoTTL += o.counts.NoTTL
	c.Repaired += o.counts.Repaired
	t.filled += o.filled
	t.unchecked.Rows += o.unchecked.Rows
	t.unchecked.Keys += o.unchecked.Keys
	t.expected.Merge(o.expected)
	t.actual.Merge(o.actual)
	for _, n := range o.notComparable {
		t.addNotComparable(n)
	}
}

// stretch is a series of rows in the order of the table. Only its last row may be open or have a confirmed difference.
// So the scan can be logged up to any row: with exactly as many repairs as allowed, and never past a row without a
// verdict.
type stretch struct {
	cursor  string // primary key of its last row
	tally   tally
	open    bool
	found   *fsm.RowRef
	repair  repair
	example *fsm.Difference
	removal compare.Removal
}

// repair is what is done about a difference, if the reconciliation repairs.
type repair int

const (
	repairNone repair = iota // nothing needs to be removed
	repairFill               // write an absent key, or the same value again, which overwrites nothing
	repairKeys
	repairIfAllowed // the row has no verdict, so it is no reason to ask for an approval
)

// window has the compared rows that are not logged yet, in the order of the table.
type window struct {
	stretches []*stretch
}

// add appends a stretch, and returns the one that now ends with its last row. Stretches without a suspect are merged, so the
// window's size depends on the number of suspects.
func (w *window) add(s *stretch) *stretch {
	if n := len(w.stretches); n > 0 {
		if last := w.stretches[n-1]; !last.open && last.found == nil {
			last.tally.merge(s.tally)
			s.tally = last.tally
			*last = *s
			return last
		}
	}
	w.stretches = append(w.stretches, s)
	return s
}

// closed returns how many of the first stretches can be logged, and the number of differences in them.
func (w *window) closed() (stretches, found int) {
	for _, s := range w.stretches {
		if s.open {
			break
		}
		stretches++
		if s.found != nil {
			found++
		}
	}
	return stretches, found
}

// take removes and returns the first stretches that can be logged, with at most limit differences. It stops at the
// first one that allowed refuses, and returns that separately.
func (w *window) take(limit int, allowed func(*stretch) bool) (taken []*stretch, beyond *stretch) {
	n := 0
	for ; n < len(w.stretches) && !w.stretches[n].open; n++ {
		if w.stretches[n].found != nil && limit == 0 {
			break
		}
		if !allowed(w.stretches[n]) {
			beyond = w.stretches[n]
			break
		}
		if w.stretches[n].found != nil {
			limit--
		}
	}
	taken, w.stretches = w.stretches[:n:n], w.stretches[n:]
	return taken, beyond
}
