package mysql

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	statementBytesMax = 512
	hidden            = "?"
	cutOff            = "…"
)

// Scrub returns the keywords and identifiers of a statement, without literals and comments. If only the server's
// settings decide whether a text is a literal, Scrub removes it. If it cannot know where a literal ends, the result
// ends with an ellipsis. The input may be truncated anywhere.
//
// All text in single or double quotes counts as a literal (also identifiers under ANSI_QUOTES), and so does every word
// that begins with a digit.
func Scrub(statement string) string {
	s := scrubber{in: statement}
	for s.at < len(s.in) && s.out.Len() < statementBytesMax && !s.lost {
		s.token()
	}
	if s.lost || s.at < len(s.in) {
		s.out.WriteString(cutOff)
	}
	return s.out.String()
}

type scrubber struct {
	in   string
	at   int
	out  strings.Builder
	gap  bool // a space must be written before the next word
	lost bool // the rest may be inside or outside a literal
}

func (s *scrubber) token() {
	rest := s.in[s.at:]
	c := rest[0]
	switch {
	case isSpace(c):
		s.at++
		s.gap = s.out.Len() > 0
	case strings.HasPrefix(rest, "/*"):
		s.skipPast("*/", 2)
	case c == '#', strings.HasPrefix(rest, "--") && (len(rest) == 2 || rest[2] <= ' ' || rest[2] == 0x7f):
		s.skipPast("\n", 1)
	case c == '\'' || c == '"':
		s.quoted(c)
	case c == '`':
		s.identifier()
	case c == '\\' || c == '$':
		s.lost = true // outside literals, a running statement has neither of them, except for $$ … $$
	case isWord(c):
		s.plainWord()
	case c == '.' && len(rest) > 1 && isDigit(rest[1]):
		s.at++
		s.plainWord()
	default:
		s.at++
		s.write(string(rune(c))) // ASCII, because all other bytes belong to words
	}
}

// skipPast skips a comment, including any hints in it.
func (s *scrubber) skipPast(end string, from int) {
	_, after, found := strings.Cut(s.in[s.at+from:], end)
	s.at = len(s.in)
	if found {
		s.at -= len(after)
	}
	s.gap = s.out.Len() > 0
}

// quoted removes a string. If a backslash stands before its quote, the string ends there only with
// NO_BACKSLASH_ESCAPES, which is unknown here. So the rest of the statement is removed too.
func (s *scrubber) quoted(quote byte) {
	s.write(hidden)
	for s.at++; s.at < len(s.in); s.at++ {
		doubled := s.at+1 < len(s.in) && s.in[s.at+1] == quote
		switch {
		case s.in[s.at] == '\\' && doubled:
			s.lost = true
			return
		case s.in[s.at] == quote && doubled:
			s.at++
		case s.in[s.at] == quote:
			s.at++
			return
		}
	}
}

// identifier copies a quoted identifier, which is never a literal.
func (s *scrubber) identifier() {
	end := strings.IndexByte(s.in[s.at+1:], '`')
	if end < 0 {
		s.lost = true
		return
	}
	s.write("`" + s.in[s.at+1:s.at+1+end] + "`")
	s.at += end + 2
}

// plainWord copies an identifier or keyword, and hides a number.
func (s *scrubber) plainWord() {
	number := isDigit(s.in[s.at])
	end := s.at
	for end < len(s.in) && (isWord(s.in[end]) || s.in[end] == '$' || number && s.in[end] == '.') {
		end++
	}
	text := s.in[s.at:end]
	s.at = end
	if number {
		text = hidden
	}
	s.write(text)
}

// write writes a text, after one space if anything was skipped before it.
func (s *scrubber) write(text string) {
	if s.gap {
		s.out.WriteByte(' ')
		s.gap = false
	}
	text = printable(text)
	if s.out.Len()+len(text) > statementBytesMax {
		s.lost = true
		return
	}
	s.out.WriteString(text)
}

func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '\uFFFD'
		}
		return r
	}, text)
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isWord treats every byte above ASCII as a letter, as the server does in identifiers.
func isWord(c byte) bool {
	return isDigit(c) || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= utf8.RuneSelf
}
