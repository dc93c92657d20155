package mysql

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	triggerNameMax    = 64 // the server's limit
	triggerPrefix     = "quiesce_"
	standInSuffix     = "_"
	triggerHashDigits = 12
)

// ErrTrigger means that a mapping cannot have triggers.
var ErrTrigger = errors.New("no triggers for this cache")

// TriggerSpec describes the changes for which triggers write outbox rows.
type TriggerSpec struct {
	Mapping     string
	Table       string
	PrimaryKey  []string
	KeyColumns  []string // of the mapping's keys, in their order; empty: the primary key
	Columns     []string // besides the key columns: an UPDATE that changes none of these columns writes nothing
	EveryUpdate bool     // write for each UPDATE

	// Present has the columns as they are now, so that a check notices triggers that were written for other types. It may be empty.
	Present []mapping.Column

	Embedded []TriggerSpec // tables whose rows name the key of their parent

	keepsLongTexts bool // an application makes the keys, so a text in them may be longer than keyRunesKept

	part string // tells the triggers of an embedded table from others on the same table
}

// TriggerSpecOf returns what the triggers of a mapping must report. One that only removes keys does not know which
// columns the cached object has, so every column may matter.
func TriggerSpecOf(name string, spec mapping.Spec) TriggerSpec {
	out := TriggerSpec{Mapping: name, Table: spec.Table, PrimaryKey: spec.PrimaryKey, KeyColumns: spec.KeyColumns, EveryUpdate: spec.Mode == mapping.Invalidate}
	out.keepsLongTexts = spec.Mode == mapping.Invalidate
	for _, column := range spec.Columns {
		out.Columns = append(out.Columns, column.Name)
	}
	for _, condition := range spec.Where {
		out.Columns = append(out.Columns, condition.Column)
	}
	for _, l := range spec.Lists() {
		if spec.Group != nil {
			out.Columns = append(l.Uses(), spec.PrimaryKey...)
			continue
		}
		out.Embedded = append(out.Embedded, TriggerSpec{Mapping: name, Table: l.Table, KeyColumns: l.KeyColumns, Columns: l.Uses(), EveryUpdate: out.EveryUpdate, part: l.As + "\x00"})
	}
	return out
}

func (spec TriggerSpec) key() []string {
	if len(spec.KeyColumns) > 0 {
		return spec.KeyColumns
	}
	return spec.PrimaryKey
}

// Trigger is one trigger. Its body is one compound statement.
type Trigger struct {
	Name   string
	Event  string // INSERT, UPDATE or DELETE
	Before bool
	Table  string
	Body   string
}

// Statement returns the statement that creates the trigger. It contains semicolons, so a client that splits its input
// at semicolons needs another delimiter.
func (t Trigger) Statement() string { return t.create(t.Name) }

func (t Trigger) create(name string) string {
	timing := " AFTER "
	if t.Before {
		timing = " BEFORE "
	}
	return "CREATE TRIGGER " + quote(name) + timing + t.Event + " ON " + quote(t.Table) + " FOR EACH ROW " + t.Body
}

func (t Trigger) standIn() string { return t.Name + standInSuffix }

func dropTrigger(name string) string { return "DROP TRIGGER IF EXISTS " + quote(name) }

// TriggerPlan has the triggers of a mapping: three on its table, and then those that report cascades and embedded rows.
type TriggerPlan struct {
	Triggers []Trigger
	Cascades []Cascade

	mapping string
}

// Ancestors returns the tables with triggers that report cascades.
func (p TriggerPlan) Ancestors() (tables []string) {
	for _, t := range p.Triggers {
		if t.Before {
			tables = append(tables, t.Table)
		}
	}
	return distinct(tables)
}

// Unreported describes a cascade that the triggers miss, or returns "".
func (p TriggerPlan) Unreported() string {
	for _, k := range p.Cascades {
		if k.Elsewhere {
			return fmt.Sprintf("foreign key %s changes rows of %s when table %s of another database changes, which no trigger reports", k.Constraint, k.Table, k.Parent)
		}
	}
	return ""
}

// TriggerSession must be executed in the same session before the triggers are created, because the server stores the
// session's modes and character set with each trigger.
var TriggerSession = []string{"SET NAMES utf8mb4", "SET SESSION sql_mode = 'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION'"}

// triggerNames returns the names of the triggers after INSERT, UPDATE and DELETE. If the name of a mapping is too long,
// it is truncated and a hash is added.
func triggerNames(mapping string) [3]string {
	base := triggerPrefix + mapping
	if room := triggerNameMax - len("_ai") - len(standInSuffix); len(base) > room {
		sum := sha256.Sum256([]byte(mapping))
		base = base[:room-1-triggerHashDigits] + "_" + hex.EncodeToString(sum[:])[:triggerHashDigits]
	}
	return [3]string{base + "_ai", base + "_au", base + "_ad"}
}

// cascadePrefix returns how the names of all triggers of a mapping begin.
func cascadePrefix(mapping string) string { return fmt.Sprintf("%s%.38s", triggerPrefix, mapping) }

// PlanTriggers reads the table and returns the triggers of a mapping. It changes nothing.
func (s *Schema) PlanTriggers(ctx context.Context, spec TriggerSpec) (TriggerPlan, error) {
	return s.source.planAll(ctx, spec)
}

// PlanTriggers is [Schema.PlanTriggers] for an account that only reads.
func (s *Source) PlanTriggers(ctx context.Context, spec TriggerSpec) (TriggerPlan, error) {
	return s.planAll(ctx, spec)
}

func (s *Source) planAll(ctx context.Context, spec TriggerSpec) (TriggerPlan, error) {
	cascades, err := s.cascades(ctx, spec.Table)
	if err != nil {
		return TriggerPlan{}, err
	}
	plan, err := s.planTriggers(ctx, spec, cascades)
	for _, child := range spec.Embedded {
		var own TriggerPlan
		if err == nil {
			own, err = s.planEmbedded(ctx, spec, child)
		}
		plan.Triggers, plan.Cascades = append(plan.Triggers, own.Triggers...), append(plan.Cascades, own.Cascades...)
	}
	return plan, err
}

// planEmbedded returns the triggers for an embedded table. A cascade from the parent needs none: the parent has its own.
func (s *Source) planEmbedded(ctx context.Context, parent, spec TriggerSpec) (TriggerPlan, error) {
	cascades, err := s.cascades(ctx, spec.Table)
	if err != nil {
		return TriggerPlan{}, err
	}
	indexes, err := s.indexes(ctx, spec.Table)
	if err != nil {
		return TriggerPlan{}, err
	}
	for _, x := range indexes { // the primary key is the end of its order
		if x.identifies() {
			spec.Columns = slices.Concat(spec.Columns, x.columns)
		}
	}
	cascades = slices.DeleteFunc(cascades, func(k Cascade) bool {
		return k.Table == spec.Table && k.Parent == parent.Table && !k.Elsewhere && slices.Equal(k.columns, spec.KeyColumns) && slices.Equal(k.referenced, parent.key()) && spec.Table != parent.Table
	})
	plan, err := s.planTriggers(ctx, spec, cascades)
	for i := range min(len(plan.Triggers), triggersOfMapping) {
		plan.Triggers[i].Name = spec.otherName(spec.Table, "e"+strings.ToLower(plan.Triggers[i].Event[:1]))
	}
	return plan, err
}

// otherName returns the name of a trigger beside the mapping's three.
func (spec TriggerSpec) otherName(table, suffix string) string {
	sum := sha256.Sum256([]byte(spec.Mapping + "\x00" + spec.part + table))
	return fmt.Sprintf("%s_%x_%s", cascadePrefix(spec.Mapping), sum[:triggerHashDigits/2], suffix)
}

func (s *Source) planTriggers(ctx context.Context, spec TriggerSpec, cascades []Cascade) (TriggerPlan, error) {
	writer := triggerWriter{spec: spec, columns: map[string]mapping.Column{}, key: spec.key()}
	err := s.describeTable(ctx, `SELECT COLUMN_TYPE AS type, COLUMN_NAME AS name FROM information_schema.COLUMNS
		WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ?`, []any{s.database, spec.Table}, func(cell map[string]string) {
		writer.columns[cell["name"]] = mapping.NewColumn(cell["name"], cell["type"], false)
	})
	if err != nil {
		return TriggerPlan{}, err
	}
	if len(writer.columns) == 0 {
		return TriggerPlan{}, fmt.Errorf("source %s: %w: database %q has no table %q that this account may see", s.name, ErrTableChanged, s.database, spec.Table)
	}
	if err := writer.check(); err != nil {
		return TriggerPlan{}, fmt.Errorf("source %s: %w", s.name, err)
	}
	for _, k := range cascades {
		if len(k.columns) == 0 {
			return TriggerPlan{}, fmt.Errorf("source %s: %w: it may not see the columns of foreign key %s: grant it SELECT on table %s", s.name, ErrDenied, k.Constraint, k.Table)
		}
	}
	return TriggerPlan{Triggers: append(writer.triggers(), writer.cascadeTriggers(cascades)...), Cascades: cascades, mapping: spec.Mapping}, nil
}

// triggerWriter generates the triggers of one mapping.
type triggerWriter struct {
	spec    TriggerSpec
	columns map[string]mapping.Column
	key     []string
}

func (w triggerWriter) check() error {
	if len(w.key) == 0 || w.spec.Mapping == "" {
		return fmt.Errorf("%w: it has no key columns or no name", ErrTrigger)
	}
	for _, name := range slices.Concat(w.key, w.spec.Columns) {
		if w.columns[name].Type == "" {
			return fmt.Errorf("%w: table %q has no column %q", ErrTableChanged, w.spec.Table, name)
		}
	}
	for _, name := range w.key {
		if keyPart(w.columns[name]) == "" {
			return fmt.Errorf("%w: column %q of type %s is no part of a key", ErrTrigger, name, w.columns[name].Base())
		}
	}
	return nil
}

// triggers returns the triggers. Each first stores the key in a variable. If a column no longer exists, the outbox row
// has [OutboxWhole].
func (w triggerWriter) triggers() []Trigger {
	names := triggerNames(w.spec.Mapping)
	now, was := "new_key", "old_key" // columns of the outbox table
	if w.byPrimaryKey() {
		now, was = "pk", "pk"
	}
	update := attempt("SET now_key = "+w.ownArray("NEW")) + attempt("SET was_key = IF("+w.same(w.key)+", NULL, "+w.ownArray("OLD")+")") + w.insert(now, true)
	if !w.spec.EveryUpdate {
		update = attempt("SET same = "+w.same(distinct(slices.Concat(w.key, w.spec.Columns)))) + "IF same IS NOT TRUE THEN " + update + "END IF; "
	}
	body := func(statements string) string {
		return "BEGIN DECLARE same BOOL; DECLARE now_key, was_key LONGTEXT CHARACTER SET utf8mb4; " + statements + "END"
	}
	return []Trigger{
		{Name: names[0], Event: "INSERT", Table: w.spec.Table, Body: body(attempt("SET now_key = "+w.ownArray("NEW")) + w.insert(now, false))},
		{Name: names[1], Event: "UPDATE", Table: w.spec.Table, Body: body(update)},
		{Name: names[2], Event: "DELETE", Table: w.spec.Table, Body: body(attempt("SET now_key = "+w.ownArray("OLD")) + w.insert(was, false))},
	}
}

// attempt wraps a statement that may use columns that no longer exist or have another type. The server resolves columns
// when the trigger runs, and an error would make the application's statement fail. If the wrapped statement fails, the
// variables that it sets stay NULL. The handler applies only to this statement, because a failed INSERT into the outbox
// table must not be ignored.
func attempt(statement string) string {
	return "BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; " + statement + "; END; "
}

func (w triggerWriter) byPrimaryKey() bool { return slices.Equal(w.key, w.spec.PrimaryKey) }

// insert returns the statement that writes one outbox row. It uses VALUES, because with SELECT the table's AUTO-INC
// lock would be held until the end of the statement.
func (w triggerWriter) insert(column string, moved bool) string {
	old, value := "", ""
	if moved {
		old, value = ", old_key", ", was_key"
	}
	return "INSERT INTO quiesce_outbox (mapping, " + column + old + ") VALUES (" + quotedText(w.spec.Mapping) + ", IFNULL(now_key, " + quotedText(OutboxWhole) + ")" + value + "); "
}

// array returns an expression for a row's key as a JSON array of strings.
func (w triggerWriter) array(row string) string {
	parts := make([]string, len(w.key))
	for i, name := range w.key {
		parts[i] = fmt.Sprintf(keyPart(w.columns[name]), row+"."+quote(name))
	}
	return "JSON_ARRAY(" + strings.Join(parts, ", ") + ")"
}

// same returns an expression for whether columns have the same value before and after, whatever types they have when
// the trigger runs. It also compares texts byte by byte, because most collations treat 'a' and 'A ' as equal, but a
// cache does not. It does not compare only the text of a FLOAT, which would hide small changes.
func (w triggerWriter) same(columns []string) string {
	parts := make([]string, len(columns))
	for i, name := range columns {
		form := "CAST(%s AS BINARY)"
		switch base := w.columns[name].Base(); {
		case base == "json":
			form = "CAST(CAST(%s AS CHAR CHARACTER SET utf8mb4) AS BINARY)"
		case base == "timestamp" && slices.Contains(w.key, name): // a local time occurs twice when summer time ends
			form = "UNIX_TIMESTAMP(%s)"
		}
		before, after := "OLD."+quote(name), "NEW."+quote(name)
		parts[i] = before + " <=> " + after + " AND " + fmt.Sprintf(form, before) + " <=> " + fmt.Sprintf(form, after)
	}
	return strings.Join(parts, " AND ")
}

func distinct(names []string) []string {
	var out []string
	for _, name := range names {
		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// quotedText quotes a text without backslashes, which some modes do not treat as escapes.
func quotedText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
