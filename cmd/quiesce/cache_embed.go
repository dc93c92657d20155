package main

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// draftEmbeds makes the embedded tables those that --embed names; --embed ” names none. It takes the columns of embedded
// tables off --exclude.
func (a *addition) draftEmbeds(ctx context.Context) error {
	embeds := slices.Clone(a.spec.Embed)
	if a.asked.given("embed") {
		embeds = nil
	}
	for _, asked := range a.asked.embed {
		if asked == "" {
			continue
		}
		e, err := a.draftEmbed(ctx, asked)
		if err != nil {
			return err
		}
		embeds = append(embeds, e)
	}
	var excluded []string
	for i, e := range embeds {
		embeds[i].Columns = slices.DeleteFunc(slices.Clone(e.Columns), func(c mapping.ColumnSpec) bool { return slices.Contains(a.asked.exclude, e.Table+"."+c.Name) })
		_, columns, err := a.describeTable(ctx, e.Table)
		if err != nil {
			return err
		}
		names := columnNames(columns)
		embeds[i].Columns = slices.DeleteFunc(embeds[i].Columns, func(c mapping.ColumnSpec) bool { return !slices.Contains(names, c.Name) })
		for _, name := range append(names, a.spec.UsedColumns(e.Table)...) {
			excluded = append(excluded, e.Table+"."+name)
		}
	}
	a.spec.Embed, a.asked.exclude = embeds, slices.DeleteFunc(a.asked.exclude, func(name string) bool { return slices.Contains(excluded, name) })
	return nil
}

// draftEmbed returns the embed for TABLE or TABLE:COLUMN. One that the cache has already stays as it is.
func (a *addition) draftEmbed(ctx context.Context, asked string) (mapping.Embed, error) {
	name, by, _ := strings.Cut(asked, ":")
	table, columns, err := a.describeTable(ctx, name)
	if err != nil {
		return mapping.Embed{}, err
	}
	on, err := a.embedOn(table, by)
	if err != nil {
		return mapping.Embed{}, err
	}
	if at := slices.IndexFunc(a.spec.Embed, func(e mapping.Embed) bool { return e.Table == table.Name && maps.Equal(e.On, on) }); at >= 0 {
		return a.spec.Embed[at], nil
	}
	e := mapping.Embed{Table: table.Name, On: on}
	for _, c := range columns {
		switch c.Table = table.Name; {
		case slices.Contains(a.asked.exclude, c.Table+"."+c.Name), a.spec.Mode == mapping.Invalidate:
		case c.Kind == mapping.KindUnsupported:
			a.note("left out", "column %s.%s: values of type %s cannot be cached", c.Table, c.Name, c.Type)
		default:
			e.Columns = append(e.Columns, a.columnSpec(c))
		}
	}
	a.note("embed", "the rows of %s, by %s, in the order of their primary key", table.Name, strings.Join(slices.Sorted(maps.Keys(on)), ", "))
	return e, nil
}

// embedOn returns the columns by which a table's rows name their parent: the given ones, or those of its foreign key.
func (a *addition) embedOn(table api.Table, given string) (map[string]string, error) {
	key := a.spec.KeyColumns
	if len(key) == 0 {
		key = a.spec.PrimaryKey
	}
	if given != "" {
		on := map[string]string{}
		columns := strings.Split(given, ",")
		if len(columns) != len(key) {
			return nil, usage("--embed %s: name one column for each of %s", table.Name, strings.Join(key, ", "))
		}
		for i, column := range columns {
			on[column] = key[i]
		}
		return on, nil
	}
	found := slices.DeleteFunc(table.ForeignKeys, func(k api.ForeignKey) bool {
		return k.Parent != a.spec.Table || !slices.Equal(slices.Sorted(maps.Values(k.On)), slices.Sorted(slices.Values(key)))
	})
	if len(found) != 1 {
		return nil, usage("table %s has %d foreign keys to %s (%s): name its column, as in --embed %s", table.Name, len(found), a.spec.Table, strings.Join(key, ", "), argument(table.Name+":COLUMN"))
	}
	return found[0].On, nil
}
