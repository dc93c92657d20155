package coalesce

import (
	"context"
	"sync"
)

type memoKey struct{}

// WithMemo returns a context in which the steps of one request share the results of [Once].
func WithMemo(ctx context.Context) context.Context {
	return context.WithValue(ctx, memoKey{}, &sync.Map{})
}

// Once returns the result of ask. In a context of [WithMemo], it returns that of an earlier successful call with the same key instead.
// The caller must not change the result.
func Once[R any](ctx context.Context, key string, ask func() (R, error)) (R, error) {
	memo, remembers := ctx.Value(memoKey{}).(*sync.Map)
	if !remembers {
		return ask()
	}
	if earlier, isKnown := memo.Load(key); isKnown {
		return earlier.(R), nil
	}

	result, err := ask()
	if err == nil {
		memo.Store(key, result)
	}
	return result, err
}
