package reconcile

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// tally has the sums of rows with a final verdict.
type tally struct {
	counts           fsm.ReconciliationCounts
	expected, actual mapping.Sum
	notComparable    []fsm.NotComparable
	unchecked        fsm.Unchecked
}

// count adds a row. pk returns its primary key. The sums only include rows with a verdict, so equal sums mean that
// there is no difference, even if other rows have no verdict.
func (t *tally) count(l look, pk func() string) {
	if l.leftOut {
		t.counts.LeftOut++
		return
	}
	t.counts.Rows++
	switch l.verdict {
	case mapping.FormatOnly:
		t.counts.FormatOnly++
	case mapping.NotComparable:
		t.addNotComparable(fsm.NotComparable{Reason: l.why, Rows: 1, PK: pk(), Key: l.key})
	}
	*t.class(l.verdict)++
	t.expected.Merge(l.expected)
	t.actual.Merge(l.actual)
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
	open    *suspect
	found   *fsm.RowRef
	repair  repair
	example *fsm.Difference
}

// repair is what is done about a difference, if the reconciliation repairs.
type repair int

const (
	repairNone repair = iota // nothing needs to be removed
	repairFill               // write an absent key, or the same value again, which overwrites nothing
	repairKeys
)

// window has the compared rows that are not logged yet, in the order of the table.
type window struct {
	stretches []*stretch
	open      int
}

// add appends a stretch. Stretches without a suspect are merged, so the window's size depends on the number of
// suspects.
func (w *window) add(s *stretch) {
	if s.open != nil {
		w.open++
	}
	if n := len(w.stretches); n > 0 {
		if last := w.stretches[n-1]; last.open == nil && last.found == nil {
			last.tally.merge(s.tally)
			last.cursor, last.open, last.found, last.repair, last.example = s.cursor, s.open, s.found, s.repair, s.example
			return
		}
	}
	w.stretches = append(w.stretches, s)
}

// due returns at most limit stretches whose open rows were opened at or before then, in the order of the table.
func (w *window) due(then uint64, limit int) []*stretch {
	var out []*stretch
	for _, s := range w.stretches {
		if s.open != nil && s.open.opened <= then && len(out) < limit {
			out = append(out, s)
		}
	}
	return out
}

// earliest returns when the oldest open row was opened.
func (w *window) earliest() (opened uint64, ok bool) {
	for _, s := range w.stretches {
		if s.open != nil && (!ok || s.open.opened < opened) {
			opened, ok = s.open.opened, true
		}
	}
	return opened, ok
}

// closed returns how many of the first stretches can be logged, and the number of differences in them.
func (w *window) closed() (stretches, found int) {
	for _, s := range w.stretches {
		if s.open != nil {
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
	for ; n < len(w.stretches) && w.stretches[n].open == nil; n++ {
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
