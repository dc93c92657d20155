package forms

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// ErrNoGuess means that no columns were recognized in a value.
var ErrNoGuess = errors.New("the value cannot be taken apart")

// Guessed has the columns and format that a value seems to have.
type Guessed struct {
	Encoding  mapping.Encoding
	Columns   []mapping.ColumnSpec // in the order of the table
	Differing []string             // those of Columns whose value differs from the row's
	Unknown   []string             // members that match no column
}

// Equal returns how many columns have the row's value.
func (g Guessed) Equal() int { return len(g.Columns) - len(g.Differing) }

// Guess determines which columns a value consists of. m has all columns of the table under their own names, and row
// their values. A member matches the column with its name, in any style, or otherwise the only column with its value.
func Guess(m *mapping.Mapping, row *mapping.Row, actual mapping.Actual) (Guessed, error) {
	x := NewExaminer(m, Rules{})
	out := Guessed{Encoding: mapping.JSON}
	var members map[string]value
	switch actual.Type {
	case mapping.TypeHash:
		out.Encoding, members = mapping.Hash, fieldsOf(actual)
	case mapping.TypeString:
		document, why := unwrap(actual.Value)
		if why != "" {
			return out, fmt.Errorf("%w: it holds %s, which only its own programs can read", ErrNoGuess, why)
		}
		members = x.membersOf(document)
	}
	if len(members) == 0 {
		if actual.Type != mapping.TypeString {
			return out, ErrNoGuess
		}
		out.Encoding, members = mapping.String, map[string]value{"": {kind: text, text: string(actual.Value), bare: true}}
	}
	taken := x.byName(members)
	x.byValue(row, members, taken)
	for i, c := range m.Columns() {
		member, there := taken[c.Name]
		if !there {
			continue
		}
		spec := specOf(c, member, members[member], row.Values[i])
		out.Columns = append(out.Columns, spec)
		if !x.same(i, spec, row, members[member]) {
			out.Differing = append(out.Differing, c.Name)
		}
		delete(members, member)
	}
	out.Unknown = slices.Sorted(maps.Keys(members))
	if len(out.Columns) == 0 {
		return out, ErrNoGuess
	}
	return out, nil
}

func (x *Examiner) same(column int, spec mapping.ColumnSpec, row *mapping.Row, v value) bool {
	return x.rules.sameMember(x.m.Columns()[column], spec, row.Values[column], v).equal
}

// plainName returns a name without its style: created_at, createdAt and CreatedAt are equal.
func plainName(name string) string {
	return strings.ToLower(nameSeparators.Replace(name))
}

var nameSeparators = strings.NewReplacer("_", "", "-", "")

// NamesColumn reports whether a member has the name of a column, in any style.
func NamesColumn(member, column string) bool { return plainName(member) == plainName(column) }

// byName returns the member for each column that has a matching name. Exact names take precedence.
func (x *Examiner) byName(members map[string]value) map[string]string {
	taken := map[string]string{}
	for _, c := range x.m.Columns() {
		if _, there := members[c.Name]; there {
			taken[c.Name] = c.Name
		}
	}
	used := slices.Collect(maps.Values(taken))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		for _, c := range x.m.Columns() {
			if _, done := taken[c.Name]; !done && !slices.Contains(used, name) && name != "" && plainName(c.Name) == plainName(name) {
				taken[c.Name] = name
				used = append(used, name)
			}
		}
	}
	return taken
}

// byValue adds members whose value only one of the remaining columns has.
func (x *Examiner) byValue(row *mapping.Row, members map[string]value, taken map[string]string) {
	used := slices.Collect(maps.Values(taken))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		v := members[name]
		if slices.Contains(used, name) || v.kind == null || v.kind == boolean {
			continue
		}
		var same []string
		for i, c := range x.m.Columns() {
			if _, done := taken[c.Name]; !done && !row.Values[i].Null && x.same(i, x.m.Spec().Columns[i], row, v) {
				same = append(same, c.Name)
			}
		}
		if len(same) == 1 {
			taken[same[0]] = name
		}
	}
}

// specOf returns a column specification with which a delivery would write the value much as it was found.
func specOf(c mapping.Column, member string, v value, cell mapping.Cell) mapping.ColumnSpec {
	spec := mapping.ColumnSpec{Name: c.Name}
	if member != c.Name {
		spec.As = member
	}
	for _, format := range []string{mapping.FormatBool, mapping.FormatISO8601, mapping.FormatUnixMs, mapping.FormatUUID} {
		formatted, ok := c.Format(format, cell.Bytes, nil)
		iso := format == mapping.FormatISO8601 && strings.Contains(v.text, "T") // its digits and zone may be written otherwise
		if ok && !cell.Null && v.text != string(cell.Bytes) && (v.text == string(formatted) || iso) {
			spec.Format, spec.String = format, v.kind == text && !v.bare && (format == mapping.FormatBool || format == mapping.FormatUnixMs)
			return spec
		}
	}
	switch c.Kind {
	case mapping.KindBinary:
		spec.Binary = mapping.BinaryHex
		if v.text == base64.StdEncoding.EncodeToString(cell.Bytes) && v.text != "" {
			spec.Binary = mapping.BinaryBase64
		}
	case mapping.KindInteger, mapping.KindDecimal, mapping.KindFloat, mapping.KindDouble:
		spec.String = v.kind == text && !v.bare
	}
	return spec
}
