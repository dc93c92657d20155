package redisquiesce

import (
	"context"
	"sync"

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
type unconfirmed struct {
	rdb redis.UniversalClient

	mu      sync.Mutex
	silent  bool // the last note has got no answer
	sending int
	skipped bool // a writer has not waited, and its note is still to be sent
}

// note returns when Redis has the note, or ctx ends. While Redis is silent, only one note is under way, and other writers do not wait.
func (u *unconfirmed) note(ctx context.Context) {
	if !u.admit() {
		return
	}
	sent := make(chan struct{})
	go func() { // it ends after the last note, each of which has a time limit
		again := u.send()
		close(sent)
		for again {
			again = u.send()
		}
	}()
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

func (u *unconfirmed) admit() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.silent && u.sending > 0 {
		u.skipped = true
		return false
	}
	u.sending++
	return true
}

// send sends one note, and reports whether another note must follow.
func (u *unconfirmed) send() (again bool) {
	ctx := context.WithValue(context.Background(), dispensableKey{}, true)
	ctx, cancel := context.WithTimeout(ctx, answerDefault)
	defer cancel()
	err := runScript(ctx, u.rdb, noteUnconfirmed, []string{api.WatermarksKey}, api.UnconfirmedField).Err()

	u.mu.Lock()
	defer u.mu.Unlock()
	u.silent = isSilence(err)
	again = u.skipped
	u.skipped = false
	if !again {
		u.sending--
	}
	return again
}
