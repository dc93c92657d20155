package plan

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A parent without on is written as [NAME=]TABLE[:COLUMN,…]. Without columns, the foreign keys of the cache's table say how its rows
// refer to it.

// takeParents makes the parents those that the flags name. An adoption adds them, as it does its templates.
func (d *stating) takeParents() {
	if len(d.asked.Parents) == 0 {
		return
	}
	named := withoutEmpty(d.asked.Parents)
	if !d.adopt || len(named) == 0 {
		d.spec.Parents = nil
	}
	for _, asked := range named {
		d.spec.Parents = append(d.spec.Parents, mapping.Parent{Table: asked})
	}
}

// keepParents copies the name, the columns and the conditions of each parent that the present cache has too.
func (d *stating) keepParents(present []mapping.Parent) {
	for i := range d.spec.Parents {
		p := &d.spec.Parents[i]
		at := slices.IndexFunc(present, func(was mapping.Parent) bool { return was.Table == p.Table && maps.Equal(was.On, p.On) })
		if at < 0 {
			continue
		}
		if !slices.ContainsFunc(d.asked.Parents, func(asked string) bool { return strings.HasPrefix(asked, p.As+"=") }) {
			p.As = present[at].As
		}
		p.Where = present[at].Where
		if (d.old.Mode == mapping.Invalidate) == (d.spec.Mode == mapping.Invalidate) { // otherwise they have another meaning
			p.Columns = d.kept(slices.Clone(present[at].Columns))
		} else {
			p.Columns = nil
		}
	}
}

// takeParentColumns sets the columns of the parents from the TABLE.COLUMN entries of --columns, and returns the remaining entries.
func (d *stating) takeParentColumns() (others []string, err error) {
	others = slices.Clone(d.asked.Columns)
	for i := range d.spec.Parents {
		p := &d.spec.Parents[i]
		var named []mapping.ColumnSpec
		for _, asked := range d.asked.Columns {
			column, isOwn := strings.CutPrefix(asked, p.Table+".")
			if !isOwn {
				continue
			}
			if t := (valueTable{Table: d.embedded[p.Table]}); column != "*" && t.column(column).Name == "" {
				return nil, t.lacks("columns", column)
			}

			spec := mapping.ColumnSpec{Name: column}
			if at := slices.IndexFunc(p.Columns, func(c mapping.ColumnSpec) bool { return c.Name == column }); at >= 0 {
				spec = p.Columns[at]
			}
			named = append(named, spec)
			others = slices.DeleteFunc(others, func(other string) bool { return other == asked })
		}

		if named != nil {
			p.Columns = named
		}
		if lists(named, "*") {
			p.Columns = nil
		}
	}
	return others, nil
}

// locateParents describes the tables of the parents, and finds the columns by which rows refer to them.
func (d *stating) locateParents(ctx context.Context) error {
	if len(d.spec.Parents) > 0 && d.spec.Way != mapping.WayBinlog {
		return invalid("%s", mapping.ParentsNeedBinlog)
	}

	var located []mapping.Parent
	for _, p := range d.spec.Parents {
		var by string
		if len(p.On) == 0 {
			p.Table, by, _ = strings.Cut(p.Table, ":")
			if name, table, isNamed := strings.Cut(p.Table, "="); isNamed {
				p.As = name
				p.Table = table
			}
		}

		table, err := d.describeOther(ctx, p.Table)
		if err != nil {
			return err
		}
		p.Table = table.Name

		joins := []map[string]string{p.On}
		if len(p.On) == 0 {
			if joins, err = d.referencesTo(table, by, p.As); err != nil {
				return err
			}
		}

		for _, on := range joins {
			p.On = on
			p.Columns = slices.Clone(p.Columns)
			isSame := func(other mapping.Parent) bool { return other.Table == p.Table && maps.Equal(other.On, on) }
			if !d.adopt || d.asked.Whole || !slices.ContainsFunc(located, isSame) {
				located = append(located, p)
			}
		}
	}

	d.spec.Parents = withDistinctNames(located)
	return nil
}

// referencesTo returns how rows refer to a table: by the given columns, or by their foreign key. A cache that only removes keys
// follows several, because it need not name them.
func (d *stating) referencesTo(parent api.Table, given, name string) (joins []map[string]string, err error) {
	for _, k := range d.table.ForeignKeys {
		isAsked := given == "" || sameSet(slices.Collect(maps.Keys(k.On)), strings.Split(given, ","))
		isNew := !slices.ContainsFunc(joins, func(on map[string]string) bool { return maps.Equal(on, k.On) })
		if k.Parent == parent.Name && isAsked && isNew {
			joins = append(joins, k.On)
		}
	}

	switch {
	case len(joins) == 1, len(joins) > 1 && d.spec.Mode == mapping.Invalidate && name == "":
		return joins, nil
	case given != "":
		on, err := d.referenceByPrimaryKey(parent, strings.Split(given, ","))
		return []map[string]string{on}, err
	case len(joins) == 0:
		return nil, invalid("table %s has no foreign key to %s: name the column that refers to it, as in %s",
			d.spec.Table, parent.Name, d.spellOption("--parent", "parents", parent.Name+":"+d.likelyReference(parent)))
	}

	var parents []string
	for _, on := range joins {
		parents = append(parents, parent.Name+":"+strings.Join(slices.Sorted(maps.Keys(on)), ","))
	}
	return nil, invalid("table %s has %d foreign keys to %s: name those that you want, as in %s",
		d.spec.Table, len(joins), parent.Name, d.spellOption("--parent", "parents", parents...))
}

func (d *stating) referenceByPrimaryKey(parent api.Table, columns []string) (map[string]string, error) {
	key := mapping.PrimaryKeyOf(columnsOf(parent))
	if len(key) == 0 {
		return nil, invalid("%s: the table has no primary key, so name the columns of both tables under on, in a file",
			d.spellOption("--parent", "parents", parent.Name))
	}
	if len(columns) != len(key) {
		return nil, invalid("%s: name one column for each of %s, in that order",
			d.spellOption("--parent", "parents", parent.Name), strings.Join(key, ", "))
	}
	on := map[string]string{}
	for i, column := range columns {
		on[column] = key[i]
	}
	return on, nil
}

// likelyReference returns the column that usual names suggest, such as user_id for users, or else a placeholder.
func (d *stating) likelyReference(parent api.Table) string {
	for _, name := range columnNames(d.table) {
		stem, isID := strings.CutSuffix(strings.ToLower(name), "_id")
		if isID && stem != "" && strings.HasPrefix(strings.ToLower(parent.Name), strings.TrimSuffix(stem, "y")) {
			return name
		}
	}
	return "COLUMN"
}

// withDistinctNames names the parents that share a table after their columns: author for author_id.
func withDistinctNames(parents []mapping.Parent) []mapping.Parent {
	counts := map[string]int{}
	for _, p := range parents {
		counts[p.Table]++
	}
	for i, p := range parents {
		if counts[p.Table] > 1 {
			parents[i].As = cmp.Or(p.As, strings.TrimSuffix(strings.Join(p.Referring(), "_"), "_id"))
		}
	}
	return parents
}

// mayBeOfParent reports whether the member of a value that has the name of a column may hold a parent, or a column of one.
func (d *draft) mayBeOfParent(column string) bool {
	hasColumn := func(t valueTable) bool { return t.isParent && t.column(column).Name != "" }
	return slices.Contains(d.spec.ReferringColumns(), column) || slices.ContainsFunc(d.valueTables(), hasColumn)
}
