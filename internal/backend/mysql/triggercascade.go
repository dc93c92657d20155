package mysql

import (
	"fmt"
	"slices"
	"strings"
)

const (
	cascadeDepthMax = 15 // InnoDB's own limit
	cascadeStepsMax = 48 // of one trigger; cycles of foreign keys have paths without end
	cascadeKeyRunes = 512
)

// effect is what happens to rows of one table.
type effect struct {
	table   string
	deleted bool
	changed []string // nil: any column
}

// through returns what a foreign key makes of an effect on its parent. ok is false if it does nothing.
func (e effect) through(k Cascade) (next effect, ok bool) {
	switch {
	case k.Elsewhere || k.Parent != e.table:
		return next, false
	case e.deleted:
		return effect{table: k.Table, deleted: k.OnDelete == "CASCADE", changed: k.columns}, acts(k.OnDelete)
	}
	return effect{table: k.Table, changed: k.columns}, acts(k.OnUpdate) && (e.changed == nil || overlap(e.changed, k.referenced))
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// step is a path of foreign keys from the row of a trigger.
type step struct {
	effect
	path []Cascade
	next []*step
	cut  bool // longer paths were left out
}

// updates reports whether the path has updated a table. InnoDB refuses to update it once more.
func (s *step) updates(root effect, table string) bool {
	for _, k := range s.path {
		if !root.deleted && root.table == table {
			return true
		}
		root, _ = root.through(k)
	}
	return !root.deleted && root.table == table
}

// cascadeTrigger generates one trigger on an ancestor of the mapping's table. It writes the keys of the rows that the
// cascade is about to delete or change. If a cascade can change keys, a trigger after it writes the new ones.
type cascadeTrigger struct {
	triggerWriter
	cascades []Cascade
	root     effect
	after    bool
}

// cascadeTriggers returns the triggers on other tables, or on the table itself if it is its own ancestor.
func (w triggerWriter) cascadeTriggers(cascades []Cascade) (out []Trigger) {
	var parents []string
	for _, k := range cascades {
		parents = append(parents, k.Parent)
	}
	for _, parent := range distinct(parents) {
		for _, c := range []cascadeTrigger{
			{w, cascades, effect{table: parent, deleted: true}, false},
			{w, cascades, effect{table: parent}, false},
			{w, cascades, effect{table: parent}, true},
		} {
			if steps := c.steps(); len(steps) > 0 {
				out = append(out, c.trigger(steps))
			}
		}
	}
	return out
}

func (c cascadeTrigger) reports(e effect) bool {
	return e.table == c.spec.Table && (!c.after || overlap(e.changed, c.key))
}

// leadsOn reports whether an effect, or one that it causes, is reported.
func (c cascadeTrigger) leadsOn(e effect, seen map[string]bool) bool {
	if c.reports(e) {
		return true
	}
	name := fmt.Sprint(e)
	if seen[name] {
		return false
	}
	seen[name] = true
	return slices.ContainsFunc(c.cascades, func(k Cascade) bool {
		next, ok := e.through(k)
		return ok && c.leadsOn(next, seen)
	})
}

// steps returns the paths as trees. If there are too many, the longest are cut.
func (c cascadeTrigger) steps() []*step {
	queue := []*step{{effect: c.root}}
	for i := 0; i < len(queue); i++ {
		from := queue[i]
		for _, k := range c.cascades {
			next, ok := from.through(k)
			updatesTableAgain := ok && !next.deleted && from.updates(c.root, next.table)
			switch {
			case !ok || len(from.path) == cascadeDepthMax || updatesTableAgain || !c.leadsOn(next, map[string]bool{}):
			case i > 0 && len(queue) > cascadeStepsMax:
				from.cut = true
			default:
				to := &step{effect: next, path: append(slices.Clone(from.path), k)}
				from.next, queue = append(from.next, to), append(queue, to)
			}
		}
	}
	return queue[0].next
}

func (c cascadeTrigger) trigger(steps []*step) Trigger {
	t := Trigger{Table: c.root.table, Event: "UPDATE", Before: !c.after}
	suffix := "bu"
	switch {
	case c.root.deleted:
		t.Event, suffix = "DELETE", "bd"
	case c.after:
		suffix = "au"
	}
	t.Name = c.spec.otherName(t.Table, suffix)

	var b strings.Builder
	b.WriteString("BEGIN DECLARE same, more, any_row, unknown_rows BOOL; DECLARE now_key LONGTEXT CHARACTER SET utf8mb4; ")
	for _, s := range steps {
		if c.root.deleted {
			b.WriteString(c.follow(s))
			continue
		}
		same := triggerWriter{}.same(s.path[0].referenced)
		b.WriteString("SET same = NULL; " + attempt("SET same = "+same) + "IF same IS NOT TRUE THEN " + c.follow(s) + "END IF; ")
	}
	t.Body = b.String() + "IF unknown_rows THEN SET now_key = NULL; " + c.insert(c.column(), false) + "END IF; END"
	return t
}

func (c cascadeTrigger) column() string {
	switch {
	case c.byPrimaryKey():
		return "pk"
	case c.after:
		return "new_key"
	}
	return "old_key"
}

// follow returns the statements for a step and, if it finds rows, for the steps after it. A cursor lets each outbox row
// be an INSERT of VALUES. If a table or column is gone, the outbox row has [OutboxWhole].
func (c cascadeTrigger) follow(s *step) string {
	each := "SET any_row = TRUE; "
	if c.reports(s.effect) {
		each += c.insert(c.column(), false)
	}
	text := "BEGIN DECLARE children CURSOR FOR " + c.query(s) + "; SET any_row = FALSE, more = FALSE; " +
		"BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION SET unknown_rows = TRUE; OPEN children; SET more = TRUE; END; " +
		"WHILE more DO BEGIN DECLARE EXIT HANDLER FOR NOT FOUND SET more = FALSE; FETCH children INTO now_key; " + each + "END; END WHILE; END; "

	further := ""
	if s.cut {
		further = "SET unknown_rows = TRUE; "
	}
	for _, next := range s.next {
		further += c.follow(next)
	}
	if further != "" {
		text += "IF any_row THEN " + further + "END IF; "
	}
	return text
}

// query selects the rows at the end of a step. It locks, because the cascade also reaches rows that are newer than the
// transaction's snapshot. The cascade takes the same shared locks on the same indexes a moment later.
func (c cascadeTrigger) query(s *step) string {
	parent := "OLD"
	if c.after {
		parent = "NEW"
	}

	var tables, conditions []string
	for i, k := range s.path {
		alias := fmt.Sprintf("t%d", i)
		table := quote(k.Table) + " AS " + alias
		if k.index != "" {
			table += " FORCE INDEX (" + quote(k.index) + ")"
		}
		tables = append(tables, table)
		for j, column := range k.columns {
			conditions = append(conditions, alias+"."+quote(column)+" = "+parent+"."+quote(k.referenced[j]))
		}
		parent = alias
	}

	what, limit := "1", " LIMIT 1"
	if c.reports(s.effect) {
		what, limit = fmt.Sprintf("LEFT(%s, %d)", c.array(parent), cascadeKeyRunes), "" // a longer text would need a table on disk
	}
	return "SELECT " + what + " FROM " + strings.Join(tables, " STRAIGHT_JOIN ") + " WHERE " + strings.Join(conditions, " AND ") + limit + " LOCK IN SHARE MODE"
}
