package httpapi

import (
	"context"
	"encoding/json"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// servicePatch is a JSON merge patch (RFC 7396) of api.PutService: absent fields stay unchanged, null means the
// default.
type servicePatch struct {
	rules          api.PutService
	given, cleanup map[string]json.RawMessage // by name, including null values
}

func (b *servicePatch) UnmarshalJSON(body []byte) error {
	if err := json.Unmarshal(body, &b.given); err != nil {
		return err
	}
	if cleanup, ok := b.given["cleanup"]; ok {
		if err := json.Unmarshal(cleanup, &b.cleanup); err != nil {
			return err
		}
	}
	return json.Unmarshal(body, &b.rules)
}

// Schema implements huma's interface. It returns the schema of api.PutService, with null allowed everywhere and no
// required fields.
func (servicePatch) Schema(r huma.Registry) *huma.Schema {
	const name = patchSchema
	r.Map()[name] = patchOf(r, r.Schema(reflect.TypeFor[api.PutService](), false, ""))
	return &huma.Schema{Ref: "#/components/schemas/" + name}
}

func patchOf(r huma.Registry, s *huma.Schema) *huma.Schema {
	out := &huma.Schema{Type: huma.TypeObject, Description: s.Description, AdditionalProperties: false}
	out.Properties = map[string]*huma.Schema{}
	for name, property := range s.Properties {
		one := *property
		if one.Ref != "" {
			one = *patchOf(r, r.SchemaFromRef(one.Ref))
			one.Description = property.Description
		}
		one.Nullable = true
		out.Properties[name] = &one
	}
	out.PrecomputeMessages()
	return out
}

func (s *Server) patchService() operation[servicePatch, api.ServiceVersion] {
	return operation[servicePatch, api.ServiceVersion]{s: s, name: api.OpPatchService, answer: serviceVersion,
		command: func(ctx context.Context, c call[servicePatch]) (fsm.Command, error) {
			out, err := s.serviceCommand(ctx, c.subject, c.ifMatch, &c.body.rules)
			out.Keep = c.body.kept()
			for name, to := range map[string]*fsm.Switch{"read_only": &out.ReadOnly, "freeze": &out.Freeze} {
				if _, given := c.body.given[name]; given && *to == fsm.SwitchAsIs {
					*to = fsm.SwitchOff // null
				}
			}
			return out, err
		},
	}
}

// kept returns the fields that the patch does not have. The four budgets are one field, because a service has only one
// of them.
func (b *servicePatch) kept() fsm.ServiceFields {
	kept := fsm.ServiceExists
	for _, f := range []struct {
		field fsm.ServiceFields
		in    map[string]json.RawMessage
		names []string
	}{
		{fsm.ServiceReplicas, b.given, []string{"replicas"}},
		{fsm.ServiceBudget, b.given, []string{
			"max_unavailable", "max_unavailable_percent", "min_available", "min_available_percent",
		}},
		{fsm.ServiceSettle, b.given, []string{"min_ready_ms"}},
		{fsm.ServiceRestartHold, b.given, []string{"restart_wait_ms"}},
		{fsm.ServiceLostHold, b.given, []string{"lost_wait_ms"}},
		{fsm.ServiceDependsOn, b.given, []string{"depends_on"}},
		{fsm.ServiceCleanupTarget, b.cleanup, []string{"target"}},
		{fsm.ServiceCleanupPatterns, b.cleanup, []string{"patterns"}},
		{fsm.ServiceCleanupDelay, b.cleanup, []string{"delay_ms"}},
	} {
		named := false
		for _, name := range f.names {
			_, given := f.in[name]
			named = named || given
		}
		if !named {
			kept |= f.field
		}
	}
	if _, given := b.given["cleanup"]; given && b.rules.Cleanup == nil {
		kept &^= fsm.ServiceCleanupAll // null
	}
	return kept
}
