package compare

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Reading is the result of reading a suspect's row, its keys, and the row again.
type Reading struct {
	Result
	Row *mapping.Row // of the second reading; nil if there was none

	// These are set with the outcome, for an adopted cache.
	Columns  []string // in which the value differs
	Relapsed bool     // it differs, but is dismissed because a removal would not help

	steady  bool // the row was the same both times
	refuted bool // the row is gone, or the row of a suspected orphan exists

	revision uint64    // of the state, before the readings
	began    uint64    // cluster time at that moment
	ended    time.Time // local time after the readings
	marks    []uint64  // of the relay of each source, after the readings: what their transactions wrote is visible to it by then

	changes
	relay relayState
	read  uint64 // the last token when the relay was first seen to be done: fan-outs up to it may explain a difference

	Siblings []Orphan // of a key without a row in a cache that Quiesce writes: the keys of its other templates
}

// changes describes the changes of a row since some revision of the state.
type changes struct {
	pending    bool // one is on its way, or will be delivered again
	delivered  bool
	remembered bool // the memory of deliveries reaches back that far
}

// none reports whether there certainly was no change.
func (c changes) none() bool { return !c.pending && !c.delivered && c.remembered }

// relayState is the progress of what reads the binary log or the outbox table.
type relayState int

const (
	relayDone   relayState = iota + 1 // all changes from before a mark are events
	relayBehind                       // not all of them yet
	relayPaused                       // not all of them, and somebody has paused it
)

// Agrees reports whether the keys had the right values.
func (r *Reading) Agrees() bool { return r.steady && !r.Differs() }

// MayBeOutdated reports whether a change that was delivered meanwhile, or is not an event yet, may explain a difference.
func (r *Reading) MayBeOutdated() bool { return r.delivered || !r.remembered || r.relay != relayDone }

// Reread reads each suspect's row, its keys, and the row again. It then asks what has changed meanwhile.
func (c *Comparer) Reread(ctx context.Context, suspects []*Suspect) ([]*Reading, error) {
	common := c.beginReading()
	tuples := tuplesOf(suspects)
	before, err := c.ReadRows(ctx, c.Mapping, tuples)
	if err != nil {
		return nil, err
	}

	keys := make([][]string, len(suspects))
	for i, s := range suspects {
		keys[i] = []string{s.Key}
		if s.Key == "" {
			keys[i] = c.Mapping.Keys(s.Tuple)
		} else if c.Mapping.Whole().NeedsRow() {
			keys[i] = append(keys[i], slices.DeleteFunc(c.Mapping.Keys(s.Tuple), func(key string) bool { return key == s.Key })...)
		}
	}
	values, err := c.readKeys(ctx, slices.Concat(keys...))
	if err == nil && c.seeksOrphans {
		err = c.readFormerTypes(ctx, slices.Concat(keys...), values)
	}
	if err != nil {
		return nil, err
	}

	after, err := c.ReadRows(ctx, c.Mapping, tuples)
	if err != nil {
		return nil, err
	}

	common.ended = time.Now()
	if c.Relays != nil {
		for _, source := range c.Mapping.Spec().AllSources() {
			common.marks = append(common.marks, c.Relays.Mark(source))
		}
	}

	readings := make([]*Reading, len(suspects))
	for i, s := range suspects {
		r := common
		r.Row = after[s.Ref.PK]
		first := before[s.Ref.PK]
		own := values[:len(keys[i])]
		values = values[len(own):]

		switch {
		case s.Key != "":
			r.steady = true
			r.refuted = !c.IsOrphan(s.Key, first) || !c.IsOrphan(s.Key, r.Row)
			r.Result, err = c.compareWithoutRow(s.Tuple, keys[i][:1], own[:1])
			r.Siblings = existing(keys[i][1:], own[1:])
			mayBeStale := r.Fate == orphan.Ask || (r.Fate == orphan.Report && c.valuesChanged)
			if mayBeStale && c.cachesRow(s.Key, own[0], r.Row) {
				r.markForDeletion()
			}
		case r.Row == nil:
			r.steady = true
			r.refuted = !s.MayBeDeleted
			r.Result, err = c.compareWithoutRow(s.Tuple, keys[i], own)
		default:
			r.steady = c.unchanged(first, r.Row)
			r.Result, err = c.compareWithRoom(ctx, r.Row, keys[i], own)
		}
		if err != nil {
			return nil, err
		}
		readings[i] = &r
	}

	if err := c.spareOthers(ctx, readings); err != nil {
		return nil, err
	}
	if err := c.findTwins(ctx, suspects, readings); err != nil {
		return nil, err
	}
	c.explain(suspects, readings)
	return readings, nil
}

// findTwins looks whether a key that has been wrong for a while has the value of another shard's row.
func (c *Comparer) findTwins(ctx context.Context, suspects []*Suspect, readings []*Reading) error {
	var tuples [][]string
	for i, r := range readings {
		if suspects[i].open && r.Row != nil && r.Verdict == mapping.Stale {
			tuples = append(tuples, suspects[i].Tuple)
		}
	}
	if len(tuples) == 0 || c.Twins == nil || !c.Mapping.NeedsRow() {
		return nil
	}
	var twins map[string]string
	err := c.Retry(ctx, func() (err error) {
		twins, err = c.Twins(ctx, c.Mapping, tuples)
		return err
	})
	for i, r := range readings {
		if why := twins[suspects[i].Ref.PK]; why != "" {
			r.Result = twinResult(why)
		}
	}
	return err
}

// unchanged reports whether a row that exists now was there before, with the same values if its keys depend on them.
func (c *Comparer) unchanged(before, now *mapping.Row) bool {
	if before == nil {
		return false
	}
	return !c.Mapping.NeedsRow() || sameRow(before, now)
}

func (c *Comparer) beginReading() (r Reading) {
	c.Log.View(func(s *fsm.State) { r.revision = s.Revision() })
	r.began = c.Log.Now()
	return r
}

// explain asks what has changed since each reading, or since its suspect was opened. The order matters: a change is first in
// the relay, then in the state, and then in the memory of deliveries, so it cannot slip between these questions.
func (c *Comparer) explain(suspects []*Suspect, readings []*Reading) {
	for i, r := range readings {
		if i > 0 && slices.Equal(r.marks, readings[i-1].marks) {
			r.relay = readings[i-1].relay
		} else {
			r.relay = c.relaysAt(r.marks)
		}
	}

	c.Log.View(func(state *fsm.State) {
		for i, s := range suspects {
			readings[i].pending = c.isPending(state, s.Ref)
		}
		c.awaitFanOuts(state, readings)
	})
	c.findBatchedRepeats(suspects, readings)

	for i, s := range suspects {
		r := readings[i]
		since := r.revision
		if s.open {
			since = s.revision
		}
		r.delivered, r.remembered = c.Deliveries.Recent(s.Ref, since)
	}
}

// findBatchedRepeats marks the rows as pending that wait for a repeat in a batch. That unpacks all batches, so it looks only for the
// differences that are about to be confirmed.
func (c *Comparer) findBatchedRepeats(suspects []*Suspect, readings []*Reading) {
	sought := map[string][]*Reading{}
	for i, r := range readings {
		if c.Mapping.Foreign() && r.Differs() && !r.pending && r.relay == relayDone {
			key := suspects[i].Ref.PK
			sought[key] = append(sought[key], r)
		}
	}
	if len(sought) == 0 {
		return
	}

	var batches []fsm.RepeatBatch
	c.Log.View(func(state *fsm.State) {
		state.RepeatBatches(c.Name, 0, func(b fsm.RepeatBatch) bool {
			batches = append(batches, b)
			return true
		})
	})

	for _, batch := range batches {
		for _, row := range batch.Rows() {
			for _, r := range sought[row.PK] {
				r.pending = true
			}
		}
	}
}

// awaitFanOuts makes the relay count as behind while it has not looked up all children of a parent that it has read.
func (c *Comparer) awaitFanOuts(state *fsm.State, readings []*Reading) {
	waits := map[uint64]bool{}
	for _, r := range readings {
		if r.relay != relayDone {
			continue
		}
		r.read = cmp.Or(r.read, state.Token())
		if _, asked := waits[r.read]; !asked {
			_, waits[r.read] = state.FanOutUpTo(c.Name, r.read)
		}
		if waits[r.read] {
			r.relay = relayBehind
		}
	}
}

func (c *Comparer) isPending(state *fsm.State, row fsm.RowRef) bool {
	_, willBeRepeated := state.Repeat(row)
	explainsValue := willBeRepeated && c.Mapping.NeedsRow()
	return explainsValue || HasEvent(state, row)
}

// relaysAt returns the state of the source that is furthest behind.
func (c *Comparer) relaysAt(marks []uint64) relayState {
	worst := relayDone
	for i, mark := range marks {
		worst = max(worst, c.relayAt(c.Mapping.Spec().AllSources()[i], mark))
	}
	return worst
}

func (c *Comparer) relayAt(source string, mark uint64) relayState {
	if c.Relays.Drained(source, mark) {
		return relayDone
	}
	paused := false
	c.Log.View(func(s *fsm.State) { paused = s.RelayPaused(source) })
	if paused {
		return relayPaused
	}
	return relayBehind
}

// IsOrphan reports whether a key lacks its row. If the mapping only removes keys, the row may have been found by a part of the key, or
// in another case. So post:7:old-title is an orphan too when row 7 has got another title.
func (c *Comparer) IsOrphan(key string, row *mapping.Row) bool {
	if IsMissing(row) {
		return true
	}
	return !c.Mapping.NeedsRow() && (row.Key == nil || !slices.Contains(c.Mapping.Keys(row.Key), key))
}

// cachesRow reports whether a key counts as a cached copy of a row, although it names it in another case or without its accents.
func (c *Comparer) cachesRow(key string, value mapping.Actual, row *mapping.Row) bool {
	if IsMissing(row) || row.Key == nil {
		return false
	}
	if c.Mapping.IsOtherSpelling(key, row.Key) {
		return orphan.FateOfSpelling(c.Mapping, key, value) == orphan.Delete
	}
	return slices.Contains(c.Mapping.DeliveredKeys(row.Key), key)
}

// HasChange reports whether a change of the row is known that has brought its keys up to date, or will do so.
func (r *Reading) HasChange() bool { return r.refuted || r.pending || r.delivered }

// MayBeOrphan reports whether a key without a row has no verdict only because the deliveries of its row are unknown.
func (r *Reading) MayBeOrphan() bool { return r.Orphan && !r.refuted && !r.pending && !r.delivered }

// IsKept reports whether the key has no row, and stays only because no change was missed.
func (r *Reading) IsKept() bool {
	return r.Fate == orphan.Report && !r.refuted && !r.pending && !r.delivered
}

// IsMissing reports whether a row does not exist, or is not part of the mapping.
func IsMissing(row *mapping.Row) bool { return row == nil || row.Excluded }

func sameRow(a, b *mapping.Row) bool {
	sameCell := func(x, y mapping.Cell) bool { return x.Null == y.Null && bytes.Equal(x.Bytes, y.Bytes) }
	return a.Excluded == b.Excluded && slices.EqualFunc(a.Values, b.Values, sameCell)
}

func tuplesOf(suspects []*Suspect) [][]string {
	tuples := make([][]string, len(suspects))
	for i, s := range suspects {
		tuples[i] = s.Tuple
	}
	return tuples
}
