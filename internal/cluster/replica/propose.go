package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
)

// proposal has the ops that one caller wants in one entry.
type proposal struct {
	ops  []fsm.EncodedOp
	size int
	term uint64 // term of the leadership in which it was made
	done chan proposed
}

type proposed struct {
	results []fsm.Result
	err     error
}

// Propose writes the ops into one log entry, which may also have ops of other callers, and returns their results in
// order. A refusal is a result, not an error. ErrNotApplied means that they were not applied. After any other error,
// also the end of ctx, the outcome is unknown.
func (r *Replica) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	lead := r.leading.Load()
	if lead == nil || !lead.open.Load() {
		return nil, r.notLeading()
	}
	if err := r.reachLevelMin(ctx, lead); err != nil {
		return nil, err
	}
	return r.propose(ctx, lead, ops)
}

func (r *Replica) notLeading() error {
	if r.Leader().ID == "" {
		return ErrNoLeader
	}
	return ErrNotLeader
}

func (r *Replica) propose(ctx context.Context, lead *leadership, ops []fsm.Op) ([]fsm.Result, error) {
	if len(ops) == 0 || len(ops) > ProposeOpsMax {
		return nil, fmt.Errorf("%w: between 1 and %d commands at a time", ErrNotApplied, ProposeOpsMax)
	}
	ops, err := r.fitLevel(ctx, lead, ops)
	if err != nil {
		return nil, err
	}
	if refusals := r.refusalsOf(ops); refusals != nil {
		return r.proposeWhenFull(ctx, lead, ops, refusals)
	}
	results, err := r.enqueue(ctx, lead, ops)
	if err != nil {
		return nil, err
	}
	return results, r.freeWithoutKey(ctx, lead, ops, results)
}

// refusalsOf returns a result for each op, which is a refusal if there is no room for it. It returns nil if all have room.
func (r *Replica) refusalsOf(ops []fsm.Op) (results []fsm.Result) {
	refuseWith := func(refusal func(fsm.Op) fsm.Result) {
		for i, op := range ops {
			result := refusal(op)
			if !result.Refused() {
				continue
			}
			if results == nil {
				results = make([]fsm.Result, len(ops))
			}
			results[i] = result
		}
	}
	if slices.ContainsFunc(ops, fsm.Op.AddsEvents) {
		r.View(func(s *fsm.State) { refuseWith(s.RoomForEvents) })
	}
	if full := r.roomFor(ops); full.Refused() {
		refuseWith(func(op fsm.Op) fsm.Result {
			if op.Adds() {
				return full
			}
			return fsm.Result{}
		})
	}
	return results
}

// roomFor returns the refusal for ops that would make the state larger, if it is full or their caller has its share of
// it. The ops of one proposal have one caller.
func (r *Replica) roomFor(ops []fsm.Op) (full fsm.Result) {
	size, limit := r.machine.size.Load(), r.cfg.StateBytesMax
	if size < limit/2 || !slices.ContainsFunc(ops, fsm.Op.Adds) {
		return full
	}
	const advice = "release, delete or deliver something, then try again"
	if size >= limit {
		return fsm.Result{Code: fsm.CodeStateFull, Detail: fmt.Sprintf("the cluster holds %d MiB of data, which is its limit: %s", limit>>20, advice)}
	}
	r.View(func(s *fsm.State) {
		if int64(s.SizeOf(ops[0].By.Token)) >= limit/2 {
			full = fsm.Result{Code: fsm.CodeTokenShare, Detail: fmt.Sprintf("the access token has half of the %d MiB of data that the cluster can hold: %s", limit>>20, advice)}
		}
	})
	return full
}

// freeWithoutKey proposes ops again that were refused only because no more results can be stored, if they release
// something. They do not need their idempotency key, and a full cluster must always accept them.
func (r *Replica) freeWithoutKey(ctx context.Context, lead *leadership, ops []fsm.Op, results []fsm.Result) error {
	var again []fsm.Op
	var places []int
	var by fsm.Caller // the state checks what is theirs
	for i := range results {
		if ops[i].Key != nil {
			by = ops[i].By // also of the ops that are joined to this one
		}
		if results[i].Code == fsm.CodeKeysOutstanding && ops[i].Frees() {
			again, places = append(again, fsm.Op{Command: ops[i].Command, By: by}), append(places, i)
		}
	}
	if len(again) == 0 {
		return nil
	}
	answers, err := r.enqueue(ctx, lead, again)
	if err != nil {
		return err
	}
	for i, answer := range answers {
		results[places[i]] = answer
	}
	return nil
}

// proposeWhenFull proposes the ops whose results are not refusals yet. The leader decides this
// before anything is logged, so that replicas need not agree on the size. An op of a joined request keeps its position
// in it, and may have been applied by an earlier attempt.
func (r *Replica) proposeWhenFull(ctx context.Context, lead *leadership, ops []fsm.Op, results []fsm.Result) ([]fsm.Result, error) {
	var rest []fsm.Op
	var places []int
	joined := 0 // remaining ops of the present joined request
	for i, op := range ops {
		if n := op.Joined(); n > 1 {
			joined = n
		}
		if results[i].Refused() {
			op.Command = fsm.Omitted{}
		}
		if joined > 0 || !results[i].Refused() {
			rest, places = append(rest, op), append(places, i)
		}
		joined = max(0, joined-1)
	}
	if len(rest) == 0 {
		return results, nil
	}
	answers, err := r.enqueue(ctx, lead, rest)
	if err != nil {
		return nil, err
	}
	for i, answer := range answers {
		if at := &results[places[i]]; !at.Refused() || answer.Code != fsm.CodeNotApplied {
			*at = answer
		}
	}
	return results, nil
}

func (r *Replica) enqueue(ctx context.Context, lead *leadership, ops []fsm.Op) ([]fsm.Result, error) {
	p := &proposal{ops: make([]fsm.EncodedOp, len(ops)), term: lead.term, done: make(chan proposed, 1)}
	for i, op := range ops {
		p.ops[i] = op.Encode()
		p.size += len(p.ops[i])
	}
	select {
	case r.queue <- p:
	default:
		return nil, ErrBusy
	}
	deadline := time.NewTimer(applyTimeout)
	defer deadline.Stop()
	select {
	case out := <-p.done:
		return out.results, out.err
	case <-deadline.C:
		return nil, fmt.Errorf("%w: no answer within %s", ErrOutcomeUnknown, applyTimeout)
	case <-ctx.Done():
		return nil, canceled(ctx)
	case <-r.stopped:
		return nil, fmt.Errorf("%w: the node is stopping", ErrOutcomeUnknown)
	}
}

// proposer is the only goroutine that builds entries. While Config.InFlight entries are under way, it collects ops for
// the next one, without any added delay.
func (r *Replica) proposer(ctx context.Context) error {
	slots := make(chan struct{}, r.cfg.InFlight)
	var held *proposal // a proposal that did not fit into the last entry
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		first := held
		if first == nil {
			select {
			case first = <-r.queue:
			case <-ctx.Done():
				return nil
			}
		}
		var batch []*proposal
		batch, held = r.collect(first)
		r.send(batch, func() { <-slots })
	}
}

// collect returns the waiting proposals, up to the limits of one entry.
func (r *Replica) collect(first *proposal) (batch []*proposal, held *proposal) {
	batch = []*proposal{first}
	ops, size := len(first.ops), first.size
	for {
		select {
		case p := <-r.queue:
			if ops+len(p.ops) > entryOpsMax || size+p.size > entryBytesMax || p.term != first.term {
				return batch, p
			}
			batch = append(batch, p)
			ops, size = ops+len(p.ops), size+p.size
		default:
			return batch, nil
		}
	}
}

// send passes one entry to raft, and answers its proposals when raft has committed or refused it. Then it calls
// release.
func (r *Replica) send(batch []*proposal, release func()) {
	r.sending.Lock()
	defer r.sending.Unlock()
	lead := r.leading.Load()
	if lead == nil || lead.term != batch[0].term {
		answer(batch, nil, ErrNotLeader)
		release()
		return
	}
	var ops []fsm.EncodedOp
	for _, p := range batch {
		ops = append(ops, p.ops...)
	}
	data := fsm.JoinEntry(lead.now(), ops)
	entry, err := fsm.DecodeEntry(data)
	if err != nil {
		// An entry that this node cannot decode must not be logged, because every node must decode it.
		answer(batch, nil, fmt.Errorf("%w: %v", ErrNotApplied, err))
		release()
		return
	}
	r.machine.decoded.put(data, entry)
	sent := time.Now()
	future := r.raft.ApplyLog(raft.Log{Data: data}, enqueueTimeout)
	answered := make(chan struct{})
	r.lastSent = answered
	go func() { // waits for raft, which cannot cancel a future; the slots limit the number of these goroutines
		defer close(answered)
		err := future.Error()
		r.machine.decoded.drop(data)
		r.noteTransfer(err)
		if err != nil {
			answer(batch, nil, outcome(err))
		} else {
			r.commits.Add(time.Since(sent))
			answer(batch, future.Response().([]fsm.Result), nil)
		}
		release()
	}()
}

func answer(batch []*proposal, results []fsm.Result, err error) {
	for _, p := range batch {
		out := proposed{err: err}
		if err == nil {
			out.results, results = results[:len(p.ops):len(p.ops)], results[len(p.ops):]
		}
		p.done <- out
	}
}

// noteTransfer ends the process if raft has refused commands because of a leadership transfer for longer than one can
// last. After a loss of leadership at the wrong moment, raft's flag for a transfer stays set for ever, and only a
// restart clears it.
func (r *Replica) noteTransfer(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		r.transferSince.Store(0)
		return
	}
	now := time.Since(r.started)
	if !r.transferSince.CompareAndSwap(0, int64(now)) && now-time.Duration(r.transferSince.Load()) > 10*r.cfg.ElectionTimeout {
		r.fatal(ErrTransferStuck)
	}
}
