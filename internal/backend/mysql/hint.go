package mysql

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// indexesKeptFor is how long a new index may go unused.
const indexesKeptFor = time.Minute

// hints has the indexes of a mapping's tables, by table. Reads name their index, because the optimizer would scan a whole
// table for each key if its statistics say that the table is small. They do after a restore, for example.
type hints map[string][]index

// knownIndexes saves asking the server for a table's indexes before each read.
type knownIndexes struct {
	mu     sync.Mutex
	tables map[mapping.TableName][]index
	since  time.Time
}

func (k *knownIndexes) get(table mapping.TableName) (all []index, known bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.since) > indexesKeptFor {
		k.tables, k.since = map[mapping.TableName][]index{}, time.Now()
	}
	all, known = k.tables[table]
	return all, known
}

func (k *knownIndexes) set(table mapping.TableName, all []index) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.tables != nil && len(all) > 0 { // a table without any is probably being restored
		k.tables[table] = all
	}
}

// withHints calls read with the hints for a mapping. It calls it once more if an index was dropped or renamed.
func (s *Source) withHints(ctx context.Context, m *mapping.Mapping, read func(hints) error) error {
	h, err := s.hintsFor(ctx, m, false)
	if err != nil {
		return err
	}
	if err = read(h); serverError(err) != errorNoSuchIndex {
		return err
	}
	if h, err = s.hintsFor(ctx, m, true); err != nil {
		return err
	}
	return read(h)
}

func (s *Source) hintsFor(ctx context.Context, m *mapping.Mapping, fresh bool) (hints, error) {
	tables := []string{m.Spec().Table}
	for _, l := range m.Lists() {
		tables = append(tables, l.Spec().Table)
	}
	h := hints{}
	for _, table := range tables {
		all, known := s.known.get(mapping.TableName{Database: s.database, Table: table})
		if fresh || !known {
			var err error
			if all, err = s.indexes(ctx, table); err != nil {
				return nil, err
			}
		}
		h[table] = all
	}
	return h, nil
}

// force returns a hint for an index of a table that fits, or "" if there is none. It prefers the primary key, and then
// short indexes.
func (h hints) force(table string, fits func(index) bool) string {
	name := ""
	for _, x := range h[table] {
		if x.searchable() && fits(x) && (name == "" || x.name == "PRIMARY") {
			name = x.name
		}
	}
	if name == "" {
		return ""
	}
	return " FORCE INDEX (" + quote(name) + ")"
}

// byValues returns the hint for a statement that names a value for each of some columns.
func (h hints) byValues(table string, columns []mapping.Column) string {
	names := namesOf(columns)
	return h.force(table, func(x index) bool {
		used := x.columns[:min(len(x.columns), len(names))]
		allNamed := !slices.ContainsFunc(used, func(c string) bool { return !slices.Contains(names, c) })
		return allNamed && (len(used) == len(names) || x.unique)
	})
}

// inOrder returns the hint for a statement that follows the order of a mapping's primary key.
func (h hints) inOrder(m *mapping.Mapping) string {
	names := namesOf(m.PrimaryKey())
	return h.force(m.Spec().Table, func(x index) bool { return x.beginsWith(names) })
}

// ofList returns the hint for a statement that finds the rows of one list.
func (h hints) ofList(l *mapping.List) string {
	return h.force(l.Spec().Table, func(x index) bool { return x.servesList(l) })
}

func namesOf(columns []mapping.Column) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return names
}
