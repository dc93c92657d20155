package repeat

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
)

// A batch takes the same steps as a single row, but without events. The leader unpacks its rows and has their keys removed. It keeps in
// memory how far each step has come, and logs only the last step, which deletes the batch.

const (
	// A mapping is in a bulk change if it has got bulkRows within bulkWithin. Its repeats would then slow its first removals down,
	// so they wait, but at most for bulkWaitMax.
	bulkRows    = 5 * fsm.EventsBatchMax
	bulkWithin  = 500 * time.Millisecond
	bulkWaitMax = time.Minute

	// endEvery is the least time between two entries that end batches, unless there is a backlog.
	endEvery = 500 * time.Millisecond
)

// batchSteps takes the steps of the batches during one term. It belongs to the goroutine of Run.
type batchSteps struct {
	*Task
	taken map[stepOf]cursor // the last batch that has taken a step, or a later step
	endAt time.Time         // before which no batch takes its last step
}

type stepOf struct {
	mapping string
	step    fsm.RepeatStep
}

// cursor identifies a batch.
type cursor struct{ at, token uint64 }

// turn has the batches of one mapping that take a step together.
type turn struct {
	stepOf
	revision uint64
	batches  []fsm.RepeatBatch
	more     bool // further batches are due
	rest     []fsm.RowRef
}

// take gives each mapping one turn. It reports whether more batches are due already.
func (b *batchSteps) take(ctx context.Context) (more bool) {
	turns := b.dueTurns()
	var running sync.WaitGroup // a Redis that hangs must not hold up the other ones
	for _, t := range turns {
		running.Go(func() { t.rest = b.remove(ctx, t.rows()) })
	}
	running.Wait()

	var ends []fsm.Command
	for _, t := range turns {
		last := t.batches[len(t.batches)-1]
		if t.step == fsm.RepeatLast {
			ends = append(ends, t.end(last))
		} else { // the last step makes up for the rest
			b.note(t.stepOf, last)
		}
		more = more || t.more
	}
	if len(ends) > 0 && !more {
		b.endAt = time.Now().Add(endEvery)
	}
	b.propose(ctx, ends)
	return more
}

func (b *batchSteps) dueTurns() (turns []*turn) {
	now := b.log.Now()
	b.log.View(func(s *fsm.State) {
		maps.DeleteFunc(b.taken, func(of stepOf, _ cursor) bool {
			_, exists := s.Mapping(of.mapping)
			return !exists
		})
		s.Mappings("", func(m fsm.Mapping) bool {
			if t := b.turnOf(s, m, now); t != nil {
				turns = append(turns, t)
			}
			return true
		})
	})
	return turns
}

// turnOf returns the latest step that is due for some batches of a mapping, or nil.
func (b *batchSteps) turnOf(s *fsm.State, m fsm.Mapping, now uint64) *turn {
	rows, _ := s.Repeats(m.Name)
	if rows == 0 || s.Paused(m) || hasBacklog(s, m) {
		return nil
	}
	inBulk := isInBulkChange(s, m.Name, now)
	for _, step := range b.stepsOf(m, now) {
		if inBulk {
			step.Before = min(step.Before, before(now, bulkWaitMax))
		}
		if step.Step == fsm.RepeatLast && time.Now().Before(b.endAt) {
			continue
		}
		if t := b.collect(s, step); len(t.batches) > 0 {
			t.revision = m.Revision
			return t
		}
	}
	return nil
}

func isInBulkChange(s *fsm.State, mapping string, now uint64) bool {
	rows := 0
	s.RepeatBatches(mapping, before(now, bulkWithin), func(batch fsm.RepeatBatch) bool {
		rows += batch.Pack.Rows
		return rows < bulkRows
	})
	return rows >= bulkRows
}

// collect returns the next batches for which a step is due, with at most fsm.EventsBatchMax rows.
func (b *batchSteps) collect(s *fsm.State, step fsm.RepeatEvents) *turn {
	t := &turn{stepOf: stepOf{step.Mapping, step.Step}}
	done := b.taken[t.stepOf]
	rows := 0
	s.RepeatBatches(step.Mapping, max(step.From, done.at), func(batch fsm.RepeatBatch) bool {
		switch {
		case batch.At >= step.Before:
			return false
		case batch.Token <= done.token:
		case rows+batch.Pack.Rows > fsm.EventsBatchMax:
			t.more = true
		default:
			t.batches = append(t.batches, batch)
			rows += batch.Pack.Rows
		}
		return !t.more
	})
	return t
}

// note records that the batches up to one have taken a step, which makes the earlier steps needless.
func (b *batchSteps) note(of stepOf, last fsm.RepeatBatch) {
	for ; of.step > fsm.RepeatNone; of.step-- {
		if b.taken[of].token < last.Token {
			b.taken[of] = cursor{last.At, last.Token}
		}
	}
}

func (t *turn) rows() (rows []fsm.RowRef) {
	for _, batch := range t.batches {
		rows = append(rows, batch.Rows()...)
	}
	return rows
}

func (t *turn) end(last fsm.RepeatBatch) fsm.EndRepeatBatches {
	c := fsm.EndRepeatBatches{Mapping: t.mapping, Revision: t.revision, Token: last.Token}
	for _, row := range t.rest {
		c.Rest = append(c.Rest, row.PK)
	}
	return c
}

// before returns an earlier cluster time.
func before(now uint64, d time.Duration) uint64 { return now - min(now, uint64(d.Milliseconds())) }
