package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
)

// Generic registration of routes: endpoint for operations that are one command, plain and keyed for other routes with a
// body, look for reads, and item and collection (read.go) for objects and lists.

// operation is a mutating operation that becomes one command in the log. Its endpoint and its use in batches share it.
// B is the type of the body, or nothing if there is none.
type operation[B, A any] struct {
	s       *Server
	name    string // in batches; also the operation id in OpenAPI
	command func(ctx context.Context, c call[B]) (fsm.Command, error)
	answer  func(r fsm.Result) (A, int) // nil: 204

	// Set by withBatch.
	subject string // name of the path parameter
	schema  *huma.Schema
}

// call is one request for an operation.
type call[B any] struct {
	subject string // value of the path parameter
	ifMatch uint64 // the expected version; see fsm.IfAny
	body    *B
}

// nothing is the type of an absent body.
type nothing struct{}

// answer is the result of a handler. Status 0 means 200, or 204 if A is nothing.
type answer[A any] struct {
	Status int
	Index  uint64
	ETag   string
	Body   A
}

// output is an answer in the form that huma requires. Go compiles huma.Register again for each pair of types, which is
// slow. So all answers have this type, requests with a body have none, and the schemas are made from the types of the
// handlers.
type output struct {
	Status int
	Index  string `header:"Quiesce-Index" hidden:"true"`
	ETag   string `header:"ETag" hidden:"true"`
	Body   any
}

// endpoint registers an operation with a path, and for batches.
func endpoint[B, A any](method, path string, o operation[B, A]) {
	o = o.withBatch(path)
	keyed(o.s, method, path, o.name, func(ctx context.Context, body *B) (*answer[A], error) {
		r, err := o.run(ctx, body)
		if err != nil {
			return nil, err
		}
		out := &answer[A]{Index: r.Index}
		if o.answer != nil {
			out.Body, out.Status = o.answer(r)
			out.ETag = etag(versionOf(r))
		}
		return out, nil
	})
}

// plain registers a route with a body that is not one command of the log.
func plain[B, A any](s *Server, method, path, id string, handler func(context.Context, *B) (*answer[A], error)) {
	withBody(s, s.spec(method, path, id), handler)
}

// keyed registers a route with a body and an idempotency key.
func keyed[B, A any](s *Server, method, path, id string, handler func(context.Context, *B) (*answer[A], error)) {
	op := s.spec(method, path, id)
	op.Parameters = append(op.Parameters, keyParams()...)
	withBody(s, op, handler)
}

// keyedQuery registers a route with a query and an idempotency key.
func keyedQuery[Q, A any](s *Server, method, path, id string, handler func(context.Context, *Q) (*answer[A], error)) {
	op := s.spec(method, path, id)
	op.Parameters = append(op.Parameters, keyParams()...)
	register(s, op, reflect.TypeFor[A](), func(ctx context.Context, in *Q) (*output, error) {
		return outputOf(handler(ctx, in))
	})
}

func withBody[B, A any](s *Server, op huma.Operation, handler func(context.Context, *B) (*answer[A], error)) {
	body := reflect.TypeFor[B]()
	schema := s.schema(body)
	if _, bodyless := any(new(B)).(*nothing); !bodyless {
		needed := op.Method == put || !spareable(new(B))
		op.RequestBody = &huma.RequestBody{Required: needed, Content: s.content(body, op.OperationID)}
	}
	register(s, op, reflect.TypeFor[A](), func(ctx context.Context, _ *struct{}) (*output, error) {
		in := new(B)
		if p := s.decode(schema, rawBody(exchangeOf(ctx).gin), in); p != nil {
			return nil, p
		}
		return outputOf(handler(ctx, in))
	})
}

// look registers a read. Its input is the query.
func look[Q, A any](s *Server, path, id string, handler func(context.Context, *Q) (*answer[A], error)) {
	register(s, s.spec(get, path, id), reflect.TypeFor[A](), func(ctx context.Context, in *Q) (*output, error) {
		return outputOf(handler(ctx, in))
	})
}

// register adds an operation to the router and to the document. It hides the schema of the body from huma, which would
// otherwise read the body a second time.
func register[I any](s *Server, op huma.Operation, answered reflect.Type,
	handler func(context.Context, *I) (*output, error),
) {
	takes, answers := op.RequestBody, &huma.Response{Headers: map[string]*huma.Param{}}
	if takes != nil {
		op.RequestBody = &huma.RequestBody{}
	}
	op.DefaultStatus = http.StatusOK
	if answered == reflect.TypeFor[nothing]() {
		op.DefaultStatus = http.StatusNoContent
	}
	op.Responses[strconv.Itoa(op.DefaultStatus)] = answers
	huma.Register(s.huma, op, func(ctx context.Context, in *I) (*output, error) {
		out, err := handler(ctx, in)
		if err == nil && out.Status == http.StatusNoContent { // huma would otherwise add the type of the content
			exchangeOf(ctx).gin.Header(api.HeaderIndex, out.Index)
			return nil, nil
		}
		return out, err
	})
	if takes != nil {
		*op.RequestBody = *takes
	}
	answers.Content = nil
	if op.DefaultStatus == http.StatusOK {
		answers.Content = s.content(answered, op.OperationID+"Response")
	}
	if why := opTexts[op.OperationID].accepted; why != "" {
		op.Responses["202"] = &huma.Response{Description: why, Headers: answers.Headers, Content: answers.Content}
	}
	if strings.Contains(op.Path, "{name}") && op.DefaultStatus == http.StatusOK && op.Method != post && op.Method != remove {
		answers.Headers[api.HeaderETag] = header("Version, for "+api.HeaderIfMatch, huma.TypeString)
		if op.Method == get {
			op.Responses["304"] = &huma.Response{Description: "It still has the version of " + api.HeaderIfNoneMatch}
		}
	}
	if op.Tags[0] != healthTag {
		answers.Headers[api.HeaderIndex] = header("Revision of the state that the answer shows, or that the request made", huma.TypeInteger)
	}
}

func outputOf[A any](a *answer[A], err error) (*output, error) {
	if err != nil {
		return nil, err
	}
	out := &output{Status: a.Status, ETag: a.ETag, Body: a.Body}
	if a.Index != 0 {
		out.Index = strconv.FormatUint(a.Index, 10)
	}
	if _, empty := out.Body.(nothing); empty {
		out.Status = http.StatusNoContent
	} else if out.Status == 0 {
		out.Status = http.StatusOK
	}
	return out, nil
}

func (o operation[B, A]) run(ctx context.Context, body *B) (fsm.Result, error) {
	x := exchangeOf(ctx)
	c := call[B]{body: body}
	var p *refusal
	if c.subject, p = x.subject(); p != nil {
		return fsm.Result{}, p
	}
	if o.subject == "name" {
		if c.ifMatch, p = x.condition(); p != nil {
			return fsm.Result{}, p
		}
	}
	key, p := x.key()
	if p != nil {
		return fsm.Result{}, p
	}
	command, err := o.command(ctx, c)
	if err != nil {
		return fsm.Result{}, err
	}
	r, err := o.s.propose(ctx, fsm.Op{Command: command, Key: key})
	if err != nil && thingOf(r.Code) != "" && strings.HasPrefix(o.name, thingOf(r.Code)) {
		return r, absent(r.Code, c.subject, r.Index) // the state does not return which object it is
	}
	return r, err
}

// propose commits one op and returns its result. A refusal by the state is an error.
func (s *Server) propose(ctx context.Context, op fsm.Op) (fsm.Result, error) {
	for {
		by, p := s.authorize(ctx, op.Command)
		if p != nil {
			return fsm.Result{}, p
		}
		op.By = by
		if _, event := op.Command.(fsm.EnqueueEvents); !event {
			exchangeOf(ctx).gin.Writer.(*answerWriter).told = true
		}
		logged, audit := s.asOperator(ctx, op)
		results, err := s.rep.Propose(ctx, append([]fsm.Op{logged}, s.escort(op.Command)...)...)
		s.takeTurn()
		switch {
		case err != nil:
			return fsm.Result{}, outcomeOf(err)
		case results[0].Code == fsm.CodeRightsChanged:
			if err := s.again(ctx); err != nil {
				return fsm.Result{}, err
			}
		case results[0].Refused():
			return results[0], refusedBy(s.explained(op.Command, results[0]))
		default:
			audit()
			return results[0], nil
		}
	}
}

// again identifies the caller again, after the state has refused a command because the caller's rights had changed. The
// command was not applied.
func (s *Server) again(ctx context.Context) error {
	x := exchangeOf(ctx)
	who, p := s.identify(x.gin.Request)
	if p != nil {
		return p
	}
	if who.Caller == x.who().Caller { // this node is behind, or no longer leads
		return outcomeOf(replica.ErrNotApplied)
	}
	x.gin.Writer.(*answerWriter).caller = who
	return nil
}

// etag returns the entity tag of a version, or "" for version 0.
func etag(version uint64) string {
	if version == 0 {
		return ""
	}
	return strconv.Quote(strconv.FormatUint(version, 10))
}

// versionOf returns the version that a command has created, or 0.
func versionOf(r fsm.Result) uint64 {
	switch {
	case r.Service != nil:
		return r.Service.Version
	case r.Mapping != nil:
		return r.Mapping.Revision
	case r.Schedule != nil:
		return r.Schedule.Version
	case r.Token != nil:
		return r.Token.Version
	}
	return 0
}

func raw(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // impossible for types of package api
	}
	return b
}
