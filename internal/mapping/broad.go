package mapping

import (
	"slices"
	"strings"
)

// narrowKeyColumnsMax is the largest number of columns of a simple key.
const narrowKeyColumnsMax = 4

// Broad reports whether the mapping has other than the simplest kinds of keys and columns. It lets a caller prefer those.
func (m *Mapping) Broad() bool {
	predicate := func(p Predicate) bool { return p.Column.Zerofill() && len(p.Values) > 0 }
	list := func(l *List) bool { return l.Rows.Broad() || slices.ContainsFunc(l.Order, Column.Zerofill) }
	family := func(text string) bool { return len(m.spec.members(text)) > 1 }
	return m.spec.Escape != "" || m.spec.Fold == FoldBoth || len(m.spec.Compare) > 0 || m.spec.RepeatAfterMillis != nil ||
		len(m.templates) > templatesMax || m.TableTuple() != nil || slices.ContainsFunc(m.spec.Templates(), family) ||
		m.omitsNullable() ||
		max(len(m.spec.keyColumns()), m.narrowPrimaryKey()) > narrowKeyColumnsMax ||
		slices.ContainsFunc(m.keyColumns, func(c keyColumn) bool { return c.broad(m.fold) }) ||
		slices.ContainsFunc(m.templates, func(t template) bool { return t.long }) ||
		slices.ContainsFunc(slices.Concat(m.primaryKey, m.columns), Column.Zerofill) ||
		slices.ContainsFunc(m.where, predicate) ||
		slices.ContainsFunc(m.watched, list)
}

// narrowPrimaryKey returns the number of primary-key columns to which narrowKeyColumnsMax applies. It never applied to
// embedded tables.
func (m *Mapping) narrowPrimaryKey() int { return choose(m.inList, 0, len(m.spec.PrimaryKey)) }

func (c keyColumn) broad(fold bool) bool {
	switch c.Base() {
	case "timestamp", "time", "year", "bit", "enum", "set":
		return true
	case "binary", "varbinary":
		return c.Length > keyTextRunesMax
	case "char", "varchar":
		exact := c.RareCharset() == "" && strings.HasSuffix(strings.ToLower(c.Collation), "_bin")
		return !c.fold && (fold || !exact)
	}
	return c.Zerofill()
}

// omitsNullable reports whether a template lacks a key column that may be NULL.
func (m *Mapping) omitsNullable() bool {
	for i, c := range m.keyColumns {
		lacks := func(t template) bool { return !slices.Contains(t.parts, i) }
		if c.Nullable && slices.ContainsFunc(m.templates, lacks) {
			return true
		}
	}
	return false
}
