package repair

import (
	"encoding/json"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Options returns the mode and the scope of the reconciliation that makes a mapping's cache right.
//
// If the mapping owns its prefix, the reconciliation also looks for keys without a row, which a comparison of the
// table's rows does not find. If the mapping only invalidates keys, their values cannot be compared, so all its keys
// are removed.
func Options(m fsm.Mapping) fsm.ReconciliationOptions {
	var spec mapping.Spec
	_ = json.Unmarshal(m.Spec, &spec) // if it cannot be read, the reconciliation fails with the reason
	out := fsm.ReconciliationOptions{Mode: fsm.ReconciliationRewrite, Orphans: spec.OwnsPrefix}
	if spec.Mode == mapping.Invalidate {
		out.Mode = fsm.ReconciliationInvalidate
	}
	return out
}
