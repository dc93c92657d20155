package main

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
	cacheplan "github.com/quiescehq/quiesce/internal/cache/plan"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

func (c *cli) exportCommand() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print the caches and services as a file for apply",
		Long: `Print the caches and services as a file for quiesce apply, in YAML or with -o json. It contains no secrets, and
nothing that operators switch at run time, such as a freeze or a pause.`,
		Example: "  quiesce export > shop.yaml",
		Args:    takes(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.export(cmd.Context(), name) },
	}
	cmd.Flags().StringVar(&name, "name", "", "print only what the file with this name has declared")
	return cmd
}

func (c *cli) export(ctx context.Context, name string) error {
	c.firstAttempt = c.timeout * 2 / 3 // as for a plan
	have, err := c.takeInventory(ctx)
	if err != nil {
		return err
	}

	if name != "" {
		have.mappings = slices.DeleteFunc(have.mappings, func(m api.Mapping) bool { return m.File != name })
		have.services = slices.DeleteFunc(have.services, func(s api.Service) bool { return s.File != name })
	}
	if name != "" && have.onlyFile() == "" {
		return usage("no file with the name %q has declared anything; without --name, export prints all that the cluster has", name)
	}

	file := appfile.NewExport(have.onlyFile())
	for _, s := range have.services {
		file.AddService(s)
	}
	for _, m := range c.spellOutAll(ctx, have.mappings) {
		for _, warning := range m.warnings {
			c.say("warning: " + warning)
		}

		schedule, scheduled := have.schedules[m.Name]
		file.AddCache(m.Name, m.spelled, scheduled)
		if scheduled && !isUsualSchedule(schedule, mapping.SpecOf(m.Spec)) {
			file.AddSchedule(m.Name, schedule)
		}
		if appfile.IsHidden(schedule.Range) {
			c.say("warning: the range of the schedule of " + m.Name + " is hidden, because this token may not operate that cache")
		}
	}

	format := formatYAML
	if c.format == formatJSON {
		format = formatJSON
	}
	text, err := document(format, file)
	if err == nil {
		_, err = c.out.Write(text)
	}
	return err
}

// onlyFile returns the name of the file that has declared everything, or "".
func (i inventory) onlyFile() string {
	var files []string
	for _, m := range i.mappings {
		files = append(files, m.File)
	}
	for _, s := range i.services {
		files = append(files, s.File)
	}
	if len(slices.Compact(files)) != 1 {
		return ""
	}
	return files[0]
}

// exportedMapping is a mapping with the results of spelledOut.
type exportedMapping struct {
	api.Mapping
	spelled  mapping.Spec
	warnings []string
}

// spellOutAll asks about many tables at once, because the leader then describes them with shared statements.
func (c *cli) spellOutAll(ctx context.Context, mappings []api.Mapping) (all []*exportedMapping) {
	var plain, sharded []*exportedMapping
	for _, declared := range mappings {
		m := &exportedMapping{Mapping: declared}
		all = append(all, m)
		if mapping.SpecOf(m.Spec).Sharded { // the list of its tables is not shared
			sharded = append(sharded, m)
		} else {
			plain = append(plain, m)
		}
	}

	spellOut := func(m *exportedMapping) { m.spelled, m.warnings = c.spelledOut(ctx, m.Mapping) }
	coalesce.ForEach(plain, cachesAtOnce, spellOut)
	coalesce.ForEach(sharded, costlyAtOnce, spellOut)
	return all
}

// spelledOut returns a specification with the settings that it leaves out, if a new cache would get other values for them.
func (c *cli) spelledOut(ctx context.Context, m api.Mapping) (spec mapping.Spec, warnings []string) {
	spec = mapping.SpecOf(m.Spec)
	if spec.Way == "" {
		var cache api.Cache
		_ = c.call(ctx, http.MethodGet, cachePath(m.Name), nil, &cache) // otherwise it counts as without triggers
		spec.Way = cacheplan.UndeclaredWay(cache.Way)
	}
	if spec.Codec == 0 && spec.Mode != mapping.Invalidate && c.mayHaveFloats(ctx, spec) {
		spec.Codec = 1
	}
	if spec.Zone == "" && c.mayUseZone(ctx, spec) {
		spec.Zone = "UTC"
	}

	// Once a named column of a parent is gone, every column invalidates, because it may have been renamed to any of them.
	for i, parent := range spec.Parents {
		switch {
		case !c.lacksColumn(ctx, spec, parent):
		case spec.Mode != mapping.Invalidate: // its values have that column, so only a person can choose another
			warnings = append(warnings, "cache "+m.Name+" names a column that "+parent.Table+" no longer has, so apply will refuse it; "+
				"quiesce cache status "+m.Name+" says how to correct the cache")
		default:
			warnings = append(warnings, "cache "+m.Name+" names a column that "+parent.Table+" no longer has, so it is exported with all columns of that parent")
			spec.Parents[i].Columns = nil
		}
	}
	return spec, warnings
}

// lacksColumn reports whether the table of a parent is known to lack one of the columns that the parent names.
func (c *cli) lacksColumn(ctx context.Context, spec mapping.Spec, parent mapping.Parent) bool {
	table, err := c.describeTable(ctx, spec.Source, mapping.TableName{Database: spec.Database, Table: parent.Table})
	isGone := func(named mapping.ColumnSpec) bool {
		return !slices.ContainsFunc(table.Columns, func(column api.TableColumn) bool { return strings.EqualFold(column.Name, named.Name) })
	}
	return err == nil && slices.ContainsFunc(parent.Columns, isGone)
}

func (c *cli) describeTable(ctx context.Context, source string, name mapping.TableName) (table api.Table, err error) {
	path := withQuery("/v1/sources/"+url.PathEscape(source)+"/table", url.Values{"name": {name.String()}})
	err = c.call(ctx, http.MethodGet, path, nil, &table)
	return table, err
}

// mayUseZone reports whether a cache's values depend on its zone. If a table cannot be described, its columns may all be times.
func (c *cli) mayUseZone(ctx context.Context, spec mapping.Spec) bool {
	var assumed, described []mapping.Column
	of := func(table, name, kind string) mapping.Column {
		column := mapping.NewColumn(name, kind, false)
		column.Table = table
		return column
	}
	for _, table := range spec.Tables() {
		for _, name := range spec.UsedColumns(table) {
			assumed = append(assumed, of(table, name, "datetime"))
		}
	}
	if !spec.UsesZone(assumed) { // most caches have no formats, and need no request
		return false
	}

	for _, name := range spec.Tables() {
		table, err := c.describeTable(ctx, spec.Source, mapping.TableName{Database: spec.Database, Table: name})
		if err != nil {
			return true
		}
		for _, column := range table.Columns {
			described = append(described, of(name, column.Name, column.Type))
		}
	}
	return spec.UsesZone(described)
}

func (c *cli) mayHaveFloats(ctx context.Context, spec mapping.Spec) bool {
	table, err := c.describeTable(ctx, spec.Source, spec.TableName())
	if err != nil {
		return true
	}
	return slices.ContainsFunc(table.Columns, func(column api.TableColumn) bool {
		return mapping.NewColumn(column.Name, column.Type, column.Nullable).Kind == mapping.KindFloat
	})
}
