package shard

import (
	"hash/maphash"
	"slices"
	"sync"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// placesMax is the number of rows in one of the two generations of places.
const placesMax = 900_000

var seed = maphash.MakeSeed()

func hashOf(text string) uint32 { return uint32(maphash.String(seed, text)) }

// places remembers in which shard rows were last seen. It keeps only hashes, so an answer may be wrong. When the newer generation
// is full, the older one is forgotten.
type places struct {
	mu           sync.Mutex
	newer, older map[uint32]uint32
}

// get returns the hash of a row's shard, or 0.
func (p *places) get(name, key string) uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lookUp(hashOf(name) ^ hashOf(key))
}

// swap notes the shard of a row, and returns the former one.
func (p *places) swap(name, key string, shard uint32) (former uint32) {
	row := hashOf(name) ^ hashOf(key)
	p.mu.Lock()
	defer p.mu.Unlock()
	former = p.lookUp(row)
	if p.newer == nil || len(p.newer) >= placesMax {
		p.older = p.newer
		p.newer = map[uint32]uint32{}
	}
	p.newer[row] = shard
	return former
}

func (p *places) lookUp(row uint32) uint32 {
	if shard, known := p.newer[row]; known {
		return shard
	}
	return p.older[row]
}

// placeKey returns the text under which the place of a tuple's row is remembered. A tuple that has only the primary key shares it
// with the whole tuple.
func placeKey(m *mapping.Mapping, tuple []string) string {
	if !m.Loose() {
		return mapping.EncodeKey(tuple)
	}
	columns := m.Lookup(tuple)
	if at := m.ShardPart(); at >= 0 && !slices.Contains(columns, at) {
		columns = append(columns, at)
	}
	return m.LookupKey(columns, tuple)
}
