package forms

import (
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/secretname"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Sample describes the members of some values that an application has cached. A member stands for the column with its name, in
// any style. Its value never decides that, because it may be stale, or equal to another column by chance.
type Sample struct {
	Values  int             // those that have a column of their row
	Columns []SampledColumn // in the order of the table
	Others  []string        // the members that are no column, in order
	Dialect bool            // release 7249c6a6 cannot read some of the values
}

// SampledColumn counts the members of one column.
type SampledColumn struct {
	Spec mapping.ColumnSpec

	Equal, Differing, Unread int
	Plain                    int // of the equal ones, those that release ef3ac436 also takes for equal
	Shifted                  int // of the differing ones, those that a time zone could explain

	nulls  int // of the equal ones, those that are NULL, which shows nothing of the notation
	filled int // members that are not blank
	isTime bool
}

// Blanked reports whether the application seems to blank the member on purpose. No value has anything in it, and either most rows
// have, or the column is a secret. A time such as revoked_at is a real difference, unless nearly all rows have it.
func (c SampledColumn) Blanked() bool {
	if c.isTime {
		return c.filled == 0 && c.Differing > max(1, 4*c.Equal)
	}
	return c.filled == 0 && (c.Differing > max(1, c.Equal) || secretname.IsColumn("", c.Spec.Name))
}

// isBlank reports whether a member is NULL, empty, a row of stars, or Go's zero time.
func isBlank(v value) bool {
	if inner, isWrapped := nullable(v); isWrapped {
		v = inner
	}
	return strings.Trim(v.text, "*") == "" || strings.HasPrefix(v.text, "0001-01-01")
}

// NeedsZone reports whether the application seems to write the column's times in another zone.
func (c SampledColumn) NeedsZone() bool { return c.Shifted > 0 && c.Equal == c.nulls }

// Understood reports whether the column's members can be compared with it.
func (c SampledColumn) Understood() bool {
	return !c.NeedsZone() && !c.Blanked() && (c.Unread == 0 || c.Equal+c.Differing > c.nulls)
}

// NewSample compares values with their rows, which may be nil. m has all columns of the table under their own names.
func NewSample(m *mapping.Mapping, rows []*mapping.Row, values []mapping.Actual) (s Sample) {
	x := NewExaminer(m, Rules{})
	s.Columns = make([]SampledColumn, len(m.Columns()))
	others := map[string]value{}
	for i, row := range rows {
		if row == nil || len(row.Values) != len(s.Columns) {
			continue
		}
		members, _ := x.adoptedMembers(values[i])
		names := x.byName(members)
		if len(names) == 0 || x.namesOtherRow(row, names, members) {
			continue
		}

		s.Values++
		s.Dialect = s.Dialect || isDialect(values[i].Value)
		isPacked := s.Dialect || foreign(values[i].Value) != ""
		for at, c := range m.Columns() {
			if name, exists := names[c.Name]; exists {
				s.Columns[at].add(x.rules, c, row.Values[at], name, members[name], isPacked)
				delete(members, name)
			}
		}
		maps.Copy(others, members)
	}

	s.Columns = slices.DeleteFunc(s.Columns, func(c SampledColumn) bool { return c.Spec.Name == "" })
	s.Others = shownNames(others)
	return s
}

// namesOtherRow reports whether a value has another id than its key, as the row of a related table does.
func (x *Examiner) namesOtherRow(row *mapping.Row, names map[string]string, members map[string]value) bool {
	for at, c := range x.m.Columns() {
		name, exists := names[c.Name]
		isID := exists && c.KeyPart > 0 && x.m.KeyIsPrimary()
		if isID && x.rules.compareMember(c, x.m.Spec().Columns[at], row.Values[at], members[name]) == memberDiffers {
			return true
		}
	}
	return false
}

func (s *SampledColumn) add(rules Rules, c mapping.Column, cell mapping.Cell, name string, v value, isPacked bool) {
	if s.Equal == s.nulls { // only a value that equals its column shows the format
		s.Spec = specOf(c, name, v, cell)
	}
	s.isTime = slices.Contains([]string{"date", "datetime", "timestamp"}, c.Base())
	if !isBlank(v) {
		s.filled++
	}

	switch rules.compareMember(c, s.Spec, cell, v) {
	case memberUnread:
		s.Unread++
	case memberDiffers:
		s.Differing++
		if rules.mayBeZone(c, cell, v) {
			s.Shifted++
		}
	case memberEqual, memberFits:
		s.Equal++
		if cell.Null {
			s.nulls++
		}
		if !isPacked && rules.sameMember(c, s.Spec, cell, v).equal {
			s.Plain++
		}
	}
}

// HoldsID reports whether a value is nothing but the primary key of its row, as in the cache of a unique index.
func HoldsID(m *mapping.Mapping, row *mapping.Row, actual mapping.Actual) bool {
	at := slices.IndexFunc(m.Columns(), func(c mapping.Column) bool { return c.KeyPart > 0 })
	return len(m.PrimaryKey()) == 1 && at >= 0 && HoldsColumn(m, row, at, actual)
}

// HoldsColumn reports whether a value is nothing but one column of its row.
func HoldsColumn(m *mapping.Mapping, row *mapping.Row, at int, actual mapping.Actual) bool {
	if at >= len(row.Values) || row.Values[at].Null || actual.Type != mapping.TypeString {
		return false
	}
	held := value{kind: text, text: string(Unpacked(actual.Value)), bare: true}
	result := Rules{}.compareMember(m.Columns()[at], m.Spec().Columns[at], row.Values[at], held)
	return result == memberEqual || result == memberFits
}
