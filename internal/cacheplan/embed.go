package cacheplan

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// draftEmbeds makes the embedded tables those that the request names. It takes the columns of embedded tables off
// the excluded ones.
func (d *draft) draftEmbeds(ctx context.Context) error {
	embeds := slices.Clone(d.spec.Embed)
	if len(d.asked.Embed) > 0 {
		embeds = nil
	}
	for _, asked := range d.asked.Embed {
		if asked == "" {
			continue
		}
		e, err := d.draftEmbed(ctx, asked)
		if err != nil {
			return err
		}
		embeds = append(embeds, e)
	}
	var excluded []string
	for i, e := range embeds {
		embeds[i].Columns = slices.DeleteFunc(slices.Clone(e.Columns), func(c mapping.ColumnSpec) bool { return slices.Contains(d.asked.Exclude, e.Table+"."+c.Name) })
		_, columns, err := d.describeTable(ctx, e.Table)
		if err != nil {
			return err
		}
		names := columnNames(columns)
		embeds[i].Columns = slices.DeleteFunc(embeds[i].Columns, func(c mapping.ColumnSpec) bool { return !slices.Contains(names, c.Name) })
		for _, name := range append(names, d.spec.UsedColumns(e.Table)...) {
			excluded = append(excluded, e.Table+"."+name)
		}
	}
	d.spec.Embed, d.asked.Exclude = embeds, slices.DeleteFunc(slices.Clone(d.asked.Exclude), func(name string) bool { return slices.Contains(excluded, name) })
	return nil
}

// draftEmbed returns the embed for TABLE or TABLE:COLUMN. One that the cache has already stays as it is.
func (d *draft) draftEmbed(ctx context.Context, asked string) (mapping.Embed, error) {
	name, by, _ := strings.Cut(asked, ":")
	table, columns, err := d.describeTable(ctx, name)
	if err != nil {
		return mapping.Embed{}, err
	}
	on, err := d.embedOn(table, by)
	if err != nil {
		return mapping.Embed{}, err
	}
	if at := slices.IndexFunc(d.spec.Embed, func(e mapping.Embed) bool { return e.Table == table.Name && maps.Equal(e.On, on) }); at >= 0 {
		return d.spec.Embed[at], nil
	}
	e := mapping.Embed{Table: table.Name, On: on}
	for _, c := range columns {
		switch c.Table = table.Name; {
		case slices.Contains(d.asked.Exclude, c.Table+"."+c.Name), d.spec.Mode == mapping.Invalidate:
		case c.Kind == mapping.KindUnsupported:
			d.note("left out", "column %s.%s: values of type %s cannot be cached", c.Table, c.Name, c.Type)
		default:
			e.Columns = append(e.Columns, d.columnSpec(c))
		}
	}
	d.note("embed", "the rows of %s, by %s, in the order of their primary key", table.Name, strings.Join(slices.Sorted(maps.Keys(on)), ", "))
	return e, nil
}

// embedOn returns the columns by which a table's rows name their parent: the given ones, or those of its foreign key.
func (d *draft) embedOn(table api.Table, given string) (map[string]string, error) {
	key := d.spec.KeyColumns
	if len(key) == 0 {
		key = d.spec.PrimaryKey
	}
	if given != "" {
		on := map[string]string{}
		columns := strings.Split(given, ",")
		if len(columns) != len(key) {
			return nil, invalid("--embed %s: name one column for each of %s", table.Name, strings.Join(key, ", "))
		}
		for i, column := range columns {
			on[column] = key[i]
		}
		return on, nil
	}
	found := slices.DeleteFunc(table.ForeignKeys, func(k api.ForeignKey) bool {
		return k.Parent != d.spec.Table || !slices.Equal(slices.Sorted(maps.Values(k.On)), slices.Sorted(slices.Values(key)))
	})
	if len(found) != 1 {
		return nil, invalid("table %s has %d foreign keys to %s (%s): name its column, as in --embed %s", table.Name, len(found), d.spec.Table, strings.Join(key, ", "), text.Shell(table.Name+":COLUMN"))
	}
	return found[0].On, nil
}
