package statement

import (
	"strings"
	"unicode/utf8"
)

// token is a word, a quoted text or a sign.
type token struct {
	keyword string // a word in upper case, or a sign; "" if the token is quoted or follows a dot
	name    string // a word or a quoted name as it is spelled; "" for anything else
}

// tokenize leaves out white space and comments.
func tokenize(query string) (tokens []token) {
	for query = skipSpace(query); query != ""; query = skipSpace(query) {
		var t token
		t, query = cutToken(query)
		if n := len(tokens); n > 0 && tokens[n-1].keyword == "." && t.name != "" {
			t.keyword = ""
		}
		tokens = append(tokens, t)
	}
	return tokens
}

func skipSpace(query string) string {
	for {
		query = strings.TrimLeft(query, " \t\r\n")
		switch {
		case strings.HasPrefix(query, "/*"):
			_, query, _ = strings.Cut(query[2:], "*/")
		case strings.HasPrefix(query, "#"), len(query) > 2 && query[:2] == "--" && query[2] <= ' ':
			_, query, _ = strings.Cut(query, "\n")
		default:
			return query
		}
	}
}

func cutToken(query string) (t token, rest string) {
	switch query[0] {
	case '\'':
		_, rest = cutQuoted(query)
		return t, rest
	case '`', '"':
		t.name, rest = cutQuoted(query)
		return t, rest
	}
	rest = strings.TrimLeftFunc(query, isWordRune)
	if word := query[:len(query)-len(rest)]; word != "" {
		return token{keyword: strings.ToUpper(word), name: word}, rest
	}
	return token{keyword: query[:1]}, query[1:]
}

func isWordRune(r rune) bool {
	isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || r >= utf8.RuneSelf
	return isLetter || ('0' <= r && r <= '9') || r == '_' || r == '$' || r == '@'
}

// cutQuoted returns the text between the quote with which a query begins and its partner.
func cutQuoted(query string) (text, rest string) {
	quote := query[:1]
	doubled := quote + quote
	for i := 1; i < len(query); i++ {
		switch {
		case query[i] == '\\' && quote != "`", strings.HasPrefix(query[i:], doubled):
			i++
		case query[i] == quote[0]:
			return strings.ReplaceAll(query[1:i], doubled, quote), query[i+1:]
		}
	}
	return "", ""
}
