package mapping

import (
	"slices"
	"strings"
)

// Prefixes returns the text with which the keys of each template begin, in the templates' order. It is "" for a
// template that begins with a column.
func (m *Mapping) Prefixes() []string {
	out := make([]string, len(m.templates))
	for i := range m.templates {
		out[i] = m.templates[i].literals[0]
	}
	return out
}

// KeyPatterns returns glob patterns that match every key and every guard of the mapping, and as few others as possible.
func (m *Mapping) KeyPatterns() (keys, guards []string) {
	free := slices.ContainsFunc(m.templates, func(t template) bool { return slices.ContainsFunc(t.forms, partForm.text) }) // a text may contain braces
	for i := range m.templates {
		if m.templates[i].lower != nil {
			continue // it has the pattern of the one before
		}
		literals := m.templates[i].literals
		key, prefix := m.templates[i].glob(), globEscaper.Replace(m.guardPrefix)
		if m.templates[i].open {
			key += "*"
		}
		keys = append(keys, key)
		tagged := strings.Contains(strings.Join(literals, ""), "{") // see GuardKey
		if tagged || free {
			guards = append(guards, prefix+":"+key)
		}
		if !tagged {
			guards = append(guards, prefix+"{"+key+"}")
		}
		if free {
			guards = append(guards, prefix+"{*}:"+key)
		}
	}
	return keys, guards
}

// KeyPatterns returns a glob pattern for the keys of each valid template, and of each prefix.
func (s Spec) KeyPatterns() []string {
	patterns := s.TemplatePatterns()
	for _, prefix := range s.Prefixes {
		patterns = append(patterns, PrefixPattern(prefix))
	}
	return patterns
}

// TemplatePatterns is [Spec.KeyPatterns] without the prefixes.
func (s Spec) TemplatePatterns() (patterns []string) {
	for _, declared := range s.Templates() {
		for _, text := range s.members(declared) {
			if t, err := parseTemplate(text, s.keyColumns()); err == nil {
				patterns = append(patterns, t.glob())
			}
		}
	}
	return patterns
}

func (t *template) glob() string {
	parts := make([]string, len(t.literals))
	for i, literal := range t.literals {
		parts[i] = globEscaper.Replace(literal)
	}
	return strings.Join(parts, "*")
}

var globEscaper = strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `\`, `\\`)
