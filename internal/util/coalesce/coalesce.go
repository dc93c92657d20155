// Package coalesce lets concurrent callers share a request to a server.
//
// A caller only gets the response to a request that was sent after its call began. So that response is as fresh as one of its own, which
// would not be true with a cache or with singleflight. A caller that is alone sends its request at once. Those that arrive meanwhile
// form the next batch, and the first of them sends it.
//
// Some callers need only a response from after an earlier moment: the checks of one round ([Group.Since]), and the steps of a request to
// a node ([WithRequest]).
package coalesce

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// BatchMax is the usual limit on the callers that share a request.
	BatchMax = 32

	batchWaitMax = 50 * time.Millisecond
)

// Batcher combines questions of type Q, whose responses have type R. The zero value is ready for use.
type Batcher[Q, R any] struct {
	Size    int           // of a full batch; 0 means BatchMax
	WaitMax time.Duration // for the request before a batch, which may hang; 0 means the time of about one round trip

	mu     sync.Mutex
	newest map[string]*batch[Q, R] // by kind, until it is done
}

type batch[Q, R any] struct {
	questions []Q
	isSent    bool
	done      chan struct{}

	// These are written before done is closed.
	responses   []R
	err         error
	isAbandoned bool // its sender has given up, so its result says nothing about the server
}

// Send returns a response to each question, in their order, or an error for all of them.
type Send[Q, R any] func(ctx context.Context, questions []Q) ([]R, error)

// Ask returns the response to a question. All callers with the same kind must pass equivalent functions.
func (b *Batcher[Q, R]) Ask(ctx context.Context, kind string, question Q, send Send[Q, R]) (response R, err error) {
	for {
		own, earlier, place := b.join(kind, question)
		isSender := place == 0
		if isSender {
			earlier.await(ctx, cmp.Or(b.WaitMax, batchWaitMax))
			b.send(ctx, kind, own, send)
		} else {
			select {
			case <-own.done:
			case <-ctx.Done():
				return response, ctx.Err()
			}
		}

		switch {
		case own.isAbandoned && !isSender:
			continue
		case own.err != nil:
			return response, own.err
		}
		return own.responses[place], nil
	}
}

// join adds a question to a batch that has not been sent. If that is a new one, earlier is the unfinished batch before it, or nil.
func (b *Batcher[Q, R]) join(kind string, question Q) (own, earlier *batch[Q, R], place int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest == nil {
		b.newest = map[string]*batch[Q, R]{}
	}

	own = b.newest[kind]
	if own == nil || own.isSent || len(own.questions) == cmp.Or(b.Size, BatchMax) {
		earlier = own
		own = &batch[Q, R]{done: make(chan struct{}), isAbandoned: true}
		b.newest[kind] = own
	}
	own.questions = append(own.questions, question)
	return own, earlier, len(own.questions) - 1
}

// await waits until a batch is done, unless it is nil.
func (b *batch[Q, R]) await(ctx context.Context, limit time.Duration) {
	if b == nil {
		return
	}
	select {
	case <-b.done:
	case <-time.After(limit):
	case <-ctx.Done():
	}
}

func (b *Batcher[Q, R]) send(ctx context.Context, kind string, own *batch[Q, R], send Send[Q, R]) {
	defer b.finish(kind, own) // also after a panic, which the HTTP server survives

	b.mu.Lock()
	own.isSent = true
	b.mu.Unlock()

	own.responses, own.err = send(ctx, own.questions)
	own.isAbandoned = hasEnded(ctx)
}

// hasEnded reports whether a sender has given up. A socket can report the deadline a moment before the context does.
func hasEnded(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() != nil || (hasDeadline && !time.Now().Before(deadline))
}

func (b *Batcher[Q, R]) finish(kind string, own *batch[Q, R]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest[kind] == own {
		delete(b.newest, kind)
	}
	close(own.done)
}

// ForEach calls f with each item, in at most limit goroutines, and returns when all calls have.
func ForEach[T any](items []T, limit int, f func(T)) {
	var calls errgroup.Group
	calls.SetLimit(limit)
	for _, item := range items {
		calls.Go(func() error {
			f(item)
			return nil
		})
	}
	_ = calls.Wait() // no call fails
}
