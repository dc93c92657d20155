package plan

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// compareNewColumns adds the columns to the comparison of an adopted cache that its values have got since the adoption.
//
// A file may have left a column out on purpose, so this concerns only the columns that were found in Redis, and not declared.
func (d *checking) compareNewColumns(ctx context.Context) error {
	s := &d.spec
	isUncompared := func(c mapping.Column) bool {
		return c.KeyPart == 0 && !lists(s.Columns, c.Name) && !slices.Contains(d.exclude, c.Name)
	}
	comparesRows := len(s.Compare) > 0 && (s.Encoding == mapping.JSON || s.Encoding == mapping.Hash)
	if !d.guessesValues || !comparesRows || d.schemaOnly || !slices.ContainsFunc(columnsOf(d.table), isUncompared) {
		return nil
	}

	rule, err := Keys(d.spec, d.table)
	if err != nil {
		return nil // the inspection explains why the keys do not fit the table
	}
	found, _, err := d.Catalog.ExamineKeys(ctx, rule)
	if err != nil {
		return ctx.Err() // an unchanged file can be applied while Redis is down
	}

	// All compared templates share one list of columns, so the values of each must have the column.
	found = slices.DeleteFunc(found, func(t adopt.Template) bool { return !slices.Contains(s.Compare, t.Text) })
	votes := map[mapping.ColumnSpec]int{}
	for _, t := range found {
		for _, c := range d.masked(t.Comparable(d.canCompare)) {
			if votes[c]++; votes[c] == len(found) && !lists(s.Columns, c.Name) {
				s.Columns = append(slices.Clip(s.Columns), c)
			}
		}
	}
	return nil
}
