package redisquiesce

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

//go:embed unconfirmed.lua
var noteUnconfirmedSource string

var noteUnconfirmed = redis.NewScript(noteUnconfirmedSource)

// notedCachesMax limits the caches that a note names, because each strict read fetches them. A note for more counts for all caches.
const notedCachesMax = 32

// notes has the texts of [api.UnconfirmedField] and [api.UnconfirmedCachesField]. The second must not be read before the first.
type notes struct{ last, byCache string }

// lastFor returns the time of the last unconfirmed write that may concern one of some caches, or never if that is unknown.
func (n notes) lastFor(caches []string) (ms int64) {
	if !strings.HasPrefix(n.last, "0") || n.byCache == "" {
		return timeOrNever(n.last)
	}

	words := strings.Fields(n.byCache)
	for i := 0; i+1 < len(words); i += 2 {
		if words[i] == "*" || slices.Contains(caches, words[i]) {
			ms = max(ms, timeOrNever(words[i+1]))
		}
	}
	return ms
}

func timeOrNever(text string) int64 {
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return never
	}
	return ms
}

// unconfirmed tells the strict readers of one Redis about the writes that are answered without a barrier.
//
// When a note is refused or gets no answer, writers stop waiting for Redis. One goroutine then keeps trying, and its last note covers their writes.
type unconfirmed struct {
	rdb    redis.UniversalClient
	closed <-chan struct{} // of the instance
	log    *slog.Logger
	silent atomic.Bool

	refusedSince atomic.Pointer[time.Time] // nil if the last note was accepted
}

// refusedRetryFor limits how long a refused note is sent again. An attached Redis without any cache may refuse all of them.
const refusedRetryFor = time.Minute

// note returns when Redis has the note, when ctx ends, or at once while Redis is silent.
func (u *unconfirmed) note(ctx context.Context) {
	if u.silent.Load() {
		return
	}
	sent := make(chan struct{})
	go func() { // it ends when Redis answers, or when the client or the instance is closed
		answered := u.send(answerDefault, client.CachesBehind(ctx)...)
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

// send sends one note, and returns false if it is worth sending again. Without caches, the note counts for all.
func (u *unconfirmed) send(within time.Duration, caches ...string) bool {
	args := []any{api.UnconfirmedField, api.UnconfirmedCachesField}
	if len(caches) <= notedCachesMax {
		for _, name := range caches {
			args = append(args, name)
		}
	}

	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), dispensableKey{}, true), within)
	defer cancel()
	err := runScript(ctx, u.rdb, noteUnconfirmed, []string{api.WatermarksKey}, args...).Err()
	switch {
	case err == nil, errors.Is(err, redis.ErrClosed):
		u.refusedSince.Store(nil)
		return true
	case isSilence(err):
		return false
	}

	if since := u.refusedSince.Load(); since != nil {
		return time.Since(*since) > refusedRetryFor
	}
	now := time.Now()
	u.refusedSince.Store(&now)
	if isDenied(err) {
		err = fmt.Errorf("%w; %s", err, aclAdvice(u.rdb, err, keyRuleOf(api.WatermarksKey)))
	}
	u.log.Warn("Redis refuses the note that warns strict caches of a failed barrier", "error", err)
	return false
}
