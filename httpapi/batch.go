package httpapi

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
)

// batchable is an operation with any types of body and answer.
type batchable interface {
	batchCommand(ctx context.Context, o api.BatchOp) (fsm.Command, error)
	result(r fsm.Result) api.BatchResult
}

// batch writes its operations into one log entry with one idempotency key, so an unknown outcome is that of all of
// them. If an operation is refused before it is logged, the refusal is its result.
func (s *Server) batch(ctx context.Context, in *api.Batch) (*answer[api.BatchAnswer], error) {
	key, p := exchangeOf(ctx).key()
	if p != nil {
		return nil, p
	}
	results, err := s.applyBatch(ctx, key, in.Ops, s.commandOf)
	if err != nil {
		return nil, err
	}
	out := &answer[api.BatchAnswer]{Status: http.StatusOK, Body: api.BatchAnswer{Results: make([]api.BatchResult, len(results))}}
	for i, r := range results {
		out.Body.Results[i] = s.batchResult(in.Ops[i].Op, r)
		out.Index = max(out.Index, r.index())
	}
	return out, nil
}

// opResult is the result of one operation: a refusal before it was logged, or the result from the state.
type opResult struct {
	refused *refusal
	applied fsm.Result
}

func (r opResult) index() uint64 { return r.applied.Index }

func (s *Server) batchResult(op string, r opResult) api.BatchResult {
	if r.refused != nil {
		return api.BatchResult{Status: r.refused.Status, Index: r.refused.Index, Problem: new(r.refused.Problem)}
	}
	return s.ops[op].result(r.applied)
}

// applyBatch plans the operations and proposes them in one entry, with the batch's idempotency key. Operations that are
// refused here have a placeholder in the entry. So a retry returns the results of the first attempt, even if other
// operations would be refused by then. An error concerns all operations.
func (s *Server) applyBatch(ctx context.Context, key *fsm.Key, batch []api.BatchOp,
	commandOf func(context.Context, api.BatchOp) (fsm.Command, error),
) ([]opResult, error) {
	for {
		results, err := s.applyOnce(ctx, key, batch, commandOf)
		if !errors.Is(err, errRightsChanged) {
			return results, err
		}
		if err := s.again(ctx); err != nil {
			return nil, err
		}
	}
}

// errRightsChanged means that no operation of a batch was applied, and that it must be planned again.
var errRightsChanged = errors.New("the rights of the caller have changed")

func (s *Server) applyOnce(ctx context.Context, key *fsm.Key, batch []api.BatchOp,
	commandOf func(context.Context, api.BatchOp) (fsm.Command, error),
) ([]opResult, error) {
	results, ops := make([]opResult, len(batch)), make([]fsm.Op, len(batch))
	refused, by := 0, exchangeOf(ctx).who().Caller
	for i, o := range batch {
		command, err := commandOf(ctx, o)
		if err == nil {
			if _, p := s.authorize(ctx, command); p != nil {
				err = p
			}
		}
		if err != nil {
			results[i].refused = s.refusalOf(ctx, err)
			command = fsm.Omitted{}
			refused++
		}
		ops[i].Command = command
		if key == nil || i == 0 {
			ops[i].By = by
		}
	}
	if refused == len(batch) && key == nil {
		return results, nil
	}
	if key != nil {
		key.Ops = uint64(len(ops))
		ops[0].Key = key
	}
	// The claims are last, because the results are in the order of the ops.
	for _, op := range ops {
		if len(ops) < fsm.EntryOpsMax/2 {
			ops = append(ops, s.escort(op.Command)...)
		}
	}
	applied, err := s.rep.Propose(ctx, ops...)
	s.takeTurn()
	if err != nil {
		return nil, outcomeOf(err)
	}
	if applied[0].Code == fsm.CodeRightsChanged { // then this is true for all of them; a later one may follow a change of rights within the batch
		return nil, errRightsChanged
	}
	for i := range results {
		results[i].applied = applied[i]
		if applied[i].Refused() {
			results[i].applied = s.explained(ops[i].Command, applied[i])
		}
		if _, known := s.ops[batch[i].Op]; known && applied[i].Code != fsm.CodeNotApplied {
			results[i].refused = nil // the first attempt was not refused
		}
	}
	return results, nil
}

func (s *Server) commandOf(ctx context.Context, o api.BatchOp) (fsm.Command, error) {
	known, ok := s.ops[o.Op]
	if !ok {
		return nil, invalid("op", strconv.Quote(o.Op)+" is no operation of a batch; /openapi.json lists them at BatchOp")
	}
	return known.batchCommand(ctx, o)
}

func (s *Server) refusalOf(ctx context.Context, err error) *refusal {
	var p *refusal
	if !errors.As(err, &p) {
		p = s.bug(ctx, err)
	}
	return p
}

func (o operation[B, A]) batchCommand(ctx context.Context, b api.BatchOp) (fsm.Command, error) {
	c := call[B]{subject: b.ID, ifMatch: b.IfMatch, body: new(B)}
	if p := o.checkSubject(b.ID); p != nil {
		return nil, p
	}
	if p := o.s.decode(o.schema, b.Body, c.body); p != nil {
		return nil, p
	}
	return o.command(ctx, c)
}

// checkSubject checks an operation's id in a batch, as the path does for an endpoint.
func (o operation[B, A]) checkSubject(id string) *refusal {
	switch o.subject {
	case "name":
		return checkSlug("id", id)
	case "id":
		if id == "" {
			return invalid("id", "is required: the id of what "+o.name+" changes")
		}
		return checkID("id", id)
	}
	if id != "" {
		return invalid("id", "must be absent for "+o.name)
	}
	return nil
}

func (o operation[B, A]) result(r fsm.Result) api.BatchResult {
	if r.Refused() {
		p := refusedBy(r)
		return api.BatchResult{Status: p.Status, Index: r.Index, Problem: new(p.Problem)}
	}
	if o.answer == nil {
		return api.BatchResult{Status: http.StatusNoContent, Index: r.Index}
	}
	body, status := o.answer(r)
	return api.BatchResult{Status: status, Index: r.Index, Body: raw(body)}
}

// withBatch sets the fields that an operation needs in batches, and registers it for them.
func (o operation[B, A]) withBatch(path string) operation[B, A] {
	switch {
	case strings.Contains(path, "{name}"):
		o.subject = "name"
	case strings.Contains(path, "{id}"):
		o.subject = "id"
	}
	o.schema = o.s.schema(reflect.TypeFor[B]())
	o.s.ops[o.name] = o
	return o
}
