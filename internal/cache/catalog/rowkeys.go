package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// RowKeys has the keys with which an event identifies its row.
type RowKeys struct{ PK, Old, New []json.RawMessage }

// Keys returns the keys of an event. If the mapping's key columns are the primary key, an event has pk. Otherwise it has
// the old and new values of the key columns, because the row may change before it is read.
//
// If a key is invalid, Keys also checks the table, because a column may have been made wider. With the error it returns the keys
// of an adopted cache that do without the invalid parts. The error is a [mapping.UnkeyedError] if only the row's own values keep it
// from having a key, and then the row's former key is returned too.
func (m Mappings) Keys(ctx context.Context, record fsm.Mapping, e RowKeys) ([]string, error) {
	keys, err := m.keys(record, e)
	if _, invalid := errors.AsType[*mapping.InvalidError](err); invalid {
		if now, moved := m.tables.lookLately(ctx, record); moved {
			return m.keys(now, e)
		}
	}
	return keys, err
}

// RequestKeys is [Mappings.Keys] for an event in a request to the API, which refuses a key of more than [api.PKBytesMax] bytes. A text
// of more than 255 characters is left out of such a key, so that the row's other keys are still invalidated.
func (m Mappings) RequestKeys(ctx context.Context, record fsm.Mapping, e RowKeys) ([]string, error) {
	m.forRequest = true
	return m.Keys(ctx, record, e)
}

func (m Mappings) keys(record fsm.Mapping, e RowKeys) ([]string, error) {
	rule, err := m.compile(record)
	if err != nil {
		return nil, err
	}
	if rule.Loose() && rule.Spec().Way == mapping.WayTrigger {
		e = widened(rule, e)
	}
	m.forTrigger = isAdoptedByTriggers(rule) && !m.forRequest

	// An application goes on reporting the keys that the specification has declared.
	isByPrimaryKey := rule.KeyIsPrimary()
	if rule.IsAdapted() {
		isByPrimaryKey = len(e.Old) == 0
	}

	now := namedKey{"new_key", e.New}
	if isByPrimaryKey && len(e.New) == 0 {
		now = namedKey{"pk", e.PK}
	}
	if len(e.Old) == 0 && len(now.raw) == 0 {
		return nil, &mapping.InvalidError{Faults: []mapping.Fault{{Field: now.field, Reason: "is needed: the cache's key columns are " + columnNames(rule.KeyColumns())}}}
	}

	// A row that could not have a key before its change has none in Redis either, unless an application has stored one.
	oldKey, oldErr := m.canonical(rule, namedKey{"old_key", e.Old})
	if _, hadNoKey := errors.AsType[*mapping.UnkeyedError](oldErr); hadNoKey && !isAdoptedByTriggers(rule) {
		oldErr = nil
	}
	newKey, newErr := m.canonical(rule, now)

	// A malformed key discredits the whole event, whereas a row that has lost its key still needs its former key invalidated.
	err = cmp.Or(oldErr, newErr)
	if _, lostKey := errors.AsType[*mapping.UnkeyedError](err); err != nil && !lostKey && !rule.Loose() {
		return nil, err
	}

	keys := slices.DeleteFunc(slices.Compact([]string{oldKey, newKey}), func(key string) bool { return key == "" })

	if isFromTrigger := rule.Spec().Way == mapping.WayTrigger && !m.forRequest; isFromTrigger { // it reports what the column has
		return keys, err
	}
	var others []string
	addOther := func(given namedKey, other []json.RawMessage) {
		key, _ := m.canonical(rule, namedKey{given.field, other}) // the given key had the same error
		if key != "" && !slices.Contains(keys, key) && !slices.Contains(others, key) {
			others = append(others, key)
		}
	}
	for _, given := range []namedKey{{"old_key", e.Old}, now} {
		// Nothing may say in which order a column has the bytes of a UUID, so the event stands for the rows of both orders.
		addOther(given, rule.WithSwappedUUIDs(given.raw))

		// An application that reports a UUID may store only its digits. The key as it was given still counts, because the column may have
		// either form, or may just have been widened. A request has room for only two keys of each of its events.
		if len(keys) == 1 {
			addOther(given, rule.WithoutDashes(given.raw))
		}
	}
	return append(keys, others...), err
}

func isAdoptedByTriggers(rule *mapping.Mapping) bool {
	return rule.Spec().Mode == mapping.Invalidate && rule.Spec().Way == mapping.WayTrigger
}

// widened completes the keys from triggers that do not know yet that the cache has got further key columns.
func widened(rule *mapping.Mapping, e RowKeys) RowKeys {
	primary := rule.Spec().PrimaryKey
	if len(e.New) == 0 && strings.HasPrefix(columnNames(rule.KeyColumns())+", ", strings.Join(primary, ", ")+", ") {
		e.New = e.PK
	}
	return RowKeys{PK: e.PK, Old: withNulls(rule, e.Old), New: withNulls(rule, e.New)}
}

// withNulls returns a key with null for the columns that it lacks at its end. No key stays none.
func withNulls(rule *mapping.Mapping, key []json.RawMessage) []json.RawMessage {
	for len(key) > 0 && len(key) < len(rule.KeyColumns()) {
		key = append(slices.Clip(key), json.RawMessage("null"))
	}
	return key
}

// withZeroTimestamps restores the zero TIMESTAMP in a key from a trigger, which converts that type through UNIX_TIMESTAMP. The result
// for zero is NULL or the start of 1970, depending on the server. No TIMESTAMP has the latter value, and mistaking a real NULL only
// invalidates one more key.
func withZeroTimestamps(columns []mapping.Column, key []json.RawMessage) []json.RawMessage {
	key = slices.Clone(key)
	for i, c := range columns[:min(len(columns), len(key))] {
		if c.Base() != "timestamp" {
			continue
		}

		midnight := strings.TrimSuffix("00:00:00."+strings.Repeat("0", c.Fsp), ".")
		if part := string(key[i]); part == "null" || part == `"1970-01-01 `+midnight+`"` {
			key[i] = json.RawMessage(`"0000-00-00 ` + midnight + `"`)
		}
	}
	return key
}

// namedKey is a key in an event, with the name of its field.
type namedKey struct {
	field string
	raw   []json.RawMessage
}

// canonical returns "" if there is no key, or it has a NULL.
func (m Mappings) canonical(rule *mapping.Mapping, k namedKey) (string, error) {
	if len(k.raw) == 0 {
		return "", nil
	}
	k.raw = mapping.ActiveParts(rule, k.raw)
	if m.forTrigger {
		k.raw = withZeroTimestamps(rule.KeyColumns(), k.raw)
	}
	tuple, err := rule.Tuple(k.raw)

	if tuple != nil {
		if why := m.whyNoEvent(rule, rule.EventKey(tuple)); why != "" {
			err = &mapping.KeyError{Part: -1, Reason: why}
		}
	}

	// The key is delivered all the same, because it may be whole.
	if why := rule.WhyCut(tuple); err == nil && why != "" && isAdoptedByTriggers(rule) {
		row, _ := rule.UnkeyedRowIn(k.raw, why)
		return rule.EventKey(tuple), &mapping.UnkeyedError{Row: row, Err: edgeErrorOf(k.field, &mapping.KeyError{Part: -1, Reason: why})}
	}

	if err != nil {
		tuple = rule.UsableTuple(k.raw)
		row, isUnkeyed := rule.UnkeyedRowIn(k.raw, err.Error())
		if err = edgeErrorOf(k.field, err); isUnkeyed {
			err = &mapping.UnkeyedError{Row: row, Err: err}
		}
	}
	if tuple == nil {
		return "", err
	}
	return rule.EventKey(tuple), err
}

// whyNoEvent returns why an event key is too long, or "". A request has a lower limit than the log.
func (m Mappings) whyNoEvent(rule *mapping.Mapping, key string) string {
	if m.forRequest {
		return rule.WhyNoEvent(key, api.PKBytesMax)
	}
	return rule.WhyNoEvent(key, fsm.VeryLongPKBytesMax)
}

func columnNames(columns []mapping.Column) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return strings.Join(names, ", ")
}

// Key returns the canonical form of a key, or "" if it has a NULL. If the columns that it adds from the row make the key longer than
// bytesMax, it leaves the long ones out, as [Mappings.RequestKeys] does.
func (m Mappings) Key(ctx context.Context, record fsm.Mapping, key []json.RawMessage, bytesMax int) (string, error) {
	rule, err := m.compile(record)
	if err != nil {
		return "", err
	}
	if rule.Loose() && len(key) > 0 && len(key) < len(rule.KeyColumns()) {
		whole, err := m.completeKey(ctx, m.rowsOf(record), rule, key)
		if len(whole) > bytesMax {
			return cmp.Or(rule.UsablePart(whole), whole), err
		}
		return whole, err
	}
	return m.canonical(rule, namedKey{"pk", key})
}

// completeKey returns the key of which a person has given only some columns: the primary key, and then the others come from the
// row, or else the first ones.
func (m Mappings) completeKey(ctx context.Context, source shard.Rows, rule *mapping.Mapping, given []json.RawMessage) (string, error) {
	key, placed := slices.Repeat([]json.RawMessage{json.RawMessage("null")}, len(rule.KeyColumns())), 0
	for i, c := range rule.KeyColumns() {
		if c.KeyPart > 0 && c.KeyPart <= len(given) {
			key[i] = given[c.KeyPart-1]
			placed++
		}
	}
	if placed != len(given) || placed != len(rule.Spec().PrimaryKey) || source == nil {
		return m.canonical(rule, namedKey{"pk", withNulls(rule, given)})
	}
	tuple, err := rule.Tuple(key)
	if err != nil || tuple == nil {
		return m.canonical(rule, namedKey{"pk", withNulls(rule, given)})
	}
	row, err := shard.ReadRow(ctx, source, rule.KeysOnly(), tuple)
	if row != nil && row.Key != nil {
		tuple = row.Key
	}
	return rule.EventKey(tuple), edgeError(err)
}

// Look reads a row and its keys in the cache.
func (m Mappings) Look(ctx context.Context, record fsm.Mapping, key string) (api.KeyCheck, error) {
	if record.Changed != "" {
		return api.KeyCheck{}, fmt.Errorf("%w: %s", ErrTableChanged, explain.Cause(record.Changed))
	}
	rule, err := m.compile(record)
	if err != nil {
		return api.KeyCheck{}, err
	}

	source, target := m.rowsOf(record), m.servers.Targets[record.Target]
	switch {
	case source == nil:
		return api.KeyCheck{}, fmt.Errorf("%w: this node's configuration names no source %s", ErrSourceUnreachable, record.Source)
	case target == nil:
		return api.KeyCheck{}, fmt.Errorf("%w: this node's configuration names no target %s", ErrTargetUnreachable, record.Target)
	}

	shown, err := look(ctx, rule, source, target, key)
	if errors.Is(err, mysql.ErrTableChanged) {
		if now, moved := m.tables.lookLately(ctx, record); moved {
			return m.Look(ctx, now, key)
		}
		return api.KeyCheck{}, fmt.Errorf("%w: declare the cache again", ErrTableChanged)
	}

	// Somebody who looks at a key right after a migration should not have to wait for the regular check of the table.
	if err == nil && rule.NeedsRow() {
		now, _ := m.tables.lookLately(ctx, record)
		shown.Note = explain.MissingColumns(now)
	}
	return shown, edgeError(err)
}
