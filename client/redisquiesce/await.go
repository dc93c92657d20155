package redisquiesce

import (
	"context"
	"runtime"
	"sync"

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

// loan is a context that has the values of a caller, such as its trace, until the caller returns. After that, a framework may
// use the caller's context for another request.
type loan struct {
	context.Context
	mu    sync.RWMutex
	ended bool
}

func lend(ctx context.Context) *loan { return &loan{Context: context.WithoutCancel(ctx)} }

func (l *loan) Value(key any) any {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.ended {
		return nil
	}
	return l.Context.Value(key)
}

func (l *loan) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

// runScript is script.Run for a caller whose context counts.
func runScript(ctx context.Context, client redis.UniversalClient, script *redis.Script, keys []string, args ...any) *redis.Cmd {
	if ctx.Err() != nil {
		return redis.NewCmdResult(nil, context.Cause(ctx))
	}
	values := lend(ctx)
	defer values.end()
	sending, cancel := context.WithCancel(values)
	defer cancel()
	command, err := await(ctx, func() *redis.Cmd { return script.Run(sending, client, keys, args...) }, nil)
	if err != nil {
		return redis.NewCmdResult(nil, err)
	}
	return command
}
