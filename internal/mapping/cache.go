package mapping

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"sync"
)

// cacheMax is the largest number of mappings in a Cache: twice as many as the replicated state can hold.
const cacheMax = 2_000

// Cache compiles the mappings of the replicated state, and keeps the newest revision of each, because compiling takes
// longer than rendering a key. Each node has one, which delivery, reconciliation and the API share. The zero value is
// ready to use. It is safe for concurrent use.
type Cache struct {
	mu       sync.Mutex
	compiled map[string]compiled
}

type compiled struct {
	spec, columns []byte
	mapping       *Mapping
	clearing      *Mapping // with the residue of its revision; nil until that is asked for
	residue       Residue  // of clearing
}

// Compile returns the mapping for a specification and columns from the state, both in JSON. An error means that this
// version cannot read or use them.
func (c *Cache) Compile(name string, revision uint64, spec, columns []byte) (*Mapping, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	have, known := c.compiled[name]
	if known && have.mapping.Revision() == revision && bytes.Equal(have.spec, spec) && bytes.Equal(have.columns, columns) {
		return have.mapping, nil
	}
	var readSpec Spec
	err := json.Unmarshal(spec, &readSpec)
	if err != nil {
		return nil, fmt.Errorf("cache %s: specification: %w", name, err)
	}
	var readColumns []Column
	if err := json.Unmarshal(columns, &readColumns); err != nil {
		return nil, fmt.Errorf("cache %s: columns: %w", name, err)
	}
	m, err := Compile(readSpec, revision, readColumns)
	if err != nil {
		return nil, fmt.Errorf("cache %s: %w", name, err)
	}
	if c.compiled == nil || len(c.compiled) >= cacheMax {
		c.compiled = map[string]compiled{}
	}
	c.compiled[name] = compiled{spec: spec, columns: columns, mapping: m}
	return m, nil
}

// CompileWith is Compile for those who write or compare keys. residue may be nil.
func (c *Cache) CompileWith(name string, revision uint64, spec, columns []byte, residue *Residue) (*Mapping, error) {
	m, err := c.Compile(name, revision, spec, columns)
	if err != nil || residue == nil {
		return m, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	have := c.compiled[name]
	if have.mapping == m && have.clearing != nil && reflect.DeepEqual(have.residue, *residue) {
		return have.clearing, nil
	}

	have.clearing, have.residue = m.withResidue(residue), *residue
	if have.mapping == m { // otherwise it was replaced meanwhile
		c.compiled[name] = have
	}
	return have.clearing, nil
}

// CompileKeeping is CompileWith for deliveries, which also write the residue's former keys, after the others. Nobody compares those or
// looks for their orphans, and they are left out if they no longer fit, because they must never stop their cache.
func (c *Cache) CompileKeeping(name string, revision uint64, spec, columns []byte, residue *Residue) (*Mapping, error) {
	if residue != nil && len(residue.Templates) > 0 {
		both, _ := json.Marshal(SpecOf(spec).WithFormerKeys(residue.Templates)) // it was read from JSON
		if m, err := c.CompileWith(name+" with former keys", revision, both, columns, residue); err == nil {
			return m, nil
		}
	}
	return c.CompileWith(name, revision, spec, columns, residue)
}

// SpecOf returns a stored specification. If this version cannot read it, the result is incomplete; compiling it then
// fails with the reason.
func SpecOf(stored []byte) (spec Spec) {
	_ = json.Unmarshal(stored, &spec)
	return spec
}
