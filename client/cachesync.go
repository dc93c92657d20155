package client

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/quiescehq/quiesce/client/api"
)

// ErrPK means that a primary key is of a type that a key cannot have.
var ErrPK = errors.New("client: a primary key is an integer, a string, a UUID, or a slice of these")

// EventToken is the position of an event in the order of all changes.
type EventToken = api.EventToken

// Enqueue reports that rows have changed, so that their cache keys may be stale. Call it after the commit. If it
// returns no error, the cluster will update the cache, even if this process ends. Tokens are in the order of pks.
//
// A pk is an integer, a string in MySQL's form, a type that the driver sends as one of these, such as a UUID, or for a composite key a
// slice of them in primary-key order.
// Concurrent calls share requests. If ctx ends first or the cluster is away, ErrUnavailable means that the events were
// not sent, and ErrOutcomeUnknown that they may have been accepted. [App.Sync] keeps events through an outage.
func (c *Client) Enqueue(ctx context.Context, mapping string, pks ...any) ([]EventToken, error) {
	events := make([]api.RowEvent, 0, len(pks))
	for _, pk := range pks {
		parts, err := encodePK(pk)
		if err != nil {
			return nil, err
		}
		events = append(events, api.RowEvent{Mapping: mapping, PK: parts})
	}
	tokens := make([]EventToken, 0, len(events))
	for len(events) > 0 {
		n := min(len(events), api.EventsMax)
		got, err := c.enqueue(ctx, c.events, events[:n])
		if err != nil {
			return tokens, fmt.Errorf("enqueue %d events of %s: %w", len(events), mapping, err)
		}
		tokens, events = append(tokens, got...), events[n:]
	}
	return tokens, nil
}

// encodePK returns every part of a primary key as text. Unlike a JSON number, text is exact beyond 2^53.
func encodePK(pk any) ([]json.RawMessage, error) {
	v := reflect.ValueOf(pk)
	if v.Kind() != reflect.Slice {
		part, err := encodePart(v)
		return []json.RawMessage{part}, err
	}
	if v.Len() == 0 || v.Len() > api.PKPartsMax {
		return nil, fmt.Errorf("%w: it has %d parts", ErrPK, v.Len())
	}
	parts := make([]json.RawMessage, v.Len())
	for i := range parts {
		part := v.Index(i)
		if part.Kind() == reflect.Interface {
			part = part.Elem()
		}
		var err error
		if parts[i], err = encodePart(part); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

func encodePart(v reflect.Value) (json.RawMessage, error) {
	// The column has what the driver sends. Bytes stay refused, because they do not show whether the column has them or a text of them.
	if v.IsValid() {
		switch sent, _ := driver.DefaultParameterConverter.ConvertValue(v.Interface()); sent.(type) { // it is nil after an error
		case string, int64:
			v = reflect.ValueOf(sent)
		}
	}

	var text string
	switch {
	case v.Kind() == reflect.String:
		text = v.String()
	case v.IsValid() && v.CanInt():
		text = strconv.FormatInt(v.Int(), 10)
	case v.IsValid() && v.CanUint():
		text = strconv.FormatUint(v.Uint(), 10)
	default:
		return nil, fmt.Errorf("%w: got %v; pass the text that the column has, or its bytes in hexadecimal", ErrPK, v)
	}
	return json.Marshal(text)
}

// withFormerIDsApart moves the old key of a change to a further change, if both its keys have an id such as a UUID. An event names at most
// two keys, and the leader needs both for one UUID where a column may store it with or without its dashes.
func withFormerIDsApart(changes []Change) []Change {
	all := changes
	for i, c := range changes {
		hasNewID := hasID(c.NewKey) || (c.NewKey == nil && hasID(c.PK))
		if !hasID(c.OldKey) || !hasNewID {
			continue
		}

		if len(all) == len(changes) { // the slice belongs to the caller
			all = slices.Clone(changes)
		}
		all[i].OldKey = nil
		all = append(all, Change{Mapping: c.Mapping, OldKey: c.OldKey})
	}
	return all
}

// hasID reports whether a key has a part that is neither a text nor a number, such as a UUID.
func hasID(key any) bool {
	v := reflect.Indirect(reflect.ValueOf(key))
	if v.Kind() != reflect.Slice {
		return v.Kind() == reflect.Array || v.Kind() == reflect.Struct
	}

	for i := range v.Len() {
		if hasID(v.Index(i).Interface()) {
			return true
		}
	}
	return false
}

// enqueue sends events, which are accepted all or none. They share a request with the events of other callers.
func (c *Client) enqueue(ctx context.Context, by *batches, events []api.RowEvent) ([]EventToken, error) {
	o, err := newOp(api.OpEnqueue, api.EnqueueEvents{Events: events})
	if err != nil {
		return nil, err
	}
	if err := by.do(ctx, o); err != nil {
		return nil, err
	}
	var answer api.Enqueued
	if err := o.result(&answer); err != nil {
		return nil, err
	}
	if len(answer.Events) != len(events) {
		return nil, fmt.Errorf("client: %d events were answered with %d tokens", len(events), len(answer.Events))
	}
	return answer.Events, nil
}
