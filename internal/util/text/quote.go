package text

import (
	"strconv"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// quotedUnicode is the version of Unicode in Go 1.27. It must never change, because old log entries must replay to the same text.
const quotedUnicode = "17.0.0"

// Quote returns s as the verb %q of Go 1.27 prints it, whichever Go has built the program.
//
// The verb escapes the characters that its Unicode does not know yet, so its result differs between versions of Go. Text in the
// replicated state uses Quote instead, or two nodes would store different sentences.
func Quote(s string) string { return quote(s, rangetable.Assigned(quotedUnicode)) }

func quote(s string, known *unicode.RangeTable) string {
	out := []byte{'"'}
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		var quoted string
		if unicode.Is(known, r) {
			quoted = strconv.Quote(s[:size])
		} else {
			quoted = strconv.QuoteToASCII(s[:size])
		}
		out = append(out, quoted[1:len(quoted)-1]...)
		s = s[size:]
	}
	return string(append(out, '"'))
}
