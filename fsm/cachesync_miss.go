package fsm

// Miss means that a change was given up, so a key of the mapping may be wrong or absent. Unlike a [Need], it starts no repair.
//
// A reconciliation of the whole table that leaves no difference ends the damage from before its start. If that has DamageOrphans, the
// reconciliation must also look for keys without a row.
type Miss struct {
	Cause Cause  `cbor:"1,keyasint"` // one of the causes of Recent; it is only shown
	Token uint64 `cbor:"2,keyasint"` // reconciliations with a higher id began after all causes

	Joined Damage `cbor:"4,keyasint,omitempty" json:",omitempty"` // read it with [Miss.Damage]
	Recent Damage `cbor:"5,keyasint,omitempty" json:",omitempty"` // the part of Joined that came after the start of the last reconciliation before Token
	oldMissFlags
}

// Damage returns what may be wrong with the keys. It is empty for nil.
func (m *Miss) Damage() Damage {
	switch {
	case m == nil:
		return 0
	case m.Joined != 0:
		return m.Joined
	}
	return m.oldDamage()
}

// recent returns the part of a miss that a reconciliation with an id does not end.
func (m *Miss) recent(reconciliation uint64) Harm {
	switch {
	case m == nil || m.Token < reconciliation:
		return Harm{}
	case m.Joined != 0:
		return Harm{Cause: m.Cause, Damage: m.Recent}
	}
	return Harm{Cause: m.Cause, Damage: m.oldDamage()}
}

// after returns what is left of a miss when a reconciliation has repaired everything from before its start.
func (m *Miss) after(p Reconciliation) *Miss {
	if m.recent(p.ID).Cause == "" {
		return nil
	}
	left := *m
	left.Joined = left.Recent
	return &left
}

// miss adds a cause to the miss of a mapping. It does nothing without a cause.
func (s *cachesync) miss(mapping string, added Harm) {
	m, known := s.mappings.get(mapping)
	if !known || added.Cause == "" {
		return
	}
	if !s.JoinsCauses() {
		s.oldMiss(mapping, added.Cause, added.Damage.HasAny(DamageOrphans))
		return
	}

	running, _ := s.Unfinished(mapping)
	recent := added.Add(m.Miss.recent(running.ID))
	next := Miss{Cause: recent.Cause, Token: s.counters.Token, Joined: m.Miss.Damage() | added.Damage, Recent: recent.Damage}
	if m.Miss == nil || *m.Miss != next {
		m.Miss = &next
		s.mappings.set(mapping, m)
	}
}

// LacksMiss reports whether a mapping lacks some damage of a gap, or will when its reconciliation has ended. A watcher that meets the same
// gap again and again logs it only then.
func (s *cachesync) LacksMiss(mapping string, gap Harm) bool {
	m, _ := s.mappings.get(mapping)
	running, isRunning := s.Unfinished(mapping)
	if !s.JoinsCauses() {
		return mayReplaceOldMiss(m.Miss, gap.Cause, running)
	}

	lasting := m.Miss.Damage()
	if isRunning {
		lasting = m.Miss.recent(running.ID).Damage
	}
	return gap.Damage&^lasting != 0
}
