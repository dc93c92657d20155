package catalog

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// WithExclusions adds to a change of a table what follows for the uncached columns. found is nil if the record is up to date, and so is
// the result. present has the columns as the server has them, if they are known.
func WithExclusions(record fsm.Mapping, found *fsm.ObserveTable, present []mapping.Column) *fsm.ObserveTable {
	if found == nil {
		return nil
	}
	spec, excluded := mapping.SpecOf(record.Spec), record.ExcludedColumns()

	// While a mapping does not fit, the change has the former columns.
	now := found.Columns
	if present != nil {
		now, _ = json.Marshal(present) // it has only texts and numbers
	}
	if column := spec.Usurped(record.Gained, excluded, record.Columns, now); column != "" {
		return usurpation(record, column)
	}

	found.Gained = spec.Gained(record.Gained, excluded, record.Columns, found.Columns)
	if found.Gained == nil && record.Gained != nil {
		found.Gained = []string{""}
	}
	return found
}

// usurpation returns the command that makes a cache wait for a column which may hold excluded data, or nil if it does so already.
func usurpation(record fsm.Mapping, column string) *fsm.ObserveTable {
	change := fsm.TableChange{What: "an excluded column seems to have taken the name of column " + column, Remedy: fsm.RemedyRevise}
	found := fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Columns: mapping.MarkUsurped(record.Columns, column),
		Changed: fsm.CauseTableChanged.With(change.Stored())}
	if found.Changed == record.Changed && bytes.Equal(found.Columns, record.Columns) {
		return nil
	}
	return new(found.WithNeed(found.Changed.AsNeed()))
}

// NoteRename is told of a column that the binary log has renamed in the tables of a cache. It returns when the cache waits, if an
// excluded column has taken the name of a cached one.
func (c *TableChecks) NoteRename(ctx context.Context, name string, rename mapping.Rename) error {
	for {
		record := c.record(name)
		column := mapping.SpecOf(record.Spec).UsurpedBy(record.ExcludedColumns(), rename)
		if column == "" {
			return nil
		}
		found := usurpation(record, column)
		if found == nil {
			return nil
		}

		results, err := leader.Propose(ctx, c.log, tablesCheckedWithin, *found)
		switch {
		case err != nil:
			return err
		case results[0].Code == fsm.CodeVersionMismatch: // a check of the table has changed the record meanwhile
		case results[0].Refused():
			return fmt.Errorf("%w: %s", errNotRecorded, results[0].Detail)
		default:
			return nil
		}
	}
}
