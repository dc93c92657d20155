package appfile

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Beside returns the other entries for the tables that an entry embeds or has as parents, if one of them excludes a column. The plan of
// the entry needs them, because the cluster learns of their exclusions only afterwards.
func (app *App) Beside(entry Cache) (others []api.CacheBeside) {
	spec := mapping.SpecOf(entry.Request.Spec)
	tables := spec.Tables()[1:]
	if len(tables) == 0 || spec.Mode == mapping.Invalidate {
		return nil
	}

	hasExclusion := false
	for _, other := range app.Caches {
		table := bareTable(cmp.Or(mapping.SpecOf(other.Request.Spec).Table, other.Name))
		if other.Name != entry.Name && slices.ContainsFunc(tables, func(name string) bool { return bareTable(name) == table }) {
			others = append(others, api.CacheBeside{Name: other.Name, Spec: other.Request.Spec, Exclude: other.Request.Exclude})
			hasExclusion = hasExclusion || len(other.Request.Exclude) > 0
		}
	}
	if !hasExclusion {
		return nil
	}
	return others
}

// bareTable returns the table of [NAME=][DATABASE.]TABLE[:COLUMN], in lower case.
func bareTable(written string) string {
	table, _, _ := strings.Cut(written, ":")
	return strings.ToLower(table[strings.LastIndexAny(table, "=.")+1:])
}
