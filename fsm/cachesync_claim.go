package fsm

import (
	"bytes"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// Claim is the part of a cache's claim on its keys that must outlast a flush of Redis: see package claim.
type Claim struct {
	Rival string `cbor:"1,keyasint,omitempty" json:",omitempty"` // names the cache for which it has stopped; empty if it has not

	// These are set by the restore of another cluster's backup, and stay until a person takes the keys over.
	Origin string `cbor:"2,keyasint,omitempty" json:",omitempty"` // the id of that cluster, to which the cache gives way
	Source string `cbor:"3,keyasint,omitempty" json:",omitempty"` // the life of its MySQL server, as the backup has it
	Target string `cbor:"4,keyasint,omitempty" json:",omitempty"` // the identity of its Redis, likewise
	Idle   bool   `cbor:"5,keyasint,omitempty" json:",omitempty"` // the cache has not written since the restore
}

// Holds reports whether the cache must not touch its keys.
func (c Claim) Holds() bool { return c.Idle || c.Rival != "" }

func (c Claim) clipped() Claim {
	for _, field := range []*string{&c.Rival, &c.Origin, &c.Source, &c.Target} {
		*field = text.Clip(*field, ErrorBytesMax)
	}
	return c
}

// SucceedClaims completes [State.Succeed] for the caches. One that the present state has just the same keeps its claim. Any
// other cache of a backup from another cluster is idle until it is known that this is no copy. origin is the id of that cluster, or
// empty for a backup of this one.
func (s *State) SucceedClaims(present *State, origin string) {
	var all []Mapping
	s.Mappings("", func(m Mapping) bool { all = append(all, m); return true })
	for _, m := range all {
		own, exists := present.Mapping(m.Name)
		switch {
		case exists && bytes.Equal(own.Spec, m.Spec):
			m.Claim = own.Claim
		case origin != "":
			source, _ := s.Server(ServerSource, m.Source+"/life") // as package failover stores it
			target, _ := s.Server(ServerTarget, m.Target)
			m.Claim = Claim{Rival: m.Claim.Rival, Origin: origin, Source: source.Identity, Target: target.Identity, Idle: true}.clipped()
		}
		s.mappings.put(m.Name, m)
	}
}

// IsIdle reports whether a source has caches, and all of them are idle. Its outbox table may then belong to another cluster.
func (s *cachesync) IsIdle(source string) (idle bool) {
	s.mappings.ascend("", func(_ string, m Mapping) bool {
		if !m.Uses(source) {
			return true
		}
		idle = m.Claim.Idle
		return idle
	})
	return idle
}
