package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// GuardOf returns what a record remembers of its uncached columns.
func GuardOf(record fsm.Mapping) mapping.Guard {
	excluded := cmp.Or(record.Excluded, &fsm.Exclusions{})
	return mapping.Guard{Excluded: excluded.Columns, Absent: excluded.Absent, Known: record.Gained}
}

// GuardWithOthers is [GuardOf] together with the exclusions that the own caches of its embedded tables and parents have.
func GuardWithOthers(s *fsm.State, record fsm.Mapping) mapping.Guard {
	g, spec := GuardOf(record), mapping.SpecOf(record.Spec)
	for _, table := range spec.Tables()[1:] {
		hasExclusion := slices.ContainsFunc(g.Excluded, func(name string) bool { return strings.HasPrefix(name, table+".") })
		own := mapping.TableName{Database: spec.Database, Table: table}.String()
		qualified := func(names []string) (all []string) {
			for _, name := range names {
				all = append(all, table+"."+strings.TrimPrefix(name, "."))
			}
			return all
		}

		s.Mappings("", func(other fsm.Mapping) bool {
			if hasExclusion || other.Source != record.Source || other.Table != own {
				return true
			}
			theirs := mapping.SpecOf(other.Spec)
			if theirs.Mode == mapping.Invalidate {
				return true
			}
			excluded := slices.DeleteFunc(slices.Clone(other.ExcludedColumns()), func(name string) bool { return strings.Contains(name, ".") })
			g.Excluded = slices.Concat(g.Excluded, qualified(excluded))
			g.Known = slices.Concat(g.Known, qualified(other.Gained), qualified(theirs.UsedColumns(theirs.Table)))
			return true
		})
	}
	return g
}

// WithExclusions adds to a change of a table what follows for the uncached columns. found is nil if the record is up to date, and so is
// the result. present has the columns as the server has them, if they are known.
func WithExclusions(s *fsm.State, record fsm.Mapping, found *fsm.ObserveTable, present []mapping.Column) *fsm.ObserveTable {
	if found == nil {
		return nil
	}
	spec := mapping.SpecOf(record.Spec)

	// While a mapping does not fit, the change has the former columns.
	now := found.Columns
	if present != nil {
		now, _ = json.Marshal(present) // it has only texts and numbers
	}
	if column := spec.Usurped(GuardWithOthers(s, record), record.Columns, now); column != "" {
		return usurpation(record, column)
	}

	found.Gained = spec.Gained(GuardOf(record), record.Columns, found.Columns)
	if found.Gained == nil && record.Gained != nil {
		found.Gained = []string{""}
	}
	return found
}

// usurpation returns the command that makes a cache wait for a column which may hold excluded data, or nil if it does so already.
func usurpation(record fsm.Mapping, column string) *fsm.ObserveTable {
	change := fsm.TableChange{What: "an excluded column seems to have taken the name of column " + column + ", so exclude that column, or name it to cache it"}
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
		column := c.followRename(record, rename)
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

// followRename returns the cached column whose name a guarded one has taken, or "". It remembers the other names that those get, because
// the record may not have seen a name that lasts only from one statement to the next.
func (c *TableChecks) followRename(record fsm.Mapping, rename mapping.Rename) string {
	var g mapping.Guard
	c.log.View(func(s *fsm.State) { g = GuardWithOthers(s, record) })

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.aliases[record.Name].revision != record.Revision {
		delete(c.aliases, record.Name)
	}
	known := c.aliases[record.Name].names
	g.Excluded = slices.Concat(g.Excluded, known)

	name, isCached := mapping.SpecOf(record.Spec).UsurpedBy(g, record.Columns, rename)
	if isCached {
		return name
	}
	if name != "" && !slices.Contains(known, name) {
		c.aliases[record.Name] = aliases{record.Revision, append(known, name)}
	}
	return ""
}

// aliases has the names that the guarded columns of a revision have got in the binary log.
type aliases struct {
	revision uint64
	names    []string
}
