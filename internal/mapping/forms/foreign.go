package forms

import (
	"bytes"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// formats has formats that only their own programs can read, with their first bytes.
var formats = []struct {
	name   string
	begin  *regexp.Regexp
	binary bool // a text may have the same beginning
}{
	{"PHP's serialisation", regexp.MustCompile(`^(a:\d+:\{|[OCE]:\d+:"|s:\d+:"|N;$)`), false},
	{"PHP's igbinary serialisation", regexp.MustCompile(`^\x00\x00\x00[\x01\x02][\x00-\x1e]`), false},
	{"Python's pickle", regexp.MustCompile(`^\x80[\x02-\x05][\x28-\x95]`), false},
	{"Ruby's Marshal", regexp.MustCompile(`^\x04\x08[0-9:@A-Zc-u\[{"/]`), false},
	{"Rails' cache entry", regexp.MustCompile(`^\x00\x11[\x00-\x05\x80-\x85]`), false},
	{"Java's serialisation", regexp.MustCompile(`^(?s:\xac\xed\x00\x05)`), false},
	{"gzip", regexp.MustCompile(`^\x1f\x8b\x08`), false},
	{"zlib", regexp.MustCompile(`^\x78[\x01\x5e\x9c\xda]`), true},
	{"Zstandard", regexp.MustCompile(`^\x28\xb5\x2f\xfd`), false},
	{"LZ4", regexp.MustCompile(`^\x04\x22\x4d\x18`), false},
	{"MessagePack", regexp.MustCompile(`^([\x81-\x8f]|\xde[\x00-\xff]{2})[\xa1-\xbf\xd9]`), false},
}

// Format names the form of a value, such as "JSON" or "Python's pickle".
func Format(actual mapping.Actual) string {
	if actual.Type != mapping.TypeString {
		return "a Redis " + actual.Type
	}
	name := foreign(actual.Value)
	if format, isKnown := strings.CutPrefix(name, "a value in "); isKnown {
		return format
	}
	if !bytes.Equal(Unpacked(actual.Value), actual.Value) {
		return "MessagePack"
	}
	if name != "" {
		return name
	}
	if document, _ := documentOf(actual.Value); len(document) > 0 && (document[0] == '{' || document[0] == '[') {
		return "JSON"
	}
	return "text"
}

// foreign returns the name of the format if the value cannot be compared, otherwise "".
func foreign(held []byte) string {
	if bytes.HasPrefix(held, []byte("{")) && utf8.Valid(held) { // no format begins so, and most values do
		return ""
	}
	const sign = 16
	begin := held[:min(len(held), sign)]
	latin := make([]rune, len(begin)) // regexp reads characters, so each byte becomes one
	for i, b := range begin {
		latin[i] = rune(b)
	}
	text := utf8.Valid(held)
	for _, f := range formats {
		if f.begin.MatchString(string(latin)) && (!text || !f.binary) {
			return "a value in " + f.name
		}
	}
	if !text {
		return "bytes of an unknown format"
	}
	return ""
}
