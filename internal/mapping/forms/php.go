package forms

import (
	"encoding/json"
	"maps"
	"strconv"
	"strings"
	"unicode/utf8"
)

// fromPHP returns an array or an object of PHP's serialize as JSON, or nil if the bytes are not exactly one. It ignores the names
// of classes, follows no reference, and allocates nothing for a length that the value merely claims.
func fromPHP(held []byte) []byte {
	if !isPHP(held) || len(held) > unpackedBytesMax {
		return nil
	}
	r := phpReader{rest: string(held)}
	tree := r.value(0)
	if r.failed || r.rest != "" {
		return nil
	}
	document, _ := json.Marshal(tree) // it is nil for a number that PHP does not write, such as 007
	return document
}

// isPHP reports whether a value begins as an array or an object does.
func isPHP(held []byte) bool {
	return len(held) > 2 && held[1] == ':' && (held[0] == 'a' || held[0] == 'O')
}

// phpUnread stands for a part that JSON cannot express, such as a reference or the case of an enum. It is never compared.
const phpUnread = `{"$unread":true}`

// phpReader consumes a text. After the first fault it has nothing left, so every further step fails too.
type phpReader struct {
	rest   string
	failed bool
}

func (r *phpReader) value(depth int) any {
	if depth > nestingMax {
		r.fail()
	}

	switch r.take(len("i:")) {
	case "N;":
		return nil
	case "b:":
		return r.until(";") == "1"
	case "i:", "d:":
		digits := r.until(";")
		if _, isFinite := parseDecimal(digits); isFinite {
			return json.Number(digits)
		}
	case "s:":
		if text := r.counted(`"`, `";`); utf8.ValidString(text) {
			return text
		}
	case "a:":
		return phpArray(r.members(depth))
	case "O:":
		r.counted(`"`, `":`)
		return phpObject(r.members(depth))
	case "C:":
		r.counted(`"`, `":`)
		r.counted("{", "}")
	case "E:":
		r.counted(`"`, `";`)
	case "r:", "R:":
		r.until(";")
	default:
		r.fail()
	}
	return json.RawMessage(phpUnread)
}

func (r *phpReader) members(depth int) map[string]any {
	members := map[string]any{}
	left := r.length()
	r.expect("{")
	for ; left > 0 && !r.failed; left-- {
		name := r.name()
		members[name] = r.value(depth + 1)
	}
	r.expect("}")
	return members
}

// name reads the name of a member, without the mark of a private or protected property.
func (r *phpReader) name() string {
	switch r.take(len("i:")) {
	case "i:":
		return r.until(";")
	case "s:":
		name := r.counted(`"`, `";`)
		return name[strings.LastIndexByte(name, 0)+1:]
	}
	r.fail()
	return ""
}

// counted reads a length, and then as many bytes between two marks.
func (r *phpReader) counted(opening, closing string) string {
	length := r.length()
	r.expect(opening)
	text := r.take(length)
	r.expect(closing)
	return text
}

func (r *phpReader) length() int {
	length, err := strconv.Atoi(r.until(":"))
	if err != nil || length < 0 {
		r.fail()
		return 0
	}
	return length
}

func (r *phpReader) until(end string) string {
	text, rest, found := strings.Cut(r.rest, end)
	r.rest = rest
	if !found {
		r.fail()
	}
	return text
}

func (r *phpReader) expect(mark string) {
	if r.take(len(mark)) != mark {
		r.fail()
	}
}

func (r *phpReader) take(bytes int) string {
	if bytes > len(r.rest) {
		r.fail()
		return ""
	}
	text := r.rest[:bytes]
	r.rest = r.rest[bytes:]
	return text
}

func (r *phpReader) fail() {
	r.failed = true
	r.rest = ""
}

// phpArray returns a list if the members are numbered from 0.
func phpArray(members map[string]any) any {
	list := []any{}
	for i := range len(members) {
		element, exists := members[strconv.Itoa(i)]
		if !exists {
			return members
		}
		list = append(list, element)
	}
	return list
}

// phpObject returns the data of an Eloquent model, of a collection or of a DateTime, and otherwise the object's properties.
func phpObject(properties map[string]any) any {
	delete(properties, "escapeWhenCastingToString") // a setting of Laravel's collections
	attributes, hasAttributes := properties["attributes"].(map[string]any)
	switch {
	case hasAttributes && properties["original"] != nil:
		members := map[string]any{}
		relations, _ := properties["relations"].(map[string]any)
		maps.Copy(members, relations)
		maps.Copy(members, attributes)
		return members
	case properties["items"] != nil && len(properties) == 1:
		return properties["items"]
	case properties["date"] != nil && properties["timezone_type"] != nil:
		return properties["date"]
	}
	return properties
}
