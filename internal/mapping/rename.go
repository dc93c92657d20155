package mapping

import (
	"maps"
	"slices"
	"strings"
)

// UsedColumns returns the columns of one of its tables that a specification needs. It does not need those of ignore_changes.
func (s Spec) UsedColumns(table string) (names []string) {
	s.visitColumns(table, func(name string) string {
		isShard := s.Sharded && name == ShardColumn
		if !isShard && !slices.Contains(names, name) {
			names = append(names, name)
		}
		return name
	})
	return names
}

// Renamed returns the specification for a table in which a column has got another name. Keys and values stay the same: the
// column keeps its former name in the value.
func (s Spec) Renamed(table, from, to string) Spec {
	if table == s.Table && slices.Contains(s.keyColumns(), from) {
		rename := func(template string) string { return renameInTemplate(template, from, to) }
		s.Key = rename(s.Key)
		s.Keys = visitAll(s.Keys, rename)
		s.Compare = visitAll(s.Compare, rename)
		s.MayBeAbsent = visitAll(s.MayBeAbsent, rename)
	}
	if table == s.Table {
		s.IgnoreChanges = s.ignoredAfterRename(from, to)
	}
	s.IgnoreChanges = s.ignoredAfterRename(table+"."+from, table+"."+to)
	return s.visitColumns(table, func(name string) string { return choose(name == from, to, name) })
}

func renameInTemplate(template, from, to string) string {
	return strings.NewReplacer("{{", "{{", "{"+from+"}", "{"+to+"}", "{"+from+":", "{"+to+":").Replace(template)
}

// visitColumns returns a copy in which each name of a table's column is what visit returns for it.
func (s Spec) visitColumns(table string, visit func(string) string) Spec {
	own := table == s.Table
	if own {
		s.PrimaryKey, s.KeyColumns = visitAll(s.PrimaryKey, visit), visitAll(s.KeyColumns, visit)
		s.Columns, s.Where = visitValues(s.Columns, visit), visitConditions(s.Where, visit)
	}
	if own && s.Group != nil {
		group := *s.Group
		group.OrderBy = visitOrder(group.OrderBy, visit)
		if group.Score != "" {
			group.Score = visit(group.Score)
		}
		s.Group = &group
	}

	s.Embed = slices.Clone(s.Embed)
	for i := range s.Embed {
		e, on := &s.Embed[i], map[string]string{}
		for _, child := range slices.Sorted(maps.Keys(e.On)) {
			parent := e.On[child]
			if own {
				parent = visit(parent)
			}
			if e.Table == table {
				child = visit(child)
			}
			on[child] = parent
		}

		e.On = on
		if e.Table == table {
			e.Columns, e.Where, e.OrderBy = visitValues(e.Columns, visit), visitConditions(e.Where, visit), visitOrder(e.OrderBy, visit)
		}
	}

	s.Parents = visitAll(s.Parents, func(p Parent) Parent { return p.visitColumns(own, p.Table == table, visit) })
	return s
}

// visitColumns visits the columns of the child's table, of the parent's, or of both.
func (p Parent) visitColumns(ofChild, ofParent bool, visit func(string) string) Parent {
	on := map[string]string{}
	for _, referring := range p.Referring() {
		referred := p.On[referring]
		if ofChild {
			referring = visit(referring)
		}
		if ofParent {
			referred = visit(referred)
		}
		on[referring] = referred
	}
	p.On = on

	if ofParent {
		p.Columns = visitValues(p.Columns, visit)
		p.Where = visitConditions(p.Where, visit)
	}
	return p
}

func visitAll[T any](all []T, visit func(T) T) []T {
	all = slices.Clone(all)
	for i := range all {
		all[i] = visit(all[i])
	}
	return all
}

func visitValues(columns []ColumnSpec, visit func(string) string) []ColumnSpec {
	return visitAll(columns, func(c ColumnSpec) ColumnSpec {
		if name, field := visit(c.Name), c.Field(); name != c.Name {
			c.Name, c.As = name, choose(name == field, "", field)
		}
		return c
	})
}

func visitConditions(where []Condition, visit func(string) string) []Condition {
	return visitAll(where, func(c Condition) Condition { c.Column = visit(c.Column); return c })
}

func visitOrder(orderBy []string, visit func(string) string) []string {
	return visitAll(orderBy, func(order string) string {
		column, _ := parseOrder(order)
		return visit(column) + order[len(column):]
	})
}
