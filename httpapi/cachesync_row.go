package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// rowsOf returns the rows of events. spans is empty if each event has one row.
func (s *Server) rowsOf(ctx context.Context, events []api.RowEvent) (rows []fsm.RowRef, spans []byte, err error) {
	names := rowNames{s: s, known: map[string]fsm.Mapping{}}
	rows = make([]fsm.RowRef, 0, len(events))
	for i, e := range events {
		before := len(rows)
		if rows, err = names.add(ctx, rows, i, e); err != nil {
			return nil, nil, err
		}
		if n := len(rows) - before; n != 1 || spans != nil {
			for spans == nil || len(spans) < i {
				spans = append(spans, 1)
			}
			spans = append(spans[:i], byte(n))
		}
	}
	for name := range names.known {
		s.cfg.Outbox.KeepGuards(name)
	}
	return rows, spans, nil
}

// rowNames converts the rows of one request to canonical form. It looks up each mapping once.
type rowNames struct {
	s     *Server
	known map[string]fsm.Mapping
}

// add appends the rows of an event. at is the event's position in the request.
func (n rowNames) add(ctx context.Context, rows []fsm.RowRef, at int, e api.RowEvent) ([]fsm.RowRef, error) {
	m, err := n.mapping(ctx, e.Mapping)
	if err != nil {
		return nil, err
	}
	keys, err := n.s.cfg.Mappings.Keys(ctx, m, RowKeys{PK: e.PK, Old: e.OldKey, New: e.NewKey})
	_, isUnkeyed := errors.AsType[*mapping.UnkeyedError](err)
	if err != nil && !isUnkeyed {
		return nil, n.s.badKey(ctx, eventField(at), err)
	}

	// If a row gets values that no key can hold, its former key must still be invalidated, so only an event without any key is refused.
	if isUnkeyed && len(keys) == 0 {
		return nil, n.s.badKey(ctx, eventField(at), err)
	}

	isTooLong := func(key string) bool { return len(key) > api.PKBytesMax }
	if long := slices.IndexFunc(keys, isTooLong); long >= 0 {
		// Quiesce never writes such a key. But an application may have cached it, and must learn that it is not invalidated.
		refusal := overLimit(api.CodePKInvalid, eventField(at)+fmt.Sprintf(": the key has %d bytes", len(keys[long])), api.PKBytesMax)
		if keys = slices.DeleteFunc(keys, isTooLong); len(keys) == 0 || mapping.SpecOf(m.Spec).Mode == mapping.Invalidate {
			return nil, refusal
		}
	}

	for _, key := range keys {
		rows = append(rows, fsm.RowRef{Mapping: e.Mapping, PK: key})
	}
	return rows, nil
}

func eventField(at int) string { return fmt.Sprintf("body.events[%d]", at) }

// ref returns the row with a key, under the name that its event in a request has.
func (n rowNames) ref(ctx context.Context, field, mapping string, key []json.RawMessage) (fsm.RowRef, error) {
	return n.refWithin(ctx, field, mapping, key, api.PKBytesMax)
}

// wholeRef returns the row with a key, under the name that its captured changes have. That name may be longer.
func (n rowNames) wholeRef(ctx context.Context, field, mapping string, key []json.RawMessage) (fsm.RowRef, error) {
	return n.refWithin(ctx, field, mapping, key, fsm.VeryLongPKBytesMax)
}

func (n rowNames) refWithin(ctx context.Context, field, mapping string, key []json.RawMessage, bytesMax int) (fsm.RowRef, error) {
	m, err := n.mapping(ctx, mapping)
	if err != nil {
		return fsm.RowRef{}, err
	}
	canonical, err := n.s.cfg.Mappings.Key(ctx, m, key, bytesMax)
	switch {
	case err != nil:
		return fsm.RowRef{}, n.s.badKey(ctx, field, err)
	case canonical == "":
		return fsm.RowRef{}, n.s.badKey(ctx, field, &InvalidError{Faults: []api.Fault{{Field: "pk", Reason: "contains NULL, so it identifies no row"}}})
	case len(canonical) > bytesMax:
		return fsm.RowRef{}, overLimit(api.CodePKInvalid, field+fmt.Sprintf(".pk: has %d bytes", len(canonical)), uint64(bytesMax))
	}
	return fsm.RowRef{Mapping: mapping, PK: canonical}, nil
}

func (s *Server) badKey(ctx context.Context, field string, err error) *refusal {
	return s.unmapped(ctx, err, api.CodePKInvalid).below(field)
}

func (n rowNames) mapping(ctx context.Context, name string) (fsm.Mapping, error) {
	if m, ok := n.known[name]; ok {
		return m, nil
	}
	if err := permit(ctx, access.Read, name); err != nil {
		return fsm.Mapping{}, err
	}
	m, found := n.look(name)
	if !found {
		// This node may be a new leader that has not applied all entries yet.
		if err := n.s.fresh(ctx, api.Linearizable); err != nil {
			return m, err
		}
		if m, found = n.look(name); !found {
			return m, absent(fsm.CodeMappingNotFound, name, 0)
		}
	}
	n.known[name] = m
	return m, nil
}

func (n rowNames) look(name string) (m fsm.Mapping, found bool) {
	n.s.rep.View(func(st *fsm.State) { m, found = st.Mapping(name) })
	return m, found
}

// RowListing is the query for lists about rows of tables.
type RowListing struct {
	Listing
	Mapping string `query:"mapping" maxLength:"63"`
}

func (q *RowListing) only() string { return "" }

func (q *RowListing) concerns(_ view, key string) bool {
	mapping, _, _ := strings.Cut(key, "\x00")
	return q.Mapping == "" || q.Mapping == mapping
}

// rowKey returns the position of an event or dead letter in the order of the state, which is also the order of the
// pages.
func rowKey(mapping, pk string) string { return mapping + "\x00" + pk }

func rowAfter(p *page, mapping string) fsm.RowRef {
	name, pk, _ := strings.Cut(p.after, "\x00")
	if name < mapping {
		name, pk = mapping, ""
	}
	return fsm.RowRef{Mapping: name, PK: pk}
}

// rowWanted reports whether a row passes the filter, and whether later rows can pass it.
func rowWanted(filter, mapping string) (wanted, later bool) {
	return filter == "" || filter == mapping, filter == "" || mapping <= filter
}
