package binlog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Without a snapshot, nobody can name the rows that a cascade has deleted. But the log has their parent, and no row that referred to
// that parent can be left. So a repair recognizes the cached value of such a row by its foreign key, and needs no person to delete it.

// deletedRowsMax limits the parents that one batch remembers.
const deletedRowsMax = 20_000

// DeletedParent means that the table of a mapping has lost each row that had some values in the columns of a foreign key.
type DeletedParent struct {
	Mapping string
	Columns []string // in lower case
	Values  []string
}

// deletions has the deleted parents whose children are unknown.
type deletions struct {
	byForeignKey map[string]*deletedRows
	rows         int
}

// deletedRows has those of one foreign key. It shares nothing with the tables of the stream, because the taker of the batch reads it.
type deletedRows struct {
	parents  mysql.Lookup // finds them if they exist
	columns  []string     // of the children
	mappings []string
}

// add adds the rows of a foreign key, as far as there is room.
func (d *deletions) add(foreignKey string, more deletedRows) {
	values := more.parents.Values
	values = values[:min(len(values), deletedRowsMax-d.rows)]
	d.rows += len(values)

	if d.byForeignKey == nil {
		d.byForeignKey = map[string]*deletedRows{}
	}
	if d.byForeignKey[foreignKey] == nil {
		more.parents.Values = nil
		d.byForeignKey[foreignKey] = &more
	}
	known := &d.byForeignKey[foreignKey].parents
	known.Values = append(known.Values, values...)
}

// take moves all rows over from other deletions.
func (d *deletions) take(from *deletions) {
	for foreignKey, rows := range from.byForeignKey {
		d.add(foreignKey, *rows)
	}
	*from = deletions{}
}

// noteDeleted remembers the deleted rows of a parent table for the mappings whose repair can use them.
func (s *Stream) noteDeleted(parent *watched, deleted []change) {
	if s.current.xa { // it may be rolled back
		return
	}

	for _, e := range parent.children {
		rows := deletedRows{columns: e.columns, mappings: s.mappingsThatShow(e)}
		if e.onDelete != ruleCascade || !e.deletes || len(rows.mappings) == 0 {
			continue
		}

		rows.parents = mysql.Lookup{Database: parent.name.database, Table: parent.name.table, Select: e.referenced, Limit: deletedRowsMax}
		for _, name := range e.referenced {
			rows.parents.By = append(rows.parents.By, parent.columns[name].Column)
		}
		for _, c := range deleted {
			if values := parent.cells(c.before, e.referenced); !values.hasNull() {
				rows.parents.Values = append(rows.parents.Values, values)
			}
		}
		s.found.deleted.add(fmt.Sprintf("%q %q", e.child.name, e.foreignKey), rows)
	}
}

// mappingsThatShow returns the mappings whose values have the columns of a foreign key, and whose repair would otherwise need a person.
// It leaves out sharded ones, because each shard may have another parent with the same id.
func (s *Stream) mappingsThatShow(e *cascadingKey) (names []string) {
	for _, m := range e.child.mappings {
		spec := m.rule.Spec()
		isLeftOut := func(name string) bool {
			return !slices.ContainsFunc(spec.Columns, func(c mapping.ColumnSpec) bool { return strings.EqualFold(c.Name, name) })
		}

		cachesTheseRows := m.rule == s.request.Mappings[m.name] && !m.rule.IsGroup() && !spec.Sharded
		if cachesTheseRows && !spec.OwnsEveryRowKey() && !slices.ContainsFunc(e.columns, isLeftOut) {
			names = append(names, m.name)
		}
	}
	return names
}

// DeletedParents returns the parents of a visible batch whose children are unknown. After an error it returns those found so far.
//
// It leaves out a parent that exists again, as after REPLACE: a value that refers to it may be a draft of a row to come.
func (s *Server) DeletedParents(ctx context.Context, b Batch) (found []DeletedParent, err error) {
	for _, foreignKey := range slices.Sorted(maps.Keys(b.deleted.byForeignKey)) {
		rows := b.deleted.byForeignKey[foreignKey]
		for some := range slices.Chunk(rows.parents.Values, lookupValuesMax) {
			lookup := rows.parents
			lookup.Values = some
			absent, err := s.absentAmong(ctx, lookup)
			if err != nil {
				return found, err
			}

			for _, values := range absent {
				for _, name := range rows.mappings {
					found = append(found, DeletedParent{Mapping: name, Columns: rows.columns, Values: values})
				}
			}
		}
	}
	return found, nil
}

// absentAmong returns the values of a lookup that certainly have no row, as texts.
func (s *Server) absentAmong(ctx context.Context, lookup mysql.Lookup) (absent [][]string, err error) {
	bucket := func(values version) string {
		return bucketOf(values, func(i int) mapping.Column { return lookup.By[i] })
	}
	existing := map[string]bool{}
	err = s.account.Find(ctx, lookup, func(cells []mapping.Cell) bool {
		existing[bucket(cells)] = true
		return true
	})
	if err != nil || existing[anyValue] {
		return nil, err
	}

	for _, cells := range lookup.Values {
		own := bucket(cells)
		if existing[own] || (own == anyValue && len(existing) > 0) {
			continue
		}

		values := make([]string, len(cells))
		for i, cell := range cells {
			values[i] = string(cell.Bytes)
		}
		absent = append(absent, values)
	}
	return absent, nil
}
