package forms

import (
	"bytes"
	"encoding/json"
	"regexp"
	"unicode"
)

// This file turns what PHP and the libraries of Java write into plain JSON.

// documentOf returns the value of an adopted cache as canonical JSON, or nil. why is the reason if its format cannot be read.
func documentOf(held []byte) (document []byte, why string) {
	held = Unpacked(held)
	if inner, isText := phpScalar(held); isText && isPHP(inner) { // both the application and its client have serialized it
		held = inner
	}
	if translated := fromPHP(held); translated != nil {
		held = translated
	}
	document, why = unwrap(held)
	if document == nil && why == "" {
		document, _ = unwrap(fromFastjson(held))
	}
	if beginsWithClass.Match(document) || bytes.Contains(document, []byte(`["java.`)) {
		document = withoutClasses(document)
	}
	return document, why
}

// beginsWithClass matches Jackson's default typing, which writes an object as ["com.example.User",{"id":3}].
var beginsWithClass = regexp.MustCompile(`^\[\[?"([a-z_][\w$]*\.)*[A-Z][\w$]*",[\[{]`)

// isDialect reports whether a value has a format that release 7249c6a6 cannot read.
func isDialect(held []byte) bool {
	plain, _ := unwrap(Unpacked(held))
	return len(held) > 0 && (plain == nil || beginsWithClass.Match(plain))
}

// fastjsonToken matches a string, so that nothing within it is changed, and each notation that fastjson adds to JSON.
//
// Each alternative consumes all that it has read: a string need not end, and a word need not be a set. Otherwise the search would
// read the same text again from each quote or digit in it, which takes quadratic time.
var fastjsonToken = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"?|new Date\(-?\d+L?\)|[A-Za-z_]\w*\[?|-?\d[\d.eE+-]*[BSLFD]?:?`)

// fromFastjson rewrites the notations 3L, Set[1], new Date(0L) and {1:2}. The result need not be valid JSON.
func fromFastjson(held []byte) []byte {
	if len(held) > unpackedBytesMax {
		return nil
	}

	return fastjsonToken.ReplaceAllFunc(held, func(token []byte) []byte {
		first, last := token[0], token[len(token)-1]
		isNumber := first == '-' || unicode.IsDigit(rune(first))
		switch {
		case first == '"':
			return token
		case bytes.HasSuffix(token, []byte("Set[")):
			return []byte("[")
		case last == ')':
			millis := bytes.TrimRight(token[len("new Date("):], "L)")
			return []byte(`["java.util.Date",` + string(millis) + "]")
		case !isNumber:
			return token
		case last == ':':
			return []byte(`"` + string(bytes.TrimRight(token, "BSLFD:")) + `":`)
		}
		return bytes.TrimRight(token, "BSLFD")
	})
}

// fastjsonClass is the member in which fastjson names a class. JSON-LD has it too, so it may also be a part of a column's document.
const fastjsonClass = "@type"

var classMember = regexp.MustCompile(`"` + fastjsonClass + `":"([a-z_][\w$]*\.)+[A-Z][\w$]*",?`)

// mayBeSameDocument reports whether two documents differ only as a dialect explains: by fastjson's classes, or because PHP writes
// an empty object as an empty list.
func mayBeSameDocument(stored string, v value) bool {
	plain := func(document []byte) []byte {
		document = classMember.ReplaceAll(document, nil)
		document = bytes.ReplaceAll(document, []byte(",}"), []byte("}"))
		return bytes.ReplaceAll(document, []byte("{}"), []byte("[]"))
	}
	want, _ := unwrap([]byte(stored))
	cached := plain([]byte(v.text))
	return want != nil && json.Valid(cached) && sameTree(treeOf(plain(want)), treeOf(cached))
}
