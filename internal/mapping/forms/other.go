package forms

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Other describes a value that has another form than the mapping writes, so that its readers may fail if it is overwritten.
// It returns "" if the form is the same, also for a value that is only stale. row is nil if the key has none. The
// description has no part of the value but names of members.
func Other(m *mapping.Mapping, tuple []string, row *mapping.Row, actual mapping.Actual) string {
	spec := m.Spec()
	switch {
	case actual.Type == mapping.TypeNone:
		return ""
	case actual.Type != spec.Encoding.Type() && spec.OnWrongType == mapping.WrongTypeReplace:
		return ""
	case actual.Type != spec.Encoding.Type():
		return "a Redis " + actual.Type
	}
	if verdict, err := m.Compare(tuple, row, actual); err == nil && verdict != mapping.Stale {
		return ""
	}

	if format := foreign(actual.Value); format != "" && spec.Encoding != mapping.Raw {
		return format
	}
	if what := otherFields(m, tuple, row, actual.Fields); what != "" {
		return what
	}
	if spec.Encoding == mapping.JSON {
		if _, what := objectsOfDocument(m, actual.Value); what != "" {
			return what
		}
	}

	seen, err := NewExaminer(m, Rules{}).Examine(m.Key(tuple), row, actual)
	if err == nil && (seen.Verdict == mapping.Equal || seen.Verdict == mapping.NoTTL) {
		return "the same row in another notation"
	}
	if write, err := m.Render(tuple, row, 0); err == nil && spec.Encoding == mapping.JSON {
		return otherKinds(write.Value, actual.Value)
	}
	return ""
}

// Wrote reports whether a key has a value that the mapping may have written for some row. A hash may have further fields.
func Wrote(m *mapping.Mapping, key string, actual mapping.Actual) bool {
	tuple, fits := m.Parse(key)
	switch {
	case !fits || actual.Type == mapping.TypeNone || !m.MayHaveType(actual.Type):
		return false
	case actual.Type != m.Spec().Encoding.Type():
		return true
	case actual.Type == mapping.TypeHash:
		own := m.Fields()
		return slices.ContainsFunc(actual.Fields, func(f mapping.Field) bool { return slices.Contains(own, f.Name) })
	}
	return Other(m, tuple, nil, actual) == ""
}

// IsOwn reports whether the value of a key without a row is one that the mapping has written, so that deleting it loses nothing. It
// asks for more than [Wrote]: where values name their columns, a draft with only some of them, or with an expiry of its own, is not.
func IsOwn(m *mapping.Mapping, key string, actual mapping.Actual) bool {
	spec := m.Spec()
	switch {
	case !Wrote(m, key, actual):
		return false
	case !spec.RecognizesOwnValues():
		return true
	case spec.NegativeTTLMillis > 0 && string(actual.Value) == "null":
		return true
	case !m.MayHaveExpiry(actual.TTLMillis != mapping.NoExpiry):
		return false
	case actual.Type == mapping.TypeHash:
		return isOwnHash(m, actual.Fields)
	}

	// The key may have the type of an earlier mapping, whose content Wrote does not examine.
	objects, whyNot := objectsOfDocument(m, actual.Value)
	lacksField := func(object map[string]json.RawMessage) bool {
		return slices.ContainsFunc(m.CertainFields(), func(field string) bool { return object[field] == nil })
	}
	return whyNot == "" && len(objects) > 0 && !slices.ContainsFunc(objects, lacksField)
}

// isOwnHash allows for fields that other programs have added. But a cart has such fields too, beside nothing but the id of its user.
func isOwnHash(m *mapping.Mapping, fields []mapping.Field) bool {
	var idFields []string
	for i, column := range m.Selected() {
		isInKey := slices.ContainsFunc(m.KeyColumns(), func(c mapping.Column) bool { return c.Name == column.Name })
		if isInKey || column.KeyPart > 0 {
			idFields = append(idFields, m.Spec().Columns[i].Field())
		}
	}

	own, lacking := m.Fields(), m.CertainFields()
	var hasData, hasForeign bool
	for _, f := range fields {
		lacking = slices.DeleteFunc(lacking, func(name string) bool { return name == f.Name })
		isOwn := slices.Contains(own, f.Name)
		hasData = hasData || (isOwn && !slices.Contains(idFields, f.Name))
		hasForeign = hasForeign || !isOwn
	}
	return len(fields) > 0 && len(lacking) == 0 && (hasData || !hasForeign)
}

// otherFields describes the first field of a hash that the mapping would overwrite and that has a foreign format. A column
// may hold such a format itself, so a field does not count if the row's own value has one.
func otherFields(m *mapping.Mapping, tuple []string, row *mapping.Row, held []mapping.Field) string {
	plain := map[string]bool{}
	for _, c := range m.Spec().Columns {
		plain[c.Field()] = true
	}
	if write, err := m.Render(tuple, row, 0); err == nil {
		for _, f := range write.Fields {
			plain[f.Name] = foreign([]byte(f.Value)) == ""
		}
	}
	for _, f := range held {
		if format := foreign([]byte(f.Value)); format != "" && plain[f.Name] {
			return fmt.Sprintf("a hash whose field %.60q has %s", f.Name, format)
		}
	}
	return ""
}

// otherKinds compares the members of two JSON objects by their kind, such as string or number. null fits any kind.
func otherKinds(written, held []byte) string {
	var ours, theirs map[string]any
	if json.Unmarshal(written, &ours) != nil || json.Unmarshal(held, &theirs) != nil {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		if ours[name] != nil && theirs[name] != nil && reflect.TypeOf(ours[name]) != reflect.TypeOf(theirs[name]) {
			return fmt.Sprintf("JSON in which the member %.60q has another type", name)
		}
	}
	return ""
}

// objectsOfDocument returns the objects in a string, or how it differs from the shape of the mapping's JSON. Readers do not mind
// members that they do not know, so the string may lack some.
func objectsOfDocument(m *mapping.Mapping, held []byte) (objects []map[string]json.RawMessage, whyNot string) {
	spec := m.Spec()
	if spec.NegativeTTLMillis > 0 && string(bytes.TrimSpace(held)) == "null" {
		return nil, ""
	}

	shape := "array of objects"
	if spec.Group == nil {
		held, shape = slices.Concat([]byte("["), held, []byte("]")), "object"
	}
	err := json.Unmarshal(held, &objects)
	isOneObject := len(objects) == 1 && objects[0] != nil
	if err != nil || (spec.Group == nil && !isOneObject) {
		return nil, "a value that is not a JSON " + shape
	}

	written := map[string]bool{}
	for _, field := range m.Fields() {
		written[field] = true
	}
	for _, e := range spec.Embed {
		written[cmp.Or(e.As, e.Table)] = true
	}

	for _, object := range objects {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if !written[name] {
				return nil, fmt.Sprintf("JSON with the member %.60q, which this cache would not write", name)
			}
		}
	}
	return objects, ""
}
