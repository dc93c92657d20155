package mapping

import "strings"

// KeySpace describes the keys that one template can have, so that it can be compared without the template's table. Clusters of
// different releases read each other's, so its fields must keep their meaning.
type KeySpace struct {
	Literals  []string `json:"literals"`  // the texts before, between and after the columns
	Alphabets []string `json:"alphabets"` // the bytes that each column can have; "" stands for all
}

// KeySpaces returns one for each template.
func (m *Mapping) KeySpaces() []KeySpace {
	spaces := make([]KeySpace, len(m.templates))
	for i, t := range m.templates {
		spaces[i] = t.keySpace()
	}
	return spaces
}

func (t template) keySpace() KeySpace {
	if t.open {
		return PrefixSpace(t.literals[0])
	}
	space := KeySpace{Literals: t.literals}
	for _, form := range t.forms {
		alphabet := form.alphabet
		if form.numeric {
			alphabet += "-"
		}
		space.Alphabets = append(space.Alphabets, alphabet)
	}
	return space
}

// Meets reports whether some key may be in both spaces.
func (s KeySpace) Meets(other KeySpace) bool {
	a := s.prefix()
	b := other.prefix()
	beginAlike := strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
	return beginAlike && s.pattern().meets(other.pattern())
}

// Has reports whether a key may be in the space.
func (s KeySpace) Has(key string) bool { return s.Meets(KeySpace{Literals: []string{key}}) }

// String returns the template with a star for each column.
func (s KeySpace) String() string { return strings.Join(s.Literals, "*") }

func (s KeySpace) prefix() string {
	if len(s.Literals) == 0 {
		return ""
	}
	return s.Literals[0]
}

func (s KeySpace) pattern() (p pattern) {
	for i, literal := range s.Literals {
		p = append(p, literalPattern(literal)...)
		if i < len(s.Alphabets) {
			p = append(p, token{star: setOf(s.Alphabets[i])})
		}
	}
	return p
}
