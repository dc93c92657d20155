package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/secretname"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// valueTable is a table whose columns are in the values: the cache's own, an embedded one, or that of a parent.
type valueTable struct {
	api.Table
	prefix string                // of its columns in a request
	cached *[]mapping.ColumnSpec // in the draft's specification
	former []mapping.ColumnSpec  // those that the present cache writes
	where  []mapping.Condition
	keys   []string // the columns by which its rows are found, unless those are its primary key
	isOpen bool     // it is embedded by its name alone

	isParent bool
	field    string // that has its rows in the value; empty for the cache's own table
}

func (d *draft) valueTables() []valueTable {
	var old mapping.Spec
	if d.old != nil && d.old.Mode != mapping.Invalidate {
		old = *d.old
	}

	tables := []valueTable{{Table: d.table, cached: &d.spec.Columns, former: old.Columns, where: d.spec.Where, keys: d.spec.KeyColumns}}
	for i, e := range d.spec.Embed {
		t := valueTable{Table: d.embedded[e.Table], prefix: e.Table + ".", cached: &d.spec.Embed[i].Columns, where: e.Where, isOpen: len(e.On) == 0}
		t.keys = slices.Collect(maps.Keys(e.On))
		t.field = cmp.Or(e.As, e.Table)
		for _, former := range old.Embed {
			if former.Table == e.Table {
				t.former = append(t.former, former.Columns...)
			}
		}
		tables = append(tables, t)
	}

	for i, p := range d.spec.Parents {
		t := valueTable{Table: d.embedded[p.Table], prefix: p.Table + ".", cached: &d.spec.Parents[i].Columns, where: p.Where, isParent: true}
		t.keys = slices.Collect(maps.Values(p.On))
		t.field = p.Field()
		for _, former := range old.Parents {
			if former.Table == p.Table && former.Field() == p.Field() {
				t.former = former.Columns
			}
		}
		tables = append(tables, t)
	}
	return tables
}

// column returns the zero value for an unknown name, which the check of the mapping reports.
func (t valueTable) column(name string) mapping.Column {
	if at := slices.Index(columnNames(t.Table), name); at >= 0 {
		return columnOf(t.Columns[at])
	}
	return mapping.Column{}
}

func (t valueTable) dropGone() {
	*t.cached = slices.DeleteFunc(*t.cached, func(c mapping.ColumnSpec) bool { return t.column(c.Name).Name == "" })
}

// dropExcluded also ends the comparison of an adopted cache whose last column has gone.
func (d *draft) dropExcluded() {
	for _, t := range d.valueTables() {
		*t.cached = slices.DeleteFunc(*t.cached, func(c mapping.ColumnSpec) bool { return slices.Contains(d.exclude, t.prefix+c.Name) })
	}
	if d.spec.Columns != nil && len(d.spec.Columns) == 0 {
		d.spec.Compare = nil
	}
}

func (d *draft) completeValues() error {
	tables := d.valueTables()
	for _, name := range d.added {
		if t, own := tableOf(tables, name); name != "*" && t.column(own).Name == "" {
			return t.lacks("columns", own)
		}
	}

	if err := d.matchExclusions(tables); err != nil {
		return err
	}
	d.dropExcluded()
	if d.spec.Mode == mapping.Invalidate {
		return nil
	}
	if err := d.followLayouts(); err != nil {
		return err
	}

	for _, t := range tables {
		if err := d.questionSecrets(t); err != nil {
			return err
		}
		d.warnOfOwnCaches(t)
		d.addColumns(t)
		isWithheld := func(c mapping.Column) bool { return d.whyWithheld(t, c) != "" }
		if len(*t.cached) == 0 && len(d.exclude) > 0 && slices.ContainsFunc(columnsOf(t.Table), isWithheld) {
			return invalid("any column of %s may be an excluded one under another name; list the columns to cache", t.Name)
		}
		for i := range *t.cached {
			d.completeColumn(t, &(*t.cached)[i])
		}
		if d.hasFloat(t) {
			d.spec.Codec = cmp.Or(d.spec.Codec, mapping.CodecShortFloat)
		}
		d.noteSoftDeletion(t)
	}
	return nil
}

// tableOf splits the name that a request has for a column.
func tableOf(tables []valueTable, name string) (table valueTable, column string) {
	for _, t := range tables[1:] {
		if column, found := strings.CutPrefix(name, t.prefix); found {
			return t, column
		}
	}
	return tables[0], name
}

func (t valueTable) lacks(flag, column string) error {
	return invalid("--%s: table %q has no column %q; it has %s", flag, t.Name, column, strings.Join(columnNames(t.Table), ", "))
}

// questionSecrets concerns the columns that look secret, that the cache has already, and that the request does not name. Programs may read
// them, so they are never dropped on a guess. If one has no mask, nobody has agreed to it either. So a list that is open is refused until a
// person has decided, because a warning goes unread in a pipeline.
func (d *draft) questionSecrets(t valueTable) error {
	var undecided []string
	for _, had := range t.former {
		name := t.prefix + had.Name
		isDecided := slices.Contains(d.added, name) || slices.Contains(d.exclude, name)
		switch {
		case isDecided || !t.looksSecret(t.column(had.Name)):
		case *t.cached == nil && !had.Mask:
			undecided = append(undecided, name)
		case *t.cached == nil || (d.keepsColumns && !had.Mask && lists(*t.cached, had.Name)):
			d.caution("column %s looks secret, and stays only because the cache has it already; name it under columns or exclude", name)
		}
	}

	if len(undecided) > 0 {
		return invalid("the cache copies what looks secret to Redis: %s. To remove that from its values, add %s. To keep it, %s",
			strings.Join(undecided, ", "), d.spellOption("--exclude", "exclude", undecided...), d.howToList(t, ""))
	}
	return nil
}

// howToList returns advice on where to list a column so that it is cached. In a file, an embedded table or a parent has its own list
// of columns, so the advice has an example. The example lists the table's cached columns, and the column further unless that is "".
func (d *draft) howToList(t valueTable, further string) string {
	if !d.isEntry || t.prefix == "" {
		return "list it with the other columns"
	}

	var names []string
	for _, c := range columnsOf(t.Table) {
		isCached := c.Kind != mapping.KindUnsupported && !slices.Contains(d.exclude, t.prefix+c.Name) && d.whyWithheld(t, c) == ""
		if isCached || c.Name == further {
			names = append(names, c.Name)
		}
	}
	return "list the columns in the entry of its table, as in {table: " + t.Name + ", " + d.spellOption("--columns", "columns", names...) + "}"
}

// addColumns adds those that are named, or all if the list is open.
func (d *draft) addColumns(t valueTable) {
	all := *t.cached == nil || (t.prefix == "" && slices.Contains(d.added, "*"))
	declared := len(*t.cached)
	var others []string
	for _, c := range columnsOf(t.Table) {
		switch name := t.prefix + c.Name; {
		case lists(*t.cached, c.Name):
		case slices.Contains(d.exclude, name):
			if d.keepsColumns && slices.Contains(d.remembered().Columns, name) {
				d.advise("left out", "columns", name+", which was excluded earlier", "naming it in --columns caches it again")
			} else if d.isEntry && all && !d.isAskedToExclude(name) {
				d.advise("left out", "columns", "column "+name+" stays out, because it was excluded earlier", "to cache it again, "+d.howToList(t, c.Name))
				d.cautions = append(d.cautions, d.plan.Notes[len(d.plan.Notes)-1])
			}
		case all && !slices.Contains(d.added, name) && d.whyWithheld(t, c) != "":
			d.noteWithheld(t, c)
		case slices.Contains(d.added, name), all && c.Kind != mapping.KindUnsupported:
			keepsMask := t.hadColumn(c.Name, true) && !t.isKey(c)
			*t.cached = append(*t.cached, mapping.ColumnSpec{Name: c.Name, As: d.keptField(t, c.Name), Mask: keepsMask})
		case all:
			d.note("left out", "column %s: values of type %s cannot be cached", name, c.Type)
		case c.Kind != mapping.KindUnsupported:
			others = append(others, name)
		}
	}

	if len(*t.cached) > declared { // every value changes anyway, and gets the order that it has in a new cache
		names := columnNames(t.Table)
		slices.SortFunc(*t.cached, func(a, b mapping.ColumnSpec) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	}
	if len(others) > 0 && d.keepsColumns && len(d.added) == 0 && t.prefix == "" && d.spec.Group == nil {
		d.advise("left out", "columns", strings.Join(others, ", ")+", as before", "--columns '*' takes all columns that are neither excluded nor look secret")
	}
}

// completeColumn gives a column its form and its mask. One that is listed, and cached without a mask, gets none.
func (d *draft) completeColumn(t valueTable, spec *mapping.ColumnSpec) {
	c := t.column(spec.Name)
	if d.typed {
		*spec = c.Typed(*spec)
	}
	if c.Kind == mapping.KindBinary && spec.Format == "" && d.spec.Encoding != mapping.Raw {
		spec.Binary = cmp.Or(spec.Binary, mapping.BinaryHex)
	}
	if t.looksSecret(c) && !t.isKey(c) && !t.hadColumn(c.Name, false) {
		spec.Mask = true
	}
}

// hadColumn reports whether the present cache writes a column with a mask, or without one.
func (t valueTable) hadColumn(name string, isMasked bool) bool {
	return slices.ContainsFunc(t.former, func(c mapping.ColumnSpec) bool { return c.Name == name && c.Mask == isMasked })
}

// isKey reports whether a column identifies rows. A mapping cannot mask such a column.
func (t valueTable) isKey(c mapping.Column) bool {
	return c.KeyPart > 0 || slices.Contains(t.keys, c.Name)
}

// looksSecret reports whether a column is cached only if it is named. One that is in the keys of Redis stays in any case.
func (t valueTable) looksSecret(c mapping.Column) bool {
	isInKeys := slices.Contains(t.keys, c.Name) || (len(t.keys) == 0 && c.KeyPart > 0)
	if t.prefix == "" && isInKeys {
		return false
	}

	// A cache that exists may lack such a column because it once counted as a secret, and no plan adds a secret unasked.
	mayBeWithheld := len(t.former) > 0 && !lists(t.former, c.Name) && c.IsFreeForm() && secretname.Resembles(c.Name)
	return mayBeWithheld || c.LooksSecret(t.Name)
}

// hasFloat leaves out an embedded table that is spelled out, because exports have such tables without a codec.
func (d *draft) hasFloat(t valueTable) bool {
	return slices.ContainsFunc(columnsOf(t.Table), func(c mapping.Column) bool {
		isEmbedded := t.prefix != "" && !t.isParent
		counts := lists(*t.cached, c.Name)
		if isEmbedded {
			counts = t.isOpen && !slices.Contains(d.exclude, t.prefix+c.Name)
		}
		return c.Kind == mapping.KindFloat && counts
	})
}
