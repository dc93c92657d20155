package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// querier is the pool, or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// listPlaceCells follow the values of a list's row: the number of the list, and the row's rank in it.
const listPlaceCells = 2

// listRowsMax is the largest number of rows that one statement reads for the lists of several keys. The longest list that
// a mapping allows fits into it.
const listRowsMax = 50_000

// readWhole is read for a mapping with its lists. A row and its embedded rows come from one snapshot, so that their value
// is one that has existed. There is one statement for each table. If whole is false, no row of such a mapping was taken.
func (s *Source) readWhole(ctx context.Context, m *mapping.Mapping, h hints, statement string, take func(mapping.Row)) (whole bool, err error) {
	if len(m.Lists()) == 0 {
		return s.read(ctx, s.pool, m, statement, take)
	}

	var via querier = s.pool
	if !m.IsGroup() { // which is read by one statement
		bounded, cancel := context.WithTimeout(ctx, time.Duration(2+len(m.Lists()))*s.queryTimeout)
		defer cancel()
		tx, err := s.pool.BeginTx(bounded, &sql.TxOptions{ReadOnly: true}) // see Config.isolation
		if err != nil {
			return false, s.wrap(ctx, err)
		}
		defer tx.Rollback() // it has written nothing
		via = tx
	}

	var rows []mapping.Row
	if whole, err = s.read(ctx, via, m, statement, func(row mapping.Row) { rows = append(rows, row) }); !whole {
		return false, err
	}
	return s.attachLists(ctx, via, m, h, rows, take)
}

func (s *Source) attachLists(ctx context.Context, via querier, m *mapping.Mapping, h hints, rows []mapping.Row, take func(mapping.Row)) (whole bool, err error) {
	if len(rows) == 1 {
		s = s.withPool(s.pool)
		s.readBytesMax *= oneListFactor
	}

	for _, l := range m.Lists() {
		found, whole, err := s.readList(ctx, via, m, l, h, rows)
		needsFewerRows := !whole && len(rows) > 1
		if err != nil || needsFewerRows {
			return false, err
		}
		if !whole {
			rows[0].Fault = fmt.Errorf("%w: its rows of %s have more than %d bytes", mapping.ErrTooLarge, l.Spec().Table, s.readBytesMax)
			break
		}
		for i := range rows {
			l.Attach(&rows[i], found[i])
		}
	}

	for _, row := range rows {
		for len(row.Values) < len(m.Columns()) {
			row.Values = append(row.Values, mapping.Cell{Null: true})
		}
		take(row)
	}
	return true, nil
}

// readList returns the rows of one list for each of some owners. whole is false if they are too many or too large.
func (s *Source) readList(ctx context.Context, via querier, m *mapping.Mapping, l *mapping.List, h hints, owners []mapping.Row) (
	found [][]mapping.Row, whole bool, err error) {
	if l.Spec().IsParent {
		return s.readParents(ctx, via, m, l, h, owners)
	}
	found = make([][]mapping.Row, len(owners))
	statement := selectList(l, h, owners)
	if statement == "" {
		return found, true, nil
	}
	read := 0
	whole, err = s.read(ctx, via, l.Rows, statement, func(row mapping.Row) { place(found, row); read++ })
	return found, whole && read <= listRowsMax, err
}

// place puts a row of a list where its last cells say.
func place(lists [][]mapping.Row, row mapping.Row) {
	n := len(row.Values) - listPlaceCells
	list, _ := strconv.Atoi(string(row.Values[n].Bytes)) // the statement's own numbers
	rank, _ := strconv.Atoi(string(row.Values[n+1].Bytes))
	for len(lists[list]) < rank {
		lists[list] = append(lists[list], mapping.Row{})
	}
	row.Values = row.Values[:n]
	lists[list][rank-1] = row
}

// selectList returns a query for the lists of rows, or "" if none of them has one. Each list has its own LIMIT, so a huge
// one costs no more than its max. The server sorts only keys, and then joins the values: it cannot sort large ones.
// It returns more than listRowsMax rows if it has left some out.
func selectList(l *mapping.List, h hints, owners []mapping.Row) string {
	table := quote(l.Spec().Table)
	var sorted, order, inner, joined []string
	for i, c := range l.Order {
		alias, direction := "o"+strconv.Itoa(i), ""
		if c.Descending {
			direction = " DESC"
		}
		sorted, order, inner = append(sorted, cursorOfOrder(c)+" AS "+alias), append(order, alias+direction), append(inner, "t."+quote(c.Name)+direction)
		if c.KeyPart > 0 {
			joined = append(joined, "t."+quote(c.Name)+" = k."+alias)
		}
	}

	end := " LIMIT " + strconv.Itoa(l.Max+1) + ")" // one more shows that there are too many
	if l.Limit > 0 {
		end = " ORDER BY " + strings.Join(inner, ", ") + " LIMIT " + strconv.Itoa(l.Limit) + ")"
	}
	if where := l.Rows.Where(); len(where) > 0 {
		end = " AND " + condition(where, "t.") + end
	}

	var each []string
	keys, head := l.Rows.KeyColumns(), " AS list, "+strings.Join(sorted, ", ")+" FROM "+table+" AS t"+h.ofList(l)+" WHERE "
	for i, owner := range owners {
		if owner.Key != nil && !owner.Excluded {
			each = append(each, "(SELECT "+strconv.Itoa(i)+head+anyOf(keys, [][]string{owner.Key})+end)
		}
	}
	if len(each) == 0 {
		return ""
	}

	union := strings.Join(each, " UNION ALL ")
	if len(each) > 1 {
		union += " LIMIT " + strconv.Itoa(listRowsMax+1)
	}
	ranked := "SELECT u.*, ROW_NUMBER() OVER (PARTITION BY list ORDER BY " + strings.Join(order, ", ") + ") AS n FROM (" + union + ") AS u"
	return "SELECT s.ro, s.sid" + columnsOf(l.Rows, "t.") + ", k.list, k.n FROM " + proof + " LEFT JOIN ((" + ranked + ") AS k STRAIGHT_JOIN " + table + " AS t" +
		h.byValues(l.Spec().Table, l.Rows.PrimaryKey()) + " ON " + strings.Join(joined, " AND ") + ") ON 1 = 1"
}

// cursorOfOrder returns a column so that it keeps its order in a UNION, which would make text of an ENUM.
func cursorOfOrder(c mapping.Column) string {
	if byNumber(c) {
		return "t." + quote(c.Name) + " + 0"
	}
	return "t." + quote(c.Name)
}

// readGroups reads the groups with the given keys. Those without rows are not taken.
func (s *Source) readGroups(ctx context.Context, m *mapping.Mapping, h hints, tuples [][]string, take func(mapping.Row)) (whole bool, err error) {
	rows := make([]mapping.Row, len(tuples))
	for i, tuple := range tuples {
		rows[i] = mapping.Row{Key: tuple, PK: tuple}
	}
	return s.attachLists(ctx, s.pool, m, h, rows, func(row mapping.Row) {
		if !row.Excluded {
			take(row)
		}
	})
}

// groupSampleRows is the number of rows from which the size of groups is estimated.
const groupSampleRows = 5_000

// groupsIn estimates how many groups some rows of a part make, from the first of them.
func (s *Source) groupsIn(ctx context.Context, m *mapping.Mapping, where string, rows uint64) (uint64, error) {
	var groups, sample uint64
	names := strings.Join(quotedNames(m.KeyColumns()), ", ")
	err := s.one(ctx, fmt.Sprintf("SELECT COUNT(DISTINCT %s), COUNT(*) FROM (SELECT %[1]s FROM %s%s ORDER BY %[1]s LIMIT %[4]d) AS t", names, quote(m.Spec().Table), where, groupSampleRows), &groups, &sample)
	if sample < groupSampleRows {
		return groups, s.wrap(ctx, err)
	}
	return rows * groups / sample, nil
}

func quotedNames(columns []mapping.Column) (names []string) {
	for _, c := range columns {
		names = append(names, quote(c.Name))
	}
	return names
}

// ColumnsOf describes the table of a specification, and then what it needs of the other ones.
func (s *Source) ColumnsOf(ctx context.Context, spec mapping.Spec) ([]mapping.Column, error) {
	s = s.In(spec.Database)
	all, err := s.Columns(ctx, spec.Table)
	for _, table := range distinct(spec.Tables()[1:]) {
		if err != nil {
			break
		}
		var own []mapping.Column
		own, err = s.Columns(ctx, table)
		all = append(all, spec.Embedded(table, own)...)
	}
	return all, err
}

// inspectLists refuses a list that the server would find, or cut to its limit, by reading more than its rows.
func (s *Source) inspectLists(ctx context.Context, m *mapping.Mapping, found *Inspection) error {
	for _, l := range m.Lists() {
		spec := l.Spec()
		if spec.IsParent {
			continue
		}
		indexes, err := s.indexes(ctx, spec.Table)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(indexes, func(x index) bool { return x.servesList(l) }) {
			continue
		}

		parts, order := quotedNames(l.Rows.KeyColumns()), orderToCut(l)
		for _, c := range order {
			if parts = append(parts, quote(c.Name)); c.Descending != order[0].Descending {
				parts[len(parts)-1] += " DESC"
			}
		}
		found.add(LevelError, spec.Field, "table %s has no index for these rows: ALTER TABLE %s ADD INDEX (%s)", spec.Table, quote(spec.Table), strings.Join(parts, ", "))
	}
	return nil
}

// orderToCut returns the order in which an index must have the rows of a list, so that a read can stop at its limit.
func orderToCut(l *mapping.List) []mapping.Column {
	if l.Limit == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.Order), func(c mapping.Column) bool { return slices.Contains(l.Spec().KeyColumns, c.Name) })
}

func (x index) servesList(l *mapping.List) bool {
	return x.serves(l.Spec().KeyColumns, orderToCut(l), l.Spec().PrimaryKey)
}

// serves reports whether the index has the rows of a key side by side, and in an order or its reverse. InnoDB adds the
// primary key to each index.
func (x index) serves(key []string, order []mapping.Column, primaryKey []string) bool {
	if !x.beginsWith(key) {
		return false
	}
	columns := distinct(slices.Concat(x.columns, primaryKey))[len(key):]
	reversed := func(i int) bool {
		return order[i].Descending != (len(key)+i < len(x.columns) && x.descending[len(key)+i])
	}
	for i, c := range order {
		if i == len(columns) || columns[i] != c.Name || reversed(i) != reversed(0) {
			return false
		}
	}
	return true
}
