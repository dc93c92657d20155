package yamlfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// The library refuses the directive of version 1.2. The versions differ in how they guess types, and here fields decide that.
var version12 = regexp.MustCompile(`\A((?:\s*#.*\n)*\s*%YAML\s+1\.)2\b`)

// parse returns the root of the first document, or nil if there is none or after a fault.
func (d *decoding) parse(text []byte) *yaml.Node {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		line := slices.IndexFunc(d.source, func(s string) bool { return !utf8.ValidString(s) || strings.Contains(s, "\x00") })
		d.fault(Place{Line: line + 1}, "is not UTF-8: save the file in that encoding")
		return nil
	}
	if json.Valid(text) { // YAML knows neither all its escapes nor its tabs
		return (&jsonReader{text: text, tokens: json.NewDecoder(bytes.NewReader(text)), line: 1}).root()
	}
	text = version12.ReplaceAll(text, []byte("${1}1"))
	documents := yaml.NewDecoder(bytes.NewReader(text))
	var first yaml.Node
	if err := documents.Decode(&first); err == io.EOF {
		return nil
	} else if err != nil {
		d.explain(textfile.Lines(string(text)))
		return nil
	}
	d.refuseMore(documents, first.Content[0])
	return first.Content[0]
}

// refuseMore reports what follows the first document, unless that is empty.
func (d *decoding) refuseMore(documents *yaml.Decoder, first *yaml.Node) {
	for {
		var next yaml.Node
		err := documents.Decode(&next)
		if err == io.EOF {
			return
		}
		if err == nil && isNull(next.Content[0]) {
			continue
		}
		last := first
		for len(last.Content) > 0 {
			last = last.Content[len(last.Content)-1]
		}
		line := min(last.Line, len(d.source))
		if after := slices.IndexFunc(d.source[line:], func(s string) bool { s = strings.TrimSpace(s); return s != "" && s[0] != '#' }); after >= 0 {
			line += after + 1
		}
		d.fault(Place{Line: line}, "a second document begins here, but a file may have only one: remove the line with ---, or correct the indentation")
		return
	}
}

// syntaxError returns the library's complaint about some lines, or "".
func syntaxError(lines []string) string {
	if err := yaml.Unmarshal([]byte(strings.Join(lines, "\n")+"\n"), new(yaml.Node)); err != nil {
		return err.Error()
	}
	return ""
}

var (
	libraryPlace = regexp.MustCompile(`^yaml: (line \d+: )?`)
	anchorName   = regexp.MustCompile(`(?s) '.*' referenced`)
	// pastedWith matches what comes along from web pages and source code. The library may stumble only in a later line.
	pastedWith = regexp.MustCompile("^\\s*(//|```|[\\w\"-]+:\u00a0)")
)

// explain reports a syntax error. The library names the line where the enclosing block begins, or none, so this looks
// for the line with which the complaint first appears.
func (d *decoding) explain(lines []string) {
	complaint := syntaxError(lines)
	isTooDeep := strings.Contains(complaint, "max depth")
	commentLacksSpace := strings.Contains(complaint, "comment without preceding")
	if !isTooDeep && !commentLacksSpace && d.explainQuotes(lines) {
		return
	}

	at := min(len(lines)-1, sort.Search(len(lines), func(i int) bool { return syntaxError(lines[:i+1]) == complaint }))
	cause := anchorName.ReplaceAllString(libraryPlace.ReplaceAllString(complaint, ""), "")

	indentation := lines[at][:len(lines[at])-len(strings.TrimLeft(lines[at], " \t\u00a0"))]
	advice := "check the indentation, the quotes and the brackets, and that a space follows each colon"
	pasted := slices.IndexFunc(lines[:at+1], pastedWith.MatchString)
	switch {
	case isTooDeep:
		advice = "lists or objects are nested too deeply"
	case commentLacksSpace:
		advice = "put a value with # in quotes, or write a space before a comment"
	case pasted >= 0 && strings.Contains(lines[pasted], "\u00a0"):
		at, advice = pasted, "write a plain space after the colon, not a no-break space"
	case pasted >= 0:
		at, advice = pasted, "remove this line: a comment begins with #, not with // or ```"
	case strings.ContainsAny(indentation, "\t\u00a0"):
		advice = "indent with plain spaces, not with tabs or no-break spaces"
	case strings.Contains(cause, "escape") || strings.Contains(cause, "hexadecimal"):
		advice = "put a text with a backslash in single quotes"
	case strings.Contains(cause, "mapping values"):
		advice = "check the indentation, and put a text with a colon in quotes"
	}
	d.fault(Place{Line: at + 1}, "%s: %s", cause, advice)
}

const suspectsMax = 64

// suspect is a value without quotes in which YAML may find syntax.
type suspect struct {
	line, from, to int
	key            string
}

var beforeValue = regexp.MustCompile(`(?:^\s*-|([\w-]+):)[ \t]+`)

func suspects(lines []string) (out []suspect) {
	for i, line := range lines {
		end := 0
		for _, m := range beforeValue.FindAllStringSubmatchIndex(line, suspectsMax) {
			word := valueAt(line[m[1]:])
			if m[1] < end || word == "" {
				continue
			}
			looksLikeSyntax := strings.ContainsAny(word[:1], "!>|*%@`") || strings.ContainsAny(word, "{[")
			if !looksLikeSyntax {
				continue
			}
			end = m[1] + len(word)
			if out = append(out, suspect{i, m[1], end, line[max(m[2], 0):max(m[3], 0)]}); len(out) == suspectsMax {
				return out
			}
		}
	}
	return out
}

// valueAt returns the first word of a text, without the comma or bracket that ends it. It returns "" if the word has
// quotes or an open bracket.
func valueAt(text string) string {
	open := 0
	for i, c := range text + " " {
		switch {
		case c == '{' || c == '[':
			open++
		case (c == '}' || c == ']') && open > 0:
			open--
		case c == '"' || c == '\'' || (c == ' ' && open > 0):
			return ""
		case open == 0 && strings.ContainsRune(" \t,}]", c):
			return text[:i]
		}
	}
	return ""
}

// explainQuotes reports the values that need quotes, if the text is sound without them.
func (d *decoding) explainQuotes(lines []string) bool {
	all := suspects(lines)
	only := func(kept int) []string {
		out := slices.Clone(lines)
		for i, s := range all {
			if i != kept {
				out[s.line] = out[s.line][:s.from] + strings.Repeat("x", s.to-s.from) + out[s.line][s.to:]
			}
		}
		return out
	}
	if syntaxError(only(-1)) != "" {
		return false
	}
	for i, s := range all {
		if !d.stopped && syntaxError(only(i)) != "" {
			word := lines[s.line][s.from:s.to]
			hint := ""
			if strings.HasPrefix(word, "[") && strings.HasSuffix(word, "]") {
				hint = "; in a list, quote each item, as in ['*:lock']"
			}
			d.fault(Place{s.line + 1, s.key}, "a value with %c needs quotes%s", word[strings.IndexAny(word, "!>|*%@`{[")], hint)
		}
	}
	return len(d.faults) > 0
}

// jsonReader makes the nodes of valid JSON.
type jsonReader struct {
	text   []byte
	tokens *json.Decoder
	offset int64
	line   int
}

func (r *jsonReader) root() *yaml.Node {
	r.tokens.UseNumber()
	return r.node()
}

func (r *jsonReader) node() *yaml.Node {
	token, _ := r.tokens.Token() // the text is valid
	r.line += bytes.Count(r.text[r.offset:r.tokens.InputOffset()], []byte("\n"))
	r.offset = r.tokens.InputOffset()
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: fmt.Sprint(token)}
	switch token {
	case nil:
		n.Tag = "!!null"
	case json.Delim('{'), json.Delim('['):
		n.Kind, n.Tag, n.Style, n.Value = yaml.MappingNode, "", 0, ""
		if token == json.Delim('[') {
			n.Kind = yaml.SequenceNode
		}
		for r.tokens.More() {
			n.Content = append(n.Content, r.node())
		}
		_, _ = r.tokens.Token() // the closing bracket
	}
	return n
}
