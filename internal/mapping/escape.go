package mapping

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const escapedPercent = "%25"

// separatorCode returns the first character of a literal, and its percent-encoding.
func separatorCode(literal string) (separator, code string) {
	_, size := utf8.DecodeRuneInString(literal)
	for _, b := range []byte(literal[:size]) {
		code += fmt.Sprintf("%%%02X", b)
	}
	return literal[:size], code
}

// escape returns a text in which the literal that follows it in the key does not begin. It encodes a percent sign only
// where it would be taken for an escape, so that nearly all other texts keep their bytes.
func escape(text, literal string) string {
	if strings.IndexByte(text, literal[0]) < 0 && !strings.Contains(text, "%") {
		return text
	}

	separator, code := separatorCode(literal)
	var b strings.Builder
	for rest := text + literal; len(rest) > len(literal); {
		own := rest[:len(rest)-len(literal)]
		written, read := rest[:1], 1
		switch {
		case strings.HasPrefix(rest, literal):
			written, read = code, len(separator)
		case strings.HasPrefix(own, code), strings.HasPrefix(own, escapedPercent):
			written = escapedPercent
		}

		b.WriteString(written)
		rest = rest[read:]
	}
	return b.String()
}

// unescape is the inverse of escape.
func unescape(text, literal string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	separator, code := separatorCode(literal)
	return strings.NewReplacer(escapedPercent, "%", code, separator).Replace(text)
}

// NeedsEscape reports whether a text is followed by another column in a key. Without [EscapePercent], rows then have no
// key if their text contains the separator.
func (m *Mapping) NeedsEscape() bool {
	return slices.ContainsFunc(m.templates, template.hasInnerText)
}

func (t template) hasInnerText() bool {
	return slices.ContainsFunc(t.forms[:max(0, len(t.forms)-1)], partForm.text)
}
