package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// fillsAtOnce limits the batches that are being written. A live change may have to wait for all of them.
const fillsAtOnce = 2

// filling says what became of a row whose keys are written at the first look, without a confirmation. That is safe even if the
// row is changing, because delivery never replaces a newer value. It needs no approval either, so it does no harm if the keys are
// written and no checkpoint follows.
type filling uint8

const (
	notFilled filling = iota
	filledNow
	filledByEvent // its checkpoint logs one
)

// selectFills marks the rows whose keys are absent, or only need their expiry. It is the last step that needs the cached values, and
// drops them.
func (p *reconciliation) selectFills(b batch) []filling {
	fillings := make([]filling, len(b.rows))
	for i := range b.results {
		result := &b.results[i]
		switch {
		case p.needsExpiry(result):
			result.Verdict = mapping.Equal
			result.Ref = p.comparer.Ref(b.rows[i].Key)
			fillings[i] = filledByEvent
		case p.logged.Fill && result.Verdict == mapping.Missing && !result.Pending:
			fillings[i] = filledByEvent
		}
		result.Values = nil
	}
	return fillings
}

// fill offers the marked rows of a batch to delivery, and notes which of them need no event any more.
func (p *reconciliation) fill(ctx context.Context, b batch, readAt time.Time) {
	if p.logged.Mode != fsm.ReconciliationRewrite {
		return
	}

	read := mapping.Read{By: p.mapping, Began: readAt}
	var offered []fsm.RowRef
	for i, marked := range b.fillings {
		if marked == filledByEvent {
			read.Rows = append(read.Rows, &b.rows[i])
			offered = append(offered, b.results[i].Ref)
		}
	}
	if len(offered) == 0 {
		return
	}

	left := map[fsm.RowRef]bool{}
	for _, row := range p.deliver(ctx, read, offered, p.logged.ID) {
		left[row] = true
	}
	for i, marked := range b.fillings {
		if marked == filledByEvent && !left[b.results[i].Ref] {
			b.fillings[i] = filledNow
		}
	}
}
