package plan

import (
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// The status may advise a command that skips a table or names a renamed column. If a file declares the cache, its next apply would
// bring the fault back. So the cluster remembers these two kinds of amendment, as it does excluded columns, and adds them to the
// file's entry. A table stays out until a command leaves it off --skip-tables.

// keepSkippedTables adds to an entry the tables that commands have left out.
func (d *draft) keepSkippedTables() {
	for _, name := range d.remembered().Tables {
		if !slices.Contains(d.spec.SkipTables, name) && d.isPattern() {
			d.spec.SkipTables = append(d.spec.SkipTables, name)
			d.caution("table %s stays out, because a command has skipped it; list it under skip_tables for other clusters", name)
		}
	}
}

func (d *draft) isPattern() bool { return d.spec.TableName().IsPattern() || len(d.spec.Sources) > 0 }

// keepRenames updates the spec for columns that were renamed in MySQL while the applied file still has their old names.
func (d *draft) keepRenames() {
	for _, rename := range d.remembered().Renamed {
		former, present, _ := strings.Cut(rename, "=")
		t, former := tableOf(d.valueTables(), former)
		isRenamed := t.column(former).Name == "" && t.column(present).Name != ""
		if isRenamed && slices.Contains(d.spec.UsedColumns(t.Name), former) {
			d.spec = d.spec.Renamed(t.Name, former, present)
			d.caution("column %s was renamed to %s; use that name in the file, for other clusters", former, present)
		}
	}
}

// keptField returns the field that a renamed column keeps if an entry takes all columns, or "".
func (d *draft) keptField(t valueTable, column string) string {
	if !d.isEntry {
		return ""
	}
	for _, rename := range d.remembered().Renamed {
		former, present, _ := strings.Cut(rename, "=")
		owner, former := tableOf(d.valueTables(), former)
		if owner.prefix == t.prefix && present == column && t.column(former).Name == "" {
			d.caution("column %s keeps the field %s; for other clusters, list it as {name: %[1]s, as: %[2]s}", column, former)
			return former
		}
	}
	return ""
}

// planAmendments adds skipped tables and renamed columns to the plan, so that a later apply of the cache's file keeps them.
func (d *draft) planAmendments() {
	known := d.remembered()
	amends := !d.isEntry && d.record.File != ""
	for _, name := range d.spec.SkipTables {
		isNewlySkipped := amends && !slices.Contains(d.old.SkipTables, name)
		if slices.Contains(known.Tables, name) || isNewlySkipped {
			d.plan.ExcludedTables = append(d.plan.ExcludedTables, name)
		}
	}
	d.plan.Renamed = slices.Clone(known.Renamed)
	if !amends || !d.sameTable() {
		return
	}
	for _, t := range d.valueTables() {
		for _, former := range d.old.UsedColumns(t.Name) {
			if present := d.newNameOf(t, former); present != "" {
				d.plan.Renamed = withRename(d.plan.Renamed, t.prefix, former, present)
			}
		}
	}
}

// newNameOf returns the column that has taken the place of one that the table has lost, or "".
func (d *draft) newNameOf(t valueTable, former string) string {
	if t.column(former).Name != "" {
		return ""
	}
	keyColumns := d.spec.UsedKeyColumns()
	if at := slices.Index(d.old.UsedKeyColumns(), former); at >= 0 && at < len(keyColumns) && t.prefix == "" && d.sameKeys() {
		return keyColumns[at]
	}
	was := slices.IndexFunc(t.former, func(c mapping.ColumnSpec) bool { return c.Name == former })
	for _, c := range *t.cached {
		if was >= 0 && c.Field() == t.former[was].Field() {
			return c.Name
		}
	}
	return ""
}

// withRename adds a renamed column to a list. One that was renamed before keeps its first name.
func withRename(renames []string, prefix, former, present string) []string {
	for i, rename := range renames {
		if first, isAgain := strings.CutSuffix(rename, "="+former); isAgain && strings.HasPrefix(first, prefix) {
			renames[i] = first + "=" + present
			return renames
		}
	}
	return appendNew(renames, []string{prefix + former + "=" + present})
}
