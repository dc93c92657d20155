package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// refusal is an api.Problem that is about to be sent: an error with its status and headers.
type refusal struct{ api.Problem }

// retryAfterMs has the time after which a request should be repeated, for codes where that can help.
var retryAfterMs = map[api.Code]uint64{
	api.CodeNotApplied: 50, api.CodeNoLeader: 200, api.CodeDraining: 50, api.CodeNotReady: 1_000, api.CodeOverloaded: 1_000,
	api.CodeSourceUnreachable: 1_000, api.CodeTargetUnreachable: 1_000, api.CodeOutcomeUnknown: 200,
	api.CodeKeysOutstanding: 1_000, api.CodeSessionsFull: 1_000, api.CodeLocksFull: 1_000, api.CodeTicketsFull: 1_000,
	api.CodeServicesFull: 10_000, api.CodeInstancesFull: 10_000, api.CodeMappingsFull: 10_000, api.CodeRolloutsFull: 10_000, api.CodeCleanupsFull: 10_000, api.CodeOutboxFull: 1_000, api.CodeStateFull: 1_000, api.CodePausesFull: 10_000,
}

func problem(code api.Code, detail string) *refusal {
	m, known := api.Meanings[code]
	if !known {
		code, m = api.CodeInternal, api.Meanings[api.CodeInternal]
	}
	return &refusal{api.Problem{Type: "urn:quiesce:problem:" + string(code), Title: m.Title, Status: m.Status, Detail: detail, Code: code,
		RetryAfterMs: retryAfterMs[code]}}
}

func invalid(field, reason string) *refusal {
	p := problem(api.CodeInvalid, field+": "+reason)
	p.Faults = []api.Fault{{Field: field, Reason: reason}}
	return p
}

func overLimit(code api.Code, detail string, limit uint64) *refusal {
	p := problem(code, fmt.Sprintf("%s; the limit is %d", detail, limit))
	p.Limit = limit
	return p
}

// GetStatus, GetHeaders and ContentType implement huma's interfaces.
func (p *refusal) GetStatus() int            { return p.Status }
func (p *refusal) Error() string             { return p.Problem.Error() }
func (p *refusal) ContentType(string) string { return api.ContentProblem }

func (p *refusal) GetHeaders() http.Header {
	h := http.Header{}
	if p.RetryAfterMs > 0 {
		h.Set(api.HeaderRetryAfter, strconv.FormatUint((p.RetryAfterMs+999)/1_000, 10))
	}
	if p.Index > 0 {
		h.Set(api.HeaderIndex, strconv.FormatUint(p.Index, 10))
	}
	return h
}

// write sends the problem without huma: in middleware, and for refusals of the router.
func (p *refusal) write(c *gin.Context) {
	c.Abort()
	p.writeTo(c.Writer)
}

func (p *refusal) writeTo(w http.ResponseWriter) {
	body, err := json.Marshal(p.Problem)
	if err != nil {
		panic(err) // impossible: it has only strings and numbers
	}
	for name, values := range p.GetHeaders() {
		w.Header()[name] = values
	}
	w.Header().Set("Content-Type", api.ContentProblem)
	w.WriteHeader(p.Status)
	_, _ = w.Write(append(body, '\n')) // if the client has left, nobody needs the answer
}

// refusedBy returns the problem for a refusal of the state.
func refusedBy(r fsm.Result) *refusal {
	if r.Code == fsm.CodeRightsChanged { // by an earlier operation in the same batch
		return outcomeOf(replica.ErrNotApplied)
	}
	p := problem(api.Code(r.Code), r.Detail)
	p.Index = r.Index
	if r.Lock != nil {
		p.Holder = r.Lock.Holder
		if p.Holder != "" {
			p.Token = r.Lock.Token
		}
		p.Blockers, p.Limit = r.Lock.Names, r.Lock.Limit
	}
	if r.Cleanup != nil {
		p.Blockers = r.Cleanup.Services
	}
	return p
}

// absent returns the refusal for a missing object. An index of 0 is omitted.
func absent(code fsm.Code, subject string, index uint64) *refusal {
	thing := thingOf(code)
	if code == fsm.CodeMappingNotFound { // the state knows a cache as its mapping
		thing = "cache"
	}
	return refusedBy(fsm.Result{Code: code, Detail: "no such " + thing + ": " + subject, Index: index})
}

// thingOf returns the kind of object that a code reports as missing, such as service, or "" for all other codes.
func thingOf(code fsm.Code) string {
	thing, missing := strings.CutSuffix(string(code), "_not_found")
	if !missing {
		return ""
	}
	return thing
}

// outcomeOf returns the refusal of a mutating request after an error of a Replica.
func outcomeOf(err error) *refusal {
	var refused *replica.RefusedError
	isRefused := errors.As(err, &refused)
	switch {
	case isRefused && refused.Code != replica.CodeNotLeader:
		if _, known := api.Meanings[api.Code(refused.Code)]; known {
			return problem(api.Code(refused.Code), refused.Detail)
		}
		return problem(api.CodeUnsafe, refused.Detail)
	case errors.Is(err, replica.ErrNoLeader):
		return problem(api.CodeNoLeader, "nothing was applied: the cluster has no leader at the moment; send the request again")
	case isRefused, errors.Is(err, replica.ErrNotApplied):
		return problem(api.CodeNotApplied, "nothing was applied: send the request again")
	}
	return problem(api.CodeOutcomeUnknown, "no majority confirmed the request in time: send it again with the same idempotency key to learn its outcome")
}

// unread returns the refusal of a read after an error. A read can always be repeated.
func unread(err error) *refusal {
	if errors.Is(err, replica.ErrNoLeader) {
		return problem(api.CodeNoLeader, "the cluster has no leader at the moment; add consistency=stale to read the state of this node")
	}
	return problem(api.CodeNotApplied, "the leader could not confirm that it still leads: send the request again")
}

// unmapped returns the problem for an error of Mappings. code is the code for an *InvalidError.
func (s *Server) unmapped(ctx context.Context, err error, code api.Code) *refusal {
	var bad *InvalidError
	switch {
	case errors.As(err, &bad):
		p := problem(code, bad.Error())
		p.Faults = bad.Faults
		return p
	case errors.Is(err, ErrNoSources):
		return problem(api.CodeNotFound, err.Error())
	case errors.Is(err, ErrTableChanged):
		return problem(api.CodeTableChanged, strings.TrimPrefix(err.Error(), ErrTableChanged.Error()+": "))
	case errors.Is(err, ErrSourceUnreachable):
		return s.unreached(api.CodeSourceUnreachable, err)
	case errors.Is(err, ErrTargetUnreachable):
		return s.unreached(api.CodeTargetUnreachable, err)
	}
	return s.bug(ctx, err)
}

// unreached returns the problem for a source or target that cannot be used.
func (s *Server) unreached(code api.Code, err error) *refusal {
	p := problem(code, err.Error())
	if failure := address.FailureOf(err); failure != nil {
		p = problem(code, failure.Text)
		p.Lasting = failure.Lasting
	}
	if s.cfg.ConfigFile != "" {
		p.Next = "`quiesce-node check --config " + text.Shell(s.cfg.ConfigFile) + "` tries the settings of node " + s.cfg.Node
	}
	return p
}

// below adds the field of the request in which the faults are, because Mappings does not know it.
func (p *refusal) below(field string) *refusal {
	for i := range p.Faults {
		p.Faults[i].Field = field + "." + p.Faults[i].Field
	}
	if len(p.Faults) > 0 {
		p.Detail = p.Faults[0].Field + ": " + p.Faults[0].Reason
	}
	return p
}

// humaStatus maps the statuses of huma's own refusals to our codes.
var humaStatus = map[int]api.Code{
	http.StatusBadRequest:            api.CodeMalformed,
	http.StatusUnsupportedMediaType:  api.CodeMediaType,
	http.StatusRequestEntityTooLarge: api.CodeBodyTooLarge,
	http.StatusUnprocessableEntity:   api.CodeInvalid,
}

// transform converts the errors that huma creates into problems. It receives them as values, so huma's package-wide
// constructor of errors need not be replaced.
func (s *Server) transform(ctx huma.Context, _ string, v any) (any, error) {
	switch e := v.(type) {
	case *refusal:
		return e.Problem, nil
	case *huma.ErrorModel:
		return s.fromHuma(ctx, e).Problem, nil
	}
	return v, nil
}

func (s *Server) fromHuma(ctx huma.Context, e *huma.ErrorModel) *refusal {
	code, known := humaStatus[e.Status]
	if !known {
		return s.bug(ctx.Context(), e)
	}
	detail := e.Detail
	p := problem(code, detail)
	for _, d := range e.Errors {
		if d != nil {
			p.Faults = append(p.Faults, api.Fault{Field: d.Location, Reason: reworded(d.Message)})
		}
		if len(p.Faults) == faultsMax {
			break
		}
	}
	if len(p.Faults) > 0 {
		p.Detail = p.Faults[0].Field + ": " + p.Faults[0].Reason
	}
	return p
}

// faultsMax is the largest number of faults in an answer, because a request of a megabyte can have a million.
const faultsMax = 32

// bug logs an unexpected error, and returns a problem with the id of the log line. If the client has closed the request,
// that is the cause of the error, and the answer is not read.
func (s *Server) bug(ctx context.Context, err error) *refusal {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return problem(api.CodeOutcomeUnknown, "the client has closed the request")
	}
	id := exchangeOf(ctx).id()
	p := problem(api.CodeInternal, fmt.Sprintf("the log of node %s has the cause under id %s", s.cfg.Node, id))
	p.ID = id
	s.log.ErrorContext(ctx, "internal error", "code", api.CodeInternal, "id", id, "err", err)
	return p
}

// WriteProblem sends a problem like a Server, for handlers in front of one.
func WriteProblem(w http.ResponseWriter, code api.Code, detail string) {
	problem(code, detail).writeTo(w)
}
