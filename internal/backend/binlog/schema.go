package binlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// tableName names a table. If the server ignores the case of names, it is in lower case.
type tableName struct{ database, table string }

func (a tableName) compare(b tableName) int {
	return cmp.Or(cmp.Compare(a.database, b.database), cmp.Compare(a.table, b.table))
}

func (v settings) name(database, table string) tableName {
	if v["lower_case_table_names"] != "0" {
		return tableName{strings.ToLower(database), strings.ToLower(table)}
	}
	return tableName{database, table}
}

// shape is a table as information_schema describes it. It is empty if there is none, or the account may not see it.
//
// information_schema describes the present, and a stream reads the past. So a shape may already reflect statements that the
// stream has yet to read. The fields from describedBy on serve to judge those when it does.
type shape struct {
	columns map[string]column // by name in lower case
	parents []foreignKey

	// MariaDB logs the deletion of a row of a system-versioned table as an update of the time at which the row ends.
	versioned bool
	rowEnd    int // the index of that time in a row of the log

	describedBy     Offset            // it reflects no statement that is logged from here on
	certain         map[string]column // those columns that are known to be as they were before such statements
	former          []foreignKey      // that the table had before them, and may have kept for a while
	decoded         bool              // rows were read by the places that it gives the columns
	inserted        []string          // the columns that such statements have added, and whose places have shown that they moved no key column
	isAheadOfStream bool              // it follows DDL, and the stream has yet to pass describedBy
	original        *original         // nil if it is unknown, or no longer needed
	remembered      []string          // the columns before them, or as a mapping knows them; nil once a statement may have moved a key
	recalled        recollection

	hasSmallBounds bool // the server has said that no range partition ends at 2^63 or above
	mayHaveShrunk  bool // a statement of the burst has reorganized ranges, whose former bounds are unknown

	hasNewID   bool     // rows have come with an id that is not confirmed yet
	outdatedBy Offset   // a later description, from before this offset, was different; zero if there is none
	dropped    []string // the columns that the table has lost, and whose values an adopted cache may still have
	created    []string // the columns that it has gained in the log since it last lost one, and not by a rename
}

// foreignKeys returns all that may be in force.
func (t *shape) foreignKeys() []foreignKey { return slices.Concat(t.parents, t.former) }

type column struct {
	mapping.Column
	index     int // in a row of the log
	generated bool
	stored    bool // it is generated when its row is written or copied
	counter   bool // it has AUTO_INCREMENT

	expression string // of a generated column

	inheritsCharset bool // a statement of the present burst has given it the table's character set, which may be another one
}

// foreignKey is a constraint by which another table changes rows. Names of columns are in lower case.
type foreignKey struct {
	parent              tableName
	columns, referenced []string
	onDelete, onUpdate  string // empty for a rule that changes no row
	index               string // of the child, beginning with columns; empty if the optimizer may use none
}

// equal reports whether two foreign keys of a table have the same effect.
func (k foreignKey) equal(other foreignKey) bool {
	sameColumns := slices.Equal(k.columns, other.columns) && slices.Equal(k.referenced, other.referenced)
	return k.parent == other.parent && sameColumns && k.onDelete == other.onDelete && k.onUpdate == other.onUpdate
}

// Schema remembers the shapes of tables from one stream to the next. A shape is kept until the log says that it has changed.
// The zero value knows no table.
type Schema struct {
	shapes map[tableName]*shape
	of     string // the server, and the settings on which shapes depend
}

// Advance takes the shapes at the position of a batch. Call it when the next stream will begin there, or later.
func (s *Schema) Advance(b Batch) {
	if b.shapes != nil {
		s.shapes = b.shapes
	}
}

// Forget makes the next stream describe some tables anew, because they have changed outside the log.
func (s *Schema) Forget(h Head, server *Server, tables []mapping.TableName) {
	s.shapes = maps.Clone(s.shapes)
	for _, table := range tables {
		delete(s.shapes, server.resolve(h.settings, table))
	}
}

// knownTo returns the shapes that are valid for the server of a head.
func (s *Schema) knownTo(h Head) map[tableName]*shape {
	if of := fmt.Sprint(h.Server, " ", h.settings.logsCascades()); of != s.of {
		*s = Schema{of: of}
	}
	return s.shapes
}

// logsCascades reports whether the server logs the rows that foreign keys change, as MySQL 9.7 does by default.
func (v settings) logsCascades() bool { return v["innodb_native_foreign_keys"] == "OFF" }

const (
	ruleCascade = "CASCADE"
	ruleSetNull = "SET NULL"
)

// acts reports whether a rule of a foreign key changes rows.
func acts(rule string) bool { return rule == ruleCascade || rule == ruleSetNull }

// acting returns a rule if it changes rows, and otherwise "".
func acting(rule string) string {
	if acts(rule) {
		return rule
	}
	return ""
}

// watched is a table whose rows matter.
type watched struct {
	*shape
	name      tableName
	mappings  []followed
	cascades  map[string]*cascade // by the mapping whose rows may change with rows of this table
	images    imageReaders
	confirmed confirmation

	children []*cascadingKey // the foreign keys that refer to it and matter
	isChild  bool            // it has such a foreign key itself
	tracked  []string        // the columns that are needed to follow them, in alphabetical order
}

// followed is a mapping with the columns of its key.
type followed struct {
	name string
	rule *mapping.Mapping
	key  []mapping.Column
	uses []string // all columns of the table on which its values depend

	ignores []string // the columns whose changes do not count: see shape.ignorable

	other  string        // the table's name in the specification, if it is embedded or a parent
	parent *mapping.List // if the table has parents of the mapping; key is then what their children refer to

	label, shard string // of the table, if the mapping is sharded: see mapping.ShardColumn and Key
}

// cascade has the changes of a table that reach a mapped table through foreign keys.
type cascade struct {
	deletes bool
	columns []string
}

// plan finds the tables that matter for mappings.
type plan struct {
	server    *Server
	settings  settings
	known     map[tableName]*shape
	shards    map[string]members
	tables    map[tableName]*watched
	described []*shape // those whose describedBy is still unknown
}

// sorted returns the tables in the order of their names.
func (p *plan) sorted() []*watched {
	return slices.SortedFunc(maps.Values(p.tables), func(a, b *watched) int { return a.name.compare(b.name) })
}

func (p *plan) table(ctx context.Context, name tableName) (*watched, error) {
	if t := p.tables[name]; t != nil {
		return t, nil
	}

	described, known := p.known[name]
	if !known {
		var err error
		if described, err = p.server.describe(ctx, p.settings, name); err != nil {
			return nil, err
		}
	}

	if described.describedBy == (Offset{}) {
		p.described = append(p.described, described)
	}
	p.tables[name] = &watched{shape: described, name: name, cascades: map[string]*cascade{}}
	return p.tables[name], nil
}

// addAll watches all tables that matter for mappings.
func (p *plan) addAll(ctx context.Context, rules map[string]*mapping.Mapping) error {
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		rule := rules[name]
		if rule.Spec().Sharded {
			if err := p.addShards(ctx, name, rule); err != nil {
				return err
			}
			continue
		}

		t, err := p.add(ctx, name, rule.Spec().TableName())
		if err != nil {
			return err
		}

		if t.describedBy == (Offset{}) && !t.isAheadOfStream && t.remembered == nil {
			t.recalled = recall(rule)
			t.remembered = t.recalled.columns
		}

		uses := usedColumns(rule.Spec())
		if rule.IsGroup() {
			uses = usedColumns(rule.Spec(), rule.Watched()...)
		}
		ignores := t.ignorable(rule.Spec().IgnoreChanges)
		t.mappings = append(t.mappings, followed{name: name, rule: rule, key: rule.KeyColumns(), uses: uses, ignores: ignores})

		if err := p.addEmbedded(ctx, name, rule, t); err != nil {
			return err
		}
		if err := p.addParentsOf(ctx, name, rule); err != nil {
			return err
		}
	}
	return p.track(ctx)
}

// add watches the table of a mapping, and all from which changes cascade into it.
func (p *plan) add(ctx context.Context, name string, table mapping.TableName) (*watched, error) {
	t, err := p.table(ctx, p.server.resolve(p.settings, table))
	if err != nil {
		return nil, err
	}
	return t, p.addParents(ctx, name, t, t.foreignKeys(), cascade{deletes: true, columns: slices.Collect(maps.Keys(t.columns))})
}

// addEmbedded watches the embedded tables of a mapping, whose rows name the key of their parent. A cascade from the
// parent needs no watching: the parent's own change names that key.
func (p *plan) addEmbedded(ctx context.Context, name string, rule *mapping.Mapping, parent *watched) error {
	for _, l := range rule.Watched() {
		if rule.IsGroup() || l.Spec().IsParent {
			break
		}

		t, err := p.table(ctx, p.server.resolve(p.settings, l.Spec().TableName()))
		if err != nil {
			return err
		}
		t.mappings = append(t.mappings, followed{name: name, rule: l.Rows, other: l.Spec().Table, key: l.Rows.KeyColumns(),
			uses: usedColumns(mapping.Spec{}, l)})

		others := slices.DeleteFunc(t.foreignKeys(), func(k foreignKey) bool {
			return t != parent && k.parent == parent.name && sameNames(k.columns, l.Rows.KeyColumns()) && sameNames(k.referenced, rule.KeyColumns())
		})
		if err := p.addParents(ctx, name, t, others, cascade{deletes: true, columns: slices.Collect(maps.Keys(t.columns))}); err != nil {
			return err
		}
	}
	return nil
}

func sameNames(names []string, columns []mapping.Column) bool {
	return len(names) == len(columns) && !slices.ContainsFunc(columns, func(c mapping.Column) bool { return !slices.Contains(names, strings.ToLower(c.Name)) })
}

// addParents watches the tables that can cause some changes of a child. Each step adds something, so cycles end.
func (p *plan) addParents(ctx context.Context, name string, child *watched, keys []foreignKey, changes cascade) error {
	for _, k := range keys {
		sets := overlap(k.columns, changes.columns)
		deletes := (k.onDelete == ruleCascade && changes.deletes) || (k.onDelete == ruleSetNull && sets)
		var columns []string
		if sets && acts(k.onUpdate) {
			columns = k.referenced
		}
		if !deletes && len(columns) == 0 {
			continue
		}

		parent, err := p.table(ctx, k.parent)
		if err != nil {
			return err
		}
		p.addCascadingKey(child, k, deletes)

		if parent.cascades[name] == nil {
			parent.cascades[name] = &cascade{}
		}
		c := parent.cascades[name]
		added := cascade{deletes: deletes && !c.deletes, columns: slices.DeleteFunc(slices.Clone(columns), func(x string) bool { return slices.Contains(c.columns, x) })}
		c.deletes, c.columns = c.deletes || deletes, append(c.columns, added.columns...)
		if err := p.addParents(ctx, name, parent, parent.foreignKeys(), added); err != nil {
			return err
		}
	}
	return nil
}
