package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Keys returns a mapping that has only the keys of a specification. It can render and parse them.
func Keys(s mapping.Spec, table api.Table) (*mapping.Mapping, error) {
	bare := mapping.Spec{Source: s.Source, Target: s.Target, Database: s.Database, Table: s.Table, PrimaryKey: s.PrimaryKey, Mode: mapping.Invalidate,
		KeyColumns: s.KeyColumns, Key: s.Key, Keys: s.Keys, GuardPrefix: s.GuardPrefix, Fold: s.Fold, Escape: s.Escape, Prefixes: s.Prefixes, Zone: s.Zone}
	if s.Sharded {
		bare.Sharded = true
		bare.Sources = s.Sources
		bare.SkipTables = s.SkipTables
		bare.Way = mapping.WayBinlog
	}
	return mapping.Compile(bare, 0, columnsOf(table))
}

func hasKey(s mapping.Spec) bool { return s.Key != "" || len(s.Keys)+len(s.Prefixes) > 0 }

// hasTemplatesOf reports whether the templates of a specification begin with those of another.
func hasTemplatesOf(s, other mapping.Spec) bool {
	n := len(other.Templates())
	return len(s.Templates()) >= n && slices.Equal(s.Templates()[:n], other.Templates())
}

// completeKey lets only keys that Quiesce chooses escape their separator, because others are known to an application.
func (d *draft) completeKey() error {
	s := &d.spec
	if len(s.PrimaryKey) == 0 {
		s.PrimaryKey = d.primaryKey()
	}
	if len(s.PrimaryKey) == 0 {
		return invalid("table %q has no primary key, and no unique index of NOT NULL columns: a cache needs one", s.Table)
	}
	if err := d.checkKeyColumns(); err != nil {
		return err
	}
	isOpen := !hasKey(*s)
	d.chooseKey()
	if m, err := Keys(*s, d.table); err == nil && isOpen && m.NeedsEscape() {
		s.Escape = cmp.Or(s.Escape, mapping.EscapePercent)
	}
	if d.old != nil {
		s.Escape = cmp.Or(s.Escape, d.old.Escape)
	}
	d.noteEscape()
	return nil
}

// noteEscape adds a note about the rows that a chosen key leaves out, unless the user has decided on that.
func (d *draft) noteEscape() {
	if d.spec.Escape != "" || d.spec.Mode == mapping.Invalidate {
		return
	}
	if m, err := Keys(d.spec, d.table); err == nil && m.NeedsEscape() {
		d.advise("keys", "escape", "a row is not cached if a text in its key contains the separator that follows it",
			"--escape percent gives such rows a key too")
	}
}

// primaryKey returns that of the table, or what stands in for it in mode invalidate.
func (d *draft) primaryKey() []string {
	columns := columnsOf(d.table)
	if key := mapping.PrimaryKeyOf(columns); len(key) > 0 || d.spec.Mode != mapping.Invalidate {
		return key
	}
	if !d.spec.Sharded {
		return mapping.StandInKey(d.spec.Templates(), columns)
	}
	key := mapping.StandInKey(d.spec.Templates(), append(slices.Clip(columns), mapping.ShardAsColumn()))
	key = slices.DeleteFunc(key, func(name string) bool { return name == mapping.ShardColumn })
	if len(key) == 0 {
		return mapping.StandInKey(nil, columns)
	}
	return key
}

// chooseKey chooses what the specification lacks of template, key columns and fold. It prefers a unique key of ordinary types,
// such as an id, to a primary key with an ENUM or a time. If nothing fits, the cluster's check says why.
func (d *draft) chooseKey() {
	keepsFold := d.old != nil && d.old.Mode == d.spec.Mode && d.old.Fold == d.spec.Fold
	if d.spec.Mode == mapping.Invalidate && d.spec.Fold == mapping.FoldLower && !keepsFold { // it would miss keys in the row's own spelling
		d.spec.Fold = ""
	}

	// The cluster has derived the fold from a collation that a migration may have removed since.
	isMigrated := d.record.Inactive != "" || (d.inheritsFold && d.record.Changed != "")
	if keepsFold && isMigrated {
		unfolded := d.spec
		unfolded.Fold = ""
		if _, err := Keys(unfolded, d.table); err == nil {
			d.spec = unfolded
		}
	}

	trials := d.keyTrials()
	first := func(broad bool) int {
		return slices.IndexFunc(trials, func(trial mapping.Spec) bool {
			trial.Escape = ""
			m, err := Keys(trial, d.table)
			return err == nil && m.Broad() == broad
		})
	}
	at := first(false)
	if at < 0 {
		at = max(0, first(true))
	}

	switch fold := trials[at].Fold; {
	case fold == d.spec.Fold:
	case fold == mapping.FoldBoth:
		d.note("keys", "the table's collation ignores case, but only the stored and the lower-case spelling of a key are invalidated; "+
			"a key that is spelled as a user typed it can stay stale")
	default:
		d.note("keys", "text in keys is lower case, because the table's collation ignores case")
	}
	d.spec = trials[at]
}

// checkKeyColumns returns an error if a template names a column that the table lacks.
func (d *draft) checkKeyColumns() error {
	columns := d.spec.KeyColumnNames(columnsOf(d.table))
	for _, template := range append([]string{d.spec.Key}, d.spec.Keys...) {
		switch name, found := mapping.UnknownColumn(template, columns); {
		case found && name == mapping.ShardColumn:
			return invalid("the key %s names {shard}, which needs a pattern of tables, as in --table 'orders_*'", template)
		case found:
			return invalid("the key %s names {%s}, but the table %s has no such column; it has %s", template, name, d.spec.Table, strings.Join(columns, ", "))
		}
	}
	return nil
}

// keySeparators are tried between the parts of a key. A colon cannot follow an IPv6 address.
var keySeparators = []string{":", "/"}

// keyTrials returns the specification with each way to complete its keys, the preferred ones first.
func (d *draft) keyTrials() (trials []mapping.Spec) {
	for _, separator := range keySeparators {
		for _, key := range d.keyCandidates() {
			trial := d.spec
			if !hasKey(trial) {
				trial.Key = d.defaultKey(key, separator)
			}
			if !slices.Equal(key, trial.PrimaryKey) {
				trial.KeyColumns = key
			}
			folded := trial
			folded.Fold = cmp.Or(trial.Fold, mapping.FoldLower)
			if trial.Mode == mapping.Invalidate && trial.Fold == "" {
				folded.Fold = mapping.FoldBoth
			}
			trials = append(trials, trial, folded)
		}
	}
	return trials
}

func (d *draft) defaultKey(columns []string, separator string) string {
	return d.name + ":{" + strings.Join(columns, "}"+separator+"{") + "}"
}

// keyCandidates returns the declared key columns, or those that the templates name, or else each unique key.
func (d *draft) keyCandidates() [][]string {
	s := d.spec
	if len(s.KeyColumns) > 0 {
		return [][]string{s.KeyColumns}
	}
	if s.Key == "" && len(s.Keys) == 0 {
		return d.uniqueKeys()
	}
	isGone := func(name string) bool { return !slices.Contains(s.KeyColumnNames(columnsOf(d.table)), name) }
	former := slices.DeleteFunc(slices.Clone(d.keyOrder), isGone)
	named := appendNew(former, d.templateColumns())
	if s.Sharded && slices.Equal(named, []string{mapping.ShardColumn}) { // each key is for a whole shard
		named = append(named, s.PrimaryKey...)
	}
	if len(named) == 0 || (sameSet(named, s.PrimaryKey) && slices.Equal(former, s.PrimaryKey[:len(former)])) {
		named = s.PrimaryKey
	}
	return [][]string{named}
}

func (d *draft) templateColumns() (names []string) {
	for _, template := range d.spec.Templates() {
		names = appendNew(names, mapping.TemplateColumns(template, d.spec.KeyColumnNames(columnsOf(d.table))))
	}
	return names
}

// uniqueKeys returns the columns of which keys can be made if no template is given. Tenants with a database each have the same ids,
// so their keys name the shard.
func (d *draft) uniqueKeys() [][]string {
	all := append([][]string{d.primaryKey()}, d.table.UniqueKeys...)
	if !d.spec.Sharded || !mapping.HasWildcard(d.spec.Database) || len(d.spec.Prefixes) > 0 {
		return all
	}
	for i, columns := range all {
		all[i] = append([]string{mapping.ShardColumn}, columns...)
	}
	return all
}
