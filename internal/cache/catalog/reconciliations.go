package catalog

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// ReconciliationAsked has the options of a reconciliation that must fit its mapping.
type ReconciliationAsked struct {
	Mode     string // of api
	From, To []json.RawMessage
	Orphans  bool
}

// Reconciliation refuses options with which a reconciliation would fail at once.
func (m Mappings) Reconciliation(_ context.Context, record fsm.Mapping, asked ReconciliationAsked) (from, to string, err error) {
	rule, err := m.compile(record)
	if err != nil {
		return "", "", err
	}
	if !rule.NeedsRow() && rule.Compared() == nil && asked.Mode != api.ReconciliationInvalidate && !asked.Orphans {
		return "", "", fieldFault("mode", "Quiesce cannot read the values of this cache, so there is nothing to compare. To remove its keys gradually, run: quiesce cache repair "+record.Name)
	}
	if from, err = cursorOf(rule, "range.from", asked.From); err != nil {
		return "", "", err
	}
	to, err = cursorOf(rule, "range.to", asked.To)
	return from, to, err
}

func cursorOf(rule *mapping.Mapping, field string, raw []json.RawMessage) (string, error) {
	if len(raw) == 0 {
		return "", nil
	}
	cursor, err := rule.Cursor(raw)
	var wrong *mapping.KeyError
	switch {
	case errors.As(err, &wrong):
		return "", fieldFault(field, wrong.Error())
	case err != nil:
		return "", err
	}
	return mapping.EncodeKey(cursor), nil
}

func fieldFault(field, reason string) error {
	return &mapping.InvalidError{Faults: []mapping.Fault{{Field: field, Reason: reason}}}
}
