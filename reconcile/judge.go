package reconcile

import (
	"context"
	"math"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// judge compares the chunks with the cache, confirms differences that are old enough, and logs completed rows. It
// returns nil when the whole table is done.
func (p *reconciliation) judge(ctx context.Context, chunks <-chan chunk) error {
	p.samples = len(p.logged.Samples)
	ended := false
	for {
		if err := p.confirmDue(ctx); err != nil {
			return err
		}
		if err := p.checkpointIfDue(ctx, ended); err != nil {
			return err
		}
		if ended && len(p.window.stretches) == 0 {
			return nil
		}
		c, err := p.next(ctx, chunks, ended)
		if err != nil {
			return err
		}
		if c == nil {
			continue
		}
		if err := p.judgeChunk(ctx, c); err != nil {
			return err
		}
		ended = c.last
	}
}

// next returns the next chunk. It returns nil if there is no room, no chunk is left, or something is due before one
// arrives.
func (p *reconciliation) next(ctx context.Context, chunks <-chan chunk, ended bool) (*chunk, error) {
	if ended || p.window.open >= p.config.OpenMax {
		chunks = nil
		why := waitConfirming
		if len(p.waiting.rows) > 0 {
			why = waitRelay
		}
		p.progress.wait(laneJudge, why)
		defer p.progress.wait(laneJudge, "")
	}
	timer := time.NewTimer(p.untilDue())
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case c := <-chunks:
		return &c, nil
	case <-timer.C:
		return nil, nil
	}
}

// untilDue returns the time until something other than a new chunk needs work.
func (p *reconciliation) untilDue() time.Duration {
	wait := time.Duration(math.MaxInt64)
	if len(p.waiting.rows) > 0 {
		wait = relayPoll
	} else if opened, ok := p.window.earliest(); ok {
		due, now := opened+p.logged.ConfirmMs, p.log.Now()
		wait = time.Duration(due-min(now, due)) * time.Millisecond
	}
	if ready, _ := p.window.closed(); ready > 0 {
		wait = min(wait, max(0, p.config.CheckpointEvery-time.Since(p.saved)))
	}
	return wait
}

// judgeChunk compares rows with the cache, reads those that differ again, and adds all to the window.
func (p *reconciliation) judgeChunk(ctx context.Context, c *chunk) error {
	if _, err := p.mappingRecord(); err != nil {
		return err
	}
	for rows := c.rows; len(rows) > 0; {
		n := cut(rows, p.mapping.KeyCount())
		if err := p.judgeBatch(ctx, rows[:n]); err != nil {
			return err
		}
		rows = rows[n:]
	}
	if p.sampled() && c.cursor != nil { // so that the next leader does not read rows again that are not in the sample
		p.window.add(&stretch{cursor: mapping.EncodeKey(c.cursor)})
	}
	open := p.window.open
	p.progress.update(func(shown *Progress) { shown.Open = open })
	return nil
}

// judgment is the state of one row of a batch: a final verdict, no verdict, open, or to be filled.
type judgment struct {
	look    look
	hot     bool
	pending bool // hot because of a pending event, whose delivery will bring the keys up to date
	fill    bool
	suspect *suspect
}

func (p *reconciliation) judgeBatch(ctx context.Context, rows []mapping.Row) error {
	keys := make([]string, 0, p.mapping.KeyCount()*len(rows))
	for i := range rows {
		if rows[i].Key != nil {
			keys = p.mapping.AppendKeys(keys, rows[i].Key)
		}
	}
	actuals, err := p.readKeys(ctx, keys)
	if err != nil {
		return err
	}
	judgments := make([]judgment, len(rows))
	var suspects []*judgment
	for i := range rows {
		j, row := &judgments[i], &rows[i]
		if row.Key == nil {
			j.look = withoutKey(row)
			continue
		}
		n := p.mapping.KeyCount()
		var unchecked uint64
		if !p.mapping.NeedsRow() {
			unchecked = p.claimUnchecked(row, keys[:n], actuals[:n])
		}
		if j.look, err = examine(p.examiner, row, keys[:n], actuals[:n]); err != nil {
			return err
		}
		j.fill = p.needsExpiry(j.look, actuals[:n])
		if j.fill || !j.look.matches() {
			ref := fsm.RowRef{Mapping: p.logged.Mapping, PK: mapping.EncodeKey(row.Key)}
			j.suspect = &suspect{key: row.Key, ref: ref, unchecked: unchecked}
		}
		if j.fill {
			j.look.verdict = mapping.Equal
		} else if j.suspect != nil {
			suspects = append(suspects, j)
		}
		keys, actuals = keys[n:], actuals[n:]
	}
	if err := p.investigate(ctx, suspects); err != nil {
		return err
	}
	p.file(rows, judgments)
	return nil
}

// investigate reads suspects again until each is explained or open. Those with a pending event get no verdict at once:
// under load there are many, and reading them would explain nothing.
func (p *reconciliation) investigate(ctx context.Context, suspects []*judgment) error {
	p.log.View(func(s *fsm.State) {
		for _, j := range suspects {
			_, j.pending = s.Event(j.suspect.ref)
			j.pending = j.pending || s.RowPrepared(j.suspect.ref)
			j.hot = j.pending
		}
	})
	left := make([]*judgment, 0, len(suspects))
	for _, j := range suspects {
		// An absent key is filled at the first look. That is safe even if the row is changing: the event reads the row
		// again and overwrites nothing.
		j.fill = !j.hot && p.logged.Fill && j.look.verdict == mapping.Missing
		if !j.hot && !j.fill {
			left = append(left, j)
		}
	}
	for looks := 0; len(left) > 0 && looks < looksMax; looks++ {
		var again []*judgment
		for len(left) > 0 {
			n := min(len(left), mysql.BatchRowsMax)
			moving, err := p.lookAgain(ctx, left[:n])
			if err != nil {
				return err
			}
			again, left = append(again, moving...), left[n:]
		}
		left = again
	}
	for _, j := range left {
		j.hot = true
	}
	return nil
}

// lookAgain checks a batch of suspects again, and returns those whose rows have changed.
func (p *reconciliation) lookAgain(ctx context.Context, batch []*judgment) (again []*judgment, err error) {
	suspects := make([]*suspect, len(batch))
	for i, j := range batch {
		suspects[i] = j.suspect
	}
	seen, err := p.reread(ctx, suspects)
	if err != nil {
		return nil, err
	}
	p.interrogate(suspects, seen)
	for i, j := range batch {
		switch j.suspect.rule(seen[i]) {
		case ruledMatch:
			j.look, j.suspect = seen[i].look, nil
		case ruledHot:
			j.hot = true
		case ruledAgain:
			again = append(again, j)
		}
	}
	return again, nil
}

// file adds the rows to the window, in order.
func (p *reconciliation) file(rows []mapping.Row, judgments []judgment) {
	var run tally
	plain := 0 // number of rows since the last open one
	for i, j := range judgments {
		cursor := func() string { return mapping.EncodeKey(rows[i].PK) } // a function, because few rows need it
		plain++
		switch {
		case j.hot && !j.pending && p.needed():
			run.countHot()
			p.window.add(&stretch{cursor: cursor(), tally: run, found: &j.suspect.ref, repair: repairKeys})
			run, plain = tally{}, 0
		case j.hot:
			run.countHot()
		case j.suspect == nil:
			run.count(j.look, cursor)
		case j.fill:
			run.count(j.look, cursor)
			p.window.add(&stretch{cursor: cursor(), tally: run, found: &j.suspect.ref, repair: repairFill}) // without an example, because the key was allowed to be absent
			run, plain = tally{}, 0
		default:
			p.window.add(&stretch{cursor: cursor(), tally: run, open: j.suspect})
			run, plain = tally{}, 0
		}
		if i == len(rows)-1 && plain > 0 {
			p.window.add(&stretch{cursor: cursor(), tally: run})
		}
	}
	p.progress.compared(len(rows))
}
