package redisquiesce

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
)

// noteUnconfirmed sets a field to the server's time, also in a full Redis. It does not add a missing field: strict readers trust
// nothing without it, and the leader adds it with the present time.
var noteUnconfirmed = redis.NewScript(`
local time = redis.call('TIME')
if redis.call('HDEL', KEYS[1], ARGV[1]) == 0 then return 0 end
redis.call('HSET', KEYS[1], ARGV[1], string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000)))
return 1`)

// unconfirmed tells the strict readers of one Redis about the writes that are answered without a barrier.
//
// When a note gets no answer, writers stop waiting for Redis. One goroutine then keeps trying, and its last note covers their writes.
type unconfirmed struct {
	rdb    redis.UniversalClient
	closed <-chan struct{} // of the instance
	silent atomic.Bool
}

// note returns when Redis has the note, when ctx ends, or at once while Redis is silent.
func (u *unconfirmed) note(ctx context.Context) {
	if u.silent.Load() {
		return
	}
	sent := make(chan struct{})
	go func() { // it ends when Redis answers, or when the client or the instance is closed
		answered := u.send(answerDefault)
		close(sent)
		for !answered && u.silent.CompareAndSwap(false, true) && u.awaitAnswer() {
			u.silent.Store(false)
			answered = u.send(answerDefault)
		}
	}()
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

// awaitAnswer sends notes until one is answered. It returns false if the instance is closed first.
func (u *unconfirmed) awaitAnswer() bool {
	for !u.send(watchTimeout) {
		select {
		case <-time.After(pollMax):
		case <-u.closed:
			return false
		}
	}
	return true
}

// send sends one note, and returns false if it is worth sending again.
func (u *unconfirmed) send(within time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), dispensableKey{}, true), within)
	defer cancel()
	err := runScript(ctx, u.rdb, noteUnconfirmed, []string{api.WatermarksKey}, api.UnconfirmedField).Err()
	return !isSilence(err) || errors.Is(err, redis.ErrClosed)
}
