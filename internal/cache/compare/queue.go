package compare

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// relayPoll is the time between two questions to a relay that is behind.
const relayPoll = 20 * time.Millisecond

// Queue holds suspects until each has an outcome.
type Queue struct {
	Comparer  *Comparer
	ConfirmMs uint64        // how long a difference must last
	RelayWait time.Duration // for the relay, after the last reading
	BatchSize int           // suspects that are read at once; 0 means as many as the size of the rows allows

	// WaitingMax limits the readings that are kept. While as many suspects wait for the relay, no open one is read.
	WaitingMax int
	// WithoutRelay confirms a difference although the relay is paused or too slow.
	WithoutRelay bool
	// Relapses dismisses the differences that a removal has not mended. It may be nil.
	Relapses *Relapses
	// HasRow is told of each key that [Queue.AddOrphans] does not suspect, because it has a row. It may be nil.
	HasRow func(RowOfKey)

	fresh    []*Suspect // to be read at once
	open     []*Suspect // about in the order of their opening
	waiting  []*Suspect // for the relay
	readings []*Reading // of those that wait
}

// Add adds a suspect, which the next Step reads. One that has had its outcome may be added again.
func (q *Queue) Add(s *Suspect) {
	s.progress = progress{}
	q.fresh = append(q.fresh, s)
}

// AddOrphans adds those of the suspects whose Key exists without a row, and returns their number and that of the keys that are
// another program's. isNew is asked about each key whose row is missing, and reports whether it has not been added before.
func (q *Queue) AddOrphans(ctx context.Context, suspects []*Suspect, isNew func(key string) bool) (added, foreign int, err error) {
	c := q.Comparer
	reading := c.beginReading()
	rows, err := c.ReadRows(ctx, c.keysOnly(), tuplesOf(suspects))
	if err != nil {
		return 0, 0, err
	}

	var withoutRow []*Suspect
	var keys []string
	for _, s := range suspects {
		row := rows[s.Ref.PK]
		switch isOrphan := c.IsOrphan(s.Key, row); {
		case isOrphan && isNew(s.Key):
			withoutRow = append(withoutRow, s)
			keys = append(keys, s.Key)
		case !isOrphan && row.PK != nil && q.HasRow != nil:
			q.HasRow(RowOfKey{Ref: s.Ref, Row: row})
		}
	}

	values, err := c.readKeys(ctx, keys)
	if err != nil {
		return 0, 0, err
	}

	for i, s := range withoutRow {
		result, err := c.compareWithoutRow(s.Tuple, keys[i:i+1], values[i:i+1])
		switch {
		case err != nil:
			return 0, 0, err
		case result.lacksRow():
			added++
			s.openWith(&reading)
			q.open = append(q.open, s)
		case result.Foreign:
			foreign++
		}
	}
	return added, foreign, nil
}

// Len returns the number of suspects without an outcome.
func (q *Queue) Len() int { return len(q.fresh) + len(q.open) + len(q.waiting) }

// AwaitsRelay reports whether a suspect waits only for the relay.
func (q *Queue) AwaitsRelay() bool { return len(q.waiting) > 0 }

// Clear forgets all suspects.
func (q *Queue) Clear() {
	q.fresh = nil
	q.open = nil
	q.waiting = nil
	q.readings = nil
}

// Step does all that is due. After an error no suspect is lost.
func (q *Queue) Step(ctx context.Context) error {
	q.askRelayAgain()
	for {
		from, n := q.due()
		if n == 0 {
			return nil
		}
		batch := (*from)[:n]
		readings, err := q.Comparer.Reread(ctx, batch)
		if err != nil {
			return err
		}
		*from = (*from)[n:]
		q.judge(batch, readings)
	}
}

// UntilDue returns the time until Step has something to do.
func (q *Queue) UntilDue() time.Duration {
	switch {
	case len(q.fresh) > 0:
		return 0
	case len(q.waiting) > 0:
		return relayPoll
	case len(q.open) == 0:
		return math.MaxInt64
	}
	due := q.open[0].openedAt + q.ConfirmMs
	return time.Duration(due-min(q.Comparer.Log.Now(), due)) * time.Millisecond
}

// ReleaseChanged ends the wait of the open suspects whose row has changed since, as in flight and without a reading.
func (q *Queue) ReleaseChanged() {
	pending := map[*Suspect]bool{}
	q.Comparer.Log.View(func(state *fsm.State) {
		for _, s := range q.open {
			pending[s] = q.Comparer.isPending(state, s.Ref)
		}
	})
	q.open = slices.DeleteFunc(q.open, func(s *Suspect) bool {
		delivered, _ := q.Comparer.Deliveries.Recent(s.Ref, s.revision)
		changed := pending[s] || delivered
		if changed {
			s.Done(s, InFlight, nil)
		}
		return changed
	})
}

// due returns the list whose first n suspects are read next.
func (q *Queue) due() (from *[]*Suspect, n int) {
	most := cmp.Or(q.BatchSize, RowsAtOnce(int(q.Comparer.rowBytes.Load()), q.Comparer.Mapping.KeyCount()))
	if len(q.fresh) > 0 {
		return &q.fresh, min(len(q.fresh), most)
	}
	if len(q.waiting) >= q.WaitingMax {
		return nil, 0
	}
	now := q.Comparer.Log.Now()
	for n < min(len(q.open), most) && q.open[n].openedAt+q.ConfirmMs <= now {
		n++
	}
	return &q.open, n
}

func (q *Queue) askRelayAgain() {
	if len(q.waiting) == 0 {
		return
	}
	suspects := q.waiting
	readings := q.readings
	q.waiting = nil
	q.readings = nil
	q.Comparer.explain(suspects, readings)
	q.judge(suspects, readings)
}

func (q *Queue) judge(suspects []*Suspect, readings []*Reading) {
	for i, s := range suspects {
		r := readings[i]
		late := time.Since(r.ended) >= q.RelayWait
		relayIsStuck := late || r.relay == relayPaused
		if q.WithoutRelay && relayIsStuck {
			r.relay = relayDone
		}

		switch outcome := s.judge(r); {
		case outcome == readAgain:
			q.fresh = append(q.fresh, s)
		case outcome == opened:
			q.open = append(q.open, s)
		case outcome == awaitsRelay && late:
			s.Done(s, InFlight, r)
		case outcome == awaitsRelay:
			q.waiting = append(q.waiting, s)
			q.readings = append(q.readings, r)
		case outcome == Confirmed:
			q.confirm(s, r)
		default:
			s.Done(s, outcome, r)
		}
	}
}

func (q *Queue) confirm(s *Suspect, r *Reading) {
	r.Columns = q.Comparer.Inspect(r.Row, &r.Result).Differing
	if !q.Relapses.isFutile(r) {
		s.Done(s, Confirmed, r)
		return
	}
	r.excuse()
	s.Done(s, Dismissed, r)
}
