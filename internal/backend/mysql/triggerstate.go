package mysql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// storedTrigger is a trigger as the server has it.
type storedTrigger struct {
	Trigger
	definer, created string
}

// triggers returns the triggers of a mapping by name, as far as the account may see them.
func (s *Source) triggers(ctx context.Context, mapping string) (map[string]storedTrigger, error) {
	listed, err := s.listTriggers(ctx, cascadePrefix(mapping))
	return triggersOf(mapping, listed), err
}

// listTriggers returns the triggers whose names have a prefix. The server goes through all triggers of the database for that.
func (s *Source) listTriggers(ctx context.Context, prefix string) (listed []storedTrigger, err error) {
	// TRIGGER_SCHEMA has the same value, but with it MariaDB opens the tables of all databases, and fails while DDL has locked one.
	const question = `SELECT TRIGGER_NAME AS name, EVENT_MANIPULATION AS event, ACTION_TIMING AS timing, EVENT_OBJECT_TABLE AS place, ACTION_STATEMENT AS body,
		DEFINER AS definer, CREATED AS created FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ? AND LEFT(TRIGGER_NAME, ?) = ?`
	err = s.each(ctx, question, []any{s.database, len(prefix), prefix}, func(cell map[string]string) {
		t := Trigger{Name: cell["name"], Event: cell["event"], Before: cell["timing"] == "BEFORE", Table: cell["place"], Body: cell["body"]}
		listed = append(listed, storedTrigger{t, cell["definer"], cell["created"]})
	})
	return listed, err
}

// triggersOf selects the triggers of a mapping. Their prefix alone does not tell, because the name of another mapping may begin alike.
func triggersOf(mapping string, listed []storedTrigger) map[string]storedTrigger {
	found := map[string]storedTrigger{}
	prefix, own, writesRow := cascadePrefix(mapping), triggerNames(mapping), "VALUES ("+quotedText(mapping)+", "
	for _, t := range listed {
		if !strings.HasPrefix(t.Name, prefix) {
			continue
		}
		if slices.Contains(own[:], strings.TrimSuffix(t.Name, standInSuffix)) || strings.Contains(t.Body, writesRow) {
			found[t.Name] = t
		}
	}
	return found
}

// TriggerList has Quiesce's triggers in a database, and the grants of the account that has listed them.
type TriggerList struct {
	account  account
	triggers []storedTrigger
}

// ListTriggers reads what [OutboxSource.Triggers] needs for any mapping of the database.
func (o *OutboxSource) ListTriggers(ctx context.Context) (list TriggerList, err error) {
	if list.account, err = o.account(ctx); err != nil {
		return list, err
	}
	list.triggers, err = o.source.listTriggers(ctx, triggerPrefix)
	return list, err
}

// TriggerVersions returns a line of [TriggerState].Created for each of Quiesce's triggers in the database.
func (o *OutboxSource) TriggerVersions(ctx context.Context) (map[string]bool, error) {
	const question = `SELECT TRIGGER_NAME AS name, CREATED AS created FROM information_schema.TRIGGERS
		WHERE EVENT_OBJECT_SCHEMA = ? AND LEFT(TRIGGER_NAME, ?) = ?`
	versions := map[string]bool{}
	return versions, o.source.each(ctx, question, []any{o.source.database, len(triggerPrefix), triggerPrefix}, func(cell map[string]string) {
		versions[triggerVersion(cell["name"], cell["created"])] = true
	})
}

func triggerVersion(name, created string) string { return name + " " + created + "\n" }

// same reports whether a stored trigger is the wanted one.
func (s *Source) same(ctx context.Context, have storedTrigger, want Trigger) bool {
	bodyFits := withShortTexts(have.Body) == withShortTexts(want.Body)
	return bodyFits && have.Event == want.Event && have.Before == want.Before && s.sameTable(ctx, have.Table, want.Table)
}

// TriggerState describes which triggers of a mapping exist, as far as the account may see them.
type TriggerState struct {
	InPlace   int    // of three, on the mapping's table
	Elsewhere string // another table with some of them, because the two tables were swapped
	Outdated  string // what they miss although all three are in place
	Created   string // has a line for each of them, which changes when it is created anew

	Unseen   bool   // the account may not see triggers of the table
	Grant    string // what the account needs to see all that matters; empty if it does
	Cascades string // a foreign key whose cascade no trigger can report
}

// String returns what is wrong with the triggers of a mapping that needs them, or "".
func (t TriggerState) String() string {
	switch {
	case t.Unseen, t.InPlace == triggersOfMapping:
		return t.Outdated
	case t.Elsewhere != "":
		return "its triggers are on table " + t.Elsewhere + ", so changes are missed"
	case t.InPlace == 0:
		return "its triggers are gone, so changes are missed unless they are reported in another way"
	}
	return fmt.Sprintf("only %d of its %d triggers are there, so changes are missed", t.InPlace, triggersOfMapping)
}

const triggersOfMapping = 3

// seeTriggers has the privileges with which an account sees the triggers, columns and foreign keys of all tables, but no
// row.
var seeTriggers = []privilege{{"TRIGGER", ""}, {"REFERENCES", ""}}

// Triggers compares the triggers of a mapping with those that it needs.
func (o *OutboxSource) Triggers(ctx context.Context, list TriggerList, spec TriggerSpec) (state TriggerState, err error) {
	s, a, found := o.source, list.account, triggersOf(spec.Mapping, list.triggers)
	if isCut := len(list.triggers) == inspectRowsMax; isCut {
		if found, err = s.triggers(ctx, spec.Mapping); err != nil {
			return state, err
		}
	}

	for _, name := range triggerNames(spec.Mapping) {
		if t, there := found[name]; there && s.sameTable(ctx, t.Table, spec.Table) {
			state.InPlace++
		} else if there {
			state.Elsewhere = t.Table
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		state.Created += triggerVersion(name, found[name].created)
	}

	grant := strings.Join(a.lacks(seeTriggers...), "; ")
	if state.Unseen = len(found) == 0 && !a.may(privilege{"TRIGGER", spec.Table}); state.Unseen {
		state.Grant = grant
	}
	if state.InPlace < triggersOfMapping {
		return state, nil
	}
	if state.Outdated = spec.uncovered(found); state.Outdated != "" {
		return state, nil
	}

	cascades, err := s.cascades(ctx, spec.Table)
	if err != nil || len(cascades)+len(spec.Embedded) == 0 {
		return state, err
	}
	if state.Grant = grant; grant != "" {
		return state, nil
	}

	plan, err := s.planAll(ctx, spec)
	state.Cascades = plan.Unreported()
	for _, want := range plan.Triggers[min(len(plan.Triggers), triggersOfMapping):] {
		if !s.same(ctx, found[want.Name], want) {
			state.Outdated = "no trigger reports what happens to its keys when table " + want.Table + " changes"
		}
	}
	return state, err
}

// uncovered returns which changes the three triggers on the table miss, or "". They may be those of an earlier release,
// and may report more than is needed.
func (spec TriggerSpec) uncovered(found map[string]storedTrigger) string {
	names := triggerNames(spec.Mapping)
	insert, update := found[names[0]].Body, found[names[1]].Body
	if strings.Count(insert, "NEW.`") != len(spec.key()) {
		return "its triggers report other key columns than the cache has"
	}
	rest := insert
	for _, column := range spec.key() {
		var named bool
		if _, rest, named = strings.Cut(rest, "NEW."+quote(column)); !named {
			return "its triggers report other key columns than the cache has"
		}
		if spec.misreads(insert, column) {
			return "its triggers were written for another type of column " + column + ", so changes are missed"
		}
	}

	if conditional := strings.Contains(update, "SET same = ") || strings.HasPrefix(update, "IF NOT ("); !conditional {
		return ""
	}
	if spec.EveryUpdate {
		return "its triggers report only the changes of some columns"
	}
	for _, column := range spec.Columns {
		if !strings.Contains(update, "NEW."+quote(column)) {
			return "its triggers do not report changes of column " + column
		}
	}
	return ""
}

// misreads reports whether a trigger's body converts a key column in a way that does not fit the column's present type. After such a
// migration, the trigger names another row, or none, without any error.
func (spec TriggerSpec) misreads(body, column string) bool {
	at := slices.IndexFunc(spec.Present, func(c mapping.Column) bool { return c.Table == "" && strings.EqualFold(c.Name, column) })
	if at < 0 || keyPart(spec.Present[at]) == "" { // the check of the table reports that
		return false
	}

	// The printed triggers may have passed through a formatter on their way to the server.
	plain := func(sql string) string { return strings.ToLower(strings.Join(strings.Fields(sql), "")) }
	return !slices.ContainsFunc(fittingKeyParts(spec.Present[at]), func(part string) bool {
		return strings.Contains(plain(body), plain(fmt.Sprintf(part, "NEW."+quote(column))))
	})
}
