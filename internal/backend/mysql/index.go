package mysql

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// index is an index of a table.
type index struct {
	name       string
	columns    []string
	descending []bool
	unique     bool
	nullable   bool
	partial    bool // it has a prefix of a column, or an expression
	hidden     bool // the optimizer ignores it, or it is not a B-tree
}

// searchable reports whether the server can find rows by the values of the index's columns.
func (x index) searchable() bool { return !x.partial && !x.hidden }

func (x index) beginsWith(columns []string) bool {
	return x.searchable() && len(x.columns) >= len(columns) && slices.Equal(x.columns[:len(columns)], columns)
}

// identifies reports whether each row has a value of its own in the index.
func (x index) identifies() bool { return x.unique && !x.nullable && !x.partial }

// indexes returns the indexes of a table, shorter ones first.
func (s *Source) indexes(ctx context.Context, table string) ([]index, error) {
	all, err := s.indexesIn(ctx, s.database, table)
	if err == nil {
		s.known.set(mapping.TableName{Database: s.database, Table: table}, all)
	}
	return all, err
}

func (s *Source) indexesIn(ctx context.Context, database, table string) (all []index, err error) {
	err = s.describeTable(ctx, `SELECT INDEX_NAME AS name, COLUMN_NAME AS part, NON_UNIQUE AS repeats, NULLABLE AS nullable, SUB_PART AS prefix, `+"`COLLATION`"+` AS direction,
		INDEX_TYPE <> 'BTREE' /*!80000 OR IS_VISIBLE = 'NO' */ /*M!100600 OR IGNORED = 'YES' */ AS hidden, SEQ_IN_INDEX AS place
		FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? ORDER BY place`, []any{database, table}, func(cell map[string]string) {
		at := slices.IndexFunc(all, func(x index) bool { return x.name == cell["name"] })
		if at < 0 {
			at, all = len(all), append(all, index{name: cell["name"], unique: cell["repeats"] == "0", hidden: cell["hidden"] == "1"})
		}
		x := &all[at]
		x.columns, x.descending = append(x.columns, cell["part"]), append(x.descending, cell["direction"] == "D")
		x.nullable, x.partial = x.nullable || cell["nullable"] == "YES", x.partial || cell["prefix"] != "" || cell["part"] == ""
	})
	slices.SortFunc(all, func(a, b index) int { return cmp.Or(len(a.columns)-len(b.columns), cmp.Compare(a.name, b.name)) })
	return all, err
}

// IndexesFor returns, for each list of columns in lower case, the name of an index that finds rows by them, or "".
func (a *Account) IndexesFor(ctx context.Context, database, table string, lists [][]string) ([]string, error) {
	all, err := a.indexesIn(ctx, database, table)
	for _, x := range all {
		for i, name := range x.columns {
			x.columns[i] = strings.ToLower(name)
		}
	}
	names := make([]string, len(lists))
	for i, columns := range lists {
		if at := slices.IndexFunc(all, func(x index) bool { return x.beginsWith(columns) }); at >= 0 {
			names[i] = all[at].name
		}
	}
	return names, err
}

// clustered returns the index in whose order the rows are stored: the primary key, or else the unique index that InnoDB
// uses in its place. The server marks the columns of either as PRI.
func clustered(all []index, marked []string) index {
	if at := slices.IndexFunc(all, func(x index) bool { return x.name == "PRIMARY" }); at >= 0 {
		return all[at]
	}
	for _, x := range all {
		if x.identifies() && slices.Equal(slices.Sorted(slices.Values(x.columns)), slices.Sorted(slices.Values(marked))) {
			return x
		}
	}
	return index{}
}

// UniqueKeys returns the columns of each index that identifies every row of a table, shorter ones first.
func (s *Source) UniqueKeys(ctx context.Context, table string) (keys [][]string, err error) {
	all, err := s.indexes(ctx, table)
	for _, x := range all {
		if x.identifies() {
			keys = append(keys, x.columns)
		}
	}
	return keys, err
}

// UniqueKeysOf returns the columns of each unique index of a mapping's table, also if they can be NULL.
func (s *Source) UniqueKeysOf(ctx context.Context, m *mapping.Mapping) (keys [][]string, err error) {
	all, err := s.In(m.Spec().Database).indexes(ctx, m.Spec().Table)
	for _, x := range all {
		if x.unique {
			keys = append(keys, x.columns)
		}
	}
	return keys, err
}

// Lookups returns the lists of columns by which a table's rows are found quickly: first those of each unique index, and then the
// first column of any other index. unique is the number of the former.
func (s *Source) Lookups(ctx context.Context, table string) (lists [][]string, unique int, err error) {
	all, err := s.indexes(ctx, table)
	for _, x := range all {
		if x.searchable() && x.unique {
			lists = append(lists, x.columns)
		}
	}
	unique = len(lists)
	for _, x := range all {
		listed := slices.ContainsFunc(lists, func(list []string) bool { return slices.Equal(list, x.columns[:1]) })
		if x.searchable() && !listed {
			lists = append(lists, x.columns[:1])
		}
	}
	return lists, unique, err
}
