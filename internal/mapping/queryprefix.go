package mapping

import (
	"fmt"
	"slices"
	"strings"
)

// The keys of a query cache have names that no row determines, so a mapping can only say how they begin. Each such prefix is
// compiled as a template without columns, whose one key is the prefix itself. That gives it the events, repeats and repairs of a
// key for the whole table. The delivery of these events also has the other keys with the prefix removed.

const prefixesMax = 8

func (s Spec) validatePrefixes(f *faults) {
	if len(s.Prefixes) > 0 && s.Mode != Invalidate {
		f.add("prefixes", "is only for mode invalidate, in which the application fills the cache")
	}
	if len(s.Prefixes) > prefixesMax {
		f.add("prefixes", "has %d entries, at most %d are allowed", len(s.Prefixes), prefixesMax)
		return
	}
	for i, prefix := range s.Prefixes {
		if reason := s.refusesPrefix(prefix, s.Prefixes[:i]); reason != "" {
			f.add(fmt.Sprintf("prefixes[%d]", i), "%s", reason)
		}
	}
}

// refusesPrefix returns why a mapping cannot have a prefix beside some earlier ones, or "".
func (s Spec) refusesPrefix(prefix string, earlier []string) string {
	overlaps := func(other string) bool { return strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) }
	if err := checkTemplateText(prefix); err != nil {
		return err.Error()
	}
	switch {
	case strings.HasSuffix(prefix, "*"):
		return "ends with a *, but it is not a pattern; write only the text with which the keys begin"
	case overlaps(s.guardPrefix()), slices.ContainsFunc(guardPrefixes, overlaps):
		return "covers keys that Quiesce itself keeps in Redis; choose a longer one"
	case slices.ContainsFunc(earlier, overlaps):
		return "overlaps another prefix of the cache; the shorter one is enough"
	}
	return ""
}

// addPrefixes adds a template for each prefix.
func (m *Mapping) addPrefixes() {
	for _, prefix := range m.spec.Prefixes {
		_ = m.addTemplate(template{literals: []string{prefix}, declared: -1, open: true}) // Validate has checked its length
	}
}

// PrefixPattern returns the glob pattern of the keys that begin with a text.
func PrefixPattern(prefix string) string { return globEscaper.Replace(prefix) + "*" }

// PrefixSpace returns the space of the keys that begin with a text.
func PrefixSpace(prefix string) KeySpace {
	return KeySpace{Literals: []string{prefix, ""}, Alphabets: []string{""}}
}
