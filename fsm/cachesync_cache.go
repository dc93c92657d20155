package fsm

// PutCache declares a mapping together with its schedule and its fill, so that no cache is left with only some of them.
type PutCache struct {
	Mapping  PutMapping   `cbor:"1,keyasint"`
	Schedule *PutSchedule `cbor:"2,keyasint,omitempty"` // nil: the schedule stays as it is
	Fill     bool         `cbor:"3,keyasint,omitempty"` // the leader reconciles the cache as soon as its changes arrive
	RowBytes uint64       `cbor:"4,keyasint,omitempty"` // see Need
}

// CauseFill is why a cache needs reconciliation after PutCache.
const CauseFill = "the cache was added or changed"

func (PutCache) kind() Kind { return kindPutCache }

func (c PutCache) apply(s *cachesync) Result {
	if x := c.Schedule; x != nil && (!x.inBounds() || x.Mapping != c.Mapping.Name || x.IfVersion != IfAny) {
		return refuse(CodeInvalid, "schedule out of bounds")
	}
	r := c.Mapping.apply(s)
	if r.Refused() {
		return r
	}
	if c.Schedule != nil {
		c.Schedule.apply(s) // it cannot be refused any more
	}
	if c.Fill {
		index := s.nextRevision()
		s.needs.set(c.Mapping.Name, Need{Mapping: c.Mapping.Name, Cause: CauseFill, Since: s.counters.Now, Index: index,
			Fill: index, RowBytes: c.RowBytes})
	}
	return r
}
