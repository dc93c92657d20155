package fsm

import (
	"slices"
)

// Held is an XA transaction that is prepared. The binary log has its rows already, but they are visible only after its
// commit, which names nothing but the XID.
type Held struct {
	XID   string   `cbor:"1,keyasint"`
	Rows  []RowRef `cbor:"2,keyasint,omitempty" json:",omitempty"`
	Whole []string `cbor:"3,keyasint,omitempty" json:",omitempty"` // mappings of which any row may change with the commit
}

// CapturedTable reports a mapping's table as the reader of a binary log sees it.
type CapturedTable struct {
	Mapping  string `cbor:"1,keyasint"`
	Revision uint64 `cbor:"2,keyasint"`           // of the mapping, as the reader knows it
	Captured string `cbor:"3,keyasint,omitempty"` // see Mapping; empty: unchanged
	Need     Cause  `cbor:"4,keyasint,omitempty"` // why the log does not say which rows have changed

	Damage Damage `cbor:"10,keyasint,omitempty" json:",omitempty"` // what Need does to the cache
	oldCaptureFlags

	DeletedParents string `cbor:"9,keyasint,omitempty" json:",omitempty"` // further lines for those of the Need
}

// CaptureChanges logs a part of a source's binary log: its events, what it means for whole mappings, and the position
// after it. It is applied whole or not at all, so the position never passes a change that has left no trace.
type CaptureChanges struct {
	Read   LogRead         `cbor:"1,keyasint"`
	Events []RowRef        `cbor:"2,keyasint,omitempty"`
	Tables []CapturedTable `cbor:"3,keyasint,omitempty"`
	Held   []Held          `cbor:"4,keyasint,omitempty"` // all that are prepared at Read.To

	// Parents have changed, and their children are not among Events: see [FanOut].
	Parents []RowRef `cbor:"5,keyasint,omitempty" json:",omitempty"`
	// Removed has the rows whose keys were removed without events, and that need repeats: see [RepeatBatch].
	Removed []RowPack `cbor:"6,keyasint,omitempty" json:",omitempty"`

	LongKeys     bool `cbor:"7,keyasint,omitempty" json:",omitempty"` // see LongPKBytesMax
	VeryLongKeys bool `cbor:"8,keyasint,omitempty" json:",omitempty"`
}

func (CaptureChanges) kind() Kind { return kindCaptureChanges }

func (c CaptureChanges) apply(s *cachesync) Result {
	if !c.inBounds() {
		return refuse(CodeInvalid, "tables or prepared transactions out of bounds")
	}
	for _, t := range c.Tables {
		if m, _ := s.mappings.get(t.Mapping); m.Revision != t.Revision || t.Revision == 0 {
			return refuse(CodeVersionMismatch, "the cache has changed since the binary log was read: "+t.Mapping)
		}
	}
	if slices.ContainsFunc(c.Removed, func(p RowPack) bool { return !p.inBounds() || !s.mappings.has(p.Mapping) }) {
		return refuse(CodeInvalid, "removed rows out of bounds, or without a cache")
	}
	if len(c.Parents) > 0 {
		if r := s.checkRows(c.Parents, nil, PKBytesMax); r.Refused() {
			return r
		}
	}

	if r := (EnqueueEvents{Events: c.Events, Read: &c.Read, LongKeys: c.LongKeys, VeryLongKeys: c.VeryLongKeys}).apply(s); r.Refused() {
		return r
	}
	for _, parent := range c.Parents {
		s.noteParent(parent)
	}
	for _, pack := range c.Removed {
		s.addBatch(pack)
	}

	if !slices.EqualFunc(s.HeldAt(c.Read.Source), c.Held, Held.equal) {
		p, _ := s.positions.get(c.Read.Source)
		if p.Held, p.Index = nil, s.nextRevision(); len(c.Held) > 0 {
			p.Held = new(c.Held) // not &c.Held, which would keep the events too
		}
		s.positions.set(p.Source, p)
	}

	for _, t := range c.Tables {
		if m, _ := s.mappings.get(t.Mapping); t.Captured != "" && t.Captured != m.CapturedAt(c.Read.Source) {
			s.setCaptured(m, c.Read.Source, t.Captured)
		}
		if s.JoinsCauses() {
			s.need(t.Mapping, t.harm())
		} else {
			t.applyOldCause(s)
		}
		s.noteDeletedParents(t.Mapping, t.DeletedParents)
	}
	return Result{}
}

func (c CaptureChanges) inBounds() bool {
	rows := 0
	for _, h := range c.Held {
		rows += len(h.Rows)
		if len(h.XID) > XIDBytesMax || len(h.Whole) > MappingsMax ||
			slices.ContainsFunc(h.Whole, func(name string) bool { return len(name) > NameBytesMax }) ||
			slices.ContainsFunc(h.Rows, func(r RowRef) bool { return len(r.Mapping) > NameBytesMax || len(r.PK) > pkBytesMax(c.LongKeys, false) }) {
			return false
		}
	}
	return len(c.Held) <= HeldMax && rows <= HeldRowsMax && len(c.Tables) <= MappingsMax &&
		!slices.ContainsFunc(c.Tables, func(t CapturedTable) bool { return len(t.Captured) > NameBytesMax || len(t.Need) > ErrorBytesMax })
}

func (h Held) equal(other Held) bool {
	return h.XID == other.XID && slices.Equal(h.Rows, other.Rows) && slices.Equal(h.Whole, other.Whole)
}

// HeldAt returns the XA transactions that are prepared at the position of a source. The caller must not change them.
func (s *cachesync) HeldAt(source string) []Held {
	if p, _ := s.positions.get(source); p.Held != nil {
		return *p.Held
	}
	return nil
}
