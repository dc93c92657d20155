package mapping

import (
	"cmp"
	"slices"
	"strings"
)

// Image is a row as the binary log has it at the end of a transaction. It saves reading the row.
type Image struct {
	Columns []Column // of the table at that time, in the order of [Mapping.ImageColumns]; shared by many images
	Cells   []Cell   // as a SELECT would print them; nil if the row was deleted
}

// WhyRead returns why the rows of the mapping cannot be taken from images, whatever the types of its columns are. It returns "" if
// they can.
func (m *Mapping) WhyRead() string {
	switch {
	case m.spec.Mode != WriteThrough:
		return "its mode is not " + string(WriteThrough)
	case m.spec.Sharded:
		return "a row may be in another shard, too"
	case m.inList, len(m.watched) > 0:
		return "a value has several rows"
	case !m.keyIsPK, m.fold, m.partial:
		return "its keys are not simply made of the primary key"
	}
	for _, p := range m.where {
		if p.Op != WhereIsNull && p.Op != WhereNotNull && p.Column.Kind != KindInteger {
			return "only MySQL can judge its condition on column " + p.Column.Name
		}
	}
	return ""
}

// ImageColumns returns the columns that an image must have: those of the value, and then one for each condition.
func (m *Mapping) ImageColumns() []Column {
	all := slices.Clone(m.columns)
	for _, p := range m.where {
		all = append(all, p.Column)
	}
	return all
}

// RowOf returns the row with a key as a read would return it, which is nil if the row was deleted. ok is false if the table had other
// columns than the mapping knows, or the mapping cannot use images.
func (m *Mapping) RowOf(tuple []string, image *Image) (row *Row, ok bool) {
	if m.WhyRead() != "" || !m.hasColumnsOf(image) {
		return nil, false
	}
	if image.Cells == nil {
		return nil, true
	}
	row = &Row{Key: tuple, Values: image.Cells[:len(m.columns)]}
	for i, p := range m.where {
		row.Excluded = row.Excluded || !p.holdsFor(image.Cells[len(m.columns)+i])
	}
	return row, true
}

func (m *Mapping) hasColumnsOf(image *Image) bool {
	n := len(m.columns)
	if len(image.Columns) != n+len(m.where) {
		return false
	}
	ofCondition := func(p Predicate, c Column) bool { return printsAlike(p.Column, c) }
	return slices.EqualFunc(m.columns, image.Columns[:n], printsAlike) && slices.EqualFunc(m.where, image.Columns[n:], ofCondition)
}

func printsAlike(a, b Column) bool { return a.Name == b.Name && a.Type == b.Type }

// holdsFor reports whether a value meets a condition. Unless that asks only for NULL, the value must be an integer.
func (p Predicate) holdsFor(cell Cell) bool {
	switch {
	case cell.Null:
		return p.Op == WhereIsNull
	case p.Op == WhereIsNull, p.Op == WhereNotNull:
		return p.Op == WhereNotNull
	case p.Op == WhereIn:
		return slices.Contains(p.Values, string(cell.Bytes))
	}

	order := compareIntegers(string(cell.Bytes), p.Values[0])
	switch p.Op {
	case "=":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}

// compareIntegers compares two canonical integers of any size.
func compareIntegers(a, b string) int {
	negativeA, negativeB := strings.HasPrefix(a, "-"), strings.HasPrefix(b, "-")
	bySize := cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	switch {
	case negativeA && negativeB:
		return -bySize
	case negativeA:
		return -1
	case negativeB:
		return 1
	}
	return bySize
}
