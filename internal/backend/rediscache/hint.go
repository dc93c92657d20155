package rediscache

import (
	"context"
	"strings"
	"sync"
	"time"
)

// A reader of the SDK learns from a key's guard that its row has just changed. An import must not leave a guard for each row, and a
// full server has no room for them. So one hash has a hint for whole caches instead: each field is the prefix of a template, and its
// value is the server's time in milliseconds until which any key with that prefix counts as changed. The SDK reads the hash in
// FromPrimary, so its name and form must stay. It expires with its last hint.

const (
	hintsKey = markerPrefix + "unguarded"

	// A cache has a bulk change while more than bulkKeys of its keys change within bulkWindow.
	bulkKeys   = 200
	bulkWindow = time.Second
	// hintEvery is how often a hint is renewed. It lasts that much longer than a guard.
	hintEvery = time.Second
	// hintTimeout keeps a hanging server of a Redis Cluster from holding up the writes to the other servers.
	hintTimeout = 500 * time.Millisecond
)

// writeHint takes the duration of a hint in milliseconds, and the prefixes. After the HDEL, a server without free memory accepts HSET.
var writeHint = newScript(`
local time, lasts = redis.call('TIME'), tonumber(ARGV[1])
local ends = string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000) + lasts)
redis.call('HDEL', KEYS[1], ARGV[2])
for i = 2, #ARGV do redis.call('HSET', KEYS[1], ARGV[i], ends) end
if redis.call('PTTL', KEYS[1]) < lasts then redis.call('PEXPIRE', KEYS[1], lasts) end
return 1
`)

// hints tracks the changes of a target's caches.
type hints struct {
	refused refusal

	mu     sync.Mutex
	caches map[string]*changeRate // by their joined prefixes
}

// changeRate counts the changed keys of one cache.
type changeRate struct {
	since     time.Time // the beginning of the present window
	keys      int
	bulkUntil time.Time

	hintedAt time.Time // of the last attempt
	hintErr  error     // its result
}

// with calls f with the rate of a cache, under the lock.
func (h *hints) with(prefixes []string, f func(*changeRate)) {
	name := strings.Join(prefixes, "\x00")
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.caches == nil {
		h.caches = map[string]*changeRate{}
	}
	if h.caches[name] == nil {
		h.caches[name] = &changeRate{}
	}
	f(h.caches[name])
}

// isBulk counts some writes, and reports whether they are part of a bulk change. So are writes of an unknown cache.
func (h *hints) isBulk(writes []Guarded, now time.Time) (bulk bool) {
	if len(writes) == 0 || len(writes[0].Prefixes) == 0 {
		return true
	}
	h.with(writes[0].Prefixes, func(rate *changeRate) {
		if now.Sub(rate.since) >= bulkWindow {
			rate.since = now
			rate.keys = 0
		}
		rate.keys += len(writes)
		if rate.keys > bulkKeys {
			rate.bulkUntil = rate.since.Add(2 * bulkWindow) // so that the next window does not begin with guards
		}
		bulk = now.Before(rate.bulkUntil)
	})
	return bulk
}

// hintUnguarded makes all keys with some prefixes count as changed, for at least as long as a guard lasts.
func (t *redisTarget) hintUnguarded(ctx context.Context, l *layout, prefixes []string) (err error) {
	h := &t.sdk.hints
	if h.refused.recent() {
		return ErrDenied
	}
	began := time.Now()
	due := false
	h.with(prefixes, func(rate *changeRate) {
		due = began.Sub(rate.hintedAt) >= hintEvery
		err = rate.hintErr
	})
	if !due || len(prefixes) == 0 {
		return err
	}

	err = t.sendHint(ctx, l, prefixes)
	h.refused.note(ctx, err)
	h.with(prefixes, func(rate *changeRate) {
		rate.hintedAt = began
		rate.hintErr = err
	})
	return err
}

func (t *redisTarget) sendHint(ctx context.Context, l *layout, prefixes []string) error {
	at, err := l.nodeOf(slotOf(hintsKey))
	if err != nil {
		return err
	}
	args := []any{(t.config.GuardTTL + hintEvery).Milliseconds()}
	for _, prefix := range prefixes {
		args = append(args, prefix)
	}
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	pipe := l.nodes[at].client.Pipeline()
	pipe.ScriptLoad(ctx, writeHint.source)
	pipe.EvalSha(ctx, writeHint.sha, []string{hintsKey}, args...)
	_, err = pipe.Exec(ctx)
	return err
}

// isNearlyFull reports whether the apply script may leave guards out for lack of memory.
func (m memory) isNearlyFull() bool { return m.limit > 0 && m.used > m.limit/10*9 }
