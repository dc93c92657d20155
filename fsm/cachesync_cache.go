package fsm

import "cmp"

// PutCache declares a mapping together with its schedule and its fill, so that no cache is left with only some of them.
type PutCache struct {
	Mapping  PutMapping   `cbor:"1,keyasint"`
	Schedule *PutSchedule `cbor:"2,keyasint,omitempty"` // nil: the schedule stays as it is
	Fill     bool         `cbor:"3,keyasint,omitempty"` // the leader reconciles the cache as soon as its changes arrive
	Options  FillOptions  `cbor:"4,keyasint,omitempty"`
	Adopt    bool         `cbor:"5,keyasint,omitempty" json:",omitempty"` // see Mapping.Adopted
	File     string       `cbor:"6,keyasint,omitempty" json:",omitempty"` // see Mapping.File; empty: it stays as it is
	Excluded *Exclusions  `cbor:"7,keyasint,omitempty" json:",omitempty"` // nil: they stay as they are

	AcceptsShards bool `cbor:"8,keyasint,omitempty" json:",omitempty"` // none of the present ones is New any more
	HasOldKeys    bool `cbor:"9,keyasint,omitempty" json:",omitempty"` // see Mapping.OldKeysUntil
}

// FillOptions has the pace, the cap and the scope of a cache's fill. A [Need] has the scope in its damage.
type FillOptions struct {
	RowBytes uint64 `cbor:"1,keyasint,omitempty" json:",omitempty"` // memory that a row is expected to take in Redis; 0: unknown
	Capped   bool   `cbor:"2,keyasint,omitempty" json:",omitempty"` // existing keys may be another program's, so many repairs need approval
	RowsOnly bool   `cbor:"3,keyasint,omitempty" json:",omitempty"` // there is no reason to look for keys without a row, or to remove any unchecked

	// Unchecked goes with RowsOnly in an adopted cache: the keys of rows are removed unless they are shown to be correct.
	Unchecked bool `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

func (PutCache) kind() Kind { return kindPutCache }

func (c PutCache) apply(s *State) Result {
	if x := c.Schedule; x != nil && (!x.inBounds() || x.Mapping != c.Mapping.Name || x.IfVersion != IfAny) {
		return refuse(CodeInvalid, "schedule out of bounds")
	}
	if len(c.File) > NameBytesMax {
		return refuse(CodeInvalid, "name of the file out of bounds")
	}
	if !c.Excluded.inBounds() {
		return refuse(CodeInvalid, "excluded columns out of bounds")
	}

	old, existed := s.mappings.get(c.Mapping.Name)
	r := c.Mapping.apply(s)
	if r.Refused() {
		return r
	}

	m, _ := s.mappings.get(c.Mapping.Name)
	keepsMiss := m.Miss == nil && old.Miss != nil && old.Target == m.Target && (!c.Fill || c.Options.RowsOnly) // nothing will repair it
	if keepsMiss {
		m.Miss = old.Miss
	}
	if keepsMiss || (c.Adopt && !m.Adopted) {
		m.Adopted = m.Adopted || c.Adopt
		s.mappings.set(m.Name, m)
	}

	if c.HasOldKeys {
		m.OldKeysUntil = TokenMax
		s.mappings.set(m.Name, m)
	}
	if c.File != "" && c.File != m.File {
		m.File = c.File
		s.mappings.set(m.Name, m)
	}
	if c.Excluded != nil {
		m.Excluded = c.Excluded
		s.mappings.set(m.Name, m)
	}

	if c.AcceptsShards {
		s.acceptShards(m.Name)
	}
	if c.Schedule != nil {
		c.Schedule.apply(s.cachesync) // it cannot be refused any more
	}

	switch {
	case c.Fill && s.JoinsCauses():
		c.requestFill(s.cachesync, existed)
	case c.Fill:
		c.requestOldFill(s.cachesync)
	}
	return r
}

// requestFill makes the cache need a fill with the options of the command.
func (c PutCache) requestFill(s *cachesync, existed bool) {
	fill := CauseFill.Cause().AsNeed()
	if c.Options.Unchecked {
		fill.Damage |= DamageUnreadable
	}
	if !c.Options.RowsOnly {
		fill.Damage |= DamageUnreadable | DamageOrphans | DamageRowsGone | c.originOfOrphans(existed)
	}
	s.need(c.Mapping.Name, fill)

	need, _ := s.needs.get(c.Mapping.Name)
	need.Since, need.Index = s.counters.Now, s.nextRevision()
	need.Fill = need.Index
	need.FillOptions = FillOptions{RowBytes: c.Options.RowBytes, Capped: c.Options.Capped}
	if need.Cause.Code() == CauseTableChanged { // its words ask for the declaration that has just arrived
		need.Cause = fill.Cause
	}
	s.needs.set(need.Mapping, need)
}

// originOfOrphans returns what is known about the keys without a row that a fill may find.
func (c PutCache) originOfOrphans(existed bool) Damage {
	by := cmp.Or(c.Mapping.Succession, &Succession{})
	hasOwnedItsKeys := existed && !by.Shared && !by.Leaves

	switch {
	case by.Orphans && !by.Shared: // Quiesce has left them itself
		return DamageProven
	case hasOwnedItsKeys:
		return DamageUnproven
	}
	return DamageUnproven | DamageOlderKeys
}
