package fsm

import "slices"

// FanOut records that a parent has changed, and that not all of its children have been delivered or have got events yet. The leader
// reads them in pages. A parent that changes again meanwhile gets one further pass, so that its last children are reached too.
//
// It is not an Event, because it names no row of its mapping. Nor can the position in the binary log wait for it, because the
// changes of all other rows would then wait too.
type FanOut struct {
	Mapping string `cbor:"1,keyasint"`
	Parent  string `cbor:"2,keyasint"` // see mapping.List.ParentKey
	At      uint64 `cbor:"3,keyasint"` // cluster time at which it was added, or its last pass ended

	Since uint64 `cbor:"4,keyasint"` // all changes with a lower token have had their pass
	Token uint64 `cbor:"5,keyasint"` // of the parent's last change

	Covers uint64 `cbor:"6,keyasint,omitempty"` // what Token was before the first page of the present pass was read; 0 between passes
	Cursor string `cbor:"7,keyasint,omitempty"` // after which that pass goes on
}

// FanOutPage reports a page of a parent's children.
type FanOutPage struct {
	Parent string `cbor:"1,keyasint"`
	Token  uint64 `cbor:"2,keyasint"`           // of the fan-out, before the page was read
	From   string `cbor:"3,keyasint,omitempty"` // its cursor at that time
	To     string `cbor:"4,keyasint,omitempty"` // empty after the last page
}

// AdvanceFanOuts logs the progress of some fan-outs of a mapping, with events for those children that were not delivered at once.
type AdvanceFanOuts struct {
	Mapping  string       `cbor:"1,keyasint"`
	Revision uint64       `cbor:"2,keyasint"` // of the mapping, as the reader knows it
	Pages    []FanOutPage `cbor:"3,keyasint,omitempty"`
	Events   []RowRef     `cbor:"4,keyasint,omitempty"`
	Need     Cause        `cbor:"5,keyasint,omitempty"` // why children cannot be looked up; a reconciliation then replaces all its fan-outs

	LongKeys     bool `cbor:"6,keyasint,omitempty" json:",omitempty"` // see LongPKBytesMax
	VeryLongKeys bool `cbor:"7,keyasint,omitempty" json:",omitempty"`
}

func (AdvanceFanOuts) kind() Kind { return kindAdvanceFanOuts }

func (c AdvanceFanOuts) apply(s *cachesync) Result {
	m, known := s.mappings.get(c.Mapping)
	isLong := func(p FanOutPage) bool { return len(p.To) > FanOutCursorBytesMax }
	switch {
	case !known || m.Revision != c.Revision:
		return refuse(CodeVersionMismatch, "the cache has changed since the children were looked up")
	case len(c.Pages) > EventsBatchMax || slices.ContainsFunc(c.Pages, isLong) || len(c.Need) > ErrorBytesMax:
		return refuse(CodeInvalid, "pages out of bounds")
	}
	if len(c.Events) > 0 {
		if r := (EnqueueEvents{Events: c.Events, LongKeys: c.LongKeys, VeryLongKeys: c.VeryLongKeys}).apply(s); r.Refused() {
			return r
		}
	}
	for _, page := range c.Pages {
		s.advanceFanOut(c.Mapping, page)
	}
	if c.Need != "" {
		s.replaceFanOuts(c.Mapping, c.Need)
	}
	return Result{}
}

func (s *cachesync) advanceFanOut(mapping string, page FanOutPage) {
	key := eventKey(mapping, page.Parent)
	f, exists := s.fanOuts.get(key)
	if !exists || f.Cursor != page.From || page.Token < f.Since || page.Token > f.Token {
		return // the page was logged before, or belongs to an earlier pass
	}
	if f.Cursor == "" {
		f.Covers = page.Token
	}
	f.Cursor = page.To
	switch {
	case page.To != "":
		s.fanOuts.set(key, f)
	case f.Covers == f.Token:
		s.fanOuts.delete(key)
	default:
		s.fanOuts.set(key, FanOut{Mapping: mapping, Parent: f.Parent, At: s.counters.Now, Since: f.Covers + 1, Token: f.Token})
	}
}

// noteParent records the change of a parent.
func (s *cachesync) noteParent(parent RowRef) {
	f, exists := s.fanOuts.get(parent.key())
	if !exists && s.FanOutRoom() <= 0 {
		s.need(parent.Mapping, CauseFanOutsFull.Cause().AsNeed())
		return
	}
	token := s.nextToken()
	if !exists {
		f = FanOut{Mapping: parent.Mapping, Parent: parent.PK, At: s.counters.Now, Since: token}
	}
	f.Token = token
	s.fanOuts.set(parent.key(), f)
}

// replaceFanOuts deletes a mapping's fan-outs. If it had any, it marks the mapping for a reconciliation.
func (s *cachesync) replaceFanOuts(mapping string, cause Cause) {
	if s.dropFanOutsOf(mapping) {
		s.need(mapping, cause.AsNeed())
	}
}

// dropFanOutsOf deletes a mapping's fan-outs, and reports whether it had any.
func (s *cachesync) dropFanOutsOf(mapping string) bool {
	var keys []string
	s.FanOuts(mapping, "", func(f FanOut) bool {
		keys = append(keys, eventKey(mapping, f.Parent))
		return true
	})
	for _, key := range keys {
		s.fanOuts.delete(key)
	}
	return len(keys) > 0
}

// FanOutRoom returns how many further fan-outs the state can hold.
func (s *cachesync) FanOutRoom() int { return s.capacity.pending/pendingPerFanOut - s.fanOuts.len() }

// FanOuts visits those of a mapping in the order of their parents, after a given one.
func (s *cachesync) FanOuts(mapping, after string, visit func(FanOut) bool) {
	s.fanOuts.ascend(eventKey(mapping, after), func(_ string, f FanOut) bool {
		if f.Mapping != mapping {
			return false
		}
		if f.Parent == after {
			return true
		}
		return visit(f)
	})
}

// FanOutUpTo returns a fan-out of a mapping that still has to deliver a change with this token or a lower one, if there is one.
func (s *cachesync) FanOutUpTo(mapping string, token uint64) (found FanOut, exists bool) {
	s.FanOuts(mapping, "", func(f FanOut) bool {
		found = f
		exists = f.Since <= token
		return !exists
	})
	return found, exists
}
