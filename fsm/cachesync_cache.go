package fsm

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

// FillOptions has the pace, the cap and the scope of a cache's fill.
type FillOptions struct {
	RowBytes uint64 `cbor:"1,keyasint,omitempty" json:",omitempty"` // memory that a row is expected to take in Redis; 0: unknown
	Capped   bool   `cbor:"2,keyasint,omitempty" json:",omitempty"` // existing keys may be another program's, so many repairs need approval
	RowsOnly bool   `cbor:"3,keyasint,omitempty" json:",omitempty"` // there is no reason to look for keys without a row, or to remove any unchecked

	// Unchecked goes with RowsOnly in an adopted cache: the keys of rows are removed unless they are shown to be correct.
	Unchecked bool `cbor:"4,keyasint,omitempty" json:",omitempty"`
}

func (PutCache) kind() Kind { return kindPutCache }

func (c PutCache) apply(s *cachesync) Result {
	if x := c.Schedule; x != nil && (!x.inBounds() || x.Mapping != c.Mapping.Name || x.IfVersion != IfAny) {
		return refuse(CodeInvalid, "schedule out of bounds")
	}
	if len(c.File) > NameBytesMax {
		return refuse(CodeInvalid, "name of the file out of bounds")
	}
	if !c.Excluded.inBounds() {
		return refuse(CodeInvalid, "excluded columns out of bounds")
	}

	old, _ := s.mappings.get(c.Mapping.Name)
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
		c.Schedule.apply(s) // it cannot be refused any more
	}

	if c.Fill {
		need := Need{Mapping: c.Mapping.Name, Cause: CauseFill.Cause(), Since: s.counters.Now, Index: s.nextRevision(), FillOptions: c.Options}
		need.Fill = need.Index
		if by := c.Mapping.Succession; by != nil {
			need.Routine = by.Orphans && !by.Shared // Quiesce has left them itself
		}
		if old, _ := s.needs.get(need.Mapping); old.FillOptions.Unchecked {
			need.FillOptions.Unchecked = true
		}
		if old, needed := s.needs.get(need.Mapping); needed && !old.FillOptions.RowsOnly { // its cause still counts
			need.Cause, need.FillOptions.RowsOnly = old.Cause, false
			need.Routine = (need.Routine && old.Routine) || old.Dropped
			need.Dropped = old.Dropped
			need.KeepsRows = old.KeepsRows && c.Options.RowsOnly
		}
		s.needs.set(need.Mapping, need)
	}
	return r
}
