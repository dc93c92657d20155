package mysql

import (
	"cmp"
	"context"
	"slices"
)

// Cascade is a foreign key that changes rows of its table when their parent changes. No trigger runs for these rows.
type Cascade struct {
	Constraint, Table, Parent, OnDelete, OnUpdate string

	Elsewhere bool // the parent is in another database, where this one's outbox table is out of reach

	columns, referenced []string // empty if the account may not see them
	index               string   // of Table, beginning with columns
}

func acts(rule string) bool { return rule == "CASCADE" || rule == "SET NULL" }

// cascades returns the foreign keys by which a change of another row can reach a table: its own, those of their parents,
// and so on.
func (s *Source) cascades(ctx context.Context, table string) (all []Cascade, err error) {
	tables := []string{table}
	for i := 0; i < len(tables); i++ {
		own, err := s.ownCascades(ctx, tables[i])
		if err != nil {
			return nil, err
		}
		for _, k := range own {
			if !k.Elsewhere && s.sameTable(ctx, k.Parent, table) {
				k.Parent = table
			}
			if all = append(all, k); !k.Elsewhere && !slices.Contains(tables, k.Parent) {
				tables = append(tables, k.Parent)
			}
		}
	}
	return all, nil
}

func (s *Source) ownCascades(ctx context.Context, table string) (own []Cascade, err error) {
	err = s.describeTable(ctx, `SELECT CONSTRAINT_NAME AS name, REFERENCED_TABLE_NAME AS parent, DELETE_RULE AS del, UPDATE_RULE AS upd, UNIQUE_CONSTRAINT_SCHEMA <> CONSTRAINT_SCHEMA AS elsewhere
		FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = ? AND TABLE_NAME = ?`, []any{s.database, table}, func(cell map[string]string) {
		if acts(cell["del"]) || acts(cell["upd"]) {
			own = append(own, Cascade{Constraint: cell["name"], Table: table, Parent: cell["parent"], OnDelete: cell["del"], OnUpdate: cell["upd"], Elsewhere: cell["elsewhere"] == "1"})
		}
	})
	if err != nil || len(own) == 0 {
		return nil, err
	}
	slices.SortFunc(own, func(a, b Cascade) int { return cmp.Compare(a.Constraint, b.Constraint) })

	err = s.describeTable(ctx, `SELECT CONSTRAINT_NAME AS name, COLUMN_NAME AS part, REFERENCED_COLUMN_NAME AS referenced, ORDINAL_POSITION AS place
		FROM information_schema.KEY_COLUMN_USAGE
		WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND REFERENCED_COLUMN_NAME IS NOT NULL ORDER BY place`, []any{s.database, table}, func(cell map[string]string) {
		if at := slices.IndexFunc(own, func(k Cascade) bool { return k.Constraint == cell["name"] }); at >= 0 {
			own[at].columns, own[at].referenced = append(own[at].columns, cell["part"]), append(own[at].referenced, cell["referenced"])
		}
	})
	if err != nil {
		return nil, err
	}

	indexes, err := s.indexes(ctx, table)
	for i, k := range own {
		if at := slices.IndexFunc(indexes, func(x index) bool { return x.beginsWith(k.columns) }); at >= 0 {
			own[i].index = indexes[at].name
		}
	}
	return own, err
}

// Reference is a foreign key within the database.
type Reference struct {
	Parent string
	On     map[string]string // its columns, each with that of the parent
}

// References returns the foreign keys of a table, whatever their rules.
func (s *Source) References(ctx context.Context, table string) (all []Reference, err error) {
	last := ""
	err = s.describeTable(ctx, `SELECT CONSTRAINT_NAME AS name, COLUMN_NAME AS part, REFERENCED_TABLE_NAME AS parent, REFERENCED_COLUMN_NAME AS referenced FROM information_schema.KEY_COLUMN_USAGE
		WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND REFERENCED_TABLE_SCHEMA = TABLE_SCHEMA ORDER BY name`, []any{s.database, table}, func(cell map[string]string) {
		if cell["name"] != last {
			last, all = cell["name"], append(all, Reference{Parent: cell["parent"], On: map[string]string{}})
		}
		all[len(all)-1].On[cell["part"]] = cell["referenced"]
	})
	return all, err
}
