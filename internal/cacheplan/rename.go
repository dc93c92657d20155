package cacheplan

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// followRenames changes the draft of an existing cache for columns that have another name now, so that readers keep their
// fields. It refuses to drop a field whose column may only have been renamed.
func (d *draft) followRenames(ctx context.Context) error {
	for _, given := range d.asked.Renamed {
		from, to, ok := strings.Cut(given, "=")
		table := d.spec.Table
		if embedded, column, found := strings.Cut(from, "."); found && slices.Contains(d.spec.Tables(), embedded) {
			table, from = embedded, column
		}
		if !ok || to == "" || d.old == nil || !slices.Contains(d.spec.UsedColumns(table), from) && !slices.Contains(d.spec.UsedColumns(table), to) {
			return invalid("--renamed %s: write OLD=NEW, where OLD is a column that the cache uses", given)
		}
		d.spec = d.spec.Renamed(table, from, to)
	}
	if d.old == nil || d.asked.Table != "" && d.asked.Table != d.old.TableName().String() || d.spec.Source != d.old.Source {
		return nil
	}
	for _, table := range d.spec.Tables() {
		if err := d.followRenamesOf(ctx, table); err != nil {
			return err
		}
	}
	return nil
}

func (d *draft) followRenamesOf(ctx context.Context, table string) error {
	if table != d.spec.Table && len(d.asked.Embed) > 0 && !slices.ContainsFunc(d.asked.Embed, func(e string) bool { return strings.Split(e, ":")[0] == table }) {
		return nil // it is no longer embedded, and may be gone
	}
	_, columns, err := d.describeTable(ctx, table)
	if err != nil {
		return err
	}
	names, prefix := columnNames(columns), ""
	if table != d.spec.Table {
		prefix = table + "."
	}
	for _, used := range d.spec.UsedColumns(table) {
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, used) })
		unwanted := slices.Contains(d.asked.Exclude, prefix+used) || prefix == "" && len(d.asked.Columns) > 0
		if at >= 0 {
			d.spec = d.spec.Renamed(table, used, names[at]) // MySQL ignores the case of a column's name
		}
		onlyCompared := len(d.spec.Compare) > 0 && !slices.Contains(d.spec.UsedKeyColumns(), used) // no reader needs its field
		if at >= 0 || unwanted || onlyCompared {
			continue
		}
		if added := d.newColumns(ctx, table, names); len(added) > 0 {
			guess := "NEW"
			if len(added) == 1 {
				guess = added[0]
			}
			return &obstacle{Code: api.ObstacleColumnGone,
				Text: fmt.Sprintf("table %s has no column %s any more, and it has got %s", table, used, strings.Join(added, ", ")),
				Next: fmt.Sprintf("If the column was renamed, add --renamed %s, and readers keep their field. If it was dropped, add --exclude %s",
					text.Shell(prefix+used+"="+guess), text.Shell(prefix+used))}
		}
	}
	return nil
}

// newColumns returns those of a table's columns that the cluster did not know while the mapping still fitted.
func (d *draft) newColumns(ctx context.Context, table string, names []string) []string {
	d.Tables.Check(ctx, d.name) // the leader notices the change now
	var former []mapping.Column
	if m, _ := d.stored(); (m.Changed != "" || len(m.Misfits) > 0) && table == d.spec.Table {
		_ = json.Unmarshal(m.Columns, &former) // without them, more columns count as new
	}
	used := d.spec.UsedColumns(table)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		known := slices.ContainsFunc(former, func(c mapping.Column) bool { return c.Table == "" && c.Name == name })
		return known || slices.Contains(used, name)
	})
}
