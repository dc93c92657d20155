package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/secretname"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A cache stops when a migration changes the format of its values, and the next declaration accepts the new format. The two
// specifications can be equal, so the plan compares the columns instead: the record has their former types for as long as it waits.

const topicMigration = "migration"

// migratedColumn is a column that the present cache uses, and that has another type now or is gone.
type migratedColumn struct {
	api.ColumnChange
	before, after place // in the present values, and in the planned ones
	isSecret      bool
}

// findMigration returns the changed columns of a cache that waits for a confirmation. An adopted cache needs none for its values.
func (d *checking) findMigration(ctx context.Context) []migratedColumn {
	if !d.sameTable() || d.old.Mode == mapping.Invalidate || d.spec.Mode == mapping.Invalidate {
		return nil
	}
	changed := d.changedColumns()

	// A pipeline plans right after its migration, which the leader may not have seen yet. The leader decides whether it is harmless.
	if len(changed) > 0 && !awaitsConfirmation(d.record) {
		d.Tables.Check(ctx, d.name)
		now := d.stored(d.name)
		d.record.Changed, d.record.Misfits = now.Changed, now.Misfits
	}
	if !awaitsConfirmation(d.record) {
		return nil
	}
	return changed
}

func awaitsConfirmation(record fsm.Mapping) bool {
	return record.Changed != "" || len(record.Misfits) > 0
}

// changedColumns compares the columns of the record with those of the tables.
func (d *draft) changedColumns() (changed []migratedColumn) {
	var recorded []mapping.Column
	_ = json.Unmarshal(d.record.Columns, &recorded) // without them, no column is known to have changed

	for _, t := range d.valueTables() {
		used := d.old.UsedColumns(t.Name)
		for _, was := range recorded {
			// The record has only the names of the columns of a parent that the cache leaves out.
			isOfTable := was.Table == strings.TrimSuffix(t.prefix, ".") && was.Type != ""
			if !isOfTable || !slices.Contains(used, was.Name) {
				continue
			}
			if c, hasChanged := d.compareColumn(t, was); hasChanged {
				changed = append(changed, c)
			}
		}
	}
	return changed
}

// compareColumn follows a column that the request calls renamed, because readers keep its field.
func (d *draft) compareColumn(t valueTable, was mapping.Column) (c migratedColumn, hasChanged bool) {
	now := t.column(cmp.Or(d.newNameOf(t, was.Name), was.Name))
	c.ColumnChange = api.ColumnChange{Column: t.prefix + cmp.Or(now.Name, was.Name), WasType: was.Type, Type: now.Type}
	if strings.EqualFold(was.Type, now.Type) {
		if was.Collation == now.Collation || !t.isKey(now) { // a collation changes no value, but it can change a key
			return c, false
		}
		c.WasType += " collate " + was.Collation
		c.Type += " collate " + now.Collation
	}

	before, after := specOf(t.former, was.Name), specOf(*t.cached, now.Name)
	c.before = place{encoding: d.old.Encoding, list: listOf(*d.old, t), field: before.Field()}
	c.after = place{encoding: d.spec.Encoding, list: listOf(d.spec, t), field: after.Field()}

	isSecretName := func(name string) bool { return secretname.IsColumn(t.Name, name) }
	c.isSecret = slices.ContainsFunc([]string{was.Name, now.Name, before.As, after.As}, isSecretName) || before.Mask || after.Mask
	return c, true
}

// specOf returns the zero value for a column that is not listed.
func specOf(columns []mapping.ColumnSpec, name string) mapping.ColumnSpec {
	if at := slices.IndexFunc(columns, func(c mapping.ColumnSpec) bool { return c.Name == name }); at >= 0 {
		return columns[at]
	}
	return mapping.ColumnSpec{}
}

// listOf returns the field that has the rows of an embedded table or a parent, or "" for the cache's own table.
func listOf(spec mapping.Spec, t valueTable) string {
	var first string
	for _, l := range spec.Lists() {
		if t.prefix == "" || l.Table != t.Name || l.IsParent != t.isParent {
			continue
		}
		if l.As == t.field {
			return l.As
		}
		first = cmp.Or(first, l.As) // the request may give the list another name
	}
	return first
}

// noteMigration puts a note on each changed column before all others, with one value before and after.
func (d *checking) noteMigration(ctx context.Context, changed []migratedColumn) error {
	if len(changed) == 0 || d.isConfirmed {
		return nil
	}

	var sample []catalog.Rewrite
	whyUnshown := d.whyNoValues()
	if whyUnshown == "" {
		var err error
		if sample, err = d.Catalog.SampleRewrites(ctx, d.name, d.plan.Spec, d.old.Encoding.Type()); err != nil {
			whyUnshown = "no value can be shown: " + catalog.PublicReason(err)
		}
	}
	if !d.sameKeys() { // what the new keys hold is not this cache's
		for i := range sample {
			sample[i].Before = mapping.Actual{}
		}
	}

	var notes []api.CacheNote
	for _, c := range changed {
		fact := fmt.Sprintf("column %s is now %s, was %s", c.Column, c.Type, c.WasType)
		if c.Type == "" {
			fact = fmt.Sprintf("column %s is gone, was %s", c.Column, c.WasType)
		}
		notes = append(notes, api.CacheNote{Topic: topicMigration, Text: fact + "; " + c.effect(sample, whyUnshown)})
		d.plan.ChangedColumns = append(d.plan.ChangedColumns, c.ColumnChange)
	}
	d.plan.Notes = append(notes, d.plan.Notes...)
	return ctx.Err()
}

// whyNoValues returns why the plan must not show any value, or "".
func (d *draft) whyNoValues() string {
	switch {
	case d.schemaOnly:
		return "a value before and after is shown only to a token that may operate the cache"
	case d.old.HasStoredSecretKey(d.record.Columns) || d.spec.HasSecretKey(columnsOf(d.table)...):
		return "no value is shown, because the key looks secret"
	case d.noRows:
		return "--show-rows shows a value before and after"
	}
	return ""
}

// effect says what becomes of the column's field.
func (c migratedColumn) effect(sample []catalog.Rewrite, whyUnshown string) string {
	switch {
	case c.before.field == "" && c.after.field == "":
		return "the values do not have it"
	case c.isSecret:
		return "no value is shown, because the column looks secret"
	case whyUnshown != "":
		return whyUnshown
	case len(sample) == 0:
		return "the table has no row to cache, so there is no value to show"
	}
	return bestExample(sample, c.before, c.after).String()
}
