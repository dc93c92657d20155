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
