package reconcile

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// A table is divided until no segment has more than this share of its rows. Then a twentieth of the table has a whole
	// segment in it, even if the server's estimates are a little too low.
	segmentShare = 48
	segmentsMax  = 128
	splitsAtOnce = 3 // for each window of a turn

	// All segments should get a turn within this time. A table that is read whole in it is not divided.
	segmentsWithin = 25 * time.Second

	// spotVerdict is how long after a look a difference is confirmed at the latest, unless the servers are slow.
	spotVerdict = 10 * time.Second
)

// table holds the mapping and the source whose rows a sweep reads.
type table struct {
	mapping *mapping.Mapping
	source  Source
}

// sweep moves through a table again and again. A large table is divided into segments, which take turns. So damage to
// neighbouring rows is found soon wherever they are, and each row is still read once in a pass.
type sweep struct {
	segments  []*segment
	total     uint64    // rows of the table. The estimates of segments add up to more, because InnoDB doubles those of large ranges
	estimated time.Time // when the last segment was estimated; new rows are usually there
	restUntil time.Time

	turned time.Time     // when the last turn was taken
	gap    time.Duration // moving average of the time between two turns, without rests; 0 before the second one

	visits []visit // of the last read
}

// segment is a range of primary keys.
type segment struct {
	part    mysql.Part
	rows    uint64
	counted bool    // rows is the result of a pass, and not an estimate
	whole   bool    // it cannot be divided
	due     float64 // the segment with the lowest value is read next

	cursor   []string  // nil at the beginning of a pass
	read     uint64    // in this pass
	expected uint64    // rows when this pass began
	began    time.Time // of this pass
	seen     time.Time // the beginning of the last complete pass
}

func newSweep(rows uint64) sweep { return sweep{segments: []*segment{{rows: rows}}, total: rows} }

func (s *sweep) rows() (n uint64) {
	for _, x := range s.segments {
		n += x.rows
	}
	return n
}

func (s *sweep) counted() bool {
	return !slices.ContainsFunc(s.segments, func(x *segment) bool { return !x.counted })
}

// seenSince returns a time since which every row has been read, or zero if there is none.
func (s *sweep) seenSince() time.Time {
	return slices.MinFunc(s.segments, func(a, b *segment) int { return a.seen.Compare(b.seen) }).seen
}

// within returns the time in which a wrong key is found, if each turn has some windows. gapMax is the time between two turns if all
// caches take theirs.
func (s *sweep) within(window, windows int, gapMax time.Duration) time.Duration {
	needed := int(max(s.rows(), s.total)/uint64(window)) + len(s.segments)
	turns := time.Duration((needed + windows - 1) / windows)
	pass := turns * cmp.Or(s.gap, gapMax)
	if !s.counted() && len(s.segments) > 1 {
		pass += pass / 2 // a segment whose rows were underestimated gets too few turns
	}
	pass = max(pass, spotRest+cmp.Or(s.gap, gapMax))
	return pass + pass/4 + spotVerdict
}

// rewindIfSmall begins the pass anew if the table has at most the given number of rows.
func (s *sweep) rewindIfSmall(rows int) {
	if s.rows() <= uint64(rows) {
		for _, x := range s.segments {
			x.cursor, x.read = nil, 0
		}
	}
}

// visit has the number of windows that one turn reads from a segment.
type visit struct {
	*segment
	windows int
	before  segment // as it was
}

// plan returns the visits of the next turn. A segment gets no more windows than its estimated remaining rows fill.
func (s *sweep) plan(window, windows int) (visits []visit) {
	planned := map[*segment]int{}
	due := func(x *segment) float64 { return x.due + float64(planned[x])*x.share(window) }
	open := slices.Clone(s.segments)
	for range windows {
		if len(open) == 0 {
			break
		}
		next := slices.MinFunc(open, func(a, b *segment) int { return cmp.Compare(due(a), due(b)) })
		planned[next]++
		if next.read+uint64(planned[next]*window) > next.rows {
			open = slices.DeleteFunc(open, func(x *segment) bool { return x == next })
		}
	}

	for _, x := range s.segments {
		if planned[x] > 0 {
			visits = append(visits, visit{segment: x, windows: planned[x], before: *x})
		}
	}
	return visits
}

// share returns the part of the segment that a window is.
func (x *segment) share(window int) float64 {
	return float64(window) / float64(max(x.rows, uint64(window)))
}

// read returns the next rows of the segments whose turn it is, and how many windows it has used for that.
func (s *sweep) read(ctx context.Context, p table, window, windows int) (rows []mapping.Row, used int, err error) {
	s.visits = s.plan(window, windows)
	began := time.Now()
	asked := make([]mysql.Window, len(s.visits))
	for i, v := range s.visits {
		asked[i] = mysql.Window{Part: v.part, After: v.cursor, Limit: v.windows * window}
		used += v.windows
	}

	chunks, err := p.readWindows(ctx, asked)
	if err != nil {
		s.unread()
		return nil, used, err
	}

	for i, v := range s.visits {
		if v.cursor == nil {
			v.began, v.expected = began, v.rows
		}
		s.advance(v, chunks[i], window)
		rows = append(rows, chunks[i].Rows...)
	}
	return rows, used, nil
}

// readWindows returns a chunk for each window. It needs one statement if the source can read them together.
func (p table) readWindows(ctx context.Context, windows []mysql.Window) ([]mysql.Chunk, error) {
	if len(windows) > 1 {
		if chunks, err := p.source.ReadWindows(ctx, p.mapping, windows); chunks != nil || err != nil {
			return chunks, err
		}
	}

	chunks := make([]mysql.Chunk, len(windows))
	for i, w := range windows {
		all := &chunks[i]
		all.Cursor = w.After
		for range 2 { // only a second read shows whether a short one has reached the end
			chunk, err := p.source.ReadPart(ctx, p.mapping, w.Part, all.Cursor, w.Limit-len(all.Rows))
			if err != nil {
				return nil, err
			}
			all.Rows, all.Cursor = append(all.Rows, chunk.Rows...), chunk.Cursor
			if all.Cursor == nil || len(all.Rows) >= w.Limit {
				break
			}
		}
	}
	return chunks, nil
}

// advance moves a segment past a chunk.
func (s *sweep) advance(v visit, chunk mysql.Chunk, window int) {
	x := v.segment
	x.cursor = chunk.Cursor
	x.read += uint64(len(chunk.Rows))
	x.rows = max(x.rows, x.read)
	x.due += float64(v.windows) * x.share(window)

	if x.cursor == nil {
		x.rows, x.counted, x.whole, x.read, x.seen = x.read, true, false, 0, x.began
		s.restUntil = s.seenSince().Add(spotRest)
		if s.counted() {
			s.total = s.rows()
		}
	}

	if x.read > 2*x.expected+spotWholeRows { // rows are added faster than they are read, and the older ones must not wait for ever
		x.cursor, x.read = nil, 0
	}
}

// unread takes the last read back, because its rows could not be compared. The next turn goes to other segments.
func (s *sweep) unread() {
	for _, v := range s.visits {
		due := v.due
		*v.segment = v.before
		v.due = max(due, v.before.due+1)
	}
}

// divide notes that the sweep takes a turn of some windows, and divides its largest segments if they are too large. gapMin is the
// shortest possible time between two turns.
func (s *sweep) divide(ctx context.Context, p table, windows int, gapMin time.Duration) (err error) {
	s.noteTurn(gapMin)

	if last := s.segments[len(s.segments)-1]; time.Since(s.estimated) > segmentsWithin && last.cursor != nil {
		rows, err := p.source.EstimateRows(ctx, p.mapping, last.part)
		if err != nil {
			return err
		}
		if s.estimated = time.Now(); rows > 3*last.rows {
			s.total += rows - last.rows
			last.rows, last.expected, last.counted = rows, rows, false
		}
	}

	for range splitsAtOnce * windows {
		at := s.tooLarge(windows)
		if at < 0 {
			return nil
		}
		if err := s.split(ctx, p, at); err != nil {
			return err
		}
	}
	return nil
}

func (s *sweep) noteTurn(gapMin time.Duration) {
	now := time.Now()
	if !s.turned.IsZero() {
		gap := max(gapMin, min(now.Sub(s.turned), now.Sub(s.restUntil)))
		s.gap = (7*cmp.Or(s.gap, gap) + gap) / 8
	}
	s.turned = now
}

// tooLarge returns the index of the segment to divide next, or -1.
func (s *sweep) tooLarge(windows int) int {
	if s.gap == 0 {
		return -1
	}
	turns, total := windows*int(segmentsWithin/s.gap), s.total
	if len(s.segments) >= min(turns, segmentsMax) || total <= uint64(max(turns*spotWindowMin, spotWholeRows)) {
		return -1
	}

	largest := -1
	for i, x := range s.segments {
		if !x.whole && x.rows > max(total/segmentShare, 2*spotWindowMax) && (largest < 0 || x.rows > s.segments[largest].rows) {
			largest = i
		}
	}
	return largest
}

// split divides a segment. Both halves begin a new pass.
func (s *sweep) split(ctx context.Context, p table, at int) error {
	x := s.segments[at]
	middle, err := p.source.Split(ctx, p.mapping, x.part)
	if err != nil || middle == nil {
		x.whole = true // a failure of the server also shows in the next read
		return nil
	}

	halves := []*segment{{part: mysql.Part{From: x.part.From, To: middle}}, {part: mysql.Part{From: middle, To: x.part.To}}}
	for _, half := range halves {
		if half.rows, err = p.source.EstimateRows(ctx, p.mapping, half.part); err != nil {
			return err
		}
		half.due, half.seen = x.due, x.seen
	}

	s.segments = slices.Replace(s.segments, at, at+1, halves...)
	return nil
}
