package forms

import (
	"slices"
	"strings"
	"unicode"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// Content is what the value of a key without a row shows about its origin.
type Content int

// The kinds of content, in the order of their likeness to a cached row.
const (
	ContentOther Content = iota // something else, although the values of its template are readable rows
	ContentUnknown
	ContentRow // the row that its key names
)

// ContentOf examines the value of a key that fits a template of a mapping of mode invalidate.
func ContentOf(m *mapping.Mapping, key string, actual mapping.Actual) (content Content) {
	encoding := m.Spec().Encoding
	hasRows := m.Compared() != nil && (encoding == mapping.JSON || encoding == mapping.Hash)

	for _, match := range m.Matches(key) {
		switch {
		case hasRows && match.Compared:
			content = max(content, NewExaminer(m.Compared(), Rules{}).contentOf(match.Tuple, actual))
		case actual.Type == encoding.Type() && showsTable(m, match.Tuple, actual):
			content = ContentRow
		default: // nobody has seen the usual values of this template, so any value may be one
			content = max(content, ContentUnknown)
		}
	}
	return content
}

func (x *Examiner) contentOf(tuple []string, actual mapping.Actual) Content {
	spec := x.m.Spec()
	if actual.Type != spec.Encoding.Type() || !x.HoldsRow(actual) {
		return ContentOther
	}

	members, _ := x.adoptedMembers(actual)
	var found likeness
	for i, column := range x.m.Columns() {
		member, exists := members[spec.Columns[i].Field()]
		inKey := partOf(x.m, tuple, column.Name)
		if exists && contradicts(column, inKey, member.text) { // as a session does that has a copy of its user
			return ContentOther
		}
		found.add(column, inKey != mapping.NoValue, exists)
	}

	hasOnlyID := found.lacksData && !found.hasData && !found.repeatsName
	hasMostColumns := 2*found.columns > len(spec.Columns)
	switch {
	case hasOnlyID && len(members) > found.columns: // and data of its own, as a cart has
		return ContentOther
	case hasMostColumns && (found.hasData || found.repeatsName):
		return ContentRow
	}
	return ContentUnknown
}

// likeness says which of the compared columns a value has.
type likeness struct {
	columns     int
	repeatsName bool // one of them is a text of its key

	hasData, lacksData bool // a column that is part of neither the key nor the primary key
}

func (l *likeness) add(column mapping.Column, isInKey, exists bool) {
	isData := !isInKey && column.KeyPart == 0
	if !exists {
		l.lacksData = l.lacksData || isData
		return
	}

	l.columns++
	l.hasData = l.hasData || isData
	if isInKey && column.Kind == mapping.KindText {
		l.repeatsName = true
	}
}

// showsTable reports whether a value has most columns of the table, and repeats each column of its key.
func showsTable(m *mapping.Mapping, tuple []string, actual mapping.Actual) bool {
	objects := ObjectsOf(actual)[Place{}]
	if len(objects) == 0 {
		return false
	}

	shown := 0
	for _, column := range m.TableColumns() {
		member, exists := objects[0].Members[plainName(column.Name)]
		inKey := partOf(m, tuple, column.Name)
		if inKey != mapping.NoValue && !strings.EqualFold(member, inKey) {
			return false
		}
		if exists {
			shown++
		}
	}
	return 2*shown > len(m.TableColumns())
}

// partOf returns the value that a tuple has for a column, or NoValue.
func partOf(m *mapping.Mapping, tuple []string, column string) string {
	at := slices.IndexFunc(m.KeyColumns(), func(c mapping.Column) bool { return c.Name == column })
	if at < 0 {
		return mapping.NoValue
	}
	return tuple[at]
}

// contradicts reports whether a member certainly names another row than its key does.
func contradicts(column mapping.Column, inKey, member string) bool {
	if inKey == mapping.NoValue || member == "" {
		return false
	}

	switch column.Kind {
	case mapping.KindInteger:
		return compareNumber(column, inKey, value{kind: text, text: member, bare: true}) == memberDiffers
	case mapping.KindText:
		// A key may lack the accents of its row, a field may be in quotes, and a UUID may have dashes.
		hasAccents := strings.ContainsFunc(member, func(r rune) bool { return r > unicode.MaxASCII })
		return !hasAccents && !strings.Contains(plainText(member), plainText(inKey))
	}
	return false
}

func plainText(s string) string { return strings.ToLower(strings.ReplaceAll(s, "-", "")) }
