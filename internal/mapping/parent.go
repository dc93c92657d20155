package mapping

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A parent is a row to which a mapping's row refers, such as the author of an article. It is a [List] of at most one row, and is
// read and rendered like the rows of an embedded table. The difference is in its changes: an embedded row names the key of its
// owner, while a parent's children have to be looked up.

const parentsMax = 8

// Parent makes the keys of a row depend on the row of another table to which it refers. In a value, that is an object or null.
type Parent struct {
	As      string            `json:"as,omitempty"` // name in the value; default: the table's
	Table   string            `json:"table" form:"alone"`
	On      map[string]string `json:"on"`                // columns of the mapping's table, each with the column of the parent that it equals
	Columns []ColumnSpec      `json:"columns,omitempty"` // in mode invalidate: those whose changes count; default: all
	Where   []Condition       `json:"where,omitempty"`   // a parent that does not match counts as absent
}

// Field returns the parent's name in the value.
func (p Parent) Field() string { return cmp.Or(p.As, p.Table) }

// Referring returns the columns by which a row refers to the parent.
func (p Parent) Referring() []string { return slices.Sorted(maps.Keys(p.On)) }

// parentLists returns the parents as lists. row has the settings that they share with the mapping.
func (s Spec) parentLists(row Spec) (lists []ListSpec) {
	for i, p := range s.Parents {
		l := ListSpec{Spec: row, Field: fmt.Sprintf("parents[%d]", i), As: p.Field(), IsParent: true, Referring: p.Referring()}
		l.Table = p.Table
		l.Columns = p.Columns
		l.Where = p.Where
		l.KeyColumns = visitAll(l.Referring, func(own string) string { return p.On[own] })
		lists = append(lists, l)
	}
	return lists
}

// HasParent reports whether a table is that of one of the parents.
func (s Spec) HasParent(table string) bool {
	return slices.ContainsFunc(s.Parents, func(p Parent) bool { return p.Table == table })
}

// ReferringColumns returns the columns of the mapping's table by which its rows refer to their parents.
func (s Spec) ReferringColumns() (names []string) {
	for _, p := range s.Parents {
		names = append(names, p.Referring()...)
	}
	return names
}

// ParentsNeedBinlog is the reason for which a mapping with parents cannot have another way.
const ParentsNeedBinlog = "a cache with parents needs the way binlog, because triggers and applications report only the rows that " +
	"they change, and not their children; choose no other way, and give the source binlog.dsn in the configuration of each node if it has none"

func (s Spec) validateParents(f *faults) {
	switch {
	case len(s.Parents) == 0:
	case len(s.Parents) > parentsMax:
		f.add("parents", "has %d tables, at most %d are allowed", len(s.Parents), parentsMax)
	case s.Way != WayBinlog:
		f.add("parents", "%s", ParentsNeedBinlog)
	case s.Group != nil:
		f.add("parents", "cannot be combined with group")
	case s.writes() && s.Encoding != JSON && s.Encoding != Hash:
		f.add("parents", "needs encoding json or hash")
	}
}

func (l ListSpec) validateReference(f *faults) {
	if len(l.Referring) == 0 {
		f.add("on", "needs the columns that refer to %s, as in {author_id: id}", l.Table)
		return
	}
	validateNames(f, "on", l.Referring)
	validateNames(f, "on", l.KeyColumns)
}

// compileParent returns the list of a parent. Its rows have the values of the parent, and the keys of the child.
func (m *Mapping) compileParent(f *faults, spec ListSpec, columns []Column) *List {
	byName := map[string]Column{}
	for _, c := range columns {
		byName[c.Name] = c
	}

	rows := m.rowsOfList(spec)
	rows.primaryKey = m.primaryKey
	rows.keyColumns = m.keyColumns
	rows.keyIsPK = m.keyIsPK
	l := &List{Rows: rows, Max: 1, spec: spec, encoding: JSON}

	for i, name := range spec.Referring {
		at := slices.IndexFunc(m.table, func(c Column) bool { return c.Name == name })
		referred, exists := byName[spec.KeyColumns[i]]
		switch {
		case at < 0:
			f.add("on", "%q is not a column of %q", name, m.spec.Table)
		case !exists:
			f.add("on", "%q is not a column of %q", spec.KeyColumns[i], spec.Table)
		case !referred.Printable():
			f.add("on", "%q of %q is %s, by which rows cannot be looked up", referred.Name, spec.Table, referred.typeAndCollation())
		case !m.table[at].canReferTo(referred):
			f.add("on", "%q is %s, and %q of %q is %s: they need the same type and collation",
				name, m.table[at].typeAndCollation(), referred.Name, spec.Table, referred.typeAndCollation())
		default:
			l.Referring = append(l.Referring, m.table[at])
			l.Referred = append(l.Referred, referred)
		}
	}

	if m.NeedsRow() { // otherwise the columns are only names, so that a migration does not stop the cache
		rows.columns = resolveColumns(f, rows.spec, byName)
		rows.nameColumns()
	}
	rows.where = resolveWhere(f, rows.spec, byName)
	return l
}

// Printable reports whether the binary log and a SELECT give the same text for a value, so that rows can be looked up by it.
func (c Column) Printable() bool {
	if c.RareCharset() != "" {
		return false
	}
	bases := []string{"date", "time", "datetime", "timestamp", "char", "varchar", "binary", "varbinary", "uuid", "inet4", "inet6"}
	return c.Kind == KindInteger || c.Kind == KindDecimal || slices.Contains(bases, c.Base())
}

// canReferTo reports whether the server compares two columns without a conversion. Their lengths may differ.
func (c Column) canReferTo(referred Column) bool {
	if c.Kind != referred.Kind || c.Collation != referred.Collation || !c.Printable() {
		return false
	}
	return c.Kind != KindText || c.Collation != "" || c.Base() == referred.Base()
}

func (c Column) typeAndCollation() string { return strings.TrimSpace(c.Type + " " + c.Collation) }

// attachParent adds the cell of a parent to a row. It is NULL if the server has found none.
func (l *List) attachParent(row *Row, found []Row) {
	cell := Cell{Null: len(found) == 0}
	var err error
	switch {
	case len(found) > 1:
		err = fmt.Errorf("%w: it refers to several rows of %s: give that table a unique index on %s",
			ErrUnrenderable, l.spec.Table, strings.Join(l.spec.KeyColumns, ", "))
	case len(found) == 1:
		cell.Bytes, err = l.Rows.renderJSON(nil, &found[0])
	}
	if err != nil && row.Fault == nil {
		row.Fault = err
	}
	row.Values = append(row.Values, cell)
}

// Parents returns the lists of the mapping's parents, also if it reads no rows.
func (m *Mapping) Parents() []*List { return m.watched[len(m.watched)-len(m.spec.Parents):] }

// parentMark begins the key of a parent. That of a row begins with a bracket.
const parentMark = "^"

// IsParentKey reports whether a key is a result of [List.ParentKey], and not that of a row.
func IsParentKey(key string) bool { return strings.HasPrefix(key, parentMark) }

// ParentKey returns the text that identifies a parent within a revision of its mapping, from the cells of [List].Referred. It is
// empty if one of them is NULL, so that no row refers to it. ok is false if a text is not UTF-8.
func (l *List) ParentKey(cells []Cell) (key string, ok bool) {
	parts := []string{strconv.Itoa(l.number)}
	for i, cell := range cells {
		switch {
		case cell.Null:
			return "", true
		case l.Referred[i].Kind == KindBinary:
			parts = append(parts, hex.EncodeToString(cell.Bytes))
		case utf8.Valid(cell.Bytes):
			parts = append(parts, string(cell.Bytes))
		default:
			return "", false
		}
	}
	return parentMark + EncodeKey(parts), true
}

// ParentOf is the inverse of [List.ParentKey]. The values have bytes in hexadecimal. The list is nil if the mapping has no such parent.
func (m *Mapping) ParentOf(key string) (parent *List, values []string) {
	parts, err := DecodeKey(strings.TrimPrefix(key, parentMark))
	if err != nil {
		return nil, nil
	}
	for _, l := range m.Parents() {
		if parts[0] == strconv.Itoa(l.number) && len(parts[1:]) == len(l.Referred) {
			return l, parts[1:]
		}
	}
	return nil, nil
}
