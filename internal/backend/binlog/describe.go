package binlog

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

const (
	describedAtOnce = 50 // tables that one query of information_schema may match
	queriesAtOnce   = 4  // which leaves half of the account's connections to barriers
)

// describe returns the present shape of a table.
func (s *Server) describe(ctx context.Context, v settings, name tableName) (*shape, error) {
	shapes, err := s.describeWithIndexes(ctx, v, []tableName{name})
	return shapes[name], err
}

// describeWithIndexes returns the present shapes of some tables.
func (s *Server) describeWithIndexes(ctx context.Context, v settings, names []tableName) (map[tableName]*shape, error) {
	shapes, err := s.describeAll(ctx, v, names)
	if err != nil {
		return nil, err
	}

	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(coalesce.BatchMax) // the account combines them
	for name, t := range shapes {
		lookups.Go(func() error { return s.findIndexes(ctx, name, t.parents) })
	}
	return shapes, lookups.Wait()
}

// describeAll returns the present shapes of some tables, without the indexes of their foreign keys.
func (s *Server) describeAll(ctx context.Context, v settings, names []tableName) (map[tableName]*shape, error) {
	shapes := map[tableName]*shape{}
	for groups := groupsOf(names); len(groups) > 0; {
		descriptions, err := s.describeGroups(ctx, v, groups)
		if err != nil {
			return nil, err
		}

		groups = nil
		for _, d := range descriptions {
			maps.Copy(shapes, d.shapes)
			for _, name := range d.names {
				if len(d.names) > 1 && d.overlooked[name] {
					groups = append(groups, []tableName{name})
				}
			}
		}
	}
	return shapes, nil
}

func (s *Server) describeGroups(ctx context.Context, v settings, groups [][]tableName) (all []*description, err error) {
	queries, ctx := errgroup.WithContext(ctx)
	queries.SetLimit(queriesAtOnce)
	for _, names := range groups {
		d := &description{server: s, settings: v, names: names, shapes: map[tableName]*shape{}, overlooked: map[tableName]bool{}}
		all = append(all, d)
		queries.Go(func() error { return d.read(ctx) })
	}
	return all, queries.Wait()
}

// groupsOf divides names among queries. A query matches each combination of its databases and tables.
func groupsOf(names []tableName) (groups [][]tableName) {
	databases, tables := map[string]bool{}, map[string]bool{}
	for _, name := range names {
		databases[name.database] = true
		tables[name.table] = true
		if groups == nil || len(databases)*len(tables) > describedAtOnce {
			groups = append(groups, nil)
			databases = map[string]bool{name.database: true}
			tables = map[string]bool{name.table: true}
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], name)
	}
	return groups
}

// description reads the shapes of one group of tables.
type description struct {
	server   *Server
	settings settings
	names    []tableName
	shapes   map[tableName]*shape // receives the results

	// overlooked has the tables that a response may have lacked. It had too many rows, or MariaDB has listed the directory for it,
	// which lacks a table for a moment during ALTER TABLE.
	overlooked map[tableName]bool
}

func (d *description) read(ctx context.Context) error {
	for _, name := range d.names {
		d.shapes[name] = &shape{columns: map[string]column{}}
	}

	err := d.readColumns(ctx)
	if err == nil && d.settings.mariaDB() {
		err = d.readVersioning(ctx)
	}
	if err == nil && !d.settings.logsCascades() {
		err = d.readForeignKeys(ctx)
	}
	return err
}

// schemaQuery is a query of information_schema, without its choice of tables.
type schemaQuery struct {
	columns, view string
	database      string // the view's column with the name of the database
	rest          string // the order

	hasRowsFor func(*shape) bool // reports whether a table that exists must be in the response; nil means all tables
}

// each calls take with the rows that a query has for the tables of the group.
func (d *description) each(ctx context.Context, q schemaQuery, take func(t *shape, cell map[string]string)) error {
	var tables []mapping.TableName
	for _, name := range d.names {
		tables = append(tables, mapping.TableName{Database: name.database, Table: name.table})
	}
	where, args := mysql.AmongTables(tables)
	where = strings.Replace(where, "TABLE_SCHEMA", q.database, 1)
	statement := "SELECT " + q.columns + ", " + q.database + " AS in_database, TABLE_NAME AS in_table FROM information_schema." + q.view +
		" WHERE " + where + " " + q.rest

	ask := d.server.account.Each
	if len(d.names) == 1 {
		ask = d.server.account.DescribeTable
	}

	rows := 0
	seen := map[tableName]bool{}
	err := ask(ctx, statement, args, func(cell map[string]string) {
		rows++
		name := d.settings.name(cell["in_database"], cell["in_table"])
		if slices.Contains(d.names, name) {
			seen[name] = true
			take(d.shapes[name], cell)
		}
	})

	for name, t := range d.shapes {
		isExpected := q.hasRowsFor == nil || q.hasRowsFor(t)
		if (isExpected && !seen[name]) || rows >= mysql.EachRowsMax {
			d.overlooked[name] = true
		}
	}
	return err
}

func (d *description) readColumns(ctx context.Context) error {
	q := schemaQuery{view: "COLUMNS", database: "TABLE_SCHEMA", columns: `COLUMN_NAME AS name, COLUMN_TYPE AS type, COLLATION_NAME AS collation,
		ORDINAL_POSITION AS position, COLUMN_KEY AS part, IS_NULLABLE AS nullable, EXTRA AS extra, GENERATION_EXPRESSION AS expression`}

	return d.each(ctx, q, func(t *shape, cell map[string]string) {
		position, _ := strconv.Atoi(cell["position"]) // the server's own number
		c := column{Column: mapping.NewColumn(cell["name"], cell["type"], cell["nullable"] == "YES"), index: position - 1,
			generated: cell["expression"] != "", expression: cell["expression"], counter: strings.Contains(cell["extra"], "auto_increment")}
		c.Collation = cell["collation"]
		c.stored = strings.Contains(cell["extra"], "STORED")
		if cell["part"] == "PRI" {
			c.KeyPart = 1
		}
		t.columns[strings.ToLower(c.Name)] = c
	})
}

func (d *description) readVersioning(ctx context.Context) error {
	q := schemaQuery{view: "TABLES", database: "TABLE_SCHEMA", columns: "TABLE_TYPE AS type"}

	return d.each(ctx, q, func(t *shape, cell map[string]string) {
		if cell["type"] != "SYSTEM VERSIONED" {
			return
		}
		t.versioned = true
		t.rowEnd = len(t.columns) + 1 // unless they are declared, the hidden columns row_start and row_end follow all others
		for _, c := range t.columns {
			if c.expression == "ROW END" {
				t.rowEnd = c.index
			}
		}
	})
}

// readForeignKeys adds the foreign keys that change rows. One whose rules are hidden counts as cascading.
func (d *description) readForeignKeys(ctx context.Context) error {
	type constraint struct {
		table *shape
		name  string
	}
	keys := map[constraint]*foreignKey{}
	hasKeys := map[*shape]bool{}

	// The rows of the other keys are read too, because they show that a table was not overlooked.
	columns := schemaQuery{view: "KEY_COLUMN_USAGE", database: "TABLE_SCHEMA", rest: "ORDER BY place",
		columns: "CONSTRAINT_NAME AS name, COLUMN_NAME AS own, REFERENCED_TABLE_SCHEMA AS db, REFERENCED_TABLE_NAME AS parent, " +
			"REFERENCED_COLUMN_NAME AS referenced, ORDINAL_POSITION AS place"}
	err := d.each(ctx, columns, func(t *shape, cell map[string]string) {
		if cell["parent"] == "" {
			return
		}
		hasKeys[t] = true

		k := keys[constraint{t, cell["name"]}]
		if k == nil {
			k = &foreignKey{parent: d.settings.name(cell["db"], cell["parent"]), onDelete: ruleCascade, onUpdate: ruleCascade}
			keys[constraint{t, cell["name"]}] = k
		}
		k.columns = append(k.columns, strings.ToLower(cell["own"]))
		k.referenced = append(k.referenced, strings.ToLower(cell["referenced"]))
	})
	if err != nil || len(keys) == 0 {
		return err
	}

	rules := schemaQuery{view: "REFERENTIAL_CONSTRAINTS", database: "CONSTRAINT_SCHEMA", hasRowsFor: func(t *shape) bool { return hasKeys[t] },
		columns: "CONSTRAINT_NAME AS name, UPDATE_RULE AS upd, DELETE_RULE AS del"}
	err = d.each(ctx, rules, func(t *shape, cell map[string]string) {
		if k := keys[constraint{t, cell["name"]}]; k != nil {
			k.onDelete = acting(cell["del"])
			k.onUpdate = acting(cell["upd"])
		}
	})

	for id, k := range keys {
		if acts(k.onDelete) || acts(k.onUpdate) {
			id.table.parents = append(id.table.parents, *k)
		}
	}
	return err
}

func (s *Server) findIndexes(ctx context.Context, name tableName, keys []foreignKey) error {
	if len(keys) == 0 {
		return nil
	}

	var lists [][]string
	for _, k := range keys {
		lists = append(lists, k.columns)
	}

	indexes, err := s.account.IndexesFor(ctx, name.database, name.table, lists)
	for i := range keys {
		keys[i].index = indexes[i]
	}
	return err
}
