package forms

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// In mode write_through_if_present, readers fill the keys, and nothing makes them use the mapping's form. Quiesce may only
// overwrite a value that it could have written itself for some state of the row, because only that shows that the readers
// can decode the next one. Any other value is compared by its meaning, and removed instead of being written.

const whyUnread = "readers store values in another form than this cache writes, which suits mode invalidate"

// OfReaders reports whether readers have stored a value in another form than the mapping's. The mark of a missing row counts as
// such while the row exists, because it does not show which form they expect. row may be nil.
func (x *Examiner) OfReaders(tuple []string, row *mapping.Row, actual mapping.Actual) bool {
	if actual.Type != x.m.Spec().Encoding.Type() {
		return false
	}
	missing := row == nil || row.Excluded
	if missing && actual.Type == mapping.TypeHash && x.hasOnlyUnrelatedFields(actual) {
		return false
	}
	verdict, err := x.m.Compare(tuple, row, actual)
	agrees := err == nil && verdict != mapping.Stale
	if agrees && !(missing && actual.Type == mapping.TypeHash) {
		return false
	}
	if !x.hasOwnShape(actual) {
		return true
	}
	return x.readable(row, actual) && x.judge(row, actual).equal // other bytes with the same meaning
}

// IsSharedAndOutdated reports whether a hash has fields of other programs, and the form that the mapping wrote before a migration dropped
// a column or changed its type. It looks like a value in a reader's own form, but deleting it would lose those other fields.
func (x *Examiner) IsSharedAndOutdated(actual mapping.Actual) bool {
	isOutdated, isShared := false, false
	for _, f := range actual.Fields {
		at := x.columnOf(f.Name)
		couldWrite := func(former *mapping.Mapping) bool {
			return f.Name == former.Spec().Columns[at].Field() && isOwnText(former, at, f.Value)
		}

		switch {
		case at < 0 && slices.Contains(x.m.Fields(), f.Name): // its column has left the mapping
			if !x.m.CouldHaveWritten(f) {
				return false
			}
			isOutdated = true
		case at < 0:
			isShared = true
		case slices.ContainsFunc(x.m.WithFormerTypes(at), couldWrite):
			isOutdated = true
		case !x.isOwnHash([]mapping.Field{f}):
			return false
		}
	}
	return isOutdated && isShared
}

// hasOnlyUnrelatedFields reports whether a hash may be what other programs have left after the row's own fields were removed.
func (x *Examiner) hasOnlyUnrelatedFields(actual mapping.Actual) bool {
	return !slices.ContainsFunc(actual.Fields, func(f mapping.Field) bool {
		return x.columnOf(f.Name) >= 0 || foreign(f.Value) != ""
	})
}

// columnOf returns the position of the column that a member stands for, such as created_at for CreatedAt, or -1.
func (x *Examiner) columnOf(member string) int {
	columns := x.m.Spec().Columns
	if at := slices.IndexFunc(columns, func(c mapping.ColumnSpec) bool { return c.Field() == member }); at >= 0 {
		return at
	}
	letters := strings.ReplaceAll(member, "_", "")
	return slices.IndexFunc(columns, func(c mapping.ColumnSpec) bool {
		return strings.EqualFold(strings.ReplaceAll(c.Field(), "_", ""), letters)
	})
}

func (x *Examiner) hasOwnShape(actual mapping.Actual) bool {
	switch encoding := x.m.Spec().Encoding; {
	case encoding == mapping.Raw:
		return true
	case encoding == mapping.String:
		return isOwnText(x.m, 0, actual.Value)
	case encoding == mapping.Hash:
		return x.isOwnHash(actual.Fields)
	case x.m.IsGroup():
		return isOwnList(x.m.Lists()[0], actual.Value)
	}
	return isOwnObject(x.m, actual.Value)
}

// isOwnHash allows the fields of other programs, which a write leaves alone.
func (x *Examiner) isOwnHash(fields []mapping.Field) bool {
	hasColumn := false
	for _, f := range fields {
		at := x.columnOf(f.Name)
		if at < 0 {
			continue
		}
		if f.Name != x.m.Spec().Columns[at].Field() || !isOwnText(x.m, at, f.Value) {
			return false
		}
		hasColumn = true
	}
	return hasColumn
}

func isOwnText(m *mapping.Mapping, column int, held []byte) bool {
	if list := column - len(m.Selected()); list >= 0 {
		return isOwnList(m.Lists()[list], held)
	}
	_, wrapped := quoted(held)
	if wrapped && m.Columns()[column].Kind != mapping.KindJSON {
		return false
	}
	return m.CouldWrite(column, held)
}

func isOwnList(list *mapping.List, held []byte) bool {
	if list.Spec().IsParent {
		return string(held) == "null" || isOwnObject(list.Rows, held)
	}
	var objects []json.RawMessage
	if json.Unmarshal(held, &objects) != nil || objects == nil {
		return false
	}
	return !slices.ContainsFunc(objects, func(object json.RawMessage) bool { return !isOwnObject(list.Rows, object) })
}

func isOwnObject(m *mapping.Mapping, held []byte) bool {
	var members map[string]json.RawMessage
	if json.Unmarshal(held, &members) != nil || len(members) != len(m.Columns()) {
		return false
	}
	for i, c := range m.Spec().Columns {
		member, exists := members[c.Field()]
		if !exists || !isOwnMember(m, i, member) {
			return false
		}
	}
	return true
}

func isOwnMember(m *mapping.Mapping, column int, member []byte) bool {
	if m.Columns()[column].Kind == mapping.KindJSON {
		return isOwnText(m, column, member)
	}
	v := valueOf(member)
	if v.kind == null {
		return true
	}
	isQuoted := v.kind == text
	return isQuoted == m.Quotes(column) && m.CouldWrite(column, []byte(v.text))
}

// JudgeReaders compares a value for which [Examiner.OfReaders] is true. The verdict is FormatOnly if each of its members equals
// a column, Stale if one certainly differs, and otherwise NotComparable, with a reason. The expiry is the readers' choice.
func (x *Examiner) JudgeReaders(row *mapping.Row, actual mapping.Actual) (verdict mapping.Verdict, why string) {
	if row == nil || row.Excluded || bytes.Equal(actual.Value, []byte("null")) {
		return mapping.Stale, ""
	}
	if !x.readable(row, actual) {
		return mapping.NotComparable, whyUnread
	}

	members := x.membersOfAny(actual)
	allEqual := len(members) > 0
	for name, member := range members {
		switch x.judgeMember(row, name, member) {
		case mapping.Stale:
			return mapping.Stale, ""
		case mapping.NotComparable:
			allEqual = false
		}
	}

	if !allEqual || x.lacksValue(row, members) {
		return mapping.NotComparable, whyUnread
	}
	return mapping.FormatOnly, ""
}

// membersOfAny returns the members of a value in any encoding. A single text is the member of its column.
func (x *Examiner) membersOfAny(actual mapping.Actual) map[string]value {
	switch x.m.Spec().Encoding {
	case mapping.Hash:
		return fieldsOf(actual)
	case mapping.JSON:
		document, _ := unwrap(actual.Value)
		return x.membersOf(document)
	}
	return map[string]value{x.m.Spec().Columns[0].Field(): {kind: text, text: string(actual.Value), bare: true}}
}

// lacksValue reports whether a column that is not NULL has no member. Readers may never store it, or may have left it out
// while it was empty.
func (x *Examiner) lacksValue(row *mapping.Row, members map[string]value) bool {
	shown := map[int]bool{}
	for name := range members {
		shown[x.columnOf(name)] = true
	}
	for i, cell := range row.Values {
		if !cell.Null && !shown[i] {
			return true
		}
	}
	return false
}

// zeroValues are what a model without pointers has for NULL.
var zeroValues = []string{"", "0", "false", "0001-01-01T00:00:00Z"}

func (x *Examiner) judgeMember(row *mapping.Row, name string, v value) mapping.Verdict {
	at := x.columnOf(name)
	if at < 0 {
		return mapping.NotComparable
	}
	cell := row.Values[at]
	found := x.rules.sameMember(x.m.Columns()[at], x.m.Spec().Columns[at], cell, v)
	if found.equal {
		return mapping.Equal
	}
	isList := at >= len(x.m.Selected())
	mayMeanNull := cell.Null && slices.Contains(zeroValues, v.text)
	if found.why != "" || v.kind == composite || isList || mayMeanNull || differsOnlyByZone(string(cell.Bytes), v.text) {
		return mapping.NotComparable
	}
	return mapping.Stale
}

// differsOnlyByZone reports whether a cached time with a zone shows the same clock as a stored one.
func differsOnlyByZone(stored, cached string) bool {
	m, isTime := parseMoment(cached)
	clock := strings.Replace(stored[:min(len(stored), secondsBytes)], " ", "T", 1)
	return isTime && m.zoned && clock != "" && !strings.HasSuffix(cached, "Z") && strings.HasPrefix(cached, clock)
}
