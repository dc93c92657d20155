package forms

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Place says where a value has objects. The zero Place is the value itself.
type Place struct {
	Path string // of the member, such as .data.user
	List bool   // the objects are the elements of a list
}

// Object is a part of a value that may be a row.
type Object struct {
	Value   mapping.Actual    // as if a key held only this object
	Members map[string]string // their texts, by [PlainName]
}

// Objects has the objects of one value.
type Objects map[Place][]Object

// ObjectsOf takes a value apart. It does not look into the elements of a list.
func ObjectsOf(actual mapping.Actual) Objects {
	all := Objects{}
	if actual.Type == mapping.TypeHash {
		all.addObject("", actual, fieldsOf(actual))
		return all
	}

	document, _ := documentOf(actual.Value)
	if bytes.Contains(document, []byte(`"@class"`)) {
		document = withoutClasses(document)
	}
	object := objectIn(document)
	if isKeyv(object) || (len(object) == 1 && object["value"] != nil) { // the second form has no expiry
		document = object["value"]
	}

	all.add("", document)
	if whole := all[Place{}]; whole != nil {
		whole[0].Value = actual
	}
	return all
}

func (all Objects) add(path string, document []byte) {
	if object := objectIn(document); object != nil {
		all.addObject(path, holding(document), valuesOf(object))
		return
	}
	var list []json.RawMessage
	_ = json.Unmarshal(document, &list) // anything else has no objects
	for _, element := range list {
		all.addElement(path, element)
	}
}

func (all Objects) addObject(path string, actual mapping.Actual, members map[string]value) {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		member := members[name]
		if !strings.HasSuffix(member.text, "}") && !strings.HasSuffix(member.text, "]") {
			continue
		}
		document, _ := documentOf([]byte(member.text))
		if _, isID := parseDecimal(name); isID { // a map of rows by their ids counts as a list
			all.addElement(path, document)
		} else if strings.Count(path, ".") < wrappersMax {
			all.add(path+"."+name, document)
		}
	}
	all[Place{Path: path}] = []Object{newObject(actual, members)}
}

func (all Objects) addElement(path string, document []byte) {
	object := objectIn(document)
	if object == nil {
		return
	}
	if fields := objectIn(object["fields"]); fields != nil && object["pk"] != nil { // Django's serializers
		fields["id"] = object["pk"]
		object = fields
		document = slices.Concat([]byte("["), document, []byte("]"))
	}
	place := Place{Path: path, List: true}
	all[place] = append(all[place], newObject(holding(document), valuesOf(object)))
}

func newObject(actual mapping.Actual, members map[string]value) Object {
	object := Object{Value: actual, Members: map[string]string{}}
	for name, member := range members {
		if name != fastjsonClass {
			object.Members[plainName(name)] = member.text
		}
	}
	return object
}

// objectIn returns nil if a document is no object.
func objectIn(document []byte) (object map[string]json.RawMessage) {
	if json.Unmarshal(document, &object) != nil {
		return nil
	}
	return object
}

func holding(document []byte) mapping.Actual {
	return mapping.Actual{Type: mapping.TypeString, Value: document}
}

// PlainName returns the name under which [Object.Members] has a column.
func PlainName(column string) string { return plainName(column) }
