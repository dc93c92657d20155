package binlog

import (
	"context"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// A stream follows a sharded mapping as it follows any other, once for each of its tables. A table joins when the log has a
// statement that makes it or a row of it, and leaves with the statement that takes it away. A table that is created empty
// needs no backfill, because all its rows follow in the log.

// ShardChange means that a statement has created, changed or removed a shard.
type ShardChange struct {
	Mapping string
	Table   mapping.TableName
	Gone    bool
	Need    string     // what follows its name in a sentence on why its changed rows are unknown; empty if they are known
	Damage  fsm.Damage // what that does to the cache
}

// members has the tables of a sharded mapping, by their names in the log.
type members map[tableName]mapping.TableName

// shardName returns the name that a table has as a shard of a mapping, and reports whether it is one.
func (s *Stream) shardName(rule *mapping.Mapping, logged tableName) (mapping.TableName, bool) {
	spec := rule.Spec()
	name := mapping.TableName{Database: logged.database, Table: logged.table}
	if spec.Database == "" && logged == s.server.resolve(s.head.settings, mapping.TableName{Table: logged.table}) {
		name.Database = ""
	}
	return name, s.request.IsShard(spec, name)
}

// newcomers returns the mappings of which a table is a shard that the stream does not follow yet.
func (s *Stream) newcomers(logged tableName) (joining []ShardChange) {
	for name, known := range s.shards {
		if _, follows := known[logged]; follows {
			continue
		}
		if table, isShard := s.shardName(s.request.Mappings[name], logged); isShard {
			joining = append(joining, ShardChange{Mapping: name, Table: table})
		}
	}
	return joining
}

// matters reports whether the rows of a table have to be read.
func (s *Stream) matters(m *replication.TableMapEvent) bool {
	return s.tableOf(m) != nil || len(s.newcomers(s.loggedName(m))) > 0
}

func (s *Stream) loggedName(m *replication.TableMapEvent) tableName {
	return s.head.settings.name(string(m.Schema), string(m.Table))
}

// joinByRows begins to follow a shard that has appeared without a statement in the log, or that the account may not see.
func (s *Stream) joinByRows(ctx context.Context, m *replication.TableMapEvent) error {
	if len(s.shards) == 0 {
		return nil
	}

	logged := s.loggedName(m)
	joining := s.newcomers(logged)
	if len(joining) == 0 {
		return nil
	}

	s.join(logged, joining, "has rows in the binary log, but no CREATE TABLE")
	s.current.defines = true
	s.failed = s.replan(ctx, s.shapes())
	return s.failed
}

// joinByStatement begins to follow the shards that a statement has made. It adds their shapes to known.
func (s *Stream) joinByStatement(ctx context.Context, e effect, known map[tableName]*shape) error {
	for _, logged := range s.namedNewcomers(e) {
		described, err := s.server.describe(ctx, s.head.settings, logged)
		if err != nil {
			return err
		}
		if len(described.columns) == 0 {
			continue
		}

		why := ""
		if e.verb != "CREATE" || e.fills || e.ifAbsent {
			why = "is new, and may have rows that the binary log does not show"
		}
		known[logged] = described
		s.join(logged, s.newcomers(logged), why)
	}
	return nil
}

// namedNewcomers returns the tables that a statement names, and that would be new shards if they exist.
func (s *Stream) namedNewcomers(e effect) (names []tableName) {
	if len(s.shards) == 0 || e.verb == "DROP" {
		return nil
	}

	for _, named := range e.tables {
		logged := s.head.settings.name(named.database, named.table)
		if len(s.newcomers(logged)) > 0 && !slices.Contains(names, logged) {
			names = append(names, logged)
		}
	}
	return names
}

func (s *Stream) join(logged tableName, joining []ShardChange, why string) {
	for _, change := range joining {
		s.shards[change.Mapping][logged] = change.Table
		change.Need, change.Damage = why, fsm.OfUnknownChanges
		s.found.shards = append(s.found.shards, change)
	}
}

// reshapeShard notes DDL on a shard. The reason is empty if that has changed no value.
func (s *Stream) reshapeShard(m followed, t *watched, e effect, next *shape, why string, damage fsm.Damage) {
	if e.verb == "DROP" { // its rows are certainly gone, and those of the other shards are not
		damage = fsm.OfTruncation
	}
	change := ShardChange{Mapping: m.name, Table: s.shards[m.name][t.name], Need: why, Damage: damage}
	change.Gone = len(next.columns) == 0 && e.verb != "CREATE"
	if change.Gone {
		delete(s.shards[m.name], t.name)
	}
	s.found.shards = append(s.found.shards, change)
}

// addShards watches the tables of a sharded mapping.
func (p *plan) addShards(ctx context.Context, name string, rule *mapping.Mapping) error {
	source := p.server.source.Name()
	spec := rule.Spec()
	common := followed{name: name, rule: rule, key: rule.TableKeyColumns(), uses: usedColumns(spec)}

	for _, table := range p.shards[name] {
		t, err := p.add(ctx, name, table)
		if err != nil {
			return err
		}

		own := common
		own.ignores = t.ignorable(spec.IgnoreChanges)
		own.label, _ = spec.ShardOf(source, table)
		own.shard = fsm.Shard{Source: source, Database: table.Database, Table: table.Table}.ID()
		t.mappings = append(t.mappings, own)
	}
	return nil
}

// keyOf returns the key of a row of the table.
func (m followed) keyOf(key string) Key {
	if m.rule.MayHaveTwins() && m.rule.NeedsRow() {
		return Key{Mapping: m.name, Key: key, Shard: m.shard}
	}
	return Key{Mapping: m.name, Key: key}
}

// isUnfitShard reports whether the table is a shard that lacks a key column, as a link table does that matches by mistake. Its rows
// must not make all shards need a repair. The status names it, and it is compared when it fits again.
func (t *watched) isUnfitShard(m followed) bool {
	lacks := func(c mapping.Column) bool { return t.columns[strings.ToLower(c.Name)].Name == "" }
	return m.shard != "" && len(t.columns) > 0 && slices.ContainsFunc(m.key, lacks)
}
