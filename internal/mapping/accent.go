package mapping

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// The usual collations ignore accents as well as case, so a reader who asks for cafe caches the row Café. A change of that row
// therefore also removes its keys without accents. The typed caches of the SDK rely on that.

// DeliveredKeys returns the distinct keys that a delivery writes or removes for a tuple.
func (m *Mapping) DeliveredKeys(tuple []string) []string {
	keys := m.DistinctKeys(tuple)
	if !m.removesUnaccented() || !slices.ContainsFunc(tuple, mayHaveAccents) {
		return keys
	}
	plain := slices.Clone(tuple)
	for i, c := range m.keyColumns {
		if c.anyCase || c.fold {
			plain[i] = withoutAccents(strings.ToLower(tuple[i]))
		}
	}
	if m.checkKeys(plain) != nil {
		return keys
	}
	for _, key := range m.Keys(plain) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// DeliveredKeysMax returns how many keys a delivery can have for one row. It includes another spelling of the row's shard.
func (m *Mapping) DeliveredKeysMax() int {
	keys := len(m.templates)
	for _, t := range m.templates {
		if m.removesUnaccented() && (t.lower != nil || m.spec.Fold == FoldLower) {
			keys++
		}
	}
	if m.spec.Mode == Invalidate && m.ShardPart() >= 0 {
		keys *= 2
	}
	return keys
}

func (m *Mapping) removesUnaccented() bool { return m.spec.Mode == Invalidate && m.spec.Fold != "" }

func mayHaveAccents(text string) bool { return utf8.RuneCountInString(text) != len(text) }

// withoutAccents must agree with the function of the same name in the SDK's package keytemplate.
func withoutAccents(text string) string {
	letters := slices.DeleteFunc([]rune(norm.NFD.String(text)), func(r rune) bool { return unicode.Is(unicode.Mn, r) })
	return norm.NFC.String(string(letters))
}
