package adopt

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/quiescehq/quiesce/internal/util/secret"
)

// This file finds the words in keys. It runs for a million keys, so its common paths use no regular expression.

// span is a part of a text, or of a list of words.
type span struct{ from, to int }

// runs returns the longest parts of a text whose characters all belong to a class.
func runs(text string, belongs func(rune) bool) []span {
	all := make([]span, 0, 8)
	inRun := false
	for at, r := range text {
		switch is := belongs(r); {
		case is && !inRun:
			all = append(all, span{at, len(text)})
			inRun = true
		case !is && inRun:
			all[len(all)-1].to = at
			inRun = false
		}
	}
	return all
}

func isDigit(r rune) bool   { return r >= '0' && r <= '9' }
func inWord(r rune) bool    { return isDigit(r) || unicode.IsLetter(r) }
func inSegment(r rune) bool { return inWord(r) || !strings.ContainsRune(":/|{}[],= ", r) }

// wordsOf returns the words of a text in lower case. Both order_items and orderItems have two.
func wordsOf(text string) []string {
	var spaced strings.Builder
	var last rune
	for _, r := range text {
		if unicode.IsUpper(r) && !unicode.IsUpper(last) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(r))
		last = r
	}
	return strings.FieldsFunc(spaced.String(), func(r rune) bool { return !inWord(r) })
}

func hasWord(text string, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(wordsOf(text), pattern.MatchString)
}

// spellingsOf returns a name without its style, in the singular and the plural.
func spellingsOf(name string) []string {
	name = strings.Join(wordsOf(name), "")
	all := []string{name, name + "s", name + "es", strings.TrimSuffix(name, "s"), strings.TrimSuffix(name, "es")}
	if stem, cut := strings.CutSuffix(name, "ies"); cut {
		all = append(all, stem+"y")
	}
	if stem, cut := strings.CutSuffix(name, "y"); cut {
		all = append(all, stem+"ies")
	}
	return all
}

// findName returns the first words that together have one of some spellings.
func findName(words, spellings []string) (at span, found bool) {
	for from := range words {
		for _, rest := range spellings {
			to := from
			for to < len(words) && strings.HasPrefix(rest, words[to]) {
				rest = rest[len(words[to]):]
				to++
			}
			if rest == "" && to > from {
				return span{from, to}, true
			}
		}
	}
	return span{}, false
}

// vocabulary has the spellings of the names of databases, tables and indexed columns. It may be nil.
type vocabulary map[string]bool

func (v vocabulary) learn(names ...string) {
	for _, name := range names {
		for _, spelling := range spellingsOf(name) {
			v[spelling] = true
		}
	}
}

var camelWords = regexp.MustCompile(`^\p{Lu}?\p{Ll}+(\p{Lu}(\p{Ll}+|D))+$`)

// isRandom is [secret.IsRandom], except for known names, and for long words that contain one.
func (v vocabulary) isRandom(word string) bool {
	if !secret.IsRandom(word) || v[strings.ToLower(word)] {
		return false
	}
	mayBePhrase := len(word) >= secret.WordBytesMax && !strings.ContainsFunc(word, isDigit)
	return !mayBePhrase || !camelWords.MatchString(word) || !v.hasNameAmong(wordsOf(word))
}

// hasNameAmong reports whether some of the words are a known name, as in findSubscriptionPlanById.
func (v vocabulary) hasNameAmong(words []string) bool {
	for from := range words {
		name := ""
		for _, next := range words[from:] {
			name += next
			if v[name] && len(name) >= len("user") {
				return true
			}
		}
	}
	return false
}

// masked returns a text with a star for each part that looks random. Such a part is never shown, nor fixed in a template.
func (v vocabulary) masked(text string) string { return secret.Mask(text, v.isRandom) }

func masked(text string) string { return vocabulary(nil).masked(text) }

// hasRandom reports whether masked would hide a part of a text.
func (v vocabulary) hasRandom(text string) bool {
	for w := range strings.FieldsFuncSeq(text, func(r rune) bool { return !inWord(r) }) {
		if v.isRandom(w) {
			return true
		}
	}
	mayHaveUUID := strings.Count(text, "-") >= 4
	return mayHaveUUID && v.masked(text) != text
}

// isID reports whether a word probably differs from key to key.
func (v vocabulary) isID(word string) bool {
	hasDigit := strings.ContainsFunc(word, isDigit)
	return (hasDigit && !v[strings.ToLower(word)]) || v.isRandom(word)
}

// shapeOf returns a key with a hole for each word that looks like an id.
func (v vocabulary) shapeOf(key string) string {
	shape := make([]byte, 0, 128)
	copied := 0
	for _, w := range runs(key, inWord) {
		if v.isID(key[w.from:w.to]) {
			shape = append(shape, key[copied:w.from]...)
			shape = append(shape, hole...)
			copied = w.to
		}
	}
	return string(append(shape, key[copied:]...))
}
