package binlog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
)

// An XA transaction is logged when it is prepared, and its commit names only its id. So its keys are held until then. The replicated state
// has room for few of them. The stream keeps more in memory, and only a later stream has to reconcile their mappings instead.

const causeXA = "an XA transaction was committed whose rows are not known"

// limitHeld drops the keys of an XA transaction if there are too many to keep.
func (s *Stream) limitHeld() {
	capacity := keptRowsMax
	for _, h := range s.held() {
		if h.unabridged != nil {
			capacity -= len(h.unabridged.Keys)
		}
	}

	if len(s.found.keys) > capacity {
		for _, k := range s.found.keys {
			s.found.need(k.Mapping, causeXA)
		}
		s.found.keys = nil
	}
}

func (s *Stream) held() []Held {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.batch.Held
}

// prepare ends an XA transaction whose changes are not visible yet. One without changes is kept, too, so that it can be
// told from one that is unknown.
func (s *Stream) prepare() error {
	s.limitHeld()

	h := Held{XID: s.current.xid, Keys: s.found.keys, Whole: slices.Sorted(maps.Keys(s.found.whole))}
	if !s.isStorable(h.Keys) {
		h = h.abridged()
	}

	s.found = changes{shards: s.found.shards, unkeyed: s.found.unkeyed}
	s.current.xa = false // so that these are published
	return s.end(func(all []Held) []Held {
		if all = without(all, h.XID); len(all) < s.request.HeldMax {
			all = append(all, h)
		}
		return all
	})
}

// isStorable reports whether the replicated state has room for the keys of a further prepared transaction.
func (s *Stream) isStorable(keys []Key) bool {
	capacity := s.request.HeldKeysMax
	for _, h := range s.held() {
		capacity -= len(h.Keys)
	}
	return len(keys) <= capacity && !slices.ContainsFunc(keys, func(k Key) bool { return len(k.Key) > fsm.LongPKBytesMax })
}

// abridged returns the transaction with whole mappings in place of its keys.
func (h Held) abridged() Held {
	whole := slices.Clone(h.Whole)
	for _, k := range h.Keys {
		if !slices.Contains(whole, k.Mapping) {
			whole = append(whole, k.Mapping)
		}
	}

	slices.Sort(whole)
	return Held{XID: h.XID, Whole: whole, unabridged: &h}
}

// release takes the commit or the rollback of a prepared transaction.
func (s *Stream) release(xid string, committed bool) error {
	all := s.held()
	switch at := slices.IndexFunc(all, func(h Held) bool { return h.XID == xid }); {
	case !committed:
	case at < 0:
		// The prepare lies before the beginning of capture, or there was no capacity to keep it. Any key may be stale after this commit.
		s.needAll(causeXA)
	default:
		h := cmp.Or(all[at].unabridged, &all[at])
		s.found.keys = append(s.found.keys, h.Keys...)
		for _, name := range h.Whole {
			s.found.need(name, causeXA)
		}
	}

	s.current.xa, s.current.commitsXID = false, xid
	if committed { // its rows were logged when it was prepared, which may have been before the snapshots
		s.loseAllRows()
	}
	return s.end(func(all []Held) []Held { return without(all, xid) })
}

func without(all []Held, xid string) []Held {
	return slices.DeleteFunc(all, func(h Held) bool { return h.XID == xid })
}
