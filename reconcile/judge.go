package reconcile

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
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
	if ended || p.suspects.Len() >= p.config.OpenMax {
		chunks = nil
		why := waitConfirming
		if p.suspects.AwaitsRelay() {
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
	wait := p.suspects.UntilDue()
	if ready, _ := p.window.closed(); ready > 0 {
		wait = min(wait, max(0, p.config.CheckpointEvery-time.Since(p.saved)))
	}
	return wait
}

// judgeChunk compares rows with the cache, and adds them to the window.
func (p *reconciliation) judgeChunk(ctx context.Context, c *chunk) error {
	if _, err := p.mappingRecord(); err != nil {
		return err
	}
	batches, err := p.compareAndFill(ctx, c)
	if err != nil {
		return err
	}
	for _, b := range batches {
		p.judgeBatch(b)
	}
	if p.sampled() && c.cursor != nil { // so that the next leader does not read rows again that are not in the sample
		p.window.add(&stretch{cursor: mapping.EncodeKey(c.cursor)})
	}
	return nil
}

// batch has some rows of a chunk, and what became of each.
type batch struct {
	rows     []mapping.Row
	results  []compare.Result
	fillings []filling
}

// compareAndFill compares a chunk batch by batch. Meanwhile the absent keys of the batches before are written, which keeps Redis busy.
func (p *reconciliation) compareAndFill(ctx context.Context, c *chunk) (batches []batch, err error) {
	var fills errgroup.Group
	fills.SetLimit(fillsAtOnce)
	defer func() { _ = fills.Wait() }() // a fill that fails leaves its rows to events
	for rows := c.rows; len(rows) > 0; {
		n := compare.BatchSize(rows, p.mapping.KeyCount())
		b := batch{rows: rows[:n]}
		rows = rows[n:]
		if b.results, err = p.comparer.Rows(ctx, b.rows); err != nil {
			return nil, err
		}
		if err := p.paceAdding(ctx, b.results); err != nil {
			return nil, err
		}
		b.fillings = p.selectFills(b)
		batches = append(batches, b)
		fills.Go(func() error {
			p.fill(ctx, b, c.readAt)
			return nil
		})
		p.progress.compared(n)
	}
	return batches, nil
}

// judgeBatch adds rows to the window, in order, and those that differ to the suspects.
func (p *reconciliation) judgeBatch(b batch) {
	rows := b.rows
	if p.seeksLateRows() {
		p.memory.compared.add(rows)
	}

	var run tally // of the rows since the last stretch
	for i := range rows {
		result := &b.results[i]
		cursor := func() string { return mapping.EncodeKey(rows[i].PK) } // a function, because few rows need it
		end := func(s stretch) *stretch {
			s.cursor = cursor()
			s.tally = run
			run = tally{}
			return p.window.add(&s)
		}
		switch {
		case b.fillings[i] == filledByEvent:
			run.count(result, cursor)
			end(stretch{found: new(result.Ref), repair: repairFill})
			continue
		case b.fillings[i] == filledNow:
			run.count(result, cursor)
			run.countFilled()
		case !result.Differs():
			run.count(result, cursor)
		case result.Pending: // under load there are many, and reading them again would explain nothing
			run.countHot()
		default:
			p.suspect(end(stretch{open: true}), rows[i].Key, result.Ref, result.Unchecked)
			continue
		}
		if i == len(rows)-1 {
			end(stretch{})
		}
	}
}

// suspect keeps a stretch open until its last row has an outcome.
func (p *reconciliation) suspect(s *stretch, tuple []string, ref fsm.RowRef, unchecked uint64) {
	done := func(suspect *compare.Suspect, outcome compare.Outcome, seen *compare.Reading) {
		s.open = false
		if outcome == compare.InFlight {
			s.tally.countHot()
			// While the reader of changes is paused or behind, a row is in flight although no event may ever come for it.
			p.unproven = p.unproven || !seen.HasChange()
			isAskedFor := p.logged.Slot == 0 && p.logged.Mode != fsm.ReconciliationDryRun // a schedule would look again, but a person relies on it
			switch {
			case p.needed(), p.endsDoubt && !seen.HasChange():
				s.found, s.repair = &ref, repairKeys
			case isAskedFor && !seen.HasChange():
				s.found, s.repair = &ref, repairIfAllowed
			}
			return
		}
		s.tally.count(&seen.Result, func() string { return s.cursor })
		if outcome == compare.Dismissed {
			return
		}
		if unchecked > 0 {
			s.tally.unchecked.Rows++
			s.tally.unchecked.Keys += unchecked
		}
		s.found = &ref
		s.repair = p.repairOf(seen)
		s.example = p.example(suspect, seen)
		if p.logged.Mode != fsm.ReconciliationDryRun {
			s.removal = seen.Removal()
		}
	}
	p.suspects.Add(&compare.Suspect{Tuple: tuple, Ref: ref, Done: done})
}

// confirmDue takes the steps with the suspects that are due.
func (p *reconciliation) confirmDue(ctx context.Context) error {
	err := p.suspects.Step(ctx)
	open := p.suspects.Len()
	p.progress.update(func(shown *Progress) { shown.Open = open })
	return err
}
