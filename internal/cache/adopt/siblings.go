package adopt

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/secret"
)

// The words of a single key may be fixed, as in products:all, or data, as in admin:alice. This file tells them apart by the key's
// siblings, which differ from it in only one part.

// fixedSiblingsMax is the number of keys that may share a form, and still be shown one by one.
const fixedSiblingsMax = 3

// hasSiblings reports whether other keys differ from a key in only one part, which is not the name of its table.
func (c *keyCounts) hasSiblings(key string, t *table) bool {
	return slices.ContainsFunc(formsOf(key), func(form string) bool {
		before, after, _ := strings.Cut(form, hole)
		part := key[len(before) : len(key)-len(after)]
		isTable := slices.Contains(t.spellings, letters(part))
		return c.forms[form] != nil && c.forms[form].keys > 1 && letters(form) != "" && !isTable
	})
}

// publicForm returns a shape for people. It ends with a star where the rest may be a secret or a person's name.
func (c *keyCounts) publicForm(shape *group) string {
	shown := shape.shown(c.known)
	if at := c.secretAt(shown); at < len(shown) {
		shown = shown[:at] + "*"
	}

	segments := runs(shown, inSegment)
	for i, s := range segments {
		segment := shown[s.from:s.to]
		isLast := i == len(segments)-1
		if shape.keys == 1 && strings.Contains(segment, "*") { // the other words of the segment may belong to the same id
			return shown[:s.from] + c.knownBeginning(segment) + "*"
		}
		if !isLast && (secret.InTemplate(segment) || hasWord(segment, signInKey)) {
			return shown[:segments[i+1].from] + "*"
		}
		if i > 0 && shape.keys == 1 && c.variesInWords(shown[:s.from]+hole+shown[s.to:]) && !c.known[letters(segment)] {
			return shown[:s.from] + "*"
		}
	}
	return shown
}

// learnSecrets notes the tables whose primary key looks secret. It must be called before any key is added.
func (c *keyCounts) learnSecrets(tables []*table) {
	for _, t := range tables {
		if t.hasSecretKey("") {
			c.known.learn(t.name)
			c.secretTables = append(c.secretTables, t.spellings...)
		}
	}
}

// secretAt returns where a key or a form goes on after the name of a table whose primary key looks secret. Otherwise it returns its length.
func (c *keyCounts) secretAt(form string) int {
	segments := runs(form, inSegment)
	for i, s := range segments {
		words := wordsOf(form[s.from:s.to])
		name, isNamed := findName(words, c.secretTables)
		switch {
		case isNamed && i+1 < len(segments):
			return segments[i+1].from
		case isNamed && name.to < len(words):
			return s.from + len(c.knownBeginning(form[s.from:s.to]))
		}
	}
	return len(form)
}

// knownBeginning returns a segment up to the last word before its first star that is a known name or speaks of a sign-in.
func (c *keyCounts) knownBeginning(segment string) (beginning string) {
	fixed, _, _ := strings.Cut(segment, "*")
	for _, w := range runs(fixed, inWord) {
		if word := fixed[w.from:w.to]; c.known[word] || secret.InTemplate(word) {
			beginning = fixed[:w.to]
		}
	}
	if len(fixed) == len(beginning)+1 { // only a separator follows
		return fixed
	}
	return beginning
}

// variesInWords reports whether many keys have something else than a number in the hole of a form.
func (c *keyCounts) variesInWords(form string) bool {
	g := c.forms[form]
	return g != nil && count(g.samples, func(key string) bool { return letters(key) != letters(form) }) > fixedSiblingsMax
}
