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
	out, own := map[string]storedTrigger{}, triggerNames(mapping)

	// TRIGGER_SCHEMA has the same value, but with it MariaDB opens the tables of all databases, and fails while DDL has locked one.
	return out, s.each(ctx, `SELECT TRIGGER_NAME AS name, EVENT_MANIPULATION AS event, ACTION_TIMING AS timing, EVENT_OBJECT_TABLE AS place, ACTION_STATEMENT AS body,
		DEFINER AS definer, CREATED AS created FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = ? AND LEFT(TRIGGER_NAME, ?) = ?`,
		[]any{s.database, len(cascadePrefix(mapping)), cascadePrefix(mapping)}, func(cell map[string]string) {
			name := cell["name"]
			if slices.Contains(own[:], strings.TrimSuffix(name, standInSuffix)) || strings.Contains(cell["body"], "VALUES ("+quotedText(mapping)+", ") {
				out[name] = storedTrigger{Trigger{Name: name, Event: cell["event"], Before: cell["timing"] == "BEFORE", Table: cell["place"], Body: cell["body"]}, cell["definer"], cell["created"]}
			}
		})
}

// same reports whether a stored trigger is the wanted one.
func (s *Source) same(ctx context.Context, have storedTrigger, want Trigger) bool {
	return have.Body == want.Body && have.Event == want.Event && have.Before == want.Before && s.sameTable(ctx, have.Table, want.Table)
}

// TriggerState describes which triggers of a mapping exist, as far as the account may see them.
type TriggerState struct {
	InPlace   int    // of three, on the mapping's table
	Elsewhere string // another table with some of them, because the two tables were swapped
	Outdated  string // what they miss although all three are in place
	Created   string // changes when one of them is created anew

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
func (o *OutboxSource) Triggers(ctx context.Context, spec TriggerSpec) (state TriggerState, err error) {
	s := o.source
	a, err := o.account(ctx)
	if err != nil {
		return state, err
	}
	found, err := s.triggers(ctx, spec.Mapping)
	if err != nil {
		return state, err
	}

	for _, name := range triggerNames(spec.Mapping) {
		if t, there := found[name]; there && s.sameTable(ctx, t.Table, spec.Table) {
			state.InPlace++
		} else if there {
			state.Elsewhere = t.Table
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		state.Created += name + " " + found[name].created + "\n"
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
		return "its triggers report other key columns than the mapping has"
	}
	for _, column := range spec.key() {
		conversion, rest, named := strings.Cut(insert, "NEW."+quote(column))
		if !named {
			return "its triggers report other key columns than the mapping has"
		}
		if spec.misreads(column, conversion) {
			return "its triggers were written for another type of column " + column + ", so changes are missed"
		}
		insert = rest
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

// misreads reports whether a key column has changed between text and bytes since a trigger got its conversion. The trigger then names
// another row, or none, without any error. The triggers of all releases write bytes, and only bytes, in hexadecimal.
func (spec TriggerSpec) misreads(column, conversion string) bool {
	at := slices.IndexFunc(spec.Present, func(c mapping.Column) bool { return c.Table == "" && c.Name == column })
	if at < 0 {
		return false
	}

	const hexadecimal = "HEX("
	wanted := keyPart(spec.Present[at])
	return wanted != "" && strings.Contains(wanted, hexadecimal) != strings.Contains(conversion, hexadecimal)
}
