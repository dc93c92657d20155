package forms

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// wrappersMax is how deep a value may be wrapped, for example as JSON within a JSON string within PHP's format.
const wrappersMax = 4

// unwrap returns the JSON in a string in canonical form, or nil if there is none. why is the reason if the string
// cannot be read.
func unwrap(held []byte) (document []byte, why string) {
	for range wrappersMax {
		if inner, ok := phpScalar(held); ok {
			held = inner
			continue
		}
		if why := foreign(held); why != "" {
			return nil, why
		}
		canonical, err := mapping.CanonicalJSON(held)
		if err != nil {
			return nil, ""
		}
		if canonical[0] != '"' {
			return canonical, ""
		}
		held = []byte(valueOf(canonical).text)
	}
	return nil, ""
}

// membersOf returns the members of the object with the row's columns. That is the document itself, or an object within
// it, as Django's serializers, Rails' root elements and JSON:API produce it.
func (x *Examiner) membersOf(document []byte) map[string]value {
	if len(document) == 0 {
		return nil
	}
	if typed := bytes.Contains(document, []byte(`"@class"`)); typed {
		document = withoutClasses(document)
	}
	if document[0] == '[' {
		var list []struct {
			Model  string
			PK     json.RawMessage
			Fields map[string]json.RawMessage
		}
		if json.Unmarshal(document, &list) != nil || len(list) != 1 || list[0].Model == "" || len(list[0].PK) == 0 {
			return nil
		}
		members := valuesOf(list[0].Fields)
		if key := x.m.PrimaryKey(); len(key) == 1 {
			members[x.fieldOf(key[0].Name)] = valueOf(list[0].PK)
		}
		return members
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(document, &object) != nil {
		return nil
	}
	if isKeyv(object) && x.wrapsRow(object["value"]) {
		var inner map[string]json.RawMessage
		_ = json.Unmarshal(object["value"], &inner) // it stays empty for a cached null
		return valuesOf(inner)
	}
	if len(object) == 1 && !x.knows(object) {
		for _, only := range object {
			var inner map[string]json.RawMessage
			if only[0] == '{' && json.Unmarshal(only, &inner) == nil {
				object = inner
			}
		}
	}
	return valuesOf(object)
}

// isKeyv reports whether an object has the form in which Keyv, the store of Node's cache-manager, keeps a value with an expiry.
func isKeyv(object map[string]json.RawMessage) bool {
	return len(object) == 2 && object["value"] != nil && object["expires"] != nil
}

// wrapsRow reports whether the member "value" has the row, and is not one of its columns.
func (x *Examiner) wrapsRow(member json.RawMessage) bool {
	if !x.knows(map[string]json.RawMessage{"value": nil}) {
		return true
	}
	var inner map[string]json.RawMessage
	return json.Unmarshal(member, &inner) == nil && inner["value"] != nil && len(inner) > 1
}

func valuesOf(members map[string]json.RawMessage) map[string]value {
	out := make(map[string]value, len(members)+1)
	for name, raw := range members {
		out[name] = valueOf(raw)
	}
	return out
}

// fieldOf returns the name of a column in the value.
func (x *Examiner) fieldOf(column string) string {
	for _, c := range x.m.Spec().Columns {
		if c.Name == column {
			return c.Field()
		}
	}
	return column
}

// knows reports whether an object has any member of the mapping.
func (x *Examiner) knows(object map[string]json.RawMessage) bool {
	for _, c := range x.m.Spec().Columns {
		if _, there := object[c.Field()]; there {
			return true
		}
	}
	return false
}

// javaClass is a class name that Jackson puts before a value, or into an object as @class.
var javaClass = regexp.MustCompile(`^([a-z_][\w$]*\.)+[A-Z][\w$]*$`)

// javaTimes has the classes whose values are milliseconds, even if the number is small.
var javaTimes = map[string]bool{"java.util.Date": true, "java.sql.Date": true, "java.sql.Timestamp": true}

func isoMillis(n json.Number) any {
	millis, err := n.Int64()
	if err != nil {
		return n
	}
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}

// withoutClasses removes the names of Java classes from a document.
func withoutClasses(document []byte) []byte {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	var tree any
	if decoder.Decode(&tree) != nil {
		return document
	}
	plain, err := json.Marshal(untyped(tree))
	if err != nil {
		return document
	}
	if plain, err = mapping.CanonicalJSON(plain); err != nil {
		return document
	}
	return plain
}

func untyped(node any) any {
	switch node := node.(type) {
	case map[string]any:
		delete(node, "@class")
		for name, member := range node {
			node[name] = untyped(member)
		}
	case []any:
		if len(node) == 2 {
			name, _ := node[0].(string)
			_, isObject := node[1].(map[string]any)
			if javaClass.MatchString(name) || isObject && javaClass.MatchString("unnamed."+name) { // a class need not have a package
				list, isList := node[1].([]any)
				if millis, ok := node[1].(json.Number); ok && javaTimes[name] {
					return isoMillis(millis)
				}
				if !isList {
					return untyped(node[1])
				}
				node = list // the class of the list was removed; its elements have their own
			}
		}
		for i := range node {
			node[i] = untyped(node[i])
		}
		return node
	}
	return node
}

// sameDocument compares a JSON column with a value, which may be a text with JSON.
func sameDocument(stored string, v value) bool {
	want, err := mapping.CanonicalJSON([]byte(stored))
	if err != nil {
		return v.kind == text && v.text == stored
	}
	held := []byte(v.text)
	if v.kind == text {
		if valueOf(want).kind == text && !v.bare {
			return valueOf(want).text == v.text
		}
		if held, err = mapping.CanonicalJSON(held); err != nil {
			return false
		}
	}
	return sameTree(treeOf(want), treeOf(held))
}

func treeOf(canonical []byte) (tree any) {
	decoder := json.NewDecoder(bytes.NewReader(canonical))
	decoder.UseNumber()
	_ = decoder.Decode(&tree) // the text is valid JSON
	return tree
}

// sameTree compares numbers by value, and everything else exactly.
func sameTree(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		if !ok || len(a) != len(b) {
			return false
		}
		for name, member := range a {
			other, there := b[name]
			if !there || !sameTree(member, other) {
				return false
			}
		}
		return true
	case []any:
		b, ok := b.([]any)
		if !ok || len(a) != len(b) {
			return false
		}
		for i := range a {
			if !sameTree(a[i], b[i]) {
				return false
			}
		}
		return true
	case json.Number:
		b, ok := b.(json.Number)
		return ok && (a == b || sameDecimal(a.String(), b.String()))
	}
	return a == b
}

// phpScalar reads a text, number or boolean in PHP's serialization format, such as s:3:"Ann"; or i:5;
func phpScalar(held []byte) (inner []byte, ok bool) {
	if len(held) < len("i:1;") || held[1] != ':' || held[len(held)-1] != ';' {
		return nil, false
	}
	body := held[2 : len(held)-1]
	switch held[0] {
	case 's':
		length, quoted, found := strings.Cut(string(body), ":")
		inner, opened := strings.CutPrefix(quoted, `"`)
		inner, closed := strings.CutSuffix(inner, `"`)
		return []byte(inner), found && opened && closed && sameDecimal(length, strconv.Itoa(len(inner)))
	case 'i', 'd':
		_, ok := parseDecimal(string(body))
		return body, ok
	case 'b':
		switch string(body) {
		case "1":
			return []byte("true"), true
		case "0":
			return []byte("false"), true
		}
	}
	return nil, false
}
