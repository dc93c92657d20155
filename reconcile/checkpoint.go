package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// checkpointIfDue logs completed rows every CheckpointEvery, as soon as a checkpoint's repairs are full, and without
// delay at the end.
func (p *reconciliation) checkpointIfDue(ctx context.Context, ended bool) error {
	for {
		ready, found := p.window.closed()
		full := found >= p.repairsAtOnce()
		if ready == 0 || !ended && !full && time.Since(p.saved) < p.config.CheckpointEvery {
			return nil
		}
		if err := p.checkpoint(ctx); err != nil {
			return err
		}
	}
}

// checkpoint logs one checkpoint. A reconciliation that repairs asks for approval at the first difference above its
// limit.
func (p *reconciliation) checkpoint(ctx context.Context) error {
	if _, err := p.mappingRecord(); err != nil {
		return err
	}
	steps, beyond := p.window.take(p.repairsAtOnce(), p.allowance())
	if len(steps) > 0 {
		if err := p.logSteps(ctx, steps); err != nil {
			return err
		}
	}
	if beyond == nil {
		return nil
	}
	c := p.logged.Counts
	return p.awaitApproval(ctx, fsm.ApproveCap, fmt.Sprintf("%d of %d rows differed and were repaired, which is the limit without an approval",
		c.Repaired-p.logged.Filled, c.Rows))
}

// allowance returns a function that reports whether the repairs of the next stretch are allowed. Filled keys are always
// allowed, and a dry run repairs nothing.
func (p *reconciliation) allowance() func(*stretch) bool {
	sofar := p.logged
	return func(s *stretch) bool {
		sofar.Counts.Rows += s.tally.counts.Rows
		if s.repair == repairNone || s.repair == repairFill || p.logged.Mode == fsm.ReconciliationDryRun {
			return true
		}

		isAllowed := sofar.Counts.Repaired-sofar.Filled < sofar.Allowance()
		if !isAllowed && s.repair == repairIfAllowed {
			s.repair = repairNone
			return true
		}
		sofar.Counts.Repaired++
		return isAllowed
	}
}

func (p *reconciliation) logSteps(ctx context.Context, steps []*stretch) error {
	c := p.step(steps)
	if err := p.paceRemovals(ctx, len(c.Repairs)); err != nil {
		return err
	}
	answer, err := p.propose(ctx, c)
	if err != nil {
		return err
	}
	if answer.Refused() {
		// Probably an earlier attempt was applied and its answer lost. Continuing from the record is right in any case.
		return fmt.Errorf("%w: %s", errMoved, answer.Detail)
	}
	p.logged.Cursor, p.logged.Counts, p.logged.Expected, p.logged.Actual, p.logged.Filled = c.Cursor, c.Counts, c.Expected, c.Actual, c.Filled
	p.logged.Estimate, p.logged.NotComparable, p.logged.Unchecked = p.estimate, c.NotComparable, c.Unchecked
	p.saved = time.Now()
	for _, s := range steps {
		p.relapses.Removed(s.removal)
	}
	return nil
}

// step returns the checkpoint after the given stretches.
func (p *reconciliation) step(steps []*stretch) fsm.CheckpointReconciliation {
	c := fsm.CheckpointReconciliation{ID: p.logged.ID, From: p.logged.Cursor, Cursor: p.logged.Cursor, Filled: p.logged.Filled, Estimate: p.estimate}
	sum := tally{counts: p.logged.Counts, notComparable: slices.Clone(p.logged.NotComparable), expected: sumOf(p.logged.Expected), actual: sumOf(p.logged.Actual)}
	sum.unchecked = p.logged.Unchecked
	for _, s := range steps {
		sum.merge(s.tally)
		if !p.sparse && len(s.cursor) <= fsm.PKBytesMax {
			c.Cursor = s.cursor
		}
		if s.example != nil {
			c.Samples = append(c.Samples, *s.example)
		}
		if s.found == nil || s.repair == repairNone || p.logged.Mode == fsm.ReconciliationDryRun {
			continue
		}
		c.Repairs = append(c.Repairs, *s.found)
		if s.repair == repairFill {
			c.Filled++
		}
	}
	sum.counts.Repaired += uint64(len(c.Repairs))
	c.Repairs = p.comparer.Events(c.Repairs)
	c.LongKeys, c.VeryLongKeys = fsm.HasLongKeys(c.Repairs), fsm.HasVeryLongKeys(c.Repairs)
	c.Filled += sum.filled
	c.Unchecked = sum.unchecked
	c.Counts, c.Expected, c.Actual, c.NotComparable = sum.counts, reconciliationSum(sum.expected), reconciliationSum(sum.actual), sum.notComparable
	return c
}

func sumOf(s fsm.ReconciliationSum) mapping.Sum {
	return mapping.Sum{Count: s.Count, Hi: s.Hi, Lo: s.Lo}
}
func reconciliationSum(s mapping.Sum) fsm.ReconciliationSum {
	return fsm.ReconciliationSum{Count: s.Count, Hi: s.Hi, Lo: s.Lo}
}

// repairOf returns the repair for a confirmed difference.
func (p *reconciliation) repairOf(seen *compare.Reading) repair {
	switch {
	case p.logged.Mode == fsm.ReconciliationInvalidate && !seen.Cached():
		return repairNone
	case p.logged.Fill && seen.Verdict == mapping.Missing:
		return repairFill
	}
	return repairKeys
}

// classUnverified is the class of keys whose values cannot be checked, because readers fill them.
const classUnverified = "unverified"

// example returns a difference to be shown, if the reconciliation has room for it. It does not contain masked values.
func (p *reconciliation) example(s *compare.Suspect, v *compare.Reading) *fsm.Difference {
	if p.samples >= p.rowSamplesMax() {
		return nil
	}
	p.samples++
	class := v.Class()
	if !p.mapping.NeedsRow() {
		class = classUnverified
	}
	held := v.Held()
	shown := p.mapping.ShowDifference(v.Row, held, p.comparer.Differing(v.Row, held), fsm.SampleBytesMax)
	return &fsm.Difference{PK: s.Ref.PK, Key: v.Key, Class: class, Expected: shown.Expected, Actual: shown.Actual,
		DifferenceMark: fsm.DifferenceMark{ExpectedAt: uint64(shown.ExpectedAt), ActualAt: uint64(shown.ActualAt), Member: shown.Member, ExpectedMember: shown.ExpectedMember, ActualMember: shown.ActualMember}}
}
