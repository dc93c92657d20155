package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// chunk is the result of one read. For a sample it may have a cursor but no rows.
type chunk struct {
	rows   []mapping.Row
	cursor []string
	last   bool
	readAt time.Time // when the read began
}

// partOf returns the part of the table that a reconciliation compares. The salt of a sample is the reconciliation's id,
// so that the next leader continues with the same sample.
func partOf(record fsm.Reconciliation) (mysql.Part, error) {
	from, err := cursorOf("from", record.From)
	if err != nil {
		return mysql.Part{}, err
	}
	to, err := cursorOf("to", record.To)
	return mysql.Part{From: from, To: to, SamplePPM: record.SamplePPM, Salt: record.ID, Shards: record.ShardIDs()}, err
}

func cursorOf(what, encoded string) ([]string, error) {
	if encoded == "" {
		return nil, nil
	}
	cursor, err := mapping.DecodeKey(encoded)
	if err != nil {
		return nil, &failure{"range_invalid: " + what + ": " + err.Error()}
	}
	return cursor, nil
}

// sampled reports whether the reconciliation compares only a random sample.
func (p *reconciliation) sampled() bool { return p.part.SamplePPM%mysql.SampleWhole != 0 }

// scan reads the table in the order of its primary key, one chunk ahead of judge. The last chunk marks the end.
func (p *reconciliation) scan(ctx context.Context, after []string, out chan<- chunk) error {
	size := newSizer(p.config)
	p.fit(size)
	for isFirst := true; ; isFirst = false {
		if err := p.admit(ctx); err != nil {
			return err
		}
		var read mysql.Chunk
		var began time.Time
		var asked int
		err := p.retry(ctx, laneScan, func() error {
			began, asked = time.Now(), size.rows
			var err error
			read, err = p.source.ReadPart(ctx, p.mapping, p.part, after, size.rows)
			switch {
			case err != nil:
				size.failed()
			case p.sampled() && read.Cursor != nil:
				size.took(size.rows, time.Since(began)) // rows that the server has scanned
			case len(read.Rows) > 0 && len(read.Rows) < size.rows && read.Cursor != nil:
				size.cut(len(read.Rows), time.Since(began))
			default:
				size.took(len(read.Rows), time.Since(began))
			}
			return err
		})
		if err != nil {
			return err
		}
		if !p.sampled() {
			size.fitBytes(read.Rows)
		}
		p.progress.update(func(shown *Progress) { shown.ChunkRows = size.rows })
		if err := p.spend(ctx, len(read.Rows), len(read.Rows)*p.mapping.KeyCount()); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case out <- chunk{rows: read.Rows, cursor: read.Cursor, last: read.Cursor == nil, readAt: began}:
		}
		if read.Cursor == nil {
			return nil
		}
		after = read.Cursor

		// The second read of a small table only finds its end, and hundreds of them would queue for the turn.
		isSmall := isFirst && !p.sampled() && len(read.Rows) < asked && mapping.BytesOf(read.Rows) < smallTableBytes
		if isSmall {
			continue
		}
		if err := p.awaitTurn(ctx); err != nil {
			return err
		}
	}
}

// fit sets the size of reads. With a rate they are small, because many short reads disturb the server less than a few
// long ones. For a sample they are larger, because few of the rows that the server reads are returned.
func (p *reconciliation) fit(size *sizer) {
	if p.logged.RateMax > 0 {
		size.max = min(size.max, rowsAtATime(int(min(p.logged.RateMax, perSecondMax))))
	}
	if p.config.KeysPerSecond > 0 {
		size.max = min(size.max, rowsAtATime(p.config.KeysPerSecond/p.mapping.KeyCount()))
	}
	if p.sampled() {
		scale := func(rows int) int {
			return int(min(mysql.SampleRowsMax, uint64(rows)*mysql.SampleWhole/p.part.SamplePPM))
		}
		size.max, size.rows = scale(size.max), scale(size.rows)
	}
	size.set(size.rows)
}

// rowsAtATime returns the number of rows for ten milliseconds, but at least chunkRowsMin if these take at most half a
// second. With fewer rows, round trips would limit the rate.
func rowsAtATime(perSecond int) int {
	return max(1, perSecond/100, min(chunkRowsMin, (perSecond+1)/2))
}

// sizer finds the number of rows that can be read in the wanted time. A long statement holds back the server's purge,
// and one that exceeds the query timeout returns nothing.
type sizer struct {
	rows     int
	min, max int
	target   time.Duration
	rowNanos float64 // moving average
}

func newSizer(config Config) *sizer {
	return &sizer{rows: config.ChunkRowsStart, min: chunkRowsMin, max: config.ChunkRowsMax, target: config.ChunkTime}
}

// took adapts the size after a read. It at most doubles it, because a small chunk may have come from memory, and the
// next one may come from disk.
func (s *sizer) took(rows int, d time.Duration) {
	if rows == 0 {
		return
	}
	now := float64(max(d, 1)) / float64(rows)
	if s.rowNanos == 0 {
		s.rowNanos = now
	}
	s.rowNanos = (s.rowNanos + now) / 2
	s.min = min(s.min+1, chunkRowsMin)
	want := float64(s.target) / s.rowNanos
	s.set(int(min(want, float64(2*s.rows))))
}

// cut adapts the size after the source has returned fewer rows than were asked for, because more were too much for it.
func (s *sizer) cut(rows int, d time.Duration) {
	s.rows, s.min = rows, min(s.min, rows-1)
	s.took(rows, d)
}

// fitBytes makes the next read smaller if rows like these would have too many bytes.
func (s *sizer) fitBytes(rows []mapping.Row) {
	bytes := mapping.BytesOf(rows)
	if bytes == 0 {
		return
	}
	if fitting := max(1, len(rows)*mysql.ReadBytesAim/bytes); fitting < s.rows {
		s.rows, s.min = fitting, min(s.min, fitting)
	}
}

// failed halves the size, because the read may have failed for being too slow.
func (s *sizer) failed() {
	s.min = max(1, min(s.min, s.rows/2))
	s.set(s.rows / 2)
}

func (s *sizer) set(rows int) { s.rows = min(max(rows, s.min), s.max) }
