package redisquiesce

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// redisPart determines how much of a caller's time Redis gets. The rest is for the load.
const redisPart = 3 // time / redisPart

var errSlow = errors.New("no answer from Redis in time")

// ended is the context of a command for which nobody waits.
var ended = func() context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(errSlow)
	return ctx
}()

// redisBudget returns a context that ends when Redis has had its part of the caller's time.
func redisBudget(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := ctx.Deadline()
	return redisBudgetUntil(ctx, deadline)
}

// redisBudgetUntil is redisBudget for a deadline that ctx does not have. Zero means none.
func redisBudgetUntil(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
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
	values := valuesOf(ctx)
	defer values.end()
	sending, cancel := context.WithCancel(context.WithValue(values, dispensableKey{}, true))

	silent := make(chan struct{})
	silence := time.AfterFunc(c.o.answer, func() {
		c.fault(x.keys[0], errSlow)
		close(silent)
		cancel()
	})

	answers, err := awaitUnless(ctx, silent, func() []answer {
		defer cancel()
		began := time.Now()
		answers := x.send(sending)
		if inTime := silence.Stop(); inTime {
			c.lastTook.Store(int64(time.Since(began)))
			c.noteAnswers(x.keys, answers)
		}
		return answers
	}, x.late)
	if err != nil {
		return unanswered(len(x.keys), err)
	}
	return answers
}

// tooSlowFor reports whether the last answer took longer than a caller can wait. A request with many calls would otherwise
// lose a part of its time to each. In a Redis Cluster, the last answer says nothing about the other servers.
func (c *Cache) tooSlowFor(budget context.Context) bool {
	_, many := c.client.(*redis.ClusterClient)
	deadline, limited := budget.Deadline()
	return limited && !many && time.Until(deadline) < time.Duration(c.lastTook.Load())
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
		} else if !c.hasAnswered.Load() { // a load is cheaper than a store on many processors
			c.hasAnswered.Store(true)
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
type quiet struct{ until, endedAt atomic.Pointer[time.Time] }

func (q *quiet) begin() {
	until := time.Now().Add(quietFor)
	q.until.Store(&until)
}

func (q *quiet) end() {
	if q.lasts() { // most calls only read, which is cheaper on many processors
		now := time.Now()
		q.endedAt.Store(&now)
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
