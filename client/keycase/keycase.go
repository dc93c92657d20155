// Package keycase spells the text of a Redis key in lower case and without accents, as MySQL's default collations compare it.
//
// The leader and the SDK must spell a key alike, so both use this package. It is exported because the server is another module.
// Applications do not need it.
package keycase

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// known has the characters whose case and accents count in a key. Its version is fixed, because the keys in Redis would otherwise
// depend on the Go that has built a node or an application.
var known = rangetable.Assigned("15.0.0")

// LowerLetter returns the lower case of a letter of Unicode 15, and any other character unchanged.
func LowerLetter(r rune) rune {
	if lower := unicode.ToLower(r); lower != r && unicode.Is(known, r) {
		return lower
	}
	return r
}

// Lower returns text with [LowerLetter] applied to each character.
func Lower(text string) string { return strings.Map(LowerLetter, text) }

// WithoutAccents returns text without the combining marks of Unicode 15.
func WithoutAccents(text string) string {
	if utf8.RuneCountInString(text) == len(text) {
		return text
	}
	isAccent := func(r rune) bool { return unicode.Is(unicode.Mn, r) && unicode.Is(known, r) }
	return norm.NFC.String(string(slices.DeleteFunc([]rune(norm.NFD.String(text)), isAccent)))
}
