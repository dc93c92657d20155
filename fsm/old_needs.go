package fsm

import (
	"slices"
	"strings"
)

// This file has the rules by which releases up to level 12 merged the causes of a need or a miss. Their logs replay by them, and they
// apply until [JoinCauses] is logged. They must never change.

// lostNoRow reports whether the causes of the need cannot have left a key without its row.
func (n Need) lostNoRow() bool {
	return n.KeepsRows || n.Surplus || n.OnlyNewShards || n.FillOptions.RowsOnly
}

// withRowsKept adds a cause to the need of a mapping. The need has KeepsRows only if that is true of this cause and of all earlier ones.
func (s *cachesync) withRowsKept(mapping string, keepsRows bool, addCause func()) {
	old, wasNeeded := s.needs.get(mapping)
	addCause()

	next, isNeeded := s.needs.get(mapping)
	if keepsRows && isNeeded && (!wasNeeded || old.lostNoRow()) {
		next.KeepsRows = true
		s.needs.set(mapping, next)
	} else if keepsRows && isNeeded && old.Cause.Code() == CauseReactivated {
		next.Cause = old.Cause
		s.needs.set(mapping, next)
	}
}

// withFillOf returns a need for a new cause that keeps the request for a fill, if the former need had one.
func (n Need) withFillOf(former Need) Need {
	n.Fill, n.FillOptions = former.Fill, former.FillOptions
	n.FillOptions.RowsOnly = false
	return n
}

// oldNeed marks a mapping for reconciliation, if there is a cause. If no reconciliation has begun yet, the one that is needed
// already will cover this cause, too. A cause that is not routine stays until the need is settled.
func (s *cachesync) oldNeed(mapping string, cause Cause, routine bool) {
	old, needed := s.needs.get(mapping)
	next := Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Routine: routine || old.Dropped, Dropped: old.Dropped}.withFillOf(old)
	next.DeletedParents = old.DeletedParents
	needed = needed && !old.Surplus // any other cause is more urgent
	if cause.Code() == CauseReactivated && old.lostNoRow() {
		needed = false
	}
	if needed && !old.Routine && routine {
		next.Cause, next.Routine = old.Cause, false
	}
	covered := needed && old.Reconciliation == 0 && old.Routine == next.Routine && !old.FillOptions.RowsOnly && old.Shards == ""
	switch m, _ := s.mappings.get(mapping); {
	case cause == "":
	case !covered:
		next.Index = s.nextRevision()
		s.needs.set(mapping, next)
	case m.Matched || m.Adopted || cause.Code() == CauseRepeatsFull || old.KeepsRows: // no earlier release has any of these
		old.Latest = s.counters.Now
		old.KeepsRows = false
		s.needs.set(mapping, old)
	}
}

// needComparison marks a mapping for a reconciliation that removes no key unchecked. Any later cause replaces that need.
func (s *cachesync) needComparison(mapping string, cause Cause) {
	if _, needed := s.needs.get(mapping); !needed && cause != "" {
		s.needs.set(mapping, Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Index: s.nextRevision(), FillOptions: FillOptions{RowsOnly: true}})
	}
}

// needForSurplus marks a mapping for a reconciliation that removes values with a dropped column.
func (s *cachesync) needForSurplus(mapping string, cause Cause) {
	old, needed := s.needs.get(mapping)
	if needed && !old.Surplus {
		s.oldNeed(mapping, cause, true)
		return
	}
	s.needs.set(mapping, Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Index: s.nextRevision(), Surplus: true})
}

func (s *cachesync) noteDropped(mapping string) {
	if need, needed := s.needs.get(mapping); needed {
		need.Dropped = true
		need.Routine = true
		s.needs.set(mapping, need)
	}
}

// oldShardNeed is oldNeed for a cause that concerns one shard. If the shard is new, none of the mapping's rows can have gone.
func (s *cachesync) oldShardNeed(mapping string, x Shard, cause Cause, routine, isNew bool) {
	if cause == "" {
		return
	}
	old, needed := s.needs.get(mapping)
	s.oldNeed(mapping, cause, routine)
	ids := splitShards(old.Shards)
	if !slices.Contains(ids, x.ID()) {
		ids = append(ids, x.ID())
	}
	neededWhole := needed && old.Shards == ""
	if neededWhole || len(ids) > NeedShardsMax {
		return
	}
	next, _ := s.needs.get(mapping)
	next.Shards = strings.Join(ids, shardSeparator)
	next.OnlyNewShards = isNew && (!needed || old.OnlyNewShards)
	s.needs.set(mapping, next)
}

func (s *cachesync) oldMiss(mapping string, cause Cause, orphans bool) {
	m, known := s.mappings.get(mapping)
	miss := Miss{Cause: cause, Token: s.counters.Token, Orphans: orphans || (m.Miss != nil && m.Miss.Orphans)}
	if known && (m.Miss == nil || *m.Miss != miss) {
		m.Miss = &miss
		s.mappings.set(mapping, m)
	}
}

func (s *cachesync) oldServerNeed(mapping string, cause Cause) {
	old, _ := s.needs.get(mapping)
	s.needs.set(mapping, Need{Mapping: mapping, Cause: cause, Since: s.counters.Now, Index: s.nextRevision()}.withFillOf(old))
}

func (c PutCache) requestOldFill(s *cachesync) {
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

func (c ObserveTable) applyOldCauses(s *cachesync) {
	c = c.withOldFlags()
	if c.Miss != "" {
		s.oldMiss(c.Mapping, c.Miss, c.Overflow)
	}
	if c.OnlyWrong {
		s.needComparison(c.Mapping, c.Need)
	} else {
		s.withRowsKept(c.Mapping, c.KeepsRows, func() { s.oldNeed(c.Mapping, c.Need, c.Overflow) })
	}
}

func (t CapturedTable) applyOldCause(s *cachesync) {
	t = t.withOldFlags()
	s.withRowsKept(t.Mapping, t.KeepsRows, func() {
		if t.Surplus {
			s.needForSurplus(t.Mapping, t.Need)
		} else {
			s.oldNeed(t.Mapping, t.Need, t.Routine)
		}
	})
	if t.Dropped {
		s.noteDropped(t.Mapping)
	}
}

func (c ShardChange) applyOldCause(s *cachesync, mapping string, isNew bool) {
	c = c.withOldFlags()
	s.withRowsKept(mapping, c.KeepsRows, func() { s.oldShardNeed(mapping, c.Shard, c.Need, c.Routine || isNew, isNew) })
}

// mayReplaceOldMiss is [State.LacksMiss] for a miss that has only its last cause, which a lesser one must not replace.
func mayReplaceOldMiss(present *Miss, added Cause, running Reconciliation) bool {
	if present == nil {
		return true
	}

	// A repair that looks for keys without a row logs that miss again if it finds any.
	seeksOrphans := present.Cause.Code() == CauseOrphansLeft && running.IsAutomatic() && running.Orphans
	isSameKind := present.Cause.Code() == added.Code()
	return present.Token < running.ID && (isSameKind || (seeksOrphans && added.Code() == CauseOutOfMemory))
}
