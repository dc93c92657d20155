package mapping

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// Shown is a difference as text for people. Both values are truncated so that the first difference is visible.
type Shown struct {
	Expected, Actual string
	// ExpectedAt and ActualAt are the positions of the first difference, in characters from 1; 0 if there is none to
	// show.
	ExpectedAt, ActualAt int
	// Member is the member, field or column that differs, or "" if the whole value does. The other two are its values,
	// truncated as well.
	Member                       string
	ExpectedMember, ActualMember string
}

// memberBytesMax is the longest part of a member's value that is shown separately.
const memberBytesMax = 256

// span is a part of a text, in bytes.
type span struct{ from, to int }

// ShowDifference shows both values of a key that differs, in the named member or as a whole. It never shows values of
// masked columns.
func (m *Mapping) ShowDifference(row *Row, actual Actual, member string, bytesMax int) Shown {
	out := Shown{Member: member}
	expected, held := m.showRow(row), m.showActual(actual)
	a, b := span{0, len(expected)}, span{0, len(held)}
	found := actual.Type == TypeString || actual.Type == TypeHash
	if member != "" {
		var inRow, inKey bool
		a, inRow = m.spanOf(expected, m.rowFields(row), member)
		b, inKey = m.spanOf(held, actual.Fields, member)
		found = inRow || inKey
		out.ExpectedMember, out.ActualMember = expected[a.from:a.to], held[b.from:b.to]
	}
	if !found || expected == "" || member == "" && expected == held {
		out.Expected, out.Actual = text.Clip(expected, bytesMax), text.Clip(held, bytesMax)
		return out
	}
	x, y := firstDifference(expected[a.from:a.to], held[b.from:b.to], m.spelled(member))
	out.ExpectedMember, _ = text.Around(out.ExpectedMember, x, memberBytesMax)
	out.ActualMember, _ = text.Around(out.ActualMember, y, memberBytesMax)
	out.Expected, out.ExpectedAt = around(expected, a.from+x, bytesMax)
	out.Actual, out.ActualAt = around(held, b.from+y, bytesMax)
	return out
}

// around returns the part of a text around a position, and the position in that part, in characters from 1.
func around(s string, at, bytesMax int) (cut string, character int) {
	cut, at = text.Around(s, at, bytesMax)
	return cut, utf8.RuneCountInString(cut[:at]) + 1
}

// rowFields returns the fields that the row's hash should have.
func (m *Mapping) rowFields(row *Row) []Field {
	if m.spec.Encoding != Hash || row == nil {
		return nil
	}
	w, err := m.content(row.Key, row)
	if err != nil {
		return nil
	}
	return w.Fields
}

// spanOf returns the position of a member's value in the text that is shown for the whole value. If the member is
// absent, that is the end of the other members.
func (m *Mapping) spanOf(shown string, fields []Field, member string) (s span, ok bool) {
	end := span{len(shown), len(shown)}
	switch m.spec.Encoding {
	case Hash:
		at := slices.IndexFunc(fields, func(f Field) bool { return f.Name == member && !f.Null })
		if at < 0 {
			return end, false
		}
		before := m.showFields(slices.DeleteFunc(slices.Clone(fields), func(f Field) bool { return f.Name >= member }), m.hasMask())
		from := len(before) + min(len(before), 1) + len(member) + len("=")
		to := from + len(fields[at].Value)
		if m.hasMask() && m.hides(member) {
			to = from + len(masked)
		}
		return span{min(from, len(shown)), min(to, len(shown))}, true
	case JSON:
		if members, ok := membersOf(shown); ok {
			for _, one := range members {
				if one.name == member {
					return one.span, true
				}
			}
			return span{len(shown) - 1, len(shown) - 1}, false
		}
		// The object may be wrapped in another one.
		for _, name := range []string{string(appendString(nil, member)), strings.ReplaceAll(string(appendString(nil, member)), `"`, `\"`)} {
			if at := strings.Index(shown, name); at >= 0 {
				from := at + len(name) + len(shown[at+len(name):]) - len(strings.TrimLeft(shown[at+len(name):], ": "))
				return span{from, from + max(0, strings.IndexAny(shown[from:]+",", ",}"))}, true
			}
		}
		return end, false
	}
	return span{0, len(shown)}, true
}

// spelled reports whether a member's value has the same spelling on both sides, except for escapes, so that a position
// within it can be shown. Numbers and times may have several spellings.
func (m *Mapping) spelled(member string) bool {
	for i, c := range m.spec.Columns {
		if c.Field() == member || member == "" {
			base := m.columns[i].Base()
			return m.columns[i].Kind == KindText && base != "date" && base != "datetime" && base != "timestamp" && base != "time" || m.columns[i].Kind == KindJSON
		}
	}
	return true
}

// Differing returns the name of the first member whose value differs from the row's, in the mapping's order, followed
// by members that the row does not have. It returns "" if the whole value differs.
func (x *Examiner) Differing(row *Row, actual Actual) string {
	m := x.m
	if m.spec.Mode == Invalidate || m.IsGroup() || m.missing(row) {
		return ""
	}
	want, err := m.content(row.Key, row)
	if err != nil {
		return ""
	}
	switch {
	case m.spec.Encoding == Hash && actual.Type == TypeHash:
		for _, f := range want.Fields {
			at := findField(actual.Fields, f.Name, 0)
			if there := at >= 0 && !actual.Fields[at].Null; there == f.Null || there && string(actual.Fields[at].Value) != string(f.Value) {
				return f.Name
			}
		}
	case m.spec.Encoding == JSON && actual.Type == TypeString:
		expected, _ := membersOf(string(want.Value))
		held, ok := membersOf(string(actual.Value))
		if !ok {
			return ""
		}
		if a, b, differ := differingMember(string(want.Value), string(actual.Value), expected, held); differ {
			return cmp.Or(a.name, b.name)
		}
	}
	return ""
}

// part is a member of an object, or an element of an array, in a text.
type part struct {
	name string
	span
}

// membersOf returns the members of an object, or the elements of an array, in order.
func membersOf(s string) (out []part, ok bool) {
	if !json.Valid([]byte(s)) {
		return nil, false
	}
	decoder := json.NewDecoder(strings.NewReader(s))
	open, _ := decoder.Token()
	if open != json.Delim('{') && open != json.Delim('[') {
		return nil, false
	}
	for decoder.More() {
		var one part
		if open == json.Delim('{') {
			name, _ := decoder.Token()
			one.name, _ = name.(string)
		}
		var raw json.RawMessage
		if decoder.Decode(&raw) != nil {
			return nil, false
		}
		one.to = int(decoder.InputOffset())
		one.from = one.to - len(raw)
		out = append(out, one)
	}
	return out, true
}

// differingMember returns the first pair of members that differ. If only one side has a member, the other one is the
// position before the closing bracket, without a name.
func differingMember(a, b string, inA, inB []part) (x, y part, differ bool) {
	for i, one := range inA {
		at := i // elements of an array
		if a[0] == '{' {
			at = slices.IndexFunc(inB, func(p part) bool { return p.name == one.name })
		}
		if at < 0 || at >= len(inB) {
			return one, part{span: span{len(b) - 1, len(b) - 1}}, true
		}
		if !sameJSON([]byte(a[one.from:one.to]), []byte(b[inB[at].from:inB[at].to])) {
			return one, inB[at], true
		}
	}
	for i, one := range inB {
		if a[0] == '{' && !slices.ContainsFunc(inA, func(p part) bool { return p.name == one.name }) || a[0] == '[' && i >= len(inA) {
			return part{span: span{len(a) - 1, len(a) - 1}}, one, true
		}
	}
	return x, y, false
}

// firstDifference returns the positions, in bytes, at which two values begin to differ. Escapes, spaces and the order
// of members are ignored. If the spelling may differ, it returns the beginning of the member's values.
func firstDifference(a, b string, spelled bool) (x, y int) {
	inA, okA := membersOf(a)
	inB, okB := membersOf(b)
	switch {
	case okA && okB && a[0] == b[0]:
		p, q, differ := differingMember(a, b, inA, inB)
		if !differ {
			return 0, 0
		}
		x, y = firstDifference(a[p.from:p.to], b[q.from:q.to], spelled)
		return p.from + x, q.from + y
	case !spelled || a == "" || b == "":
		return 0, 0
	case a[0] == '"' && b[0] == '"':
		return firstCharacter(a, b, nextEscaped)
	}
	return firstCharacter(a, b, func(s string) (rune, int) { return utf8.DecodeRuneInString(s) })
}

// firstCharacter reads two texts until a character differs.
func firstCharacter(a, b string, next func(string) (rune, int)) (x, y int) {
	for x < len(a) && y < len(b) {
		p, n := next(a[x:])
		q, m := next(b[y:])
		if p != q {
			break
		}
		x, y = x+n, y+m
	}
	if x == len(a) && y == len(b) { // the difference is in a part that is not shown
		return 0, 0
	}
	return x, y
}

// nextEscaped returns the first character of a part of a JSON string, and its length in bytes.
func nextEscaped(s string) (r rune, size int) {
	if s[0] != '\\' || len(s) < 2 {
		return utf8.DecodeRuneInString(s)
	}
	size = 2
	if s[1] == 'u' {
		size = min(unicodeEscapeBytes, len(s))
		if unit, _ := unicodeEscape([]byte(s)); unit >= 0xd800 && unit < 0xdc00 {
			size = min(2*unicodeEscapeBytes, len(s))
		}
	}
	var one string
	if json.Unmarshal([]byte(`"`+s[:size]+`"`), &one) != nil {
		return utf8.RuneError, size
	}
	r, _ = utf8.DecodeRuneInString(one)
	return r, size
}
