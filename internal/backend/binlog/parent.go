package binlog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A changed parent gets a key of its own in a batch: see [mapping.IsParentKey]. Its children are looked up later, in the present
// state of their table. That suffices, unlike for a cascade, because a child that has come or gone meanwhile has a change of its own.
// A barrier has to wait for that change too.

// addParentsOf watches the tables of a mapping's parents, and those from which changes of their columns cascade into them.
func (p *plan) addParentsOf(ctx context.Context, name string, rule *mapping.Mapping) error {
	for _, l := range rule.Parents() {
		t, err := p.table(ctx, p.server.resolve(p.settings, l.Spec().TableName()))
		if err != nil {
			return err
		}

		m := followed{name: name, rule: l.Rows, other: l.Spec().Table, parent: l, key: l.Referred, uses: usedColumns(mapping.Spec{}, l)}
		counted := slices.Collect(maps.Keys(t.columns))
		isGone := func(column string) bool { return t.columns[column].Name == "" }
		if slices.ContainsFunc(m.uses, isGone) { // it may have been renamed to any other one
			m.uses = slices.Concat(m.uses, counted)
		}

		unused := slices.Clone(counted)
		if m.usesAll() {
			unused = rule.Spec().IgnoredOf(l.Spec().Table)
		}
		m.ignores = t.ignorable(slices.DeleteFunc(unused, func(column string) bool { return slices.Contains(m.uses, strings.ToLower(column)) }))
		counted = slices.DeleteFunc(counted, func(column string) bool { return slices.Contains(m.ignores, column) })

		t.mappings = append(t.mappings, m)
		if err := p.addParents(ctx, name, t, t.foreignKeys(), cascade{deletes: true, columns: counted}); err != nil {
			return err
		}
	}
	return nil
}

// checkReferred refuses parents whose rows in the log would lack the columns to which their children refer. Their tables must be watched.
func (p *plan) checkReferred(out *findings, spec mapping.Spec) {
	if p.settings["binlog_row_image"] != "MINIMAL" {
		return
	}

	for _, parent := range spec.Parents {
		t := p.tables[p.server.resolve(p.settings, mapping.TableName{Database: spec.Database, Table: parent.Table})]
		isOutside := func(own string) bool { return t.columns[strings.ToLower(parent.On[own])].KeyPart == 0 }
		if slices.ContainsFunc(parent.Referring(), isOutside) {
			out.add(mysql.LevelError, "parents", "binlog_row_image is MINIMAL, so the log lacks the columns of %s outside its primary key: %s",
				parent.Table, p.settings.set("binlog_row_image", "FULL"))
		}
	}
}

// usesAll reports whether each column of the table may be in a value, because an application writes it and has named none.
func (m followed) usesAll() bool {
	spec := m.rule.Spec()
	return spec.Mode == mapping.Invalidate && (m.parent == nil || len(spec.Columns) == 0)
}

// hasOwnRows reports whether the table matters for more than its being a parent.
func (t *watched) hasOwnRows() bool {
	return slices.ContainsFunc(t.mappings, func(m followed) bool { return m.parent == nil })
}

// addParent adds the key of a parent from the columns to which its children refer.
func (c *changes) addParent(m followed, cells []mapping.Cell) {
	switch key, ok := m.parent.ParentKey(cells); {
	case !ok || len(key) > fsm.PKBytesMax:
		why := fmt.Sprintf("a row of table %s has changed whose %s cannot be looked up, because it is too long or is not UTF-8",
			m.rule.Spec().Table, strings.Join(m.parent.Spec().KeyColumns, ", "))
		c.add(m.name, why, fsm.OfMigration)
	case key != "":
		c.keys = append(c.keys, Key{Mapping: m.name, Key: key})
	}
}

// changedColumns returns the columns that an UPDATE has changed and that a mapping does not ignore, in their order and joined by commas.
func (l *layout) changedColumns(k *keyReader) string {
	if k.names == nil {
		k.names = make([]string, len(l.after))
		for name := range l.table.columns {
			if c, found := l.column(name); found {
				k.names[c.index] = c.Name
			}
		}
	}

	var changed []string
	for i, name := range k.names {
		if name != "" && l.changed(i) && !slices.Contains(k.ignored, i) {
			changed = append(changed, name)
		}
	}
	return strings.Join(changed, ",")
}

// Children is the result of a lookup.
type Children struct {
	Keys   []Key
	Cursor []string // of the last row, if the rows or their keys have reached the limit
}

// Children looks up the keys of the rows that refer to some parents of a mapping. The changes of those must be visible. A row that
// cannot have a key is left out, because its own change has reported that.
func (s *Server) Children(ctx context.Context, name string, rule *mapping.Mapping, q mysql.ChildQuery) (Children, error) {
	rows, err := s.source.Children(ctx, rule, q)
	if err != nil {
		return Children{}, err
	}

	var found changes
	for i, row := range rows {
		found.addRow(followed{name: name, rule: rule}, row.Key)

		// A row with long keys may need several events, and the log takes only so many at once.
		if max(i+1, len(found.keys)) >= q.Limit {
			return Children{Keys: found.keys, Cursor: row.Cursor}, nil
		}
	}
	return Children{Keys: found.keys}, nil
}
