package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// ErrNoIndex means that the children of a parent could only be found by reading their whole table.
var ErrNoIndex = errors.New("no index finds the children of a parent")

const (
	// The largest number of children is estimated from the parents of this many rows at each end of the table.
	childrenSampleRows = 10_000
	childrenCountedMax = 1_000_000
	// childrenSortedMax is the number of a parent's children above which it matters that each page has to sort them.
	childrenSortedMax = 10_000
)

// readParents returns the parent of each row, or nothing for a row without one. The server joins them, so that it decides which
// values are equal.
func (s *Source) readParents(ctx context.Context, via querier, m *mapping.Mapping, l *mapping.List, h hints, rows []mapping.Row) (
	found [][]mapping.Row, whole bool, err error) {
	found = make([][]mapping.Row, len(rows))
	places := make(map[string]int, len(rows))
	var tuples [][]string
	for i, row := range rows {
		if row.Key != nil && !row.Excluded {
			places[mapping.EncodeKey(row.PK)] = i
			tuples = append(tuples, row.Key)
		}
	}
	if len(tuples) == 0 {
		return found, true, nil
	}

	whole, err = s.read(ctx, via, l.Rows, selectParents(m, l, h, tuples), func(parent mapping.Row) {
		if at, asked := places[mapping.EncodeKey(parent.PK)]; asked && !parent.Excluded {
			found[at] = append(found[at], parent)
		}
	})
	return found, whole, err
}

// selectParents returns a query for the parents of the rows with some keys. Each has the primary key and the key of its child.
func selectParents(m *mapping.Mapping, l *mapping.List, h hints, tuples [][]string) string {
	child := quote(m.Spec().Table) + " AS t" + h.byValues(m.Spec().Table, m.KeyColumns())
	parent := quote(l.Spec().Table) + " AS p" + h.byValues(l.Spec().Table, l.Referred)
	return "SELECT s.ro, s.sid" + keysOf(m, "t.") + valuesOf(l.Rows, "p.") + " FROM " + proof +
		" LEFT JOIN (" + child + " STRAIGHT_JOIN " + parent + " ON " + allEqual("t", l.Referring, "p", l.Referred) + ") ON " + hasKey(m.KeyColumns(), tuples)
}

// allEqual returns the condition that some columns of one table equal those of another.
func allEqual(table string, columns []mapping.Column, otherTable string, others []mapping.Column) string {
	equal := make([]string, len(columns))
	for i, c := range columns {
		equal[i] = table + "." + quote(c.Name) + " = " + otherTable + "." + quote(others[i].Name)
	}
	return strings.Join(equal, " AND ")
}

// ChildQuery asks for the rows of a mapping that refer to some parents.
type ChildQuery struct {
	Of      *mapping.List
	Parents [][]string // the values of each: see [mapping.Mapping.ParentOf]
	Limit   int

	Paged bool     // the rows come in the order of their primary key
	After []string // the cursor of the last child of the page before
}

// Child is a row that refers to a parent.
type Child struct {
	Cursor []string
	Key    []mapping.Cell // its key columns, as the server prints them
}

// Children returns the present rows of a query. The error may be [ErrNoIndex].
func (s *Source) Children(ctx context.Context, m *mapping.Mapping, q ChildQuery) (children []Child, err error) {
	s = s.In(m.Spec().Database)
	for _, values := range q.Parents {
		err = errors.Join(err, checkCursor(q.Of.Referring, values))
	}
	if q.After != nil {
		err = errors.Join(err, checkCursor(m.PrimaryKey(), q.After))
	}
	if err != nil {
		return nil, err
	}

	own := m.KeysOnly()
	read := func(h hints) (err error) {
		children, err = s.readChildren(ctx, m, h, q)
		return err
	}
	err = s.unlessLocked(ctx, own, func() error { return s.withHints(ctx, own, read) })
	return children, err
}

func (s *Source) readChildren(ctx context.Context, m *mapping.Mapping, h hints, q ChildQuery) (children []Child, err error) {
	if h.ofChildren(m, q.Of) == "" {
		if h, err = s.hintsFor(ctx, m, true); err != nil { // it may just have been added
			return nil, err
		}
	}
	if h.ofChildren(m, q.Of) == "" {
		return nil, fmt.Errorf("%w: %s", ErrNoIndex, addChildIndex(m, q.Of))
	}

	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	rows, err := s.pool.QueryContext(bounded, selectChildren(m, h, q))
	if err != nil {
		return nil, s.wrap(ctx, err)
	}
	defer rows.Close()

	children, err = s.scanChildren(m, rows)
	return children, s.wrap(ctx, err)
}

func (s *Source) scanChildren(m *mapping.Mapping, rows *sql.Rows) (children []Child, err error) {
	shape := shapeOf(m)
	raw := make([]sql.RawBytes, proofColumns+shape.primary+shape.keys)
	into := make([]any, len(raw))
	for i := range raw {
		into[i] = &raw[i]
	}

	proved := false
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		if !writable(string(raw[0])) { // a former primary may lack children
			return nil, fmt.Errorf("%w: the server is read-only", ErrNotPrimary)
		}
		proved = true

		cells := raw[proofColumns:]
		if cells[0] == nil {
			continue // only the proof
		}
		child := Child{Cursor: cursorTexts(m.PrimaryKey(), cells), Key: keyCells(shape, cells)}
		for i := range child.Key {
			child.Key[i].Bytes = slices.Clone(child.Key[i].Bytes)
		}
		children = append(children, child)
	}

	if err := rows.Err(); err != nil || proved {
		return children, err
	}
	return nil, errNoProof
}

func selectChildren(m *mapping.Mapping, h hints, q ChildQuery) string {
	refers := make([]string, len(q.Parents))
	for i, values := range q.Parents {
		equal := make([]string, len(values))
		for j, c := range q.Of.Referring {
			equal[j] = quote(c.Name) + " = " + cursorLiteral(c, values[j])
		}
		refers[i] = strings.Join(equal, " AND ")
	}
	conditions := []string{cmp.Or(amongIntegers("", q.Of.Referring, q.Parents), "("+strings.Join(refers, " OR ")+")")}
	if q.After != nil {
		conditions = append(conditions, keyset(m.PrimaryKey(), afterwards, q.After))
	}

	var order, outerOrder string
	if q.Paged {
		order = orderOf(m)
		outerOrder = orderIn("t", m)
	}

	columns := strings.Join(distinct(quotedNames(slices.Concat(m.PrimaryKey(), m.KeyColumns()))), ", ")
	found := "SELECT " + columns + " FROM " + quote(m.Spec().Table) + h.ofChildren(m, q.Of) + whereOf(conditions) + order + " LIMIT " + strconv.Itoa(q.Limit)
	return "SELECT s.ro, s.sid" + keysOf(m, "t.") + " FROM " + proof + " LEFT JOIN (" + found + ") AS t ON 1 = 1" + outerOrder
}

// ofChildren returns the hint for a statement that finds the children of parents, or "" if no index can. It prefers one that has them
// in the order of their primary key.
func (h hints) ofChildren(m *mapping.Mapping, l *mapping.List) string {
	if hint := h.force(m.Spec().Table, func(x index) bool { return x.ordersChildren(m, l) }); hint != "" {
		return hint
	}
	return h.force(m.Spec().Table, func(x index) bool { return x.findsChildren(l) })
}

// findsChildren reports whether the index begins with the referring columns, in any order.
func (x index) findsChildren(l *mapping.List) bool {
	first := x.columns[:min(len(x.columns), len(l.Referring))]
	return slices.Equal(slices.Sorted(slices.Values(first)), l.Spec().Referring)
}

func (x index) ordersChildren(m *mapping.Mapping, l *mapping.List) bool {
	refers := func(c mapping.Column) bool { return slices.Contains(l.Spec().Referring, c.Name) }
	order := slices.DeleteFunc(slices.Clone(m.PrimaryKey()), refers)
	return x.findsChildren(l) && x.serves(x.columns[:len(l.Referring)], order, m.Spec().PrimaryKey)
}

func addChildIndex(m *mapping.Mapping, l *mapping.List) string {
	return "ALTER TABLE " + qualified(m.Spec().TableName()) + " ADD INDEX (" + strings.Join(quotedNames(l.Referring), ", ") + ")"
}

// inspectParents refuses a parent or children that the server would find only by reading a whole table. It notes how many rows the
// change of one parent may touch.
func (s *Source) inspectParents(ctx context.Context, m *mapping.Mapping, found *Inspection) error {
	if len(m.Parents()) == 0 {
		return nil
	}
	h, err := s.hintsFor(ctx, m, true)
	if err != nil {
		return err
	}

	for _, l := range m.Parents() {
		spec := l.Spec()
		isUnique := func(x index) bool {
			return x.unique && !slices.ContainsFunc(x.columns, func(name string) bool { return !slices.Contains(spec.KeyColumns, name) })
		}
		if m.NeedsRow() && h.force(spec.Table, isUnique) == "" {
			found.add(LevelError, spec.Field, "table %s has no unique index, so a row could have several parents: ALTER TABLE %s ADD UNIQUE INDEX (%s)",
				spec.Table, qualified(spec.TableName()), strings.Join(quotedNames(l.Referred), ", "))
		}

		if h.ofChildren(m, l) == "" {
			found.add(LevelError, spec.Field, "table %s has no index that finds the children of a row of %s: %s", m.Spec().Table, spec.Table, addChildIndex(m, l))
		} else if err := s.inspectChildren(ctx, m, l, h, found); err != nil {
			return err
		}
	}
	return nil
}

func (s *Source) inspectChildren(ctx context.Context, m *mapping.Mapping, l *mapping.List, h hints, found *Inspection) error {
	spec := l.Spec()
	var children uint64
	if err := s.one(ctx, countChildren(m, l, h), &children); err != nil {
		return s.wrap(ctx, err)
	}
	if children == 0 { // an empty table says nothing about the cost
		return nil
	}

	rows := text.Count(children, "row")
	if children == childrenCountedMax {
		rows = "more than " + rows
	}
	found.add(LevelNote, spec.Field, "a change of one row of %s may touch the keys of %s of %s, judging by a sample", spec.Table, rows, m.Spec().Table)

	if children > childrenSortedMax && h.force(m.Spec().Table, func(x index) bool { return x.ordersChildren(m, l) }) == "" {
		found.add(LevelWarning, spec.Field, "the server has to sort all children of a parent for each page of them; this index saves that: %s", addChildIndex(m, l))
	}
	return nil
}

// countChildren returns a query for the number of children of that parent which is most frequent at the ends of the table.
func countChildren(m *mapping.Mapping, l *mapping.List, h hints) string {
	table := quote(m.Spec().Table)
	names := quotedNames(l.Referring)
	columns := strings.Join(names, ", ")
	first := quote(m.PrimaryKey()[0].Name)
	end := func(direction string) string {
		return fmt.Sprintf("(SELECT %s FROM %s%s ORDER BY %s %s LIMIT %d)", columns, table, h.inOrder(m), first, direction, childrenSampleRows)
	}
	frequent := fmt.Sprintf("SELECT %s FROM (%s UNION ALL %s) AS e WHERE %s IS NOT NULL GROUP BY %[1]s ORDER BY COUNT(*) DESC LIMIT 1",
		columns, end("ASC"), end("DESC"), strings.Join(names, " IS NOT NULL AND "))
	return fmt.Sprintf("SELECT COUNT(*) FROM (SELECT 1 FROM (%s) AS p STRAIGHT_JOIN %s AS t%s ON %s LIMIT %d) AS c",
		frequent, table, h.ofChildren(m, l), allEqual("t", l.Referring, "p", l.Referring), childrenCountedMax)
}
