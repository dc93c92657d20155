package cacheplan

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/text"
)

// draftSpec makes the specification: from the given one, or from the present one, the request and the table.
func (d *draft) draftSpec(ctx context.Context) error {
	switch {
	case d.asked.Whole:
		return d.draftWhole(ctx)
	case d.asked.Spec != nil:
		if err := d.takeSpec(); err != nil {
			return err
		}
		if err := d.draftServers(); err != nil {
			return err
		}
		return d.completeSpec(ctx)
	case d.old == nil:
		d.spec = mapping.Spec{Table: d.name, Mode: mapping.WriteThrough, Encoding: mapping.JSON}
	default:
		d.spec = *d.old
	}
	if err := d.draftServers(); err != nil {
		return err
	}
	if err := d.draftMode(); err != nil {
		return err
	}
	d.spec.Encoding = cmp.Or(mapping.Encoding(d.asked.Encoding), d.spec.Encoding)
	if d.asked.TTLMs != nil {
		d.spec.TTLMillis = *d.asked.TTLMs
	}
	if d.spec.TTLMillis == 0 {
		d.spec.TTLJitter = 0
	}
	if err := d.followRenames(ctx); err != nil {
		return err
	}
	return d.draftFromTable(ctx)
}

// takeSpec reads the specification of the request. If that has owns_prefix, it counts as asked for.
func (d *draft) takeSpec() error {
	r := d.asked
	if r.Whole {
		r.Exclude = nil // it goes with the specification
	}
	if r.Table+r.Key+r.Encoding+r.Mode != "" || len(r.Keys)+len(r.Prefixes)+len(r.MayBeAbsent)+len(r.Columns)+len(r.Exclude)+len(r.Embed)+len(r.Renamed) > 0 || r.TTLMs != nil {
		return invalid("spec describes the whole mapping, so leave out table, key, keys, prefixes, mode, encoding, columns, exclude, embed, renamed and ttl_ms")
	}
	decoder := json.NewDecoder(bytes.NewReader(r.Spec))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&d.spec); err != nil {
		return invalid("spec: %v", err)
	}
	var named struct {
		OwnsPrefix *bool `json:"owns_prefix"`
	}
	_ = json.Unmarshal(r.Spec, &named) // it was read above
	d.asked.OwnsPrefix = cmp.Or(r.OwnsPrefix, named.OwnsPrefix)
	d.spec.SetSources(d.spec.Sources)
	if d.old != nil && !r.Whole {
		if d.spec.Source == "" {
			d.spec.Sources = d.old.Sources
		}
		d.spec.Source, d.spec.Target = cmp.Or(d.spec.Source, d.old.Source), cmp.Or(d.spec.Target, d.old.Target)
	}
	return nil
}

// draftServers chooses source, target and way. A cache that exists keeps its way.
func (d *draft) draftServers() (err error) {
	if d.spec.Target, err = d.chooseServer("target", cmp.Or(d.asked.Target, d.spec.Target), d.Targets); err != nil {
		return err
	}
	d.takeShardSettings()
	sources := slices.Sorted(maps.Keys(d.Ways))
	for _, source := range d.spec.Sources {
		if _, err := d.chooseServer("source", source, sources); err != nil {
			return err
		}
	}
	if d.spec.Source, err = d.chooseServer("source", cmp.Or(d.asked.Source, d.spec.Source), sources); err != nil {
		return err
	}
	usual := mapping.WayTrigger
	switch ways := d.Ways[d.spec.Source]; {
	case d.old != nil && (d.old.Way != "" || d.Tables.Way(d.record).Name == api.WayTrigger):
		usual = cmp.Or(d.old.Way, usual)
	case len(ways) > 0:
		usual = ways[0]
	}
	d.spec.Way = cmp.Or(d.asked.Way, d.spec.Way, usual)
	if !slices.Contains([]string{mapping.WayBinlog, mapping.WayTrigger, mapping.WayOutbox}, d.spec.Way) {
		return invalid("the way must be binlog, trigger or outbox, not %q", d.spec.Way)
	}
	return nil
}

// chooseServer returns the requested server or, without a name, the only one that the caller may use.
func (d *draft) chooseServer(kind, asked string, all []string) (string, error) {
	if asked != "" {
		if err := d.permit(asked); err != nil {
			return "", err
		}
	}
	usable := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return d.permit(name) != nil })
	switch {
	case len(all) == 0:
		return "", invalid("the nodes have no %[1]s: add one under %[1]ss in their configuration, see docs/configuration.md", kind)
	case len(usable) == 0:
		return "", d.permit(all[0])
	case asked != "" && !slices.Contains(usable, asked):
		return "", invalid("--%s: the nodes have no %[1]s %q; they have %s", kind, asked, strings.Join(usable, ", "))
	case asked == "" && len(usable) > 1:
		return "", invalid("choose with --%s: the nodes have %s", kind, strings.Join(usable, ", "))
	}
	return cmp.Or(asked, usable[0]), nil
}

// describeTable describes a table in the database of the cache.
func (d *draft) describeTable(ctx context.Context, name string) (api.Table, []mapping.Column, error) {
	table, columns, err := d.findTable(ctx, name)
	if err == nil && table.Database != d.spec.Database {
		err = invalid("table %s is in another database than %s; all tables of a cache must be in one", name, d.spec.TableName())
	}
	return table, columns, err
}

// chooseTable describes the cache's own table, whose name may be DATABASE.TABLE, and takes over its database.
func (d *draft) chooseTable(ctx context.Context, name string) (api.Table, []mapping.Column, error) {
	table, columns, err := d.findTable(ctx, name)
	d.spec.Database = table.Database
	d.spec.Sharded = table.Shards > 0 || len(d.spec.Sources) > 0
	d.table = table
	if err == nil {
		err = d.checkSharded()
	}
	return table, columns, err
}

func (d *draft) findTable(ctx context.Context, name string) (table api.Table, columns []mapping.Column, err error) {
	table, err = d.Catalog.TableFor(ctx, d.spec, mapping.TableName{Database: d.spec.Database, Table: name})
	if err == nil && table.View {
		err = invalid("%q is a view, whose changes MySQL does not report: cache its tables, and join them with --embed", table.Name)
	}
	return table, columnsOf(table), err
}

func columnsOf(table api.Table) (columns []mapping.Column) {
	for _, c := range table.Columns {
		column := mapping.NewColumn(c.Name, c.Type, c.Nullable)
		column.Collation, column.KeyPart = c.Collation, c.KeyPart
		columns = append(columns, column)
	}
	return columns
}

func noPrimaryKey(table string) error {
	return invalid("table %q has no primary key, and no unique index of NOT NULL columns: a cache needs one", table)
}

// primaryKey returns that of a table, or what stands in for it in mode invalidate.
func (d *draft) primaryKey(columns []mapping.Column, templates []string) []string {
	key := mapping.PrimaryKeyOf(columns)
	if len(key) == 0 && d.spec.Mode == mapping.Invalidate {
		return d.standInKey(columns, templates)
	}
	return key
}

// isFresh reports whether the cache is new, or gets another table.
func (d *draft) isFresh(table string) bool {
	return d.old == nil || d.old.Table != table || d.old.Database != d.spec.Database || d.old.Source != d.spec.Source
}

func (d *draft) draftFromTable(ctx context.Context) error {
	if d.asked.Table != "" {
		d.spec.Database = ""
	}
	table, columns, err := d.chooseTable(ctx, cmp.Or(d.asked.Table, d.spec.Table))
	if err != nil {
		return err
	}
	fresh := d.isFresh(table.Name)
	primaryKey := d.primaryKey(columns, d.askedTemplates())
	if len(primaryKey) == 0 {
		return noPrimaryKey(table.Name)
	}
	rekey := fresh || d.asked.Key != "" || d.asked.Adopt || !slices.Equal(primaryKey, d.spec.PrimaryKey)
	if d.spec.Table, d.spec.PrimaryKey = table.Name, primaryKey; rekey {
		d.spec.Key, d.spec.Keys, d.spec.KeyColumns, d.spec.Fold = d.asked.Key, nil, nil, ""
		if d.asked.Adopt {
			d.spec.SetTemplates(d.askedTemplates())
		}
		isGone := func(template string) bool { return !slices.Contains(d.spec.Templates(), template) }
		d.spec.Compare = slices.DeleteFunc(slices.Clone(d.spec.Compare), isGone)
		d.spec.MayBeAbsent = slices.DeleteFunc(slices.Clone(d.spec.MayBeAbsent), isGone)
		if err := d.draftKey(table); err != nil {
			return err
		}
	}
	d.draftEscape(table, d.asked.Key != "" || d.asked.Adopt)
	if err := d.draftEmbeds(ctx); err != nil {
		return err
	}
	return d.draftColumns(columns, fresh)
}

// completeSpec gives the required settings that a specification lacks the values that they would have without it. A cache
// that exists keeps its own.
func (d *draft) completeSpec(ctx context.Context) error {
	present := mapping.Spec{Table: d.name, Mode: mapping.WriteThrough}
	if d.old != nil {
		present = *d.old
	}
	if d.spec.Table == "" {
		d.spec.Database = cmp.Or(d.spec.Database, present.Database)
	}
	table, columns, err := d.chooseTable(ctx, cmp.Or(d.spec.Table, present.Table))
	if err != nil {
		return err
	}
	s, fresh := &d.spec, d.isFresh(table.Name)
	s.Table, s.Mode = table.Name, cmp.Or(s.Mode, present.Mode)
	if len(s.PrimaryKey) == 0 {
		s.PrimaryKey = d.primaryKey(columns, s.Templates())
	}
	if len(s.PrimaryKey) == 0 {
		return noPrimaryKey(table.Name)
	}
	if !fresh && s.Key == "" && len(s.Keys)+len(s.KeyColumns)+len(s.Prefixes) == 0 {
		s.Key, s.Keys, s.KeyColumns = present.Key, present.Keys, present.KeyColumns
	}
	given := s.Key != "" || len(s.Keys) > 0
	if err := d.draftKey(table); err != nil {
		return err
	}
	d.draftEscape(table, given)
	if s.Mode == mapping.Invalidate {
		return nil
	}
	s.Encoding = cmp.Or(s.Encoding, present.Encoding, mapping.JSON)
	if len(s.Columns) == 0 {
		s.Columns = present.Columns
		if !fresh {
			s.Codec = cmp.Or(s.Codec, present.Codec)
		}
		return d.draftColumns(columns, fresh)
	}
	for i, c := range s.Columns {
		binary := slices.ContainsFunc(columns, func(own mapping.Column) bool { return own.Name == c.Name && own.Kind == mapping.KindBinary })
		if binary && c.Binary+c.Format == "" && s.Encoding != mapping.Raw {
			s.Columns[i].Binary = mapping.BinaryHex
		}
	}
	return nil
}

func columnNames(columns []mapping.Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

var secretName = regexp.MustCompile(`(?i)passw|passphrase|secret|(^|_)(pass|pwd|salt|token|otp|(api|private|access)_?key)($|_)`)

// checkColumnNames refuses a column in the request that the table does not have.
func (d *draft) checkColumnNames(columns []mapping.Column) error {
	for flag, names := range map[string][]string{"columns": d.asked.Columns, "exclude": d.asked.Exclude} {
		for _, name := range names {
			dropped := flag == "exclude" && d.old != nil && slices.Contains(d.old.UsedColumns(d.old.Table), name)
			if !slices.Contains(columnNames(columns), name) && (flag != "columns" || name != "*") && !dropped {
				return invalid("--%s: table %q has no column %q; it has %s", flag, d.spec.Table, name, strings.Join(columnNames(columns), ", "))
			}
		}
	}
	return nil
}

// draftColumns chooses the columns of the value. A cache that exists keeps its own unless a flag names others, so that
// it never publishes one that was left out.
func (d *draft) draftColumns(columns []mapping.Column, fresh bool) error {
	if err := d.checkColumnNames(columns); err != nil {
		return err
	}
	if d.spec.Mode == mapping.Invalidate {
		d.pruneCompared(columns)
		return nil
	}
	all := slices.Contains(d.asked.Columns, "*") || fresh && len(d.asked.Columns) == 0
	wanted := func(name string) bool {
		return all || len(d.asked.Columns) == 0 || slices.Contains(d.asked.Columns, name)
	}
	d.spec.Columns = slices.DeleteFunc(slices.Clone(d.spec.Columns), func(c mapping.ColumnSpec) bool {
		return fresh || !wanted(c.Name) || slices.Contains(d.asked.Exclude, c.Name) || !slices.Contains(columnNames(columns), c.Name)
	})
	kept := len(d.spec.Columns)
	var unmapped []string
	for _, c := range columns {
		switch {
		case slices.Contains(d.asked.Exclude, c.Name) || slices.ContainsFunc(d.spec.Columns, func(have mapping.ColumnSpec) bool { return have.Name == c.Name }):
		case slices.Contains(d.asked.Columns, c.Name), all && c.Kind != mapping.KindUnsupported:
			d.spec.Columns = append(d.spec.Columns, d.columnSpec(c))
		case all:
			d.note("left out", "column %s: values of type %s cannot be cached", c.Name, c.Type)
		case len(d.asked.Columns) == 0 && c.Kind != mapping.KindUnsupported:
			unmapped = append(unmapped, c.Name)
		}
	}
	if len(d.spec.Columns) > kept { // every value changes anyway, and gets the order that it has in a new cache
		names := columnNames(columns)
		slices.SortFunc(d.spec.Columns, func(a, b mapping.ColumnSpec) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	}
	if len(unmapped) > 0 && d.spec.Group == nil {
		d.advise("left out", "columns", strings.Join(unmapped, ", ")+", as before", "--columns '*' takes all columns")
	}
	return nil
}

// columnSpec returns how a column is cached. That of an embedded table has its Table set.
func (d *draft) columnSpec(c mapping.Column) mapping.ColumnSpec {
	add := mapping.ColumnSpec{Name: c.Name}
	switch {
	case c.Kind == mapping.KindBinary && d.spec.Encoding != mapping.Raw:
		add.Binary = mapping.BinaryHex
	case c.Kind == mapping.KindFloat && d.old == nil: // the values of a cache that exists keep their bytes
		d.spec.Codec = mapping.CodecShortFloat
	}
	textual := c.Kind == mapping.KindBinary || c.Collation != ""
	if textual && secretName.MatchString(c.Name) && c.KeyPart == 0 && !slices.Contains(d.spec.KeyColumns, c.Name) {
		add.Mask = true
		d.advise("warning", "exclude", "column "+c.Name+" looks secret, and everybody who can read Redis gets it",
			"--exclude "+text.Shell(strings.TrimPrefix(c.Table+"."+c.Name, "."))+" leaves it out")
	}
	return add
}
