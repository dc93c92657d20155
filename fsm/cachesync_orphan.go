package fsm

// OrphanCounts counts the keys without a row in an adopted cache that need no approval. [KeyCounts].Orphan has the others.
type OrphanCounts struct {
	Deleted uint64 `cbor:"1,keyasint,omitempty"`
	Kept    uint64 `cbor:"2,keyasint,omitempty"` // these are also among KeyCounts.Foreign
}

// AllOrphans returns the number of keys without a row that count as differences.
func (p Reconciliation) AllOrphans() uint64 { return p.Keys.Orphan + p.Decided.Deleted }

// keepOrphans ends a reconciliation that awaits approval for orphans, as if those were another program's keys.
func (s *cachesync) keepOrphans(p Reconciliation, answer ApproveReconciliation) Result {
	if p.ApprovalFor != ApproveOrphans {
		return refuse(CodeNoApprovalNeeded, "the reconciliation asks for more repairs, and not about keys without a row")
	}
	m, _ := s.mappings.get(p.Mapping)
	if m.Revision != p.Revision {
		return refuse(CodeNoApprovalNeeded, "the cache has changed since the reconciliation asked")
	}
	if answer.SharesKeys {
		m.SharesKeys = true
		s.mappings.set(m.Name, m)
	}

	waiting := p.Keys.Orphan - min(p.Keys.Orphan, p.Keys.Removed)
	p.Keys.Orphan -= waiting
	if !answer.Gone {
		p.Keys.Foreign += waiting
		p.Decided.Kept += waiting
	}
	p.State = ReconciliationRunning
	s.reconciliations.set(p.ID, p)

	if !answer.Gone {
		s.audit(AuditEntry{WallMs: answer.WallMs, Action: "reconciliation.keep", Subject: p.Mapping})
	}
	return FinishReconciliation{ID: p.ID, Keep: true}.apply(s)
}
