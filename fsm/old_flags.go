package fsm

// Releases up to level 12 have flags where this one has a [Damage]. This file translates between the two: it reads the flags of their
// rows and commands, and gives flags to the commands that are applied before [JoinCauses]. No other code sets or reads these flags, apart
// from the rules of old_needs.go.

type oldNeedFlags struct {
	Routine       bool `cbor:"6,keyasint,omitempty" json:",omitempty"`  // every cause is an ordinary write
	OnlyNewShards bool `cbor:"12,keyasint,omitempty" json:",omitempty"` // its shards have only appeared
	Dropped       bool `cbor:"13,keyasint,omitempty" json:",omitempty"` // the whole database was dropped, so it stays Routine
	Surplus       bool `cbor:"14,keyasint,omitempty" json:",omitempty"` // values may only have a column that their table has lost
	KeepsRows     bool `cbor:"15,keyasint,omitempty" json:",omitempty"` // no cause has removed a row or given it other keys
}

type oldMissFlags struct {
	Orphans bool `cbor:"3,keyasint,omitempty" json:",omitempty"` // deletions may be among the changes
}

type oldReconciliationFlags struct {
	Routine bool `cbor:"35,keyasint,omitempty" json:",omitempty"`
}

type oldObservationFlags struct {
	Overflow  bool `cbor:"22,keyasint,omitempty" json:",omitempty"` // Routine for its need, and Orphans for its miss
	OnlyWrong bool `cbor:"27,keyasint,omitempty" json:",omitempty"` // a comparison finds the wrong keys
	KeepsRows bool `cbor:"30,keyasint,omitempty" json:",omitempty"`
}

type oldCaptureFlags struct {
	Routine   bool `cbor:"5,keyasint,omitempty" json:",omitempty"`
	Dropped   bool `cbor:"6,keyasint,omitempty" json:",omitempty"`
	Surplus   bool `cbor:"7,keyasint,omitempty" json:",omitempty"`
	KeepsRows bool `cbor:"8,keyasint,omitempty" json:",omitempty"`
}

type oldShardFlags struct {
	Routine   bool `cbor:"4,keyasint,omitempty"`
	KeepsRows bool `cbor:"5,keyasint,omitempty" json:",omitempty"`
}

// damageOfFlags returns the damage of a cause that asks for a whole repair.
func damageOfFlags(cause Cause, isRoutine, keepsRows bool) Damage {
	d := cause.AsNeed().Damage
	if d == 0 { // it is usually a gap
		d = OfUnknownChanges
	}

	d = d&^(DamageProven|DamageUnproven) | DamageUnreadable | DamageOrphans | DamageRowsGone
	if keepsRows {
		d = d&^DamageRowsGone | DamageValues
	}
	switch {
	case isRoutine:
		d |= DamageProven
	case !keepsRows: // even after a flush, which may have replaced any other cause
		d |= DamageUnproven
	}
	return d
}

// damageOfComparison returns the damage of a cause that asks only for a comparison of the rows.
func damageOfComparison(cause Cause) Damage {
	return DamageStale | cause.AsNeed().Damage&(DamageRequested|DamageSpotted|DamageKeysAbsent)
}

func (n Need) oldDamage() Damage {
	code := n.Cause.Code()
	switch {
	case n.Cause == "":
		return 0
	case n.Surplus:
		return OfDroppedColumn
	case n.OnlyNewShards:
		return OfNewShard
	case n.FillOptions.RowsOnly && n.FillOptions.Unchecked:
		return damageOfComparison(n.Cause) | DamageUnreadable
	case n.FillOptions.RowsOnly:
		return damageOfComparison(n.Cause)
	}

	d := damageOfFlags(n.Cause, n.Routine, n.KeepsRows)
	if code == CauseReactivated || code == CauseOrphansLeft { // these counted although the need had KeepsRows
		d |= DamageRowsGone
	}
	if code == CauseFill && !n.Routine {
		d |= DamageOlderKeys
	}
	if n.Dropped {
		d |= DamageDropped
	}
	return d
}

func (p Reconciliation) oldDamage() Damage {
	if p.Cause == "" {
		return 0
	}
	return damageOfFlags(p.Cause, p.Routine, false)
}

func (m *Miss) oldDamage() Damage { return missHarmOf(m.Cause, m.Orphans).Damage }

func missHarmOf(cause Cause, hasDeletions bool) Harm {
	d := cause.AsMiss().Damage
	if d == 0 { // it usually asks for a repair
		d = DamageMissed
	}
	if hasDeletions {
		d |= DamageOrphans
	}
	return cause.Does(d)
}

// The next methods return the harm of a command, which has only flags in an old log.

func (c ObserveTable) needHarm() Harm {
	switch {
	case c.NeedDamage != 0:
		return c.Need.Does(c.NeedDamage)
	case c.OnlyWrong:
		return c.Need.Does(damageOfComparison(c.Need))
	}
	return c.Need.Does(damageOfFlags(c.Need, c.Overflow, c.KeepsRows))
}

func (c ObserveTable) missHarm() Harm {
	if c.MissDamage != 0 {
		return c.Miss.Does(c.MissDamage)
	}
	return missHarmOf(c.Miss, c.Overflow)
}

func (t CapturedTable) harm() Harm {
	switch {
	case t.Damage != 0:
		return t.Need.Does(t.Damage)
	case t.Dropped:
		return t.Need.Does(OfDroppedDatabase)
	case t.Surplus:
		return t.Need.Does(OfDroppedColumn)
	}
	return t.Need.Does(damageOfFlags(t.Need, t.Routine, t.KeepsRows))
}

func (c ShardChange) harm() Harm {
	if c.Damage != 0 {
		return c.Need.Does(c.Damage)
	}
	return c.Need.Does(damageOfFlags(c.Need, c.Routine, c.KeepsRows))
}

// keepsRows reports whether damage has the flag of that name.
func (d Damage) keepsRows() bool { return d.HasAny(DamageValues) && !d.HasAny(DamageRowsGone) }

// The next methods return a command with flags in place of its damage. A command that has only flags stays as it is.

func (c ObserveTable) withOldFlags() ObserveTable {
	c.Overflow = c.Overflow || c.NeedDamage.IsRoutine() || c.MissDamage.HasAny(DamageOrphans)
	c.OnlyWrong = c.OnlyWrong || c.NeedDamage == OfWrongValues
	c.KeepsRows = c.KeepsRows || c.NeedDamage.keepsRows()
	c.NeedDamage, c.MissDamage = 0, 0
	return c
}

func (t CapturedTable) withOldFlags() CapturedTable {
	t.Dropped = t.Dropped || t.Damage.HasAny(DamageDropped)
	t.Routine = t.Routine || (t.Damage.IsRoutine() && !t.Dropped)
	t.Surplus = t.Surplus || t.Damage == OfDroppedColumn
	t.KeepsRows = t.KeepsRows || t.Damage.keepsRows()
	t.Damage = 0
	return t
}

func (c ShardChange) withOldFlags() ShardChange {
	c.Routine = c.Routine || c.Damage.IsRoutine()
	c.KeepsRows = c.KeepsRows || c.Damage.keepsRows()
	c.Damage = 0
	return c
}
