package keytemplate

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// known has the characters whose case and accents count in a key. This file must agree with that of the leader's package mapping.
var known = rangetable.Assigned("15.0.0")

func lowerLetter(r rune) rune {
	if lower := unicode.ToLower(r); lower != r && unicode.Is(known, r) {
		return lower
	}
	return r
}

func lowerCase(text string) string { return strings.Map(lowerLetter, text) }

func withoutAccents(text string) string {
	if utf8.RuneCountInString(text) == len(text) {
		return text
	}
	isAccent := func(r rune) bool { return unicode.Is(unicode.Mn, r) && unicode.Is(known, r) }
	return norm.NFC.String(string(slices.DeleteFunc([]rune(norm.NFD.String(text)), isAccent)))
}
