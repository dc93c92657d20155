package fsm

import (
	"bytes"
	"cmp"
	"slices"
)

// CacheChange is a mapping that a restore removes, brings back or changes.
type CacheChange struct {
	Name            string
	Before, Restore []byte // its specification now and in the backup; nil where it does not exist
}

// CacheChanges returns what restoring s would do to the mappings of the present state, in the order of their names.
func (s *State) CacheChanges(present *State) (changes []CacheChange) {
	present.Mappings("", func(m Mapping) bool {
		if restored, exists := s.Mapping(m.Name); !exists || !bytes.Equal(restored.Spec, m.Spec) {
			changes = append(changes, CacheChange{Name: m.Name, Before: m.Spec, Restore: restored.Spec})
		}
		return true
	})
	s.Mappings("", func(m Mapping) bool {
		if !present.mappings.has(m.Name) {
			changes = append(changes, CacheChange{Name: m.Name, Restore: m.Spec})
		}
		return true
	})
	slices.SortFunc(changes, func(a, b CacheChange) int { return cmp.Compare(a.Name, b.Name) })
	return changes
}

// succeedCaches marks the mappings for reconciliation that may have missed changes in the time since the backup.
func (s *State) succeedCaches(present *State) {
	s.Mappings("", func(m Mapping) bool {
		if m.Removal == nil && !catchesUp(m, present) {
			s.need(m.Name, CauseRestored.Cause().AsNeed())
		}
		return true
	})
}

// catchesUp reports whether a restored mapping needs no repair. The binary log is read again from the backup's position, whereas
// rows of the outbox table and submitted events are gone once the cluster has accepted them.
func catchesUp(m Mapping, present *State) bool {
	if m.Captured == "" {
		return false
	}

	if now, exists := present.Mapping(m.Name); exists {
		return now.Revision == m.Revision && now.Removal == nil
	}

	// A cluster that has removed the mapping may have deleted its keys, which only readers bring back by themselves. A new cluster
	// has not counted up to the mapping's revision.
	wasRemoved := present.Token() >= m.Revision
	return !wasRemoved || m.Adopted || m.Matched
}
