package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	batchPath = "/v1/batch"

	batchOps   = 256       // a quarter of the results that may be outstanding
	batchBytes = 256 << 10 // of a request with more than one operation
	opsWaiting = 100_000   // of one process
	yieldsMax  = 16        // before a request is sent

	lingerMax = time.Millisecond // see linger
)

// ErrBacklog means that too many operations of this process wait to be sent.
var ErrBacklog = errors.New("client: too many operations wait to be sent")

// batches sends the operations that arrive while a request is under way in one next request. So under load requests
// grow instead of becoming more, and a single operation does not wait. A request is one entry of the cluster's log and
// has one idempotency key. If its outcome is unknown, the outcome of all its operations is, and all are sent again
// unchanged. Requests run in their own goroutine, so that no caller's context can end what others wait for.
//
// Only one request is under way at a time. So operations are applied in the order in which they were sent, even if
// their callers did not wait. Measured on nodes that share a machine, two or three requests at a time did not increase
// the number of locks per second, but made each more expensive.
type batches struct {
	client   *Client
	retryFor time.Duration // how long a request is retried

	mu      sync.Mutex
	waiting []*op
	running bool
	closed  bool
	tickets map[string]int // by lock: the waits of this process
	hurry   chan struct{}  // while the sender lingers; closed by an operation that must not wait
}

// do sends an operation and waits for its outcome until ctx ends or the cluster counts as away.
func (b *batches) do(ctx context.Context, o *op) error {
	present := b.client.presence(ctx)
	if cause := firstCause(ctx, present); cause != nil && !o.sticky {
		return giveUp(o.name, 0, false, nil, cause)
	}
	if err := b.add(o); err != nil {
		return err
	}
	return b.wait(ctx, present, o)
}

// firstCause returns the cause of the first context that has ended, or nil.
func firstCause(ctx, other context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return context.Cause(other)
}

// add sends an operation without waiting for it.
func (b *batches) add(ops ...*op) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return fmt.Errorf("%w: %w", ErrUnavailable, ErrClosed)
	case len(b.waiting)+len(ops) > opsWaiting:
		return fmt.Errorf("%w: %w", ErrUnavailable, ErrBacklog)
	}
	for _, o := range ops {
		o.asked = time.Now()
		o.patient = o.queuesAt != "" && b.tickets[o.queuesAt] > 0
		if !o.patient && b.hurry != nil {
			close(b.hurry)
			b.hurry = nil
		}
	}
	b.waiting = append(b.waiting, ops...)
	if !b.running {
		b.running = true
		b.client.joined.Go(b.run)
	}
	return nil
}

// fire sends an operation without waiting for its result.
func (b *batches) fire(o *op) {
	o.abandoned, o.sticky = true, true
	if err := b.add(o); err != nil {
		b.client.log.Warn("could not send an operation", "op", o.name, "error", err)
	}
}

// wait returns the outcome of an operation, unless one of the contexts ends first.
func (b *batches) wait(ctx, present context.Context, o *op) error {
	select {
	case <-o.done:
		return o.err
	case <-ctx.Done():
	case <-present.Done():
	}
	cause := firstCause(ctx, present)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case o.finished:
		return o.err
	case !o.taken && !o.sticky:
		b.waiting = slices.DeleteFunc(b.waiting, func(other *op) bool { return other == o })
		o.finished, o.err = true, giveUp(o.name, 0, false, nil, cause)
		close(o.done)
		return o.err
	}
	o.abandoned = true
	return giveUp(o.name, 1, true, nil, cause)
}

// surelyNotApplied reports whether an operation has ended and certainly changed nothing.
func (b *batches) surelyNotApplied(o *op) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return o.finished && errors.Is(o.err, ErrUnavailable)
}

// close refuses later operations, so that Client.Close can wait for the goroutines.
func (b *batches) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
}

func (b *batches) run() {
	for {
		b.linger()
		ops := b.take()
		if len(ops) == 0 {
			return
		}
		came := b.send(ops)
		b.gather(came + len(ops))
	}
}

// queued notes that this process waits for a lock, until leave is called.
func (b *batches) queued(name string) (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tickets == nil {
		b.tickets = map[string]int{}
	}
	b.tickets[name]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.tickets[name]--; b.tickets[name] == 0 {
			delete(b.tickets, name)
		}
	}
}

// linger waits a moment for another operation if all that have arrived would only join a queue in which this process
// already stands. Sent alone, they would make the holder's release wait for their commit, and with it the whole queue.
func (b *batches) linger() {
	b.mu.Lock()
	if len(b.waiting) == 0 || slices.ContainsFunc(b.waiting, func(o *op) bool { return !o.patient }) {
		b.mu.Unlock()
		return
	}
	hurry := make(chan struct{})
	b.hurry = hurry
	b.mu.Unlock()
	timer := time.NewTimer(lingerMax)
	defer timer.Stop()
	select {
	case <-hurry:
	case <-timer.C:
	}
}

// gather lets the callers that were just answered send their next operations, so that these share a request with the
// operations that have arrived meanwhile. It yields the processor a few times, or until the expected number has
// arrived. That takes microseconds.
func (b *batches) gather(expected int) {
	for range yieldsMax {
		if b.backlog() >= min(expected, batchOps) {
			return
		}
		runtime.Gosched()
	}
}

func (b *batches) backlog() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}

// take removes as many operations as fit into one request. If there are none, it marks the sender as stopped.
func (b *batches) take() []*op {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 {
		b.running = false
		return nil
	}
	n, size := 0, 0
	for n < min(len(b.waiting), batchOps) {
		o := b.waiting[n]
		if size += o.size(); n > 0 && size > batchBytes {
			break
		}
		o.taken = true
		n++
	}
	ops := slices.Clone(b.waiting[:n])
	b.waiting = slices.Delete(b.waiting, 0, n)
	return ops
}

// send sends the operations in one request, and returns how many others arrived meanwhile. If the outcome is unknown,
// and the request may have taken a lock that no caller would release, the same request is repeated before any other:
// operations are applied in the order in which they were sent.
func (b *batches) send(ops []*op) (came int) {
	payload := batchOf(ops)
	seq, err := b.client.keys.take(b.client.life, len(ops))
	if err != nil { // the client is closed
		b.finish(ops, func(o *op, _ int) { o.err = giveUp(o.name, 0, false, nil, err) }, false)
		return 0
	}
	defer b.client.keys.answered(seq)
	var first time.Time
	for round := 0; len(ops) > 0; round++ {
		var results []api.BatchResult
		rep, err := b.client.persist(b.client.life, call{method: http.MethodPost, path: batchPath, keyed: true, retryFor: b.retryFor,
			decode: func(text []byte) (err error) {
				results, err = readResults(text, len(ops))
				return err
			}}, payload, seq)
		if round == 0 {
			first, came = rep.sent, b.backlog()
		}
		unknown := errors.Is(err, ErrOutcomeUnknown) || round > 0 && errors.Is(err, ErrUnavailable)
		ops = b.finish(ops, func(o *op, i int) {
			o.sent, o.err = first, err
			if err == nil {
				o.take(results[i])
			}
		}, unknown && round < roundsMax)
		if round > 0 && len(ops) > 0 {
			b.giveUpLate(err)
		}
	}
	return came
}

func batchOf(ops []*op) []byte {
	size := 0
	for _, o := range ops {
		size += o.size()
	}
	payload := append(make([]byte, 0, size), `{"ops":[`...)
	for i, o := range ops {
		if i > 0 {
			payload = append(payload, ',')
		}
		payload = o.append(payload)
	}
	return append(payload, "]}"...)
}

// finish ends the operations with the outcomes that fill writes into them. If the outcomes are unknown and one of the
// operations may have acquired something, it returns all of them to be sent again, even if their callers have stopped
// waiting.
func (b *batches) finish(ops []*op, fill func(o *op, i int), unknown bool) (again []*op) {
	for i, o := range ops {
		fill(o, i)
	}
	b.mu.Lock()
	if unknown && !b.closed && slices.ContainsFunc(ops, func(o *op) bool { return o.keep }) {
		for _, o := range ops {
			again = append(again, o.again())
		}
	}
	for _, o := range ops {
		o.finished = true
	}
	b.mu.Unlock()
	for _, o := range ops {
		close(o.done)
	}
	for _, o := range ops {
		if o.tidy != nil {
			o.tidy(o)
		}
	}
	return again
}

// giveUpLate ends the operations that have waited behind a request with an unknown outcome for as long as a call is
// retried.
func (b *batches) giveUpLate(cause error) {
	b.mu.Lock()
	late := slices.IndexFunc(b.waiting, func(o *op) bool { return time.Since(o.asked) < b.retryFor })
	if late < 0 {
		late = len(b.waiting)
	}
	ops := slices.Clone(b.waiting[:late])
	b.waiting = slices.Delete(b.waiting, 0, late)
	for _, o := range ops {
		o.taken = true // a caller that stops waiting now must not end it, too
	}
	b.mu.Unlock()
	b.finish(ops, func(o *op, _ int) { o.err = giveUp(o.name, 0, false, cause, nil) }, false)
}
