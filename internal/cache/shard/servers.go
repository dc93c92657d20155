package shard

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Servers has the sources of a node, by name.
type Servers map[string]*mysql.Source

// serverDatabases belong to the server itself.
var serverDatabases = []string{"mysql", "sys", "information_schema", "performance_schema"}

// IsServerDatabase reports whether a database belongs to the server itself.
func IsServerDatabase(name string) bool {
	return slices.Contains(serverDatabases, strings.ToLower(name))
}

// OtherOwner returns the source whose own database a source would reach under a name, or "". Rights of tokens name sources, so
// such a database may be read only through its owner.
func (s Servers) OtherOwner(source, database string) string {
	own := s[source]
	if database == "" || database == own.Database() {
		return ""
	}
	where := own.In(database).Where()
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if strings.EqualFold(s[name].Where(), where) {
			return name
		}
	}
	return ""
}

// KeepLowerCase reports whether all sources of a specification turn the names of databases and tables into lower case.
func (s Servers) KeepLowerCase(ctx context.Context, spec mapping.Spec) (bool, error) {
	for _, source := range spec.AllSources() {
		if s[source] == nil {
			return false, errNoSource(source)
		}
		if keeps, err := s[source].KeepsLowerCase(ctx); err != nil || !keeps {
			return false, err
		}
	}
	return true, nil
}

// IsShard reports whether a table of a source belongs to a mapping.
func (s Servers) IsShard(spec mapping.Spec, source string, name mapping.TableName) bool {
	_, matches := spec.ShardOf(source, name)
	return matches && !IsServerDatabase(name.Database) && s.OtherOwner(source, name.Database) == ""
}

// List returns the shards that a source has now, in the order of their ids. If there are too many, it returns only some more than
// a mapping can have. Those of expected are looked for even if the server's list lacks them.
func (s Servers) List(ctx context.Context, spec mapping.Spec, source string, expected []fsm.Shard) ([]fsm.Shard, error) {
	names, err := s.names(ctx, spec, source)
	if err != nil {
		return nil, err
	}
	names = names[:min(len(names), fsm.ShardsMax+1)]
	for _, x := range expected {
		names = append(names, NameOf(x))
	}
	slices.SortFunc(names, byName)
	return s.Describe(ctx, source, slices.Compact(names))
}

// names returns the names of the shards that a source has now, in order. That takes one query, however many there are.
func (s Servers) names(ctx context.Context, spec mapping.Spec, source string) ([]mapping.TableName, error) {
	names, err := s[source].Matching(ctx, spec.TableName())
	names = slices.DeleteFunc(names, func(name mapping.TableName) bool { return !s.IsShard(spec, source, name) })
	slices.SortFunc(names, byName)
	return names, err
}

func byName(a, b mapping.TableName) int { return cmp.Compare(a.String(), b.String()) }

// Describe returns those of some tables that a source has now.
func (s Servers) Describe(ctx context.Context, source string, names []mapping.TableName) (shards []fsm.Shard, err error) {
	states, err := s[source].TableStates(ctx, names)
	for _, name := range names {
		if state, exists := states[name]; exists {
			shards = append(shards, fsm.Shard{Source: source, Database: name.Database, Table: name.Table, Created: state.Created,
				Shape: state.Engine + shapeSeparator + state.Columns})
		}
	}
	return shards, err
}

// shapeSeparator stands between the engine and the checksum of the columns.
const shapeSeparator = "/"

// NameOf returns the name of a shard's table.
func NameOf(x fsm.Shard) mapping.TableName {
	return mapping.TableName{Database: x.Database, Table: x.Table}
}
