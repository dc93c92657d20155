package mapping

import "slices"

// An event names its row by the values of the key columns. This file decides what such a tuple means after the mapping has changed.

// ReadsTuplesOf reports whether the tuples of a former mapping of the same table keep their meaning without a translation.
func (m *Mapping) ReadsTuplesOf(former *Mapping) bool {
	was, is := former.keyNames(), m.keyNames()
	onlyAppends := m.partial && len(was) < len(is) && slices.Equal(was, is[:len(was)]) && m.KeyPartsIn(former) != nil // see Widened
	return m.spellsLike(former) && (slices.Equal(was, is) || onlyAppends)
}

// KeyPartsIn returns the position that each key column has in the tuples of a former mapping of the same table, or -1 for a new
// column. It returns nil unless the translated tuples name all keys that both mappings have.
func (m *Mapping) KeyPartsIn(former *Mapping) (parts []int) {
	if m.NeedsRow() || !m.spellsLike(former) {
		return nil
	}
	for _, name := range m.keyNames() {
		parts = append(parts, slices.Index(former.keyNames(), name))
	}
	isNew := func(part int) bool { return parts[part] < 0 }
	for _, t := range m.templates {
		looksAlike := func(other template) bool { return slices.Equal(other.literals, t.literals) }
		namesSameKeys := func(own template) bool { return looksAlike(own) && !slices.ContainsFunc(own.parts, isNew) }
		if slices.ContainsFunc(former.templates, looksAlike) && !slices.ContainsFunc(m.templates, namesSameKeys) { // as when user:{id} becomes user:{number}
			return nil
		}
	}
	return parts
}

// spellsLike reports whether each key column that both mappings have is in lower case in both, or in neither.
func (m *Mapping) spellsLike(former *Mapping) bool {
	for _, c := range m.keyColumns {
		at := slices.Index(former.keyNames(), c.Name)
		if at >= 0 && former.keyColumns[at].fold != c.fold {
			return false
		}
	}
	return true
}

// NamesNoKey reports whether a tuple lacks a value for each template. That happens when the only template that it fitted is dropped.
func (m *Mapping) NamesNoKey(tuple []string) bool {
	return len(tuple) == len(m.keyColumns) && m.firstFit(tuple) < 0
}
