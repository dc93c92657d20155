package text

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// blankBraille is a symbol by its Unicode class, but looks like a space.
const blankBraille = '\u2800'

// unseen reports whether a character is invisible, or looks like a space but is not one.
func unseen(r rune) bool {
	return r != ' ' && (unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) || r == blankBraille)
}

// Unseen describes the invisible character in a name, as the end of a sentence that begins with the name. It returns ""
// if there is none.
func Unseen(name string) string {
	for _, r := range name {
		switch {
		case unicode.Is(unicode.Bidi_Control, r):
			return fmt.Sprintf("holds %U, which changes the direction of the text", r)
		case unseen(r):
			return fmt.Sprintf("holds %U, which cannot be seen", r)
		}
	}
	return ""
}

// Escape returns s with invisible characters written as in Go, such as \u202e.
func Escape(s string) string {
	if !strings.ContainsFunc(s, unseen) {
		return s
	}
	var out strings.Builder
	for _, r := range s {
		if unseen(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
