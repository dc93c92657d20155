package redisquiesce

import (
	"context"
	"errors"
	"slices"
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
	trip := c.beginTrip(x.keys[0], func() {
		close(silent)
		cancel()
	})

	answers, err := awaitUnless(ctx, silent, func() []answer {
		defer cancel()
		answers := x.send(sending)
		trip.end(x.keys, answers, time.Since(trip.began))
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
	deadline, limited := budget.Deadline()
	return limited && !c.isCluster() && time.Until(deadline) < time.Duration(c.lastTook.Load())
}

func unanswered(n int, err error) []answer { return slices.Repeat([]answer{{err: err}}, n) }

func (c *Cache) isCluster() bool {
	_, is := c.client.(*redis.ClusterClient)
	return is
}

// trip watches one round trip. If it fails, Redis counts as silent, unless a round trip that began later has got an answer. In that case
// the fault is that of one connection, and only the readers of this trip load without Redis.
type trip struct {
	cache          *Cache
	began          time.Time
	doubt, timeout *time.Timer
}

// beginTrip calls giveUp if the trip takes longer than AnswerWithin.
func (c *Cache) beginTrip(key string, giveUp func()) *trip {
	t := &trip{cache: c, began: time.Now()}

	// With few readers there may be no later round trip, so one is made. A key's guard is small, and on the same server.
	t.doubt = time.AfterFunc(c.o.answer/2, func() {
		if t.speaksForRedis() && !c.quiet.lasts() {
			c.probe(c.loadedAtOf(key))
		}
	})
	t.timeout = time.AfterFunc(c.o.answer, func() {
		t.fail(key, errSlow)
		giveUp()
	})
	return t
}

// speaksForRedis reports whether the trip is the latest news about a single server.
func (t *trip) speaksForRedis() bool {
	c := t.cache
	return !c.isCluster() && int64(t.began.Sub(c.began)) >= c.answeredTripBegan.Load()
}

func (t *trip) fail(key string, err error) {
	t.cache.fault(key, err)
	if isSilence(err) && t.speaksForRedis() {
		t.cache.quiet.begin()
	}
}

// end takes the answers for some keys, and how long they took, or 0. It reports whether they have come in time.
func (t *trip) end(keys []string, answers []answer, took time.Duration) bool {
	t.doubt.Stop()
	if !t.timeout.Stop() {
		return false
	}

	c := t.cache
	if took > 0 && (t.speaksForRedis() || c.isCluster()) {
		c.lastTook.Store(int64(took))
	}
	if t.speaksForRedis() && !isSilence(answers[0].err) {
		c.answeredTripBegan.Store(int64(t.began.Sub(c.began)))
	}

	for i, a := range answers {
		switch a.word {
		case wordFilled:
			c.counts.fills.Add(1)
		case wordRefused:
			c.counts.refused.Add(1)
		}
		if a.err != nil {
			t.fail(keys[i], a.err)
		} else if !c.hasAnswered.Load() { // a load is cheaper than a store on many processors
			c.hasAnswered.Store(true)
		}
		if !isSilence(a.err) {
			c.quiet.end()
		}
	}
	return true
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
