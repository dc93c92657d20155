package redisquiesce

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// With its default settings, go-redis ignores the deadline of a context while it waits for an answer. So every command of
// this package runs in a goroutine, which its caller can leave behind. That goroutine ends with the client's own timeout.

// redisPart determines how much of a caller's time Redis gets. The rest is for the load.
const redisPart = 3 // time / redisPart

var errSlow = errors.New("no answer from Redis in time")

// ended is the patience of a caller who need not wait for Redis again.
var ended = func() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(errSlow)
	return ctx
}()

// await returns the result of send, or the cause of ctx if that ends first. In that case it passes the result to late when
// it comes, unless late is nil.
func await[T any](ctx context.Context, send func() T, late func(T)) (T, error) {
	result := make(chan T)
	left := ctx.Done()
	go func() {
		value := send()
		select {
		case result <- value:
		case <-left:
			if late != nil {
				late(value)
			}
		}
	}()
	select {
	case value := <-result:
		return value, nil
	case <-left:
		var none T
		return none, context.Cause(ctx)
	}
}

// runScript is script.Run for a caller whose context counts.
func runScript(ctx context.Context, client redis.UniversalClient, script *redis.Script, keys []string, args ...any) *redis.Cmd {
	command, err := await(ctx, func() *redis.Cmd { return script.Run(ctx, client, keys, args...) }, nil)
	if err != nil {
		return redis.NewCmdResult(nil, err)
	}
	return command
}

// patience returns a context that ends when Redis has had its part of the caller's time.
func patience(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	return patienceUntil(ctx, deadline)
}

// patienceUntil is patience for a deadline that ctx does not have. Zero means none.
func patienceUntil(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if deadline.IsZero() {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, time.Until(deadline)/redisPart, errSlow)
}

// dispensableKey marks the context of a Cache's command, for which a drain need not wait.
type dispensableKey struct{}

// exchange is one round trip of a Cache: a command or a pipeline, with an answer for each key.
type exchange struct {
	keys []string
	send func(context.Context) []answer
	late func([]answer) // gets the answers if the caller has not waited for them; may be nil
}

// ask sends commands, and waits for their answers until ctx ends or Redis counts as silent. The commands go on without
// their caller, and only they decide whether Redis is silent. So a caller who has no time, or cancels, affects nobody else.
func (c *Cache) ask(ctx context.Context, x exchange) []answer {
	waiting, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	sending, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), dispensableKey{}, true))
	silence := time.AfterFunc(c.o.answer, func() {
		c.fault(x.keys[0], errSlow)
		giveUp(errSlow)
		cancel()
	})
	answers, err := await(waiting, func() []answer {
		defer cancel()
		answers := x.send(sending)
		if inTime := silence.Stop(); inTime {
			c.noteAnswers(x.keys, answers)
		}
		return answers
	}, x.late)
	if err != nil {
		return unanswered(len(x.keys), err)
	}
	return answers
}

func unanswered(n int, err error) []answer {
	answers := make([]answer, n)
	for i := range answers {
		answers[i].err = err
	}
	return answers
}

func (c *Cache) noteAnswers(keys []string, answers []answer) {
	for i, a := range answers {
		switch a.word {
		case wordFilled:
			c.counts.fills.Add(1)
		case wordRefused:
			c.counts.refused.Add(1)
		}
		if a.err != nil {
			c.fault(keys[i], a.err)
		}
		if !isSilence(a.err) {
			c.quiet.end()
		}
	}
}

// isSilence reports whether an error means that no answer has come from Redis.
func isSilence(err error) bool {
	return err != nil && !errors.Is(err, ErrForeign) && !errors.As(err, new(redis.Error))
}

// quiet keeps callers from a Redis that has not answered. One of them may try it again each quietFor.
type quiet struct{ until atomic.Pointer[time.Time] }

func (q *quiet) begin() {
	until := time.Now().Add(quietFor)
	q.until.Store(&until)
}

func (q *quiet) end() {
	if q.lasts() { // most calls only read, which is cheaper on many processors
		q.until.Store(nil)
	}
}

func (q *quiet) lasts() bool { return q.until.Load() != nil }

// admits reports whether the caller may use Redis.
func (q *quiet) admits() bool {
	until := q.until.Load()
	if until == nil {
		return true
	}
	now := time.Now()
	next := now.Add(quietFor)
	return now.After(*until) && q.until.CompareAndSwap(until, &next)
}
