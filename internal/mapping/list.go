package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// ErrSpelling means that a row of a list has a key that differs from the list's, although the server takes both for equal. It
// comes with [ErrUnrenderable].
var ErrSpelling = errors.New("takes different keys for equal")

// List is a checked [ListSpec]. Its rows become one cell of the mapping's row, so that rendering and comparing need not
// know of lists.
type List struct {
	Rows  *Mapping // reads and renders one row; its keys are those of the whole mapping
	Order []Column // complete: it ends with the primary key
	Limit int      // 0: all rows count
	Max   int      // most rows that it may have

	Referring, Referred []Column // of a parent: the columns of the mapping's table, and those of the parent that they equal

	spec     ListSpec
	encoding Encoding
	number   int // among the lists of its mapping

	nearMaxAt atomic.Int64 // when it last had nine tenths of Max, in Unix seconds
}

// Spec returns the list's specification.
func (l *List) Spec() ListSpec { return l.spec }

// Lists returns the lists of the value. The cell of each follows those of [Mapping.Selected].
func (m *Mapping) Lists() []*List { return m.lists }

// ListWarning returns a sentence if a list that was rendered since a time has nearly had too many rows, or "".
func (m *Mapping) ListWarning(since time.Time) string {
	for _, l := range m.lists {
		if l.nearMaxAt.Load() >= since.Unix() {
			return fmt.Sprintf("a key has nearly %d rows of %s, and is removed if it gets more; raise %s.max, or set a limit", l.Max, l.spec.Table, l.spec.Field)
		}
	}
	return ""
}

// IsGroup reports whether a row of the mapping is a group of rows of its table. Its primary key is then that of the group.
func (m *Mapping) IsGroup() bool { return m.spec.Group != nil }

// InList reports whether the mapping is that of the rows of a list.
func (m *Mapping) InList() bool { return m.inList }

// IsParent reports whether that list is a parent.
func (m *Mapping) IsParent() bool { return m.isParent }

// Selected returns the columns of the value that are columns of the table.
func (m *Mapping) Selected() []Column { return m.columns[:len(m.columns)-len(m.lists)] }

// columnsOf returns the columns of an embedded table, or for "" those of the mapping's own.
func columnsOf(all []Column, table string) []Column {
	return slices.DeleteFunc(slices.Clone(all), func(c Column) bool { return c.Table != table })
}

// Embedded returns those columns of an embedded table or a parent that the mapping's record keeps. Of the other columns
// it keeps the names, so that a renamed column can be told from one that was left out.
func (s Spec) Embedded(table string, columns []Column) (kept []Column) {
	for _, c := range columns {
		if c.Table = table; c.KeyPart > 0 || s.role(c) != roleNone {
			kept = append(kept, c)
		} else {
			kept = append(kept, Column{Name: c.Name, Table: table})
		}
	}
	return kept
}

// compileLists adds a column for each list. That of a group takes the place of all others.
func (m *Mapping) compileLists(f *faults, columns []Column) {
	specs := m.spec.Lists()
	if m.IsGroup() {
		m.columns, m.spec.Columns, m.where, m.primaryKey = nil, nil, nil, m.KeyColumns()
		for i := range m.primaryKey {
			m.primaryKey[i].Descending = false
		}
	}

	for i, spec := range specs {
		var own faults
		compile := choose(spec.IsParent, m.compileParent, m.compileList)
		l := compile(&own, spec, columnsOf(columns, choose(m.IsGroup(), "", spec.Table)))
		l.number = i
		if f.within(spec.Field, own); !m.NeedsRow() {
			m.watched = append(m.watched, l)
			continue
		}

		name := cmp.Or(spec.As, "rows")
		m.lists, m.watched, m.columns = append(m.lists, l), append(m.watched, l), append(m.columns, Column{Name: name, Type: "json", Kind: KindJSON})
		m.spec.Columns = append(m.spec.Columns, ColumnSpec{Name: name, Mask: len(secretNames(l.spec.Table, l.Rows.columns)) > 0 || l.Rows.Masks()})
	}
}

// Watched returns the lists whose changes concern the keys, also if the mapping reads no rows.
func (m *Mapping) Watched() []*List { return m.watched }

func (m *Mapping) compileList(f *faults, spec ListSpec, columns []Column) *List {
	byName := map[string]Column{}
	for _, c := range columns {
		byName[c.Name] = c
	}

	spec.PrimaryKey = PrimaryKeyOf(columns)
	rows := m.rowsOfList(spec)
	l := &List{Rows: rows, Limit: spec.Limit, Max: cmp.Or(spec.Limit, spec.Max, listRowsDefault), spec: spec, encoding: choose(m.IsGroup(), m.spec.Encoding, JSON)}
	rows.primaryKey = resolvePrimaryKey(f, rows.spec, columns, byName)

	for i, name := range spec.KeyColumns {
		c, ok := byName[name]
		parent := m.keyColumns[i]
		column, _ := m.asKey(c)
		class := column.class
		hasOtherType := class != parent.class || c.Collation != parent.Collation || c.Scale != parent.Scale || c.Fsp != parent.Fsp
		hasOtherPadding := class == keyText && c.padded() != parent.padded()
		switch {
		case !ok:
			f.add("on", "%q is not a column of %q", name, spec.Table)
		case hasOtherType || hasOtherPadding:
			f.add("on", "%q is %s, and %q of the parent %s: they need the same type and collation", name, c.Type, parent.Name, parent.Type)
		}
		rows.keyColumns = append(rows.keyColumns, column)
	}

	rows.columns, rows.where = resolveColumns(f, rows.spec, byName), resolveWhere(f, rows.spec, byName)
	if l.resolveOrder(f, byName); len(*f) > 0 {
		return l
	}

	if spec.Score != "" {
		switch score := rows.columns[1]; {
		case score.isTime():
			rows.spec.Columns[1].Format = FormatUnixMs
		case !slices.Contains([]Kind{KindInteger, KindDecimal, KindFloat, KindDouble, KindBit}, score.Kind):
			f.add("score", "%q has type %s; a score is a number or a time", score.Name, score.Type)
		}
	}
	rows.nameColumns()
	return l
}

// rowsOfList returns the mapping of a list's rows, without its columns.
func (m *Mapping) rowsOfList(spec ListSpec) *Mapping {
	return &Mapping{spec: spec.Spec, inList: true, isParent: spec.IsParent, guardPrefix: m.guardPrefix, fold: m.fold, compact: m.compact,
		templates: m.templates, keysVary: m.keysVary, partial: m.partial, constant: m.constant, zone: m.zone}
}

func (l *List) resolveOrder(f *faults, byName map[string]Column) {
	descending := false
	for i, order := range l.spec.OrderBy {
		var name string
		name, descending = parseOrder(order)
		c, ok := byName[name]
		if field := fmt.Sprintf("order_by[%d]", i); !ok {
			f.add(field, "%q is not a column of %q", name, l.spec.Table)
		} else if c.Kind != KindFloat && c.Kind != KindDouble && c.unordered() != "" {
			f.add(field, "%q has type %s, by which rows cannot be ordered", name, c.Type)
		}
		c.Descending = descending
		l.Order = append(l.Order, c)
	}

	for _, c := range l.Rows.primaryKey {
		if c.Descending = descending; !slices.ContainsFunc(l.Order, func(have Column) bool { return have.Name == c.Name }) {
			l.Order = append(l.Order, c)
		}
	}
}

// Attach adds the cell of a list to a row, from the rows that the server found for its key, in their order. If they
// cannot be a value, the row cannot be rendered.
func (l *List) Attach(row *Row, rows []Row) {
	if l.spec.IsParent {
		l.attachParent(row, rows)
		return
	}
	value, err := l.render(row.Key, rows)
	if row.Values = append(row.Values, Cell{Bytes: value, Null: err != nil}); err != nil && row.Fault == nil {
		row.Fault = err
	}
	if l.spec.As == "" && string(value) == "[]" {
		row.Excluded = true // an empty group has no key
	}
}

func (l *List) render(key []string, rows []Row) ([]byte, error) {
	if len(rows) > l.Max {
		return nil, fmt.Errorf("%w: more than %d rows of %s have this key: raise %s.max, or set a limit", ErrUnrenderable, l.Max, l.spec.Table, l.spec.Field)
	}
	if l.Limit == 0 && 10*len(rows) >= 9*l.Max {
		l.nearMaxAt.Store(time.Now().Unix())
	}
	for i := range rows {
		if !slices.Equal(rows[i].Key, key) {
			return nil, fmt.Errorf("%w: the collation of table %s %w: spell the key alike in all rows, or use a collation that tells accents apart",
				ErrUnrenderable, l.spec.Table, ErrSpelling)
		}
	}
	if l.encoding != JSON {
		return l.renderMembers(rows)
	}

	b := []byte{'['}
	for i := range rows {
		if i > 0 {
			b = append(b, ',')
		}
		var err error
		if b, err = l.Rows.renderJSON(b, &rows[i]); err != nil {
			return nil, err
		}
	}
	return append(b, ']'), nil
}

// renderMembers leaves out NULL, which is no member. If several rows have one member, the first gives the score.
func (l *List) renderMembers(rows []Row) ([]byte, error) {
	var members []Member
	for _, row := range rows {
		if row.Values[0].Null {
			continue
		}
		for i, cell := range row.Values {
			if err := l.Rows.checkCell(i, cell); err != nil && !cell.Null {
				return nil, err
			}
		}

		member := Member{Name: string(l.Rows.text(0, row.Values[0]))}
		if l.encoding == SortedSet {
			member.Score = "-inf" // for NULL, which MySQL sorts first
			if cell := row.Values[1]; !cell.Null {
				score, _ := strconv.ParseFloat(string(l.Rows.text(1, cell)), 64) // it was checked
				member.Score = Score(score)
			}
		}
		members = append(members, member)
	}
	return EncodeMembers(members), nil
}

// Member is a member of a set, or with a score of a sorted set.
type Member struct{ Name, Score string }

// Score returns the one text of a score.
func Score(score float64) string {
	return strings.ToLower(strconv.FormatFloat(score+0, 'f', -1, 64))
}

// EncodeMembers returns the one text of a set: a JSON array of its members in the order of their bytes, each followed by
// its score if it has one. It sorts its argument.
func EncodeMembers(members []Member) []byte {
	slices.SortStableFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	b := []byte{'['}
	for i, m := range slices.CompactFunc(members, func(a, b Member) bool { return a.Name == b.Name }) {
		if i > 0 {
			b = append(b, ',')
		}
		if b = appendString(b, m.Name); m.Score != "" {
			b = appendString(append(b, ','), m.Score)
		}
	}
	return append(b, ']')
}
