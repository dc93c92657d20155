package mapping

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/keycase"
)

// The usual collations ignore accents as well as case, so a reader who asks for cafe caches the row Café. A change of that row
// therefore also removes its keys in lower case without accents. The typed caches of the SDK rely on that.

// DeliveredKeys returns the distinct keys that a delivery writes or removes for a tuple.
func (m *Mapping) DeliveredKeys(tuple []string) []string {
	keys := m.DistinctKeys(tuple)
	for _, other := range [...][]string{m.PlainTuple(tuple), m.lowerTuple(tuple)} {
		if other == nil {
			continue
		}
		for _, key := range m.Keys(other) {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// lowerTuple returns a tuple with the columns in lower case whose collation no longer ignores case, or nil if there are none.
func (m *Mapping) lowerTuple(tuple []string) (lower []string) {
	for i := range m.keyColumns {
		if !m.keyColumns[i].ignoredCase {
			continue
		}
		if lower == nil {
			lower = slices.Clone(tuple)
		}
		lower[i] = keycase.Lower(tuple[i])
	}

	if lower == nil || m.checkKeys(lower) != nil {
		return nil
	}
	return lower
}

// PlainTuple returns a tuple of an adopted cache in lower case without accents, or nil if that gives it no further key.
func (m *Mapping) PlainTuple(tuple []string) []string {
	if m.spec.Mode != Invalidate || !slices.ContainsFunc(m.keyColumns, keyColumn.ignoresCase) {
		return nil
	}

	plain := slices.Clone(tuple)
	for i, c := range m.keyColumns {
		if c.ignoresCase() {
			plain[i] = plainSpelling(tuple[i])
		}
	}
	if slices.Equal(plain, tuple) || m.checkKeys(plain) != nil {
		return nil
	}
	return plain
}

// isHex reports whether a template writes one of its parts in hexadecimal digits, whose case MySQL ignores.
func (m *Mapping) isHex(t *template, i int) bool {
	class := m.keyColumns[t.parts[i]].class
	return class == keyUUID || (class == keyBinary && t.spellings[i].name != spellText)
}

func (m *Mapping) hasHex(t *template) bool {
	for i := range t.parts {
		if m.isHex(t, i) {
			return true
		}
	}
	return false
}

// HasOtherSpellings reports whether an application can find a row of an adopted cache by a key that no change of that row invalidates.
func (m *Mapping) HasOtherSpellings() bool {
	hasHex := slices.ContainsFunc(m.templates, func(t template) bool { return m.hasHex(&t) })
	return m.spec.Mode == Invalidate && (m.spec.Fold == FoldBoth || hasHex)
}

// MatchesInAnyCase is [Mapping.Matches], but also reads an adopted key whose UUID or hexadecimal digits have another case than in its
// template. The tuple of such a key does not render to it.
func (m *Mapping) MatchesInAnyCase(key string) []Match {
	if all := m.matchesByHex(key); all != nil {
		return all
	}
	return m.Matches(key)
}

// ParseInAnyCase extends [Mapping.Parse] in the same way.
func (m *Mapping) ParseInAnyCase(key string) (tuple []string, ok bool) {
	if all := m.matchesByHex(key); all != nil {
		return all[0].Tuple, true
	}
	return m.Parse(key)
}

// matchesByHex returns the ways to read a key that fits an adopted template only if the case of hexadecimal digits is ignored.
func (m *Mapping) matchesByHex(key string) (all []Match) {
	for i := range m.templates {
		t := &m.templates[i]
		if m.spec.Mode != Invalidate || t.open || !m.hasHex(t) {
			continue
		}

		s := splitter{mapping: m, template: t, key: key, anyCase: true}
		s.read()
		for _, tuple := range s.tuples {
			all = append(all, Match{Tuple: tuple, Template: t.declared})
		}
	}

	if all == nil {
		return nil
	}
	if _, exact := m.match(key); exact != nil {
		return nil
	}
	return all
}

// MayBeOtherSpelling reports whether a key can be one for which [Mapping.IsOtherSpelling] is true. A key cannot if its texts are in
// lower case without accents, and its digits have the case of its template.
func (m *Mapping) MayBeOtherSpelling(key string) bool {
	isNotPlain := func(match Match) bool { return m.PlainTuple(match.Tuple) != nil }
	hasOtherText := m.spec.Fold == FoldBoth && slices.ContainsFunc(m.Matches(key), isNotPlain)
	return hasOtherText || m.matchesByHex(key) != nil
}

// IsOtherSpelling reports whether a key names a row, by its tuple, in a spelling that no change of that row invalidates. For example,
// the server finds the row ann for user:ANN.
func (m *Mapping) IsOtherSpelling(key string, row []string) bool {
	if !m.HasOtherSpellings() || slices.Contains(m.DeliveredKeys(row), key) {
		return false
	}

	return slices.ContainsFunc(m.MatchesInAnyCase(key), func(match Match) bool {
		for i, part := range match.Tuple {
			isAlike := m.keyColumns[i].anyCase && plainSpelling(part) == plainSpelling(row[i])
			if part != NoValue && part != row[i] && !isAlike {
				return false
			}
		}
		return true
	})
}

func plainSpelling(text string) string { return keycase.WithoutAccents(keycase.Lower(text)) }

// DeliveredKeysMax returns how many keys a delivery can have for one row. It includes another spelling of the row's shard.
func (m *Mapping) DeliveredKeysMax() int {
	keys := len(m.templates)
	for _, t := range m.templates {
		hasText := slices.ContainsFunc(t.parts, func(part int) bool { return m.keyColumns[part].ignoresCase() })
		if m.spec.Mode == Invalidate && hasText && t.lower == nil { // a twin in lower case has the same plain key
			keys++
		}
		if slices.ContainsFunc(t.parts, func(part int) bool { return m.keyColumns[part].ignoredCase }) {
			keys++
		}
	}
	if m.spec.Mode == Invalidate && m.ShardPart() >= 0 {
		keys *= 2
	}
	return keys
}

// ignoresCase is also true for an ENUM, and for the collation of one language, whose keys keep their spelling.
func (c keyColumn) ignoresCase() bool { return c.ignoredCase || strings.HasSuffix(c.Collation, "_ci") }
