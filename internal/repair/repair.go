package repair

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Options returns the mode and the scope of the reconciliation that makes a mapping's cache right.
//
// It always looks for keys without a row, because a comparison of the table's rows does not find them. If the mapping only
// invalidates keys, their values cannot be compared, so all its keys are removed.
func Options(m fsm.Mapping) fsm.ReconciliationOptions {
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: true}
	if mapping.SpecOf(m.Spec).Mode == mapping.Invalidate {
		out.Mode = fsm.ReconciliationInvalidate
	}
	return out
}

// RemovesOrphans reports whether a repair may remove keys without a row. Otherwise it only reports them, because they may
// belong to another program.
func RemovesOrphans(m fsm.Mapping) bool { return mapping.SpecOf(m.Spec).OwnsPrefix }
