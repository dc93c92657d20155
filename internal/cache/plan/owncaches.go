package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// An exclusion also holds where its table is embedded or a parent. A column is withheld there if a cache of its own table keeps it out of
// Redis, and no other one has it. Adopted caches do not count, because they publish nothing.

// ownCache is a cache of a table that the draft embeds or has as a parent. It is stored, or an entry of the same file, or both.
type ownCache struct {
	name    string
	stored  []mapping.ColumnSpec
	keptOut []string // the columns that it excludes, or that may be such a column under another name

	isEntry bool
	listed  []mapping.ColumnSpec // by the entry; nil for all
}

func (o ownCache) has(column string) bool {
	switch {
	case !o.isEntry:
		return lists(o.stored, column)
	case o.listed == nil:
		return !slices.Contains(o.keptOut, column)
	}
	return lists(o.listed, column)
}

// findOwnCaches collects the caches of the draft's other tables.
func (d *stating) findOwnCaches(ctx context.Context) {
	if d.spec.Mode == mapping.Invalidate || d.isConfirmed {
		return
	}

	if d.old != nil {
		d.Log.View(func(s *fsm.State) { d.guard = catalog.GuardWithOthers(s, d.record) })
	}
	d.ownCaches = map[string][]ownCache{}
	for name, table := range d.embedded {
		caches := d.storedCachesOf(table)
		for _, entry := range d.asked.Beside {
			caches = d.withEntry(ctx, caches, entry, table)
		}
		d.ownCaches[name] = caches
	}
}

func (d *stating) storedCachesOf(table api.Table) (caches []ownCache) {
	var records []fsm.Mapping
	d.Log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool {
			if m.Name != d.name && m.Source == d.spec.Source && strings.HasSuffix(m.Table, table.Name) {
				records = append(records, m)
			}
			return true
		})
	})

	present, _ := json.Marshal(columnsOf(table)) // it has only texts and numbers
	for _, m := range records {
		spec := mapping.SpecOf(m.Spec)
		if spec.Mode == mapping.Invalidate || spec.TableName() != (mapping.TableName{Database: d.spec.Database, Table: table.Name}) {
			continue
		}

		o, excluded := ownCache{name: m.Name, stored: spec.Columns}, m.ExcludedColumns()
		hasExclusion := slices.ContainsFunc(excluded, func(name string) bool { return !strings.Contains(name, ".") })
		harmless := mapping.Guard{Known: spec.Gained(catalog.GuardOf(m), m.Columns, present)}
		for _, name := range columnNames(table) {
			mayBeExcluded := hasExclusion && !lists(spec.Columns, name) && !harmless.Knows(name)
			if mayBeExcluded || slices.Contains(excluded, name) {
				o.keptOut = append(o.keptOut, name)
			}
		}
		caches = append(caches, o)
	}
	return caches
}

// withEntry returns the caches of a table as they will be when another entry of the file has been applied.
func (d *stating) withEntry(ctx context.Context, caches []ownCache, entry api.CacheBeside, table api.Table) []ownCache {
	spec := mapping.SpecOf(entry.Spec)
	if spec.Mode == mapping.Invalidate || cmp.Or(spec.Source, d.spec.Source) != d.spec.Source {
		return caches
	}

	// Only the server knows which database and which spelling a name means.
	described, err := d.Catalog.TableFor(ctx, d.spec, mapping.TableName{Database: spec.Database, Table: cmp.Or(spec.Table, entry.Name)})
	if err == nil && (described.Name != table.Name || described.Database != table.Database) {
		return caches
	}

	at := slices.IndexFunc(caches, func(o ownCache) bool { return o.name == entry.Name })
	if at < 0 {
		at, caches = len(caches), append(caches, ownCache{name: entry.Name})
	}
	o := &caches[at]
	o.isEntry, o.listed = true, slices.Concat(spec.Columns) // nil if it is empty
	for _, written := range entry.Exclude {
		for _, item := range append(strings.FieldsFunc(written, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), written) {
			name := strings.TrimPrefix(item, table.Name+".")
			o.keptOut = append(o.keptOut, name)
			o.listed = slices.DeleteFunc(o.listed, func(c mapping.ColumnSpec) bool { return c.Name == name })
		}
	}
	return caches
}

// excludingCache returns the name of a cache that keeps a column of an embedded table or a parent out of Redis, or "".
func (d *draft) excludingCache(t valueTable, c mapping.Column) string {
	if t.prefix == "" {
		return ""
	}

	caches := d.ownCaches[t.Name]
	if t.Name == d.table.Name { // as for the manager of an employee
		own := ownCache{name: d.name, stored: d.spec.Columns}
		if slices.Contains(d.exclude, c.Name) || d.mayBeExcluded(d.valueTables()[0], c) {
			own.keptOut = []string{c.Name}
		}
		caches = append(slices.Clone(caches), own)
	}

	at := slices.IndexFunc(caches, func(o ownCache) bool { return slices.Contains(o.keptOut, c.Name) })
	if at < 0 || slices.ContainsFunc(caches, func(o ownCache) bool { return o.has(c.Name) }) {
		return ""
	}
	return caches[at].name
}

// warnOfOwnCaches concerns such columns that the cache has already, and that the request does not name. Programs may read them.
func (d *draft) warnOfOwnCaches(t valueTable) {
	for _, had := range t.former {
		name := t.prefix + had.Name
		staysUnasked := *t.cached == nil || (d.keepsColumns && lists(*t.cached, had.Name))
		if !staysUnasked || slices.Contains(d.named, name) || slices.Contains(d.exclude, name) {
			continue
		}
		if other := d.excludingCache(t, t.column(had.Name)); other != "" {
			d.caution("the cache %s leaves column %s out, and it stays here only because this cache has it already; to remove it, add %s",
				other, name, d.spellOption("--exclude", "exclude", name))
		}
	}
}
