package httpapi

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// example is a request and its answer, by operation id. A test executes testdata/story.txt and stores the first
// successful request of each operation.
type example struct {
	Request json.RawMessage `json:"request,omitempty"`
	Answer  json.RawMessage `json:"answer,omitempty"`
}

//go:embed examples.json
var examplesJSON []byte

// describe completes the document, and adds routes for it and for everything else that is not typed JSON.
func (s *Server) describe() error {
	for _, path := range []string{"/metrics", "/openapi.json"} {
		op := s.spec(get, path, "health."+path[1:])
		op.Responses["200"] = &huma.Response{Description: http.StatusText(http.StatusOK)}
		s.huma.OpenAPI().AddOperation(&op)
	}
	s.huma.OpenAPI().AddOperation(s.observeSpec())
	s.huma.OpenAPI().AddOperation(s.changesSpec())
	// huma adds its own error types, but no answer has them: see transform.
	for _, unused := range []string{"ErrorModel", "ErrorDetail", "Nothing"} {
		delete(s.schemas().Map(), unused)
	}
	if err := s.illustrate(); err != nil {
		return err
	}
	s.describeFields()
	document := sync.OnceValues(s.document) // created on demand, because few clients need it and it takes longer than the rest of the start
	s.engine.GET(observePath, s.observe)
	s.engine.GET(changesPath, s.streamChanges)
	s.engine.GET("/metrics", gin.WrapH(s.metrics.handler()))
	s.engine.GET("/openapi.json", func(c *gin.Context) {
		text, err := document()
		if err != nil {
			problem(api.CodeInternal, "describe the API: "+err.Error()).write(c)
			return
		}
		c.Data(http.StatusOK, "application/openapi+json", text)
	})
	return nil
}

// document returns the document. It adds the names of operations in batches to a copy. The schema for requests does not
// have them, because a batch with an unknown operation should only lose that one, and requests may be checked at the
// same time.
func (s *Server) document() ([]byte, error) {
	whole := *s.huma.OpenAPI()
	components := *whole.Components
	schemas := maps.Clone(components.Schemas.Map())
	batch := *schemas["BatchOp"]
	op := *batch.Properties["op"]
	for _, name := range slices.Sorted(maps.Keys(s.ops)) {
		op.Enum = append(op.Enum, name)
	}
	batch.Properties = maps.Clone(batch.Properties)
	batch.Properties["op"], schemas["BatchOp"] = &op, &batch
	components.Schemas = documented{components.Schemas, schemas}
	whole.Components = &components
	return json.Marshal(&whole)
}

// documented has schemas as the document contains them.
type documented struct {
	huma.Registry
	schemas map[string]*huma.Schema
}

func (d documented) MarshalJSON() ([]byte, error) { return json.Marshal(d.schemas) }

// illustrate adds the examples.
func (s *Server) illustrate() error {
	var examples map[string]example
	if err := json.Unmarshal(examplesJSON, &examples); err != nil {
		return err
	}
	for op := range s.operations() {
		e := examples[op.OperationID]
		if op.RequestBody != nil && e.Request != nil {
			show(op.RequestBody.Content, e.Request)
		}
		if answer := op.Responses["200"]; answer != nil && e.Answer != nil {
			show(answer.Content, e.Answer)
		}
	}
	return nil
}

func show(content map[string]*huma.MediaType, example json.RawMessage) {
	if json := content[api.ContentJSON]; json != nil {
		json.Example = example
	}
}

// operations iterates over the operations of the document.
func (s *Server) operations() func(yield func(*huma.Operation) bool) {
	return func(yield func(*huma.Operation) bool) {
		for _, path := range s.huma.OpenAPI().Paths {
			for _, op := range []*huma.Operation{path.Get, path.Put, path.Post, path.Patch, path.Delete} {
				if op != nil && !yield(op) {
					return
				}
			}
		}
	}
}

// describeFields adds descriptions to fields and parameters without one, and schemas to fields that are raw JSON in Go.
func (s *Server) describeFields() {
	schemas := s.schemas().Map()
	schemas["Problem"].Properties["code"].Enum = allCodes()
	spec := s.schemas().Schema(reflect.TypeFor[api.MappingSpec](), true, "")
	schemas["Mapping"].Properties["spec"] = &huma.Schema{Ref: spec.Ref}
	for _, name := range []string{"CacheRequest", "CachePlan"} {
		schemas[name].Properties["spec"].Type = huma.TypeObject // the planner checks it, and names each fault
	}
	for op := range s.operations() {
		if op.OperationID == api.OpPutMapping || op.OperationID == "mappings.check" {
			op.RequestBody.Content[api.ContentJSON].Schema = spec
		}
		for _, p := range op.Parameters {
			p.Description = cmp.Or(p.Description, words[p.Name])
			if list := p.Schema.Items; list != nil {
				list.PatternDescription = "" // huma needs it for its messages, but OpenAPI does not have this field
			}
		}
	}
	for name, schema := range schemas {
		for field, property := range schema.Properties {
			property.Description = cmp.Or(property.Description, words[name+"."+field], words[field])
		}
	}
}

// addText adds the description of an operation.
func (s *Server) addText(op *huma.Operation) {
	t := opTexts[op.OperationID]
	op.Summary, op.Description = t.summary, t.description
	problem := map[string]*huma.MediaType{api.ContentProblem: {Schema: s.problemSchema()}}
	said := "A problem that any operation may answer"
	if len(t.errors) > 0 {
		said += ", or:\n\n" + errorsText(t.errors)
	}
	op.Responses = map[string]*huma.Response{"default": {Description: said, Content: problem, Headers: map[string]*huma.Param{
		api.HeaderRetryAfter: header("In how many seconds to send the request again, where that helps", huma.TypeInteger),
	}}}
}

// header describes a header of an answer.
func header(about, kind string) *huma.Param {
	return &huma.Param{Description: about, Schema: &huma.Schema{Type: kind}}
}

func (s *Server) schemas() huma.Registry { return s.huma.OpenAPI().Components.Schemas }

func (s *Server) problemSchema() *huma.Schema {
	return s.schemas().Schema(reflect.TypeFor[api.Problem](), true, "Problem")
}

// tag returns the group of a route in the document.
func tag(path string) string {
	parts := strings.Split(strings.TrimPrefix(path, "/"), "/")
	if len(parts) > 1 && parts[0] == "v1" {
		return parts[1]
	}
	return healthTag
}

const healthTag = "health"

// schema returns the schema of a type itself, where the document would have a reference to it.
func (s *Server) schema(of reflect.Type) *huma.Schema { return s.schemas().Schema(of, false, "") }

// content describes a JSON body of a type.
func (s *Server) content(of reflect.Type, hint string) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{api.ContentJSON: {Schema: s.schemas().Schema(of, true, hint)}}
}

// spec describes a route to huma: its path parameters, and the problem that each route may return.
func (s *Server) spec(method, path, id string) huma.Operation {
	level, known := levels[id]
	if !known {
		s.missing = append(s.missing, id)
	}
	s.rules[method+" "+strings.NewReplacer("{", ":", "}", "").Replace(path)] = rule{id, level}
	op := huma.Operation{
		OperationID: id, Method: method, Path: path, Tags: []string{tag(path)},
		MaxBodyBytes: -1, BodyReadTimeout: -1, // the body has already been read and limited
	}
	s.addText(&op)
	if level == access.None {
		op.Security = []map[string][]string{{}}
	} else {
		op.Description += "\n\nNeeds the permission " + level.String() + "."
	}
	longest := api.IDBytesMax
	if strings.Contains(path, "{id}") {
		op.Parameters = append(op.Parameters, pathParam("id", &huma.Schema{Type: huma.TypeString, MaxLength: &longest}))
	}
	if strings.Contains(path, "{name}") {
		op.Parameters = append(op.Parameters, pathParam("name", &huma.Schema{Type: huma.TypeString, Pattern: api.Slug}))
		op.Parameters = append(op.Parameters, conditions(method)...)
	}
	return op
}

// conditions describes the headers with an expected version.
func conditions(method string) []*huma.Param {
	condition := func(name, about string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: about, Schema: &huma.Schema{Type: huma.TypeString}}
	}
	switch method {
	case get:
		return []*huma.Param{condition(api.HeaderIfNoneMatch, "The ETag of an earlier answer: 304 if it still holds")}
	case put, patch, remove:
		return []*huma.Param{
			condition(api.HeaderIfMatch, "The version that must still be the present one, or * for any: else 412"),
			condition(api.HeaderIfNoneMatch, "* to create only: 412 if it exists"),
		}
	}
	return nil
}

func pathParam(name string, schema *huma.Schema) *huma.Param {
	return &huma.Param{Name: name, In: "path", Required: true, Schema: schema}
}

// keyParams describes the headers that make a mutating request safe to repeat.
func keyParams() []*huma.Param {
	longest, last := api.IdempotencyKeyMax, float64(api.TokenMax)
	return []*huma.Param{
		{Name: api.HeaderIdempotencyKey, In: "header", Schema: &huma.Schema{Type: huma.TypeString, MaxLength: &longest},
			Description: "client-id/seq, or any other text: the same key returns the same result"},
		{Name: api.HeaderIdempotencyAcked, In: "header", Schema: &huma.Schema{Type: huma.TypeInteger, Maximum: &last},
			Description: "With client-id/seq: the lowest seq whose response the client has not seen"},
	}
}
