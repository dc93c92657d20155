package coalesce

import (
	"context"
	"sync"
	"time"
)

// request is a request that a node serves.
type request struct {
	arrived time.Time
	results sync.Map // of Once, by key
}

type requestKey struct{}

// WithRequest returns the context of a request that has just arrived. Its steps may use any look that begins from now on: those of
// other requests through [Group.ForRequest], and their own through [Once].
func WithRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, &request{arrived: time.Now()})
}

// requestOf returns a new request if the context has none.
func requestOf(ctx context.Context) *request {
	if r, has := ctx.Value(requestKey{}).(*request); has {
		return r
	}
	return &request{arrived: time.Now()}
}

// Once returns the result of ask. In a context of [WithRequest], it returns that of an earlier successful call with the same key instead.
// The caller must not change the result.
func Once[R any](ctx context.Context, key string, ask func() (R, error)) (R, error) {
	results := &requestOf(ctx).results
	if earlier, isKnown := results.Load(key); isKnown {
		return earlier.(R), nil
	}

	result, err := ask()
	if err == nil {
		results.Store(key, result)
	}
	return result, err
}
