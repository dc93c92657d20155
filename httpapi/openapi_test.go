package httpapi

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/quiescehq/quiesce/client/api"
)

// contract contains the operations of the API's documentation that this version serves.
var contract = []string{
	"GET /", "GET /healthz", "GET /readyz", "GET /metrics", "GET /openapi.json",
	"GET /v1/cluster", "POST /v1/cluster/nodes/{id}/admit", "DELETE /v1/cluster/nodes/{id}", "POST /v1/cluster/transfer", "GET /v1/cluster/backup", "POST /v1/cluster/restore",
	"POST /v1/cluster/nodes/{id}/lead", "POST /v1/cluster/upgrade/finish",
	"POST /v1/sessions", "POST /v1/sessions/keepalive", "DELETE /v1/sessions/{id}", "GET /v1/sessions", "GET /v1/sessions/{id}",
	"POST /v1/batch",
	"POST /v1/tokens", "GET /v1/tokens", "GET /v1/tokens/{name}", "DELETE /v1/tokens/{name}", "PUT /v1/tokens/{name}/rights",
	"POST /v1/tokens/{name}/renew", "POST /v1/tokens/{name}/end-secret", "POST /v1/tokens/{name}/test",
	"POST /v1/locks/acquire", "POST /v1/locks/release", "POST /v1/locks/cancel", "POST /v1/locks/validate", "GET /v1/locks",
	"POST /v1/locks/confirm",
	"POST /v1/locks/downgrade", "POST /v1/locks/handoff", "POST /v1/locks/revoke", "POST /v1/locks/force-release", "GET /v1/locks/deadlocks",
	"POST /v1/elections/campaign", "POST /v1/elections/proclaim", "POST /v1/elections/resign", "GET /v1/elections", "GET /v1/elections/observe",
	"GET /v1/audit", "GET /v1/events",
	"PUT /v1/services/{name}", "PATCH /v1/services/{name}", "GET /v1/services/{name}", "DELETE /v1/services/{name}", "GET /v1/services", "GET /v1/services/{name}/endpoints", "POST /v1/services/{name}/accept", "GET /v1/why",
	"POST /v1/instances", "POST /v1/instances/{id}/keepalive", "POST /v1/instances/{id}/ready", "POST /v1/instances/{id}/health", "POST /v1/instances/{id}/drained",
	"POST /v1/instances/{id}/left", "POST /v1/instances/{id}/drain", "POST /v1/instances/{id}/phase", "GET /v1/instances", "GET /v1/instances/{id}",
	"POST /v1/instances/{id}/pause", "POST /v1/instances/{id}/resume", "POST /v1/instances/{id}/undo",
	"POST /v1/rollouts", "GET /v1/rollouts", "GET /v1/rollouts/{id}", "POST /v1/rollouts/{id}/start", "POST /v1/rollouts/{id}/pause", "POST /v1/rollouts/{id}/resume",
	"POST /v1/rollouts/{id}/cancel",
	"POST /v1/cleanups", "GET /v1/cleanups", "GET /v1/cleanups/{id}", "POST /v1/cleanups/{id}/cancel",
	"GET /v1/transactions", "POST /v1/transactions/{id}/kill",
	"GET /v1/caches", "GET /v1/caches/{name}", "GET /v1/caches/{name}/history", "POST /v1/caches/{name}/wait", "POST /v1/caches/{name}/repair",
	"PUT /v1/caches/{name}", "POST /v1/caches/{name}/plan", "POST /v1/caches/{name}/survey", "POST /v1/surveys", "POST /v1/barrier",
	"GET /v1/watermarks", "DELETE /v1/caches/{name}", "POST /v1/targets/{name}/search",
	"GET /v1/sources", "GET /v1/sources/{name}/table", "GET /v1/sources/{name}/tables", "POST /v1/mappings/{name}/discard", "GET /v1/targets",
	"PUT /v1/mappings/{name}", "GET /v1/mappings/{name}", "DELETE /v1/mappings/{name}", "GET /v1/mappings",
	"POST /v1/outbox/events", "POST /v1/outbox/wait", "GET /v1/outbox/events", "GET /v1/outbox/dead", "GET /v1/outbox/stats",
	"POST /v1/mappings/{name}/check", "POST /v1/outbox/prepare", "POST /v1/outbox/prepared/{id}/submit", "POST /v1/outbox/prepared/{id}/cancel",
	"GET /v1/outbox/prepared", "POST /v1/outbox/pause", "POST /v1/outbox/resume", "POST /v1/outbox/nudge", "POST /v1/outbox/dead/replay",
	"POST /v1/outbox/dead/discard", "POST /v1/keys/check", "GET /v1/keys/timeline",
	"POST /v1/reconciliations", "GET /v1/reconciliations", "GET /v1/reconciliations/{id}", "GET /v1/reconciliations/{id}/differences", "POST /v1/reconciliations/{id}/cancel",
	"POST /v1/reconciliations/{id}/pause", "POST /v1/reconciliations/{id}/resume", "POST /v1/reconciliations/{id}/approve", "GET /v1/reconciliations/{id}/orphans",
	"PUT /v1/mappings/{name}/schedule", "GET /v1/mappings/{name}/schedule", "DELETE /v1/mappings/{name}/schedule", "GET /v1/schedules",
}

type document struct {
	OpenAPI string
	Paths   map[string]map[string]struct {
		OperationID string
		Parameters  []struct{ Name, In string }
		RequestBody *struct {
			Content map[string]struct{ Schema json.RawMessage }
		}
		Responses map[string]struct {
			Content map[string]struct{ Schema json.RawMessage }
		}
	}
	Components struct{ Schemas map[string]json.RawMessage }
}

// documented checks an answer against the description of its operation. Every test of this package sends its requests
// through it.
func (e *edge) documented(method, path string, r reply) {
	op := e.operationAt(method, path)
	if op == nil {
		return
	}
	if e.rep.forced.Load() != nil || e.rep.removed != nil {
		return // the test has forced an answer that does not belong to the request
	}
	if r.status >= 400 {
		var p api.Problem
		_ = json.Unmarshal(r.body, &p)
		if !slices.Contains(errorsEverywhere, p.Code) && !slices.Contains(opTexts[op.OperationID].errors, p.Code) {
			e.t.Errorf("%s %s answers the error %s, which %s lacks in opTexts", method, path, p.Code, op.OperationID)
		}
		return
	}
	said := op.Responses[strconv.Itoa(r.status)]
	if said == nil {
		e.t.Errorf("%s %s answers %d, which the document lacks", method, path, r.status)
		return
	}
	content := said.Content[r.header.Get("Content-Type")]
	if content == nil || content.Schema == nil {
		if len(r.body) > 0 && path != "/metrics" && path != "/openapi.json" {
			e.t.Errorf("%s %s answers %d with %s, which the document lacks", method, path, r.status, r.header.Get("Content-Type"))
		}
		return
	}
	var body any
	if json.Unmarshal(r.body, &body) != nil {
		return // a stream
	}
	for _, err := range e.misfits(content.Schema, body) {
		if !strings.Contains(err.Error(), "(spec: ") && !strings.Contains(err.Error(), ".spec: ") { // most specifications in tests are incomplete
			e.t.Errorf("the answer of %s %s does not fit its schema: %v", method, path, err)
		}
	}
}

// misfits returns the errors that a value has according to its schema.
func (e *edge) misfits(schema *huma.Schema, value any) []error {
	found := &huma.ValidateResult{}
	huma.Validate(e.schemas(), schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, value, found)
	return found.Errors
}

func (e *edge) operationAt(method, path string) *huma.Operation {
	segments := strings.Split(path, "/")
	var found *huma.Operation
	for template, item := range e.huma.OpenAPI().Paths {
		parts := strings.Split(template, "/")
		fits := len(parts) == len(segments)
		for i := 0; fits && i < len(parts); i++ {
			fits = parts[i] == segments[i] || strings.HasPrefix(parts[i], "{")
		}
		op := map[string]*huma.Operation{get: item.Get, post: item.Post, put: item.Put, patch: item.Patch, remove: item.Delete}[method]
		if fits && op != nil && (found == nil || template == path) {
			found = op
		}
	}
	return found
}

// The routes, the documented operations and the contract must be the same set.
func TestOpenAPI_RouterDocumentAndContractAgree(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	doc := into[document](t, e.do(get, "/openapi.json", ""))
	if doc.OpenAPI != "3.1.0" {
		t.Error(doc.OpenAPI)
	}
	var documented, routed []string
	for path, methods := range doc.Paths {
		for method := range methods {
			documented = append(documented, strings.ToUpper(method)+" "+path)
		}
	}
	param := regexp.MustCompile(`:(\w+)`)
	for _, r := range e.engine.Routes() {
		routed = append(routed, r.Method+" "+param.ReplaceAllString(r.Path, "{$1}"))
	}
	want := sorted(contract)
	if got := sorted(documented); !slices.Equal(got, want) {
		t.Errorf("documented %v\nwant %v", got, want)
	}
	if got := sorted(routed); !slices.Equal(got, want) {
		t.Errorf("routed %v\nwant %v", got, want)
	}
}

func TestOpenAPI_EveryOperationSaysWhatItTakesAndAnswers(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	doc := into[document](t, e.do(get, "/openapi.json", ""))
	ids := map[string]bool{}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			what := method + " " + path
			if op.OperationID == "" || ids[op.OperationID] {
				t.Errorf("%s: operation id %q", what, op.OperationID)
			}
			ids[op.OperationID] = true
			if problem := op.Responses["default"].Content[api.ContentProblem].Schema; !strings.Contains(string(problem), "Problem") {
				t.Errorf("%s: no problem documented", what)
			}
			if _, ok := op.Responses["200"]; !ok {
				if _, ok := op.Responses["204"]; !ok {
					t.Errorf("%s: no answer documented: %v", what, slices.Collect(maps.Keys(op.Responses)))
				}
			}
			for _, p := range regexp.MustCompile(`\{(\w+)\}`).FindAllStringSubmatch(path, -1) {
				if !slices.ContainsFunc(op.Parameters, func(x struct{ Name, In string }) bool { return x.In == "path" && x.Name == p[1] }) {
					t.Errorf("%s: path parameter %s is not documented", what, p[1])
				}
			}
		}
	}
	for _, op := range slices.Collect(maps.Keys(e.ops)) {
		if !ids[op] {
			t.Errorf("batch operation %s has no endpoint of its name", op)
		}
	}
	if strings.Contains(string(e.do(get, "/openapi.json", "").body), "ErrorModel") {
		t.Error("the document shows errors that are never sent")
	}
}

// Client generators form the name of a field's type from its schema and the field. No other schema may have this name.
func TestOpenAPI_NoSchemaIsNamedAsAFieldOfAnother(t *testing.T) {
	t.Parallel()
	schemas := newEdge(t).schemas().Map()
	for name, schema := range schemas {
		for field, property := range schema.Properties {
			if len(property.Enum) == 0 {
				continue // the field gets no type of its own
			}
			var both strings.Builder
			both.WriteString(name)
			for word := range strings.SplitSeq(field, "_") {
				both.WriteString(strings.ToUpper(word[:1]) + word[1:])
			}
			if _, taken := schemas[both.String()]; taken {
				t.Errorf("the field %s of %s would be named as the schema %s", field, name, both.String())
			}
		}
	}
}

func TestOpenAPI_EverythingHasItsText(t *testing.T) {
	t.Parallel()
	e := newEdge(t)
	known := map[string]bool{}
	for op := range e.operations() {
		known[op.OperationID] = true
		if op.Summary == "" || op.Description == "" {
			t.Errorf("%s has no text in opTexts", op.OperationID)
		}
		for _, p := range op.Parameters {
			if p.Description == "" {
				t.Errorf("%s: the parameter %s has no description", op.OperationID, p.Name)
			}
		}
		contents := []map[string]*huma.MediaType{}
		if op.RequestBody != nil {
			contents = append(contents, op.RequestBody.Content)
		}
		if answer := op.Responses["200"]; answer != nil {
			contents = append(contents, answer.Content)
		}
		for _, c := range contents {
			if c[api.ContentJSON] == nil {
				continue
			}
			example, _ := c[api.ContentJSON].Example.(json.RawMessage)
			var value any
			if json.Unmarshal(example, &value) != nil {
				t.Errorf("%s lacks an example: add a request to testdata/story.txt", op.OperationID)
			} else if wrong := e.misfits(c[api.ContentJSON].Schema, value); len(wrong) > 0 {
				t.Errorf("an example of %s does not fit its schema: %v", op.OperationID, wrong)
			}
		}
		if !slices.ContainsFunc(tags, func(tag *huma.Tag) bool { return tag.Name == op.Tags[0] }) {
			t.Errorf("%s: tags lacks %s", op.OperationID, op.Tags[0])
		}
	}
	for id := range opTexts {
		if !known[id] {
			t.Errorf("opTexts has %s, which is no operation", id)
		}
	}
	for name, schema := range e.schemas().Map() {
		for field, property := range schema.Properties {
			if property.Description == "" {
				t.Errorf("%s.%s has no description: add a doc tag in package api, or the word to words", name, field)
			}
		}
	}
}
