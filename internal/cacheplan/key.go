package cacheplan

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
		KeyColumns: s.KeyColumns, Key: s.Key, Keys: s.Keys, GuardPrefix: s.GuardPrefix, Fold: s.Fold, Escape: s.Escape, Prefixes: s.Prefixes}
	if s.Sharded {
		bare.Sharded = true
		bare.Sources = s.Sources
		bare.SkipTables = s.SkipTables
		bare.Way = mapping.WayBinlog
	}
	return mapping.Compile(bare, 0, columnsOf(table))
}

// draftKey chooses what the specification lacks of template, key columns and fold. It prefers a unique key of ordinary types,
// such as an id, to a primary key with an ENUM or a time. If nothing fits, the cluster's check says why.
func (d *draft) draftKey(table api.Table) error {
	if err := d.checkKeyColumns(table); err != nil {
		return err
	}
	if d.spec.Mode == mapping.Invalidate && d.spec.Fold == mapping.FoldLower { // it would miss keys in the row's own spelling
		d.spec.Fold = ""
	}
	trials := d.keyTrials(table)
	first := func(broad bool) int {
		return slices.IndexFunc(trials, func(trial mapping.Spec) bool {
			trial.Escape = ""
			m, err := Keys(trial, table)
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
		d.note("keys", "the table's collation ignores case, so a text is removed as its row spells it and in lower case; "+
			"a key with any other spelling, such as a user's, is not")
	default:
		d.note("keys", "text in keys is lower case, because the table's collation ignores case")
	}
	d.spec = trials[at]
	return nil
}

// checkKeyColumns returns an error if a template names a column that the table lacks.
func (d *draft) checkKeyColumns(table api.Table) error {
	columns := d.spec.KeyColumnNames(columnsOf(table))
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
func (d *draft) keyTrials(table api.Table) (trials []mapping.Spec) {
	for _, separator := range keySeparators {
		for _, key := range d.keyCandidates(table) {
			trial := d.spec
			if trial.Key == "" && len(trial.Keys)+len(trial.Prefixes) == 0 {
				trial.Key = d.name + ":{" + strings.Join(key, "}"+separator+"{") + "}"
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

// keyCandidates returns the declared key columns, or those that the templates name, or else each unique key.
func (d *draft) keyCandidates(table api.Table) [][]string {
	s := d.spec
	if len(s.KeyColumns) > 0 {
		return [][]string{s.KeyColumns}
	}
	if s.Key == "" && len(s.Keys) == 0 {
		return d.defaultKeys(table)
	}
	var former []string
	if d.asked.Adopt && d.old != nil && d.old.Mode == mapping.Invalidate { // waiting events have the columns in this order
		former = d.old.UsedKeyColumns()
	}
	named := slices.Clone(former)
	for _, template := range append([]string{s.Key}, s.Keys...) {
		for _, name := range mapping.TemplateColumns(template, s.KeyColumnNames(columnsOf(table))) {
			if !slices.Contains(named, name) {
				named = append(named, name)
			}
		}
	}
	if s.Sharded && slices.Equal(named, []string{mapping.ShardColumn}) { // each key is for a whole shard
		named = append(named, s.PrimaryKey...)
	}
	keepsOrder := len(former) <= len(s.PrimaryKey) && slices.Equal(former, s.PrimaryKey[:len(former)])
	if named == nil || keepsOrder && slices.Equal(slices.Sorted(slices.Values(named)), slices.Sorted(slices.Values(s.PrimaryKey))) {
		named = s.PrimaryKey
	}
	return [][]string{named}
}

// draftEscape lets keys that Quiesce has chosen escape their separator. Other keys are known to an application, and change
// only on request.
func (d *draft) draftEscape(table api.Table, given bool) {
	d.spec.Escape = cmp.Or(d.asked.Escape, d.spec.Escape)
	if d.old != nil {
		d.spec.Escape = cmp.Or(d.spec.Escape, d.old.Escape)
	}
	if d.spec.Escape != "" || given || d.sameKeys() {
		return
	}
	if m, err := Keys(d.spec, table); err == nil && m.NeedsEscape() {
		d.spec.Escape = mapping.EscapePercent
	}
}

// isQualified reports whether the cache needs nodes that have finished their upgrade: see [mapping.Mapping.Qualified].
func (d *draft) isQualified() bool {
	rule, err := Keys(d.spec, d.table)
	return len(d.spec.MayBeAbsent) > 0 || d.spec.OnWrongType == mapping.WrongTypeIgnore || (err == nil && rule.Qualified())
}
