package doubt

import (
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/cache/spot"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// This file has what the state says about the keys without a row. Package orphan has the rule for deleting them.

// OccasionOf returns why a reconciliation examines such keys.
func OccasionOf(s *fsm.State, p fsm.Reconciliation) orphan.Occasion {
	isManual := !p.IsAutomatic() && !p.IsScheduled()
	if isManual && p.Mode != fsm.ReconciliationDryRun {
		return orphan.MissedChanges
	}
	return NextOccasion(s, p.Mapping)
}

// NextOccasion returns the occasion of the next reconciliation that the leader begins for a cache.
func NextOccasion(s *fsm.State, name string) orphan.Occasion {
	m, _ := s.Mapping(name)
	need, _ := s.NeedOf(name)

	if m.Miss != nil || need.Damage().HasAny(fsm.DamageRowsGone) {
		return orphan.MissedChanges
	}
	return orphan.Routine
}

// LeavesOrphans reports whether a reconciliation has left keys without a row that are certainly wrong.
func (r *Record) LeavesOrphans(p fsm.Reconciliation) bool {
	return p.Keys.Orphan > p.Keys.Removed && orphansAreWrong(r.Spec)
}

// orphansAreWrong reports whether each key without a row is wrong. Otherwise it may be another program's, or an application may have
// cached that there is no such row.
func orphansAreWrong(spec mapping.Spec) bool { return spec.OwnsPrefix && spec.HasValues() }

// MayBeForeign reports whether a key with a class of difference may be another program's.
func MayBeForeign(class string, spec mapping.Spec) bool {
	return class == spot.ClassOrphan && !spec.OwnsPrefix
}

// OrphansLeft returns the command that logs that a cache has keys of deleted rows which it may not remove. The miss ends with a
// later reconciliation that finds none.
func OrphansLeft(name string) fsm.Command {
	return observe.Gap(name, fsm.CauseOrphansLeft.Cause())
}

// InheritedOrphans returns the same miss for a cache that takes over keys which Quiesce has written and then not updated.
func InheritedOrphans() *fsm.InheritedMiss {
	return &fsm.InheritedMiss{Cause: fsm.CauseOrphansLeft.Cause(), Orphans: true}
}

// HasOrphansLeft reports whether a cache has the gap of [OrphansLeft].
func HasOrphansLeft(m fsm.Mapping) bool { return m.Miss.Damage().HasAny(fsm.DamageOrphansLeft) }

// FollowsMissedChanges reports whether a reconciliation runs because its cache may have missed changes, and so also deletions.
func FollowsMissedChanges(p fsm.Reconciliation, m fsm.Mapping) bool {
	return p.Damage().HasAny(fsm.DamageMissed|fsm.DamageSpotted) || m.Miss.Damage().HasAny(fsm.DamageMissed|fsm.DamageOrphans)
}

// orphansWithoutApprovalMax limits the keys that the repair of a write-through cache deletes without a person.
const orphansWithoutApprovalMax = 1_000

// MissedFewDeletions reports whether ordinary deletions explain the keys without a row that an automatic repair has found. If a cache
// has lost most of its rows, its table may have been truncated by mistake, or its source may be the wrong database.
func MissedFewDeletions(p fsm.Reconciliation, m fsm.Mapping) bool {
	damage := p.Damage()
	hasMissed := damage.HasAny(fsm.DamageMissed) || (!damage.HasAny(fsm.DamageSpotted) && FollowsMissedChanges(p, m))
	missedChanges := p.IsAutomatic() && hasMissed && !damage.HasAny(fsm.DamageOlderKeys) && p.Shards == ""
	return missedChanges && p.Keys.Orphan <= min(orphansWithoutApprovalMax, p.Keys.Matched/2)
}
