package reconcile

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// recollection is what this leader knows about an unfinished reconciliation beyond its record. It outlasts the wait for an approval.
type recollection struct {
	compared comparedRows            // see late.go
	listing  atomic.Pointer[listing] // of the last question; nil unless this leader has asked it

	otherMembers sync.Map // the names of members that the values of existing rows have, and that are not compared
}

func (t *Task) memoryOf(id uint64) *recollection {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.memories[id] == nil {
		t.memories[id] = &recollection{}
	}
	return t.memories[id]
}

// forgetEnded drops the memory of all reconciliations but the given ones.
func (t *Task) forgetEnded(unfinished []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.memories, func(id uint64, _ *recollection) bool { return !slices.Contains(unfinished, id) })
}

// tuplesMax limits a set, at eight bytes for each member.
const tuplesMax = 1 << 22

// tupleSet is a set of lists of texts, of which it stores only hashes. It ignores further members when it is full. Any goroutine may use it.
type tupleSet struct {
	mu       sync.Mutex
	hashes   []uint64
	isSorted bool
}

var tupleSeed = maphash.MakeSeed()

func hashOfTuple(tuple []string) (hash uint64) {
	type link struct {
		earlier uint64
		part    string
	}
	for _, part := range tuple {
		hash = maphash.Comparable(tupleSeed, link{hash, part})
	}
	return hash
}

func (s *tupleSet) add(tuple ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.hashes) < tuplesMax {
		s.hashes = append(s.hashes, hashOfTuple(tuple))
		s.isSorted = false
	}
}

func (s *tupleSet) size() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(len(s.hashes))
}

func (s *tupleSet) has(tuple ...string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isSorted {
		slices.Sort(s.hashes)
		s.isSorted = true
	}
	_, found := slices.BinarySearch(s.hashes, hashOfTuple(tuple))
	return found
}
