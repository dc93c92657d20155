package page

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"strconv"
	"strings"
	"unicode"
)

const (
	indent = "  "
	// depthMax limits the nesting of a document that is indented, because its size grows with the square of that.
	depthMax = 32
)

// side is one of two values that are compared.
type side struct {
	Title string
	Lines []line // none if there is no value
}

// line is a part of a value, around the text in which it differs from the other value.
type line struct{ Before, Differs, After string }

// sides returns a row's value and its key's. JSON documents are indented, and the fields that differ are marked.
func sides(want, have string) []side {
	a, b := documentLines(want), documentLines(have)
	var table, cache []line
	if (a != nil || want == "") && (b != nil || have == "") {
		table, cache = markFields(a, b), markFields(b, a)
	} else {
		table, cache = markWords(want, have)
	}
	return []side{{"The table says", table}, {"Redis has", cache}}
}

// indented returns a JSON document with one field on each line, and any other value as its only line.
func indented(value string) []string {
	if lines := documentLines(value); lines != nil {
		return lines
	}
	return []string{value}
}

// documentLines returns the lines of an indented JSON object or array, or nil for any other value.
func documentLines(value string) []string {
	value = strings.TrimSpace(value)
	isDocument := strings.HasPrefix(value, "{") || strings.HasPrefix(value, "[")
	var out bytes.Buffer
	if !isDocument || tooDeep(value) || json.Indent(&out, []byte(value), "", indent) != nil {
		return nil
	}
	return strings.Split(out.String(), "\n")
}

func tooDeep(document string) bool {
	decoder := json.NewDecoder(strings.NewReader(document))
	decoder.UseNumber()
	for depth := 0; depth <= depthMax; {
		token, err := decoder.Token()
		switch {
		case err != nil:
			return false
		case token == json.Delim('{') || token == json.Delim('['):
			depth++
		case token == json.Delim('}') || token == json.Delim(']'):
			depth--
		}
	}
	return true
}

// markFields marks the lines of a document that the other one does not have at the same place. Without another document,
// it marks nothing.
func markFields(own, other []string) (lines []line) {
	shared := map[place]bool{}
	for _, p := range places(other) {
		shared[p] = true
	}
	for i, p := range places(own) {
		if other == nil || shared[p] {
			lines = append(lines, line{Before: own[i]})
			continue
		}
		before, content, after := splitLine(own[i])
		lines = append(lines, line{before, content, after})
	}
	return lines
}

// place identifies a line by its content and by the fields and elements that enclose it. A closing bracket has the zero value.
type place [sha256.Size]byte

func places(lines []string) []place {
	type container struct {
		place    place
		isArray  bool
		elements int
	}

	all := make([]place, len(lines))
	open := []container{{}}
	for i, text := range lines {
		margin, content, _ := splitLine(text)
		if content == "}" || content == "]" {
			continue
		}

		open = open[:len(margin)/len(indent)+1]
		parent, label := &open[len(open)-1], content
		if parent.isArray {
			label = strconv.Itoa(parent.elements) + " " + content
			parent.elements++
		}
		all[i] = sha256.Sum256(append(parent.place[:], label...))
		open = append(open, container{place: all[i], isArray: strings.HasSuffix(content, "[")})
	}
	return all
}

func splitLine(text string) (margin, content, comma string) {
	rest := strings.TrimLeft(text, " ")
	content = strings.TrimSuffix(rest, ",")
	return text[:len(text)-len(rest)], content, rest[len(content):]
}

// markWords marks the part in which two texts differ, in whole words or numbers.
func markWords(want, have string) (table, cache []line) {
	a, b := []rune(want), []rune(have)
	head, tail, shorter := 0, 0, min(len(a), len(b))
	for head < shorter && a[head] == b[head] {
		head++
	}
	for tail < shorter-head && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}

	inWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '.' }
	for head > 0 && head < shorter && inWord(a[head-1]) {
		head--
	}
	for tail > 0 && inWord(a[len(a)-tail]) {
		tail--
	}

	split := func(r []rune) []line {
		if len(r) == 0 {
			return nil
		}
		return []line{{string(r[:head]), string(r[head : len(r)-tail]), string(r[len(r)-tail:])}}
	}
	return split(a), split(b)
}
