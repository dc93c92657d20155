package fsm

import (
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Comparison is what a mapping keeps of its last reconciliation of the whole table, since old reconciliations are
// deleted.
type Comparison struct {
	Reconciliation uint64 `cbor:"1,keyasint"`
	FinishedAt     uint64 `cbor:"2,keyasint"` // cluster time
	Rows           uint64 `cbor:"3,keyasint,omitempty"`
	Different      uint64 `cbor:"4,keyasint,omitempty"` // see Reconciliation.Divergent
	NotComparable  uint64 `cbor:"5,keyasint,omitempty"`
	Repaired       bool   `cbor:"6,keyasint,omitempty"`
	Orphans        bool   `cbor:"7,keyasint,omitempty"` // it looked for them
	OrphansLeft    uint64 `cbor:"8,keyasint,omitempty"` // that it, or the last one that looked for them, did not remove

	// OrphansUnseen means that deletions may have been missed, and no reconciliation has been able to look for their keys.
	OrphansUnseen bool `cbor:"9,keyasint,omitempty" json:",omitempty"`

	Unchecked Unchecked `cbor:"10,keyasint,omitempty" json:",omitzero"`
}

// Unchecked counts what a reconciliation took for stale without a comparison, because only the application can read the values.
type Unchecked struct {
	Rows uint64 `cbor:"1,keyasint,omitempty"` // that are among its differences for this reason
	Keys uint64 `cbor:"2,keyasint,omitempty"` // a key that several rows share counts once
}

// Spotted is an example of the keys that a spot check has found to differ, and that nobody repairs. The next reconciliation
// of the whole table ends it.
type Spotted struct {
	Key   string `cbor:"1,keyasint,omitempty"`
	Class string `cbor:"2,keyasint,omitempty"`
}

// clipped returns a copy within the limits, or nil if there is no key.
func (x Spotted) clipped() *Spotted {
	if x.Key == "" {
		return nil
	}
	return &Spotted{Key: text.Clip(x.Key, ErrorBytesMax), Class: text.Clip(x.Class, NameBytesMax)}
}

// keepComparison stores the result of a reconciliation with its mapping, if it covered every row. The mapping's Index
// stays, because its rule has not changed.
func (s *cachesync) keepComparison(end FinishReconciliation) {
	blind := end.Blind
	p, _ := s.reconciliations.get(end.ID)
	m, _ := s.mappings.get(p.Mapping)
	if p.State != ReconciliationDone || !p.whole() || p.Revision != m.Revision {
		return
	}
	hasUncachedRows := p.Counts.NotComparable > 0 && !end.SkipsUncached
	showsAllEqual := !blind && !hasUncachedRows && p.foundNothing()
	if p.Recheck && !showsAllEqual {
		return
	}

	p.Orphans = p.Orphans && !blind
	c := Comparison{Reconciliation: p.ID, FinishedAt: p.FinishedAt, Rows: p.Counts.Rows, Different: p.Divergent(), NotComparable: p.Counts.NotComparable,
		Repaired: p.Mode != ReconciliationDryRun, Unchecked: p.Unchecked,
		Orphans: p.Orphans, OrphansLeft: p.Keys.Orphan - min(p.Keys.Orphan, p.Keys.Removed)}
	if !p.Orphans && m.Compared != nil {
		c.OrphansLeft, c.OrphansUnseen = m.Compared.OrphansLeft, m.Compared.OrphansUnseen
	}
	mayHaveOrphans := p.IsAutomatic() || m.Miss.Damage().HasAny(DamageOrphans)
	if blind && mayHaveOrphans {
		c.OrphansUnseen = true
	}

	if p.Shards != "" {
		s.keepFindings(m, c)
		return
	}

	m.Compared, m.Spotted = &c, nil
	if p.Mode == ReconciliationInvalidate {
		m.OldKeysUntil = 0
	}
	if p.Mode == ReconciliationInvalidate && p.Orphans {
		m.Misspelled = ""
	}
	if p.vouches() && (p.Orphans || blind || !m.Miss.Damage().HasAny(DamageOrphans)) {
		m.Miss = m.Miss.after(p)
	}
	s.mappings.set(m.Name, m)
}

// isOnlyRecord reports whether a reconciliation has found differences that no comparison of the whole table has looked at since.
func (s *cachesync) isOnlyRecord(p Reconciliation) bool {
	m, _ := s.mappings.get(p.Mapping)
	superseded := p.Revision != m.Revision || (m.Compared != nil && m.Compared.Reconciliation >= p.ID)
	return p.Divergent() > 0 && !p.Recheck && !superseded
}
