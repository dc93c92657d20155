package mapping

import (
	"slices"
	"strings"
)

// A sharded mapping has its rows in all tables that match a pattern, on one or several sources. Its keys may name their shard. For
// that the mapping has one key column that no table has, so a shard is a part of a tuple like any other.

// ShardColumn is the key column that stands for what the wildcards of the pattern have matched.
const ShardColumn = "shard"

const skippedMax = 64

// ShardAsColumn describes [ShardColumn].
func ShardAsColumn() Column {
	c := NewColumn(ShardColumn, "varchar(64)", false)
	c.Collation = "utf8mb4_0900_bin"
	return c
}

// AllSources returns the sources that have rows of the mapping.
func (s Spec) AllSources() []string {
	if len(s.Sources) > 0 {
		return s.Sources
	}
	return []string{s.Source}
}

// SetSources replaces the sources, unless none is given. Several make the mapping a sharded one.
func (s *Spec) SetSources(sources []string) {
	if len(sources) == 0 {
		return
	}
	s.Source = sources[0]
	s.Sources = nil
	if len(sources) > 1 {
		s.Sources = sources
		s.Sharded = true
	}
}

func (s Spec) validateShards(f *faults) {
	if !s.Sharded {
		if len(s.SkipTables) > 0 {
			f.add("table", "must be a pattern such as orders_{n} if skip_tables is set")
		}
		return
	}

	for i, source := range s.Sources {
		checkName(f, "sources", source)
		if slices.Contains(s.Sources[:i], source) {
			f.add("sources", "repeats %q", source)
		}
	}
	if len(s.SkipTables) > skippedMax || slices.ContainsFunc(s.SkipTables, func(name string) bool { return strings.Count(name, star) > 1 }) {
		f.add("skip_tables", "may have %d names, each with at most one star", skippedMax)
	}

	if s.Way != WayBinlog {
		f.add("way", "a cache of several tables needs the way binlog, because a new table would have no triggers, "+
			"and an event of an application does not name its table; give each source a binlog account")
	}
	if len(s.Lists()) > 0 {
		f.add("table", "a cache of several tables cannot have embed, group or parents")
	}
	if slices.Contains(s.PrimaryKey, ShardColumn) {
		f.add("primary_key", "has a column %s, but in a cache of several tables that word stands for the table", ShardColumn)
	}
}

// KeyColumnNames returns the names that a key template may have in braces, for a table with some columns.
func (s Spec) KeyColumnNames(columns []Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	if s.Sharded {
		names = append(names, ShardColumn)
	}
	return names
}

// TableKeyColumns returns the key columns that the table has.
func (s Spec) TableKeyColumns() []string {
	if !s.Sharded {
		return s.keyColumns()
	}
	return slices.DeleteFunc(slices.Clone(s.keyColumns()), func(name string) bool { return name == ShardColumn })
}

// ForShard returns the specification with one of its shards in place of the pattern, to check that table.
func (s Spec) ForShard(source string, name TableName) Spec {
	s.Source = source
	s.Sources = nil
	s.Database = name.Database
	s.Table = name.Table
	return s
}

// ShardPart returns the position of [ShardColumn] in the mapping's tuples, or -1 if its keys do not name their shard.
func (m *Mapping) ShardPart() int {
	if !m.spec.Sharded {
		return -1
	}
	return slices.Index(m.spec.KeyColumns, ShardColumn)
}

// InShard returns the mapping with which one shard is read. Its tuples lack the shard, and it cannot render keys.
func (m *Mapping) InShard(name TableName) *Mapping {
	own := *m
	own.spec.Sharded = false
	own.spec.Database = name.Database
	own.spec.Table = name.Table
	if m.ShardPart() < 0 {
		return &own
	}
	own.spec.KeyColumns = m.inShard.names
	own.keyColumns = m.inShard.columns
	own.templates = m.inShard.templates
	own.keyIsPK = slices.Equal(m.inShard.names, m.spec.PrimaryKey)
	own.keysVary = false // the caller checks the whole tuple
	return &own
}

// tableKey describes the key columns of a mapping without its shard.
type tableKey struct {
	names     []string
	columns   []keyColumn
	templates []template // with only their parts
}

func (m *Mapping) deriveTableKey() {
	shard := m.ShardPart()
	if shard < 0 {
		return
	}

	key := tableKey{names: m.spec.TableKeyColumns(), columns: slices.Delete(slices.Clone(m.keyColumns), shard, shard+1)}
	for _, t := range m.templates {
		var parts []int
		for _, part := range t.parts {
			if part < shard {
				parts = append(parts, part)
			} else if part > shard {
				parts = append(parts, part-1)
			}
		}
		key.templates = append(key.templates, template{parts: parts})
	}
	m.inShard = key
}

// TableKeyColumns returns those of [Mapping.KeyColumns] that the table has.
func (m *Mapping) TableKeyColumns() []Column {
	columns := m.KeyColumns()
	if at := m.ShardPart(); at >= 0 {
		return slices.Delete(columns, at, at+1)
	}
	return columns
}

// WithShard returns the cells of all key columns, from those of [Mapping.TableKeyColumns].
func (m *Mapping) WithShard(cells []Cell, label string) []Cell {
	at := m.ShardPart()
	if at < 0 {
		return cells
	}
	return slices.Concat(cells[:at], []Cell{{Bytes: []byte(label)}}, cells[at:])
}

// MayHaveTwins reports whether two shards may have rows with the same key.
func (m *Mapping) MayHaveTwins() bool {
	return m.spec.Sharded && (m.ShardPart() < 0 || len(m.spec.Sources) > 1)
}

// NamesShardInEachKey reports whether the rows of a key are all in the shards with one value of [ShardColumn].
func (m *Mapping) NamesShardInEachKey() bool {
	lacksShard := func(t template) bool { return len(t.parts) > 0 && !slices.Contains(t.parts, m.ShardPart()) }
	return m.ShardPart() >= 0 && !slices.ContainsFunc(m.templates, lacksShard)
}

// TableColumns returns the columns with which the mapping was compiled. The caller must not change them.
func (m *Mapping) TableColumns() []Column { return m.table }
