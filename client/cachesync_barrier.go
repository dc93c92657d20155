package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/quiescehq/quiesce/client/api"
)

const (
	barrierPath = "/v1/barrier"
	barrierCall = "POST " + barrierPath
)

// barrierAnswerMax limits the part of a caller's time that is kept for the cluster's answer to arrive.
const barrierAnswerMax = 250 * time.Millisecond

// CacheBehindError means that the cluster has answered a barrier with a cache that may lack changes. It wraps [ErrCacheBehind].
type CacheBehindError struct {
	Cache  string // empty if the barrier has covered no cache
	Reason string // a code, such as api.CachePaused
	Why    string // the same as a sentence
}

func (e *CacheBehindError) Error() string {
	if e.Cache == "" {
		return fmt.Sprintf("%v: %s", ErrCacheBehind, e.Why)
	}
	return fmt.Sprintf("%v: %s: %s", ErrCacheBehind, e.Cache, e.Why)
}

func (e *CacheBehindError) Unwrap() error { return ErrCacheBehind }

// Barrier returns nil when Redis has every change that was committed before the call, by any program. It covers the named
// caches, or else all that the token may use. Unlike [Client.WaitCache], it is cheap enough to follow each write.
// Concurrent calls share their requests.
//
// It waits until shortly before the deadline of ctx, and at most for a minute. It does not wait for a cache that cannot become
// current soon, such as a paused one, nor for a cluster that is away.
// Every error wraps [ErrCacheBehind]. If the cluster has named a cache, the error is a
// [*CacheBehindError].
//
// If the token may use none of the cluster's caches, the barrier covers nothing, and fails with [api.BarrierCoversNothing].
func (c *Client) Barrier(ctx context.Context, caches ...string) error {
	_, err := c.barrier(ctx, caches)
	return err
}

// ExpectCaches declares that the program reads caches, so that [App.ReadYourWrites] treats a barrier which covers none as a failure.
// A typed cache calls it.
func (c *Client) ExpectCaches() { c.barriers.expectsCaches.Store(true) }

// barrier also returns all caches that are behind, if the cluster has named them.
func (c *Client) barrier(ctx context.Context, caches []string) (behind *[]string, err error) {
	if cause := firstCause(ctx, c.presence(ctx)); cause != nil {
		return nil, fmt.Errorf("%w: %w", ErrCacheBehind, giveUp(barrierCall, 0, false, nil, cause))
	}
	result, err := c.barriers.await(ctx, caches)

	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrCacheBehind, err)
	case result.Empty:
		return nil, &CacheBehindError{Reason: api.BarrierCoversNothing, Why: cmp.Or(result.Why, "the access token may use no cache")}
	case !result.Current:
		return result.Behind, &CacheBehindError{Cache: result.Cache, Reason: result.Reason, Why: result.Why}
	}
	return nil, nil
}

// barrierWait returns how long the cluster may wait, so that its reason still arrives before the deadline of ctx.
func barrierWait(ctx context.Context) time.Duration {
	const longest = api.BarrierWaitMaxMs * time.Millisecond
	deadline, limited := ctx.Deadline()
	if !limited {
		return longest
	}
	left := time.Until(deadline)
	left -= min(left/10, barrierAnswerMax)
	return min(max(left, time.Millisecond), longest)
}
