package reconcile

import (
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/compare"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// isFirstRepair reports whether a reconciliation rewrites keys that may still have the expiry of the mapping's former revision.
func isFirstRepair(p fsm.Reconciliation, record fsm.Mapping) bool {
	return p.Mode == fsm.ReconciliationRewrite && record.Compared == nil
}

// needsExpiry reports whether a row's keys have the right value, and are written only to get the mapping's expiry.
func (p *reconciliation) needsExpiry(r *compare.Result) bool {
	rightValue := r.Verdict == mapping.Equal || r.Verdict.OnlyExpiry()
	if !p.renewsExpiry || !rightValue || p.mapping.Foreign() {
		return false
	}

	switch spec := p.mapping.Spec(); {
	case spec.TTLMillis > 0 && spec.Mode != mapping.Invalidate:
		return r.Cached()
	case spec.Mode == mapping.WriteThrough:
		return slices.ContainsFunc(r.Values, func(a mapping.Actual) bool { return a.TTLMillis >= 0 })
	}
	return false // readers choose the expiry
}
