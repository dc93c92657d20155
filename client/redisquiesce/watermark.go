package redisquiesce

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
)

// readWatermarks returns the server's time in milliseconds, followed by the fields and values of a hash. Its HDEL changes nothing, but
// a replica refuses it. Its argument is the length of the hash's name, which shows whether a hook has changed that.
var readWatermarks = redis.NewScript(`
if #KEYS[1] ~= tonumber(ARGV[1]) then return redis.error_reply('RENAMED key') end
local time = redis.call('TIME')
local probe = redis.pcall('HDEL', KEYS[1], 'no such field')
if type(probe) == 'table' and string.find(probe.err, 'READONLY', 1, true) then return {} end
local answer = redis.call('HGETALL', KEYS[1])
table.insert(answer, 1, string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000)))
return answer`)

// With these clients, a reader does not see the removals of the cluster, or sees them late.
var (
	errReplica = errors.New("the client reads from a replica; give NewCache a client of the primary")
	errRenamed = errors.New("a hook of the client changes the names of keys; give NewCache a client without it, and put the prefix into the templates")
	errRing    = errors.New("a Ring spreads keys over servers, and Quiesce removes them from only one; use one server or a Redis Cluster")
)

// never is later than any time of Redis, and still exact in Lua.
const never = math.MaxInt64 >> 11

// clock is one reading of the clock of Redis, which was taken between two local times. The zero clock knows nothing.
type clock struct {
	ms             int64
	sent, received time.Time
}

// earliest returns a time that Redis had reached at a local time.
func (k clock) earliest(at time.Time) int64 {
	if k.ms == 0 {
		return 0
	}
	return k.ms + at.Sub(k.received).Milliseconds()
}

// latest returns a time that Redis had not passed at a local time.
func (k clock) latest(at time.Time) int64 {
	if k.ms == 0 {
		return never
	}
	return k.ms + at.Sub(k.sent).Milliseconds() + 1
}

// driftMaxMs is how far the estimates of two processes may differ.
const driftMaxMs = 100

// isWithin reports whether a time of Redis is known to be less than some time ago.
func (k clock) isWithin(ms int64, d time.Duration) bool {
	ageMs := k.latest(time.Now()) - ms
	return ageMs > -driftMaxMs && ageMs < d.Milliseconds()
}

// snapshot is the result of one read of the watermarks.
type snapshot struct {
	clock       clock
	targets     map[string]api.Watermarks // by CLUSTER/TARGET
	unconfirmed notes                     // only for the log
	err         error
}

// readSnapshot reads the watermarks whose fields have a prefix. In a Redis Cluster, a cache is as old as on its oldest primary.
func readSnapshot(ctx context.Context, rdb redis.UniversalClient, prefix string) snapshot {
	if ring, is := rdb.(*redis.Ring); is && max(ring.Len(), len(ring.Options().Addrs)) > 1 {
		return snapshot{err: errRing}
	}

	first := readHash(ctx, rdb, api.WatermarksKey, prefix)
	for field, target := range first.targets {
		for _, key := range target.Others {
			other := readHash(ctx, rdb, key, prefix)
			if other.err != nil {
				return snapshot{clock: first.clock, err: other.err}
			}
			for name, mark := range target.Caches {
				mark.AsOfMs = min(mark.AsOfMs, other.asOfBy(first.clock, field, name, mark.Revision))
				target.Caches[name] = mark
			}
		}
	}
	return first
}

// asOfBy returns the watermark of a cache by another server's clock, or 0.
func (s snapshot) asOfBy(k clock, field, cache string, revision uint64) int64 {
	mark := s.targets[field].Caches[cache]
	if mark.AsOfMs == 0 || mark.AsOfMs > s.clock.ms || mark.Revision != revision {
		return 0
	}
	return k.earliest(s.clock.sent) - (s.clock.ms - mark.AsOfMs)
}

func readHash(ctx context.Context, rdb redis.UniversalClient, key, prefix string) snapshot {
	s := snapshot{clock: clock{sent: time.Now()}, targets: map[string]api.Watermarks{}}
	texts, err := runScript(ctx, rdb, readWatermarks, []string{key}, len(key)).StringSlice()
	switch {
	case err != nil && redis.HasErrorPrefix(err, "RENAMED"):
		return snapshot{err: errRenamed}
	case err != nil:
		return snapshot{err: err}
	case len(texts) == 0:
		return snapshot{err: errReplica}
	}

	s.clock.received = time.Now()
	s.clock.ms, _ = strconv.ParseInt(texts[0], 10, 64) // the script has printed it

	for i := 1; i+1 < len(texts); i += 2 {
		switch texts[i] {
		case api.UnconfirmedField:
			s.unconfirmed.last = texts[i+1]
		case api.UnconfirmedCachesField:
			s.unconfirmed.byCache = texts[i+1]
		}

		var target api.Watermarks
		if strings.HasPrefix(texts[i], prefix) && json.Unmarshal([]byte(texts[i+1]), &target) == nil {
			s.targets[texts[i]] = target
		}
	}
	return s
}

// readClock is for a reader that cannot read the watermarks. It returns the zero clock after an error.
func readClock(ctx context.Context, rdb redis.UniversalClient) clock {
	sent := time.Now()
	answer, err := await(ctx, func() *redis.TimeCmd { return rdb.Time(ctx) }, nil)
	if err != nil || answer.Err() != nil {
		return clock{}
	}
	return clock{ms: answer.Val().UnixMilli(), sent: sent, received: time.Now()}
}

// renamesKeys reports whether the client is known to have a hook that changes the names of keys.
func (c *Cache) renamesKeys(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, dispensableKey{}, true), watchTimeout)
	defer cancel()

	renames := errors.Is(readHash(ctx, c.client, api.WatermarksKey, "").err, errRenamed)
	if renames {
		c.sawRenamedKey.Store(true)
	}
	return renames
}
