package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const keyPartsMax = 16 // in the API's pk, old_key and new_key

// errMapper means that this version cannot use a mapping. The rows themselves may be valid.
var errMapper = errors.New("a cache of the state cannot be used by this version")

// sorted is the result of one reading, divided into valid and invalid rows.
type sorted struct {
	rows     []fsm.RowRef // without duplicates, in the order of their first occurrence
	accepted []uint64
	refused  []mysql.Refusal
	whole    map[string]string // mappings of which any row may have changed, with the cause
	missed   map[string]string // mappings with a malformed row, with the reason

	seen map[fsm.RowRef]bool // those of rows
}

func (s *sorted) add(refs []fsm.RowRef) {
	for _, ref := range refs {
		if !s.seen[ref] {
			s.seen[ref] = true
			s.rows = append(s.rows, ref)
		}
	}
}

// sort determines the keys of rows. It reads the state once.
func (m *mover) sort(ctx context.Context, rows []mysql.OutboxRow) (sorted, error) {
	mappings := m.mappings(rows)
	out := sorted{whole: map[string]string{}, missed: map[string]string{}, seen: map[fsm.RowRef]bool{}}
	for _, row := range rows {
		refs, err := m.rowsOf(ctx, mappings, row)
		switch {
		case errors.Is(err, ErrKey):
			out.refused = append(out.refused, mysql.Refusal{ID: row.ID, Reason: strings.TrimPrefix(err.Error(), ErrKey.Error()+": ")})
			if _, known := mappings[row.Mapping]; known {
				m.noteRefusal(out, row.Mapping, err)
			}
		case errors.Is(err, ErrWhole):
			out.whole[row.Mapping] = err.Error()
			out.accepted = append(out.accepted, row.ID)
		case err != nil:
			return sorted{}, fmt.Errorf("%w: row %d of cache %s: %w", errMapper, row.ID, row.Mapping, err)
		default:
			out.accepted = append(out.accepted, row.ID)
		}
		out.add(refs) // a refused row may still name some of its keys
	}
	m.noteMisnamed(ctx, &out, rows, mappings)
	return out, nil
}

// noteRefusal notes what a refused row means for its mapping. A malformed row may stand for any change, whereas a row that cannot have
// a key leaves no key stale.
func (m *mover) noteRefusal(out sorted, name string, err error) {
	if unkeyed, isUnkeyed := errors.AsType[*mapping.UnkeyedError](err); isUnkeyed {
		m.task.NoteUnkeyed(name, unkeyed.Row)
		return
	}
	out.missed[name] = "a change was moved to quiesce_refused: " + text.Clip(err.Error(), fsm.ErrorBytesMax/2)
}

func (m *mover) mappings(rows []mysql.OutboxRow) map[string]fsm.Mapping {
	known := map[string]fsm.Mapping{}
	m.task.Log.View(func(s *fsm.State) {
		for _, row := range rows {
			if record, ok := s.Mapping(row.Mapping); ok {
				known[row.Mapping] = record
			}
		}
	})
	return known
}

// rowsOf returns the rows that an outbox row names. It returns ErrKey if the outbox row is invalid. It does not check
// the mapping's source, because an unnecessary event does no harm.
func (m *mover) rowsOf(ctx context.Context, mappings map[string]fsm.Mapping, row mysql.OutboxRow) ([]fsm.RowRef, error) {
	record, ok := mappings[row.Mapping]
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: no such cache", ErrKey)
	case row.TooLong:
		row.TooLong = false
		others, _ := m.rowsOf(ctx, mappings, row) // the row is refused in any case, but its former key may be short
		return others, tooLong(record, fmt.Sprintf("a key of more than %d bytes", mysql.OutboxKeyBytesMax))
	case row.PK == nil && row.OldKey == nil && row.NewKey == nil:
		return nil, fmt.Errorf("%w: the row names none", ErrKey)
	}
	for _, key := range [][]byte{row.PK, row.OldKey, row.NewKey} {
		if string(key) == mysql.OutboxWhole {
			return nil, fmt.Errorf("%w: a trigger on table %s could not name a row that was written", ErrWhole, record.Table)
		}
	}
	var keys Keys
	if err := errors.Join(parse("pk", row.PK, &keys.PK), parse("old_key", row.OldKey, &keys.Old), parse("new_key", row.NewKey, &keys.New)); err != nil {
		return nil, err
	}
	named, err := m.task.Mapper.Keys(ctx, record, keys)
	if err != nil && len(named) == 0 {
		return nil, err
	}
	var refs []fsm.RowRef
	for _, key := range named {
		switch {
		case key == "": // a key with NULL identifies no row
		case len(key) > fsm.PKBytesMax && len(key) > keyBytesMax(record):
			err = tooLong(record, fmt.Sprintf("longer than %d bytes", keyBytesMax(record)))
		default:
			refs = append(refs, fsm.RowRef{Mapping: row.Mapping, PK: key})
		}
	}
	if len(refs) == 0 && err == nil && row.PK != nil && row.NewKey == nil {
		return nil, fmt.Errorf("%w: a primary key of table %s cannot be read as text", ErrWhole, record.Table)
	}
	return refs, err
}

// tooLong returns the error for key columns that no event can hold. Quiesce never writes the keys of such a row. But in an adopted
// cache, the row may also have keys that do without the long column, and those have missed its change.
func tooLong(record fsm.Mapping, reason string) error {
	err := fmt.Errorf("%w: %s", ErrKey, reason)
	if mapping.SpecOf(record.Spec).Mode == mapping.Invalidate {
		return err
	}
	return &mapping.UnkeyedError{Row: mapping.UnkeyedRow{Why: "its key columns are too long for an event"}, Err: err}
}

// keyBytesMax returns the length of the longest key that an event of a mapping can have.
func keyBytesMax(record fsm.Mapping) int {
	if mapping.SpecOf(record.Spec).Mode != mapping.Invalidate {
		return fsm.PKBytesMax
	}
	return fsm.VeryLongPKBytesMax
}

func parse(field string, text []byte, into *[]json.RawMessage) error {
	if text == nil {
		return nil
	}
	if err := json.Unmarshal(text, into); err != nil || len(*into) == 0 || len(*into) > keyPartsMax {
		return fmt.Errorf("%w: %s is no JSON array of 1 to %d strings", ErrKey, field, keyPartsMax)
	}
	return nil
}
