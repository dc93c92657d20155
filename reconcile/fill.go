package reconcile

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// filling says what became of a row whose keys are written at the first look, without a confirmation. That is safe even if the
// row is changing, because delivery never replaces a newer value. It needs no approval either, so it does no harm if the keys are
// written and no checkpoint follows.
type filling uint8

const (
	notFilled filling = iota
	filledNow
	filledByEvent // its checkpoint logs one
)

// fill offers the rows whose keys are absent, or only need their expiry, to delivery. It returns what became of each row.
func (p *reconciliation) fill(ctx context.Context, rows []mapping.Row, results []compare.Result, readAt time.Time) []filling {
	fillings := make([]filling, len(rows))
	read := mapping.Read{By: p.mapping, Began: readAt}
	var offered []fsm.RowRef
	for i := range results {
		result := &results[i]
		isAbsent := p.logged.Fill && result.Verdict == mapping.Missing && !result.Pending
		if p.needsExpiry(result) {
			result.Verdict = mapping.Equal
			result.Ref = p.comparer.Ref(rows[i].Key)
		} else if !isAbsent {
			continue
		}
		fillings[i] = filledByEvent
		read.Rows = append(read.Rows, &rows[i])
		offered = append(offered, result.Ref)
	}
	if len(offered) == 0 || p.deliver == nil || p.logged.Mode != fsm.ReconciliationRewrite {
		return fillings
	}
	left := map[fsm.RowRef]bool{}
	for _, row := range p.deliver(ctx, read, offered, p.logged.ID) {
		left[row] = true
	}
	for i := range results {
		if fillings[i] == filledByEvent && !left[results[i].Ref] {
			fillings[i] = filledNow
		}
	}
	return fillings
}
