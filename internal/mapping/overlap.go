package mapping

import "strings"

// Overlap returns why two mappings of one target could use the same key, or "" if they cannot. Their templates may
// render the same text, or guards of one may be data keys or guards of the other. It may return a reason for templates
// that never collide in practice, but never "" for two that can.
//
// Two mappings that only invalidate may share keys: that is how changes of two tables clear one object.
func Overlap(a, b *Mapping) (reason string) {
	if a.spec.Mode != Invalidate || b.spec.Mode != Invalidate {
		for i := range a.templates {
			for j := range b.templates {
				if a.templates[i].pattern().meets(b.templates[j].pattern()) {
					return "keys of " + a.textOf(i) + " and " + b.textOf(j) + " may be the same"
				}
			}
		}
	}
	if a.guardPrefix != b.guardPrefix && (strings.HasPrefix(a.guardPrefix, b.guardPrefix) || strings.HasPrefix(b.guardPrefix, a.guardPrefix)) {
		return "one guard prefix begins with the other"
	}
	if a.mayBegin(b.guardPrefix) || b.mayBegin(a.guardPrefix) {
		return "keys of one may be guards of the other"
	}
	return ""
}

// mayBegin reports whether a key may begin with the other mapping's guard prefix. Each key is checked for the mapping's
// own prefix.
func (m *Mapping) mayBegin(prefix string) bool {
	if prefix == m.guardPrefix {
		return false
	}
	guards := append(literalPattern(prefix), anyBytes)
	for i := range m.templates {
		if m.templates[i].pattern().meets(guards) {
			return true
		}
	}
	return false
}

// token is one step of a pattern: one byte, or any number of bytes from a set.
type token struct {
	literal byte
	star    *byteSet
}

type byteSet [256]bool

// pattern is a template with a wildcard in place of each column.
type pattern []token

var anyBytes = token{star: setOf("")}

func setOf(alphabet string) *byteSet {
	var set byteSet
	for i := range set {
		set[i] = alphabet == "" || strings.IndexByte(alphabet, byte(i)) >= 0
	}
	return &set
}

func literalPattern(s string) pattern {
	p := make(pattern, 0, len(s)+1)
	for i := range len(s) {
		p = append(p, token{literal: s[i]})
	}
	return p
}

func (t template) pattern() pattern { return t.keySpace().pattern() }

// meets reports whether some text matches both patterns. It visits the pairs of positions that can be reached by
// reading the same text.
func (p pattern) meets(q pattern) bool {
	type place struct{ i, j int }
	seen := map[place]bool{{0, 0}: true}
	open := []place{{0, 0}}
	visit := func(i, j int) {
		if at := (place{i, j}); !seen[at] {
			seen[at] = true
			open = append(open, at)
		}
	}
	for len(open) > 0 {
		at := open[len(open)-1]
		open = open[:len(open)-1]
		if at.i == len(p) && at.j == len(q) {
			return true
		}
		inP, inQ := at.i < len(p), at.j < len(q)
		if inP && p[at.i].star != nil {
			visit(at.i+1, at.j)
		}
		if inQ && q[at.j].star != nil {
			visit(at.i, at.j+1)
		}
		if !inP || !inQ {
			continue
		}
		switch x, y := p[at.i], q[at.j]; {
		case x.star == nil && y.star == nil:
			if x.literal == y.literal {
				visit(at.i+1, at.j+1)
			}
		case x.star == nil && y.star[x.literal]:
			visit(at.i+1, at.j)
		case x.star != nil && y.star == nil && x.star[y.literal]:
			visit(at.i, at.j+1)
		}
		// Two wildcards that read the same byte both stay.
	}
	return false
}
