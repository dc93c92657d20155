package alert

import "slices"

// legacyKinds has the deprecated names that kinds had in release 51764f6. A hook that asks for a kind by such a name
// receives it under that name.
var legacyKinds = map[Kind]Kind{"doubt": Need, "held": AwaitingApproval}

// nameOf returns the name by which the hook knows a kind.
func (h Hook) nameOf(k Kind) Kind {
	for former, present := range legacyKinds {
		if k == present && slices.Contains(h.Kinds, former) {
			return former
		}
	}
	return k
}

// legacyNotice is a notice with the former name of its field Reconciliation, too.
type legacyNotice struct {
	Notice
	Pass uint64 `json:"pass,omitempty"`
}

func (h Hook) withLegacyNames(n Notice) legacyNotice {
	n.Kind = h.nameOf(n.Kind)
	return legacyNotice{n, n.Reconciliation}
}
