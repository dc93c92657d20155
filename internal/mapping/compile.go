package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Mapping is a checked Spec, combined with the columns of its table.
type Mapping struct {
	spec        Spec
	revision    uint64
	primaryKey  []Column
	keyColumns  []keyColumn
	keyIsPK     bool
	standsIn    bool     // see StandsIn
	columns     []Column // in the order of spec.Columns
	names       [][]byte // the columns' names in the value, as JSON strings
	byField     []int    // the columns in the order of their names in the value
	where       []Predicate
	templates   []template
	keysVary    bool // some tuples with valid types have no key
	guardPrefix string
	fold        bool
	optional    bool
	compact     bool
	zone        *time.Location // see Zone

	lists, watched []*List
	inList         bool
	isParent       bool

	table   []Column // see TableColumns
	inShard tableKey // see InShard

	partial  bool // a template lacks a key column: see NoValue
	constant bool // no template has a column

	compared     *Mapping // see Compared
	whole        *Mapping // that this one is the compared part of
	uncomparable faults
	showsRow     bool // see ShowsRow
	masksAll     bool // a column was masked, and the columns are unknown now

	secrets []string // the table's columns that look secret, except for those of the keys

	formerFields   []string // see Residue
	reformatted    []FormerType
	formerTypes    []string
	addedFields    []string
	hadOtherExpiry bool

	adaptation
}

// keyColumn is a column that is part of the keys.
type keyColumn struct {
	Column
	class keyClass
	fold  bool // its text is lower case in keys

	anyCase bool // its text has a key as it is stored, and one in lower case
	adopted bool // an application makes its keys, so its text may have tabs and line breaks

	ignoredCase bool // its collation did when the cache was declared
}

// Compile checks a spec against the table's columns. revision is the revision of the mapping record; it is only stored.
// The error is an [*InvalidError].
func Compile(spec Spec, revision uint64, all []Column) (*Mapping, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if isMigrated(all) {
		return compileAdapted(spec, revision, all)
	}
	// The caller keeps its own slices.
	spec.PrimaryKey, spec.KeyColumns, spec.Columns = slices.Clone(spec.PrimaryKey), slices.Clone(spec.KeyColumns), slices.Clone(spec.Columns)
	spec.Keys, spec.Where, spec.Compare = slices.Clone(spec.Keys), slices.Clone(spec.Where), slices.Clone(spec.Compare)
	spec.Prefixes = slices.Clone(spec.Prefixes)
	spec.MayBeAbsent = slices.Clone(spec.MayBeAbsent)
	spec.Sources = slices.Clone(spec.Sources)
	spec.SkipTables = slices.Clone(spec.SkipTables)
	spec.Keep = slices.Clone(spec.Keep)
	spec.IgnoreChanges = slices.Clone(spec.IgnoreChanges)
	var f faults
	columns := columnsOf(all, "")
	byName := make(map[string]Column, len(columns))
	for _, c := range columns {
		byName[c.Name] = c
	}
	m := &Mapping{spec: spec, revision: revision, guardPrefix: spec.guardPrefix(), fold: spec.Fold != "", optional: spec.optional(), compact: spec.Codec >= codecCompact}
	m.table = columns
	m.secrets = slices.DeleteFunc(secretNames(spec.Table, columns), spec.identifiesRows)
	m.zone = spec.resolveZone(&f)
	m.standsIn = spec.Mode == Invalidate && len(PrimaryKeyOf(columns)) == 0
	if m.standsIn {
		m.primaryKey = resolveStandIn(&f, spec, byName)
	} else {
		m.primaryKey = resolvePrimaryKey(&f, spec, columns, byName)
	}
	m.resolveKeyColumns(&f, byName)
	if len(spec.Compare) > 0 {
		m.resolveCompared(byName)
	} else {
		m.columns = resolveColumns(&f, spec, byName)
	}
	m.where = resolveWhere(&f, spec, byName)
	if len(f) == 0 {
		m.bindTemplates(&f)
	}
	if len(f) == 0 {
		m.compileLists(&f, all)
	}
	if err := f.err(); err != nil {
		return nil, err
	}
	m.nameColumns()
	m.showsRow = len(spec.Parents) == 0 && !slices.ContainsFunc(columns, m.omits)
	m.deriveTableKey()
	m.deriveCompared()
	return m, nil
}

func (m *Mapping) nameColumns() {
	spec := m.spec
	for i, c := range spec.Columns {
		m.names = append(m.names, appendString(nil, c.Field()))
		m.byField = append(m.byField, i)
	}
	slices.SortFunc(m.byField, func(a, b int) int { return strings.Compare(spec.Columns[a].Field(), spec.Columns[b].Field()) })
}

// resolvePrimaryKey requires exactly the table's primary key, in the table's order. Values of another unique key may
// change, and reading the table in parts needs the order of the index.
func resolvePrimaryKey(f *faults, spec Spec, columns []Column, byName map[string]Column) []Column {
	actual := PrimaryKeyOf(columns)
	if len(actual) == 0 {
		f.add("table", "%q has no primary key, and no unique index of NOT NULL columns", spec.Table)
		return nil
	}
	if !slices.Equal(actual, spec.PrimaryKey) {
		f.add("primary_key", "is %q, but the primary key of %q is %q", spec.PrimaryKey, spec.Table, actual)
		return nil
	}
	out := make([]Column, len(actual))
	for i, name := range actual {
		out[i] = byName[name]
		if reason := out[i].unordered(); reason != "" {
			f.add(fmt.Sprintf("primary_key[%d]", i), "%q has type %s, %s", name, out[i].Type, reason)
		}
	}
	return out
}

// unordered returns the reason why a table cannot be read in the order of the column, or "".
func (c Column) unordered() string {
	switch c.Kind {
	case KindFloat, KindDouble:
		return "whose values are rounded, so that a read could not continue where it stopped"
	case KindJSON, KindUnsupported:
		return "in whose order no table is read"
	}
	if base := c.Base(); strings.HasSuffix(base, "text") || strings.HasSuffix(base, "blob") {
		return "of which the primary key holds only the beginning"
	}
	return ""
}

// PrimaryKeyOf returns the names of the primary key's columns in their order.
func PrimaryKeyOf(columns []Column) []string {
	var parts []Column
	for _, c := range columns {
		if c.KeyPart > 0 {
			parts = append(parts, c)
		}
	}
	slices.SortFunc(parts, func(a, b Column) int { return a.KeyPart - b.KeyPart })
	names := make([]string, len(parts))
	for i, c := range parts {
		names[i] = c.Name
	}
	return names
}

func (m *Mapping) resolveKeyColumns(f *faults, byName map[string]Column) {
	names, what := m.spec.keyColumns(), "key_columns"
	m.keyIsPK = slices.Equal(names, m.spec.PrimaryKey)
	if len(m.spec.KeyColumns) == 0 {
		what = "primary_key"
	}
	folded := false
	for i, name := range names {
		field := fmt.Sprintf("%s[%d]", what, i)
		c, ok := byName[name]
		if m.spec.Sharded && name == ShardColumn {
			c = ShardAsColumn()
			ok = true
		}
		if !ok {
			if what == "key_columns" { // already reported for the primary key
				f.add(field, "%q is not a column of %q", name, m.spec.Table)
			}
			continue
		}
		column, reason := m.asKey(c)
		if reason != "" && (c.KeyPart == 0 || c.unordered() == "") {
			f.add(field, "%q %s", name, reason)
		}
		folded = folded || column.fold || column.anyCase
		m.keyColumns = append(m.keyColumns, column)
	}
	if len(m.spec.TableKeyColumns()) == 0 {
		f.add(what, "needs a column of the table beside %s", ShardColumn)
	}
	if m.fold && !folded && len(*f) == 0 {
		f.add("fold", "needs a key column of text whose collation ignores case in every language: remove it, and keys have the text as it is stored")
	}
}

// asKey returns a column as a part of this mapping's keys, or the reason why it cannot be one.
func (m *Mapping) asKey(c Column) (keyColumn, string) {
	column, reason := c.asKey(m.fold)
	column.adopted = m.spec.Mode == Invalidate
	column.ignoredCase = ignoredCase(m.table, c)
	if m.spec.Fold == FoldBoth {
		column.fold, column.anyCase = false, column.fold
	}
	if m.spec.Mode == Invalidate && !m.fold && c.folds() {
		reason = strings.Replace(reason, `"`+FoldLower+`"`, `"`+FoldBoth+`"`, 1)
	}
	return column, reason
}

// addTemplate binds a template, and adds it with the twins that it needs. An application may write a key in lower case, and without
// escapes.
func (m *Mapping) addTemplate(t template) error {
	t.adopted = m.spec.Mode == Invalidate
	err := t.bind(m.keyColumns)
	m.keysVary = m.keysVary || t.varies(m.guardPrefix)
	m.partial = m.partial || len(t.parts) < len(m.keyColumns)
	m.constant = m.constant && len(t.parts) == 0

	m.addInBothCases(t)
	if t.adopted && t.escapes && t.hasInnerText() {
		t.escapes = false
		m.addInBothCases(t)
	}
	return err
}

func (m *Mapping) addInBothCases(t template) {
	m.templates = append(m.templates, t)
	for _, part := range t.parts {
		t.lower = append(t.lower, m.keyColumns[part].anyCase)
	}
	if slices.Contains(t.lower, true) {
		m.templates = append(m.templates, t)
	}
}

// bindTemplates combines the key templates with the key columns, which must be valid.
func (m *Mapping) bindTemplates(f *faults) {
	m.constant = true
	for i, declared := range m.spec.Templates() {
		for _, text := range m.spec.members(declared) {
			t, _ := parseTemplate(text, m.spec.keyColumns()) // Validate has checked it
			t.escapes, t.declared, t.compared = m.spec.Escape == EscapePercent, i, slices.Contains(m.spec.Compare, declared)
			if err := m.addTemplate(t); err != nil {
				f.add(m.spec.templateField(i), "%s", err)
				break
			}
		}
	}
	m.addPrefixes()
	if m.spec.Mode == Invalidate || len(*f) > 0 {
		return
	}
	for i := range m.templates {
		for j := range i {
			if m.templates[i].pattern().meets(m.templates[j].pattern()) {
				f.add(m.spec.templateField(i), "may render the same key as %s", m.spec.templateField(j))
			}
		}
	}
}

func resolveColumns(f *faults, spec Spec, byName map[string]Column) []Column {
	out := make([]Column, 0, len(spec.Columns))
	for i, want := range spec.Columns {
		field := fmt.Sprintf("columns[%d].name", i)
		c, ok := byName[want.Name]
		if !ok {
			f.add(field, "%q is not a column of %q", want.Name, spec.Table)
			continue
		}
		if reason := c.unsupported(); reason != "" {
			f.add(field, "%q %s", want.Name, reason)
		}
		if types := c.unformattable(want.Format); types != "" {
			f.add(fmt.Sprintf("columns[%d].format", i), "%s needs %s; %q has type %s", want.Format, types, c.Name, c.Type)
		}
		if err := fitsBinary(spec, want, c); err != nil {
			f.add(fmt.Sprintf("columns[%d].binary", i), "%s", err)
		}
		out = append(out, c)
	}
	return out
}

func fitsBinary(spec Spec, want ColumnSpec, c Column) error {
	switch bytes := c.Kind == KindBinary; {
	case bytes && want.Binary == "" && want.Format == "" && spec.Encoding != Raw && spec.HasValues():
		return fmt.Errorf("is needed: %q has type %s, and bytes become text as hex or base64", c.Name, c.Type)
	case !bytes && want.Binary != "":
		return errors.New("is for columns of bytes; " + c.Name + " has type " + c.Type)
	}
	return nil
}

// Spec returns the specification, whose columns are those of [Mapping.Columns]. The caller must not change its slices.
func (m *Mapping) Spec() Spec { return m.spec }

// Revision returns the revision of the mapping record that this was compiled from.
func (m *Mapping) Revision() uint64 { return m.revision }

// PrimaryKey returns the table's primary-key columns in their order. The caller must not change it.
func (m *Mapping) PrimaryKey() []Column { return m.primaryKey }

// KeyColumns returns the columns that keys are made of, in order.
func (m *Mapping) KeyColumns() []Column {
	out := make([]Column, len(m.keyColumns))
	for i, c := range m.keyColumns {
		out[i] = c.Column
	}
	return out
}

// KeyIsPrimary reports whether keys are made of the primary key. Then events also identify rows by it.
func (m *Mapping) KeyIsPrimary() bool { return m.keyIsPK }

// Columns returns the columns of the value, in the order of the spec, and then one for each list. The caller must not change them.
func (m *Mapping) Columns() []Column { return m.columns }

// KeysOnly returns the mapping without the columns of its value. Rows that are read with it show that they exist, their
// keys, and whether the conditions exclude them. They cannot be rendered.
func (m *Mapping) KeysOnly() *Mapping {
	if m.IsGroup() {
		return m // only its rows show that it exists
	}
	bare := *m
	bare.lists = nil
	bare.columns, bare.spec.Columns, bare.byField, bare.compared = nil, nil, nil, nil
	return &bare
}

// Where returns the conditions that a row must meet. The caller must not change it.
func (m *Mapping) Where() []Predicate { return m.where }

// NeedsRow reports whether the row's values are needed to render it.
func (m *Mapping) NeedsRow() bool { return m.spec.Mode != Invalidate }

// Keys returns the data keys of a canonical tuple, one per template. In mode invalidate some of them may be equal.
func (m *Mapping) Keys(tuple []string) []string {
	return m.AppendKeys(make([]string, 0, len(m.templates)), tuple)
}

// AppendKeys appends the result of [Mapping.Keys].
func (m *Mapping) AppendKeys(keys, tuple []string) []string {
	for i := range m.templates {
		keys = append(keys, m.keyOf(i, tuple))
	}
	return keys
}

// KeyCount returns the number of keys per tuple.
func (m *Mapping) KeyCount() int { return len(m.templates) }

// Key returns the first data key of a canonical tuple.
func (m *Mapping) Key(tuple []string) string { return m.keyOf(0, tuple) }

// Guard returns the name of the guard of one of the mapping's keys.
func (m *Mapping) Guard(key string) string { return GuardKey(m.guardPrefix, key) }

func (m *Mapping) textOf(template int) string {
	if t := m.templates[template]; t.open {
		return "the prefix " + t.literals[0]
	}
	return m.spec.Templates()[m.templates[template].declared]
}
