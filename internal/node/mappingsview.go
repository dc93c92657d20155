package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/httpapi"
	"github.com/quiescehq/quiesce/internal/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// mappingsView implements httpapi.Mappings.
type mappingsView struct{ catalog catalog.Mappings }

// Check implements httpapi.Mappings.
func (v mappingsView) Check(ctx context.Context, name string, spec []byte) (httpapi.Checked, error) {
	checked, err := v.catalog.Check(ctx, name, spec)
	return httpapi.Checked(checked), edgeError(err)
}

// Inspect implements httpapi.Mappings.
func (v mappingsView) Inspect(ctx context.Context, name string, spec []byte) (api.MappingCheck, error) {
	found, err := v.catalog.Inspect(ctx, name, spec)
	return found, edgeError(err)
}

// Table describes a table for httpapi.
func (v mappingsView) Table(ctx context.Context, source, name string) (api.Table, error) {
	table, err := v.catalog.Table(ctx, source, name)
	return table, edgeError(err)
}

// Key implements httpapi.Mappings.
func (v mappingsView) Key(ctx context.Context, m fsm.Mapping, key []json.RawMessage) (string, error) {
	canonical, err := v.catalog.Key(ctx, m, key)
	return canonical, edgeError(err)
}

// Keys implements httpapi.Mappings.
func (v mappingsView) Keys(ctx context.Context, m fsm.Mapping, e httpapi.RowKeys) ([]string, error) {
	keys, err := v.catalog.Keys(ctx, m, catalog.RowKeys(e))
	return keys, edgeError(err)
}

// Look implements httpapi.Mappings.
func (v mappingsView) Look(ctx context.Context, m fsm.Mapping, key string) (api.KeyCheck, error) {
	shown, err := v.catalog.Look(ctx, m, key)
	return shown, edgeError(err)
}

// Reconciliation implements httpapi.Mappings.
func (v mappingsView) Reconciliation(ctx context.Context, m fsm.Mapping, asked httpapi.ReconciliationAsked) (string, string, error) {
	from, to, err := v.catalog.Reconciliation(ctx, m, catalog.ReconciliationAsked(asked))
	return from, to, edgeError(err)
}

// edgeError returns the error of package httpapi for one of package catalog.
func edgeError(err error) error {
	if invalid, ok := errors.AsType[*mapping.InvalidError](err); ok {
		out := &httpapi.InvalidError{}
		for _, f := range invalid.Faults {
			out.Faults = append(out.Faults, api.Fault{Field: f.Field, Reason: f.Reason})
		}
		return out
	}
	for _, pair := range []struct{ from, to error }{
		{catalog.ErrSourceUnreachable, httpapi.ErrSourceUnreachable},
		{catalog.ErrTargetUnreachable, httpapi.ErrTargetUnreachable},
		{catalog.ErrTableChanged, httpapi.ErrTableChanged},
	} {
		if errors.Is(err, pair.from) {
			return fmt.Errorf("%w%s", pair.to, strings.TrimPrefix(err.Error(), pair.from.Error()))
		}
	}
	return err
}
