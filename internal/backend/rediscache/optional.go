package rediscache

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// refusalLasts is how long a command that the server has refused is not sent again.
const refusalLasts = 5 * time.Minute

// refusal remembers that the server does not know a command that Quiesce can do without, or that the account may not use it.
type refusal struct {
	at     atomic.Pointer[time.Time]
	denied atomic.Bool
}

func (r *refusal) recent() bool {
	at := r.at.Load()
	return at != nil && time.Since(*at) < refusalLasts
}

// note takes the result of the command. A server that is only unavailable has not refused it.
func (r *refusal) note(ctx context.Context, err error) {
	if err == nil {
		r.denied.Store(false)
	}
	if !isReply(err) {
		return
	}
	err = classify(ctx, err)
	if LacksRight(err) || errors.Is(err, ErrUnexpected) {
		r.at.Store(new(time.Now()))
		r.denied.Store(LacksRight(err))
	}
}

func (t *redisTarget) Denied() (scriptExists, noTouch bool) {
	return t.sdk.unseen.denied.Load(), t.noTouch.denied.Load()
}

// hasNoTouch reports whether a version of Redis has CLIENT NO-TOUCH.
func hasNoTouch(version string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // otherwise it counts as old
	return major*100+minor >= 702
}

// execUntouched executes a pipeline of reads that queue adds, so that they do not make their keys look recently used. That needs
// Redis 7.2. The connection's later commands do touch their keys, because markers and guards must not be evicted first.
func (t *redisTarget) execUntouched(ctx context.Context, pipe redis.Pipeliner, queue func()) {
	if t.noTouch.recent() {
		queue()
		_, _ = pipe.Exec(ctx) // each error is also on a reply
		return
	}
	untouched := pipe.Do(ctx, "client", "no-touch", "on")
	queue()
	pipe.Do(ctx, "client", "no-touch", "off")
	_, _ = pipe.Exec(ctx) // each error is also on a reply
	t.noTouch.note(ctx, untouched.Err())
}
