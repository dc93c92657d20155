package redisquiesce

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// With its default settings, go-redis ignores the deadline of a context while it waits for an answer. So every command of
// this package runs in a goroutine, which its caller can leave behind. That goroutine ends with the client's own timeout.

// await returns the result of send, or the cause of ctx if that ends first. In that case it passes the result to late when
// it comes, unless late is nil.
func await[T any](ctx context.Context, send func() T, late func(T)) (T, error) {
	return awaitUnless(ctx, nil, send, late)
}

// awaitUnless is await that also gives up, with errSlow, when silent is closed. A channel costs a hit less than another context.
func awaitUnless[T any](ctx context.Context, silent <-chan struct{}, send func() T, late func(T)) (none T, err error) {
	result := make(chan T)
	left := ctx.Done()
	go func() {
		growStack()
		value := send()
		select {
		case result <- value:
			return
		case <-left:
		case <-silent:
		}
		if late != nil {
			late(value)
		}
	}()

	select {
	case value := <-result:
		return value, nil
	case <-left:
		return none, context.Cause(ctx)
	case <-silent:
		return none, errSlow
	}
}

// growStack gives a new goroutine the stack that go-redis needs while there is nothing to copy. Growing it step by step took
// a fifth of the processor time of a hit.
//
//go:noinline
func growStack() {
	var frame [8 << 10]byte
	runtime.KeepAlive(&frame)
}

// callerValues is a context that has the values of a caller, such as its trace, until the caller returns. After that, a framework may
// use the caller's context for another request.
type callerValues struct {
	context.Context
	mu    sync.RWMutex
	ended bool
}

func valuesOf(ctx context.Context) *callerValues {
	return &callerValues{Context: context.WithoutCancel(ctx)}
}

func (v *callerValues) Value(key any) any {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if v.ended {
		return nil
	}
	return v.Context.Value(key)
}

func (v *callerValues) end() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ended = true
}

// runScript is script.Run for a caller whose context counts.
func runScript(ctx context.Context, client redis.UniversalClient, script *redis.Script, keys []string, args ...any) *redis.Cmd {
	if ctx.Err() != nil {
		return redis.NewCmdResult(nil, context.Cause(ctx))
	}
	values := valuesOf(ctx)
	defer values.end()
	sending, cancel := context.WithCancel(values)
	defer cancel()
	command, err := await(ctx, func() *redis.Cmd { return script.Run(sending, client, keys, args...) }, nil)
	if err != nil {
		return redis.NewCmdResult(nil, err)
	}
	return command
}

// pause waits, or returns early with the context's cause.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
