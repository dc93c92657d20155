package redisquiesce

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"
)

// A typed value can depend on other keys: those of [DependsOn], and the other spellings of its own key. Before its load, each of
// these keys has a token, which is a random header. The tokens become a part of the value's prefix. So when the cluster removes one
// of the keys, no later reader accepts the value or joins its load. A key that has a typed value needs no other token than its header.

// keepToken takes a new token, which it stores if the key is missing, and the least time for which a token is to stay. It returns the
// key's value.
var keepToken = redis.NewScript(prelude + `
local token, ttl = ARGV[1], tonumber(ARGV[2])
local value = redis.pcall('GET', key)
local fault = failed(value)
if fault then return fault end
if not value then
  redis.call('SET', key, token, 'PX', ARGV[2])
elseif #value == #token and string.sub(value, 1, 2) == string.sub(token, 1, 2) and redis.call('PTTL', key) < ttl then
  redis.call('PEXPIRE', key, ARGV[2])
end
return {'hit', value or token}`)

var errNoToken = fmt.Errorf("%w: a typed cache depends on it, but it has a value of another program", ErrForeign)

// keepTokens creates or prolongs the token of each key, for at least its TTL. It returns the keys in the order of their answers.
func (c *Cache) keepTokens(ctx context.Context, ttls map[string]time.Duration) (keys []string, answers []answer) {
	var calls []scriptCall
	for key, ttl := range ttls {
		keys = append(keys, key)
		calls = append(calls, c.callOf(keepToken, key, newHeader(prefixOf(rand.Uint64()), 0, 0), ttl.Milliseconds()))
	}
	return keys, c.runMany(ctx, calls)
}

// createTokens adds the tokens that a read has found missing. They outlast one load, and the fill prolongs them.
func (c *Cache) createTokens(ctx context.Context, lookups []lookup, r *readSet) {
	missing := map[string]time.Duration{}
	for i := range lookups {
		for _, key := range lookups[i].tokenKeys() {
			if a := r.answerAt(place{key: key}); a.word == "" && a.err == nil {
				missing[key] = c.o.wait + c.o.lease
			}
		}
	}
	if len(missing) == 0 {
		return
	}

	ctx, cancel := lookups[0].redisBudget(ctx)
	defer cancel()
	keys, answers := c.keepTokens(ctx, missing)
	for i, key := range keys {
		r.answers[r.find(place{key: key})] = answers[i]
	}
}

// bindTokens computes the prefix of a request from its tokens.
func (c *Cache) bindTokens(req *request, r *readSet) error {
	keys := req.tokenKeys()
	if len(keys) == 0 {
		return nil
	}

	fingerprint := fnv.New64a()
	fingerprint.Write([]byte(req.typed.basePrefix))
	req.tokenVersions = make([]keyVersion, len(keys))

	for i, key := range keys {
		a := r.answerAt(place{key: key})
		if a.err != nil {
			return a.err
		}
		if !hasHeader(a.value) {
			c.fault(key, errNoToken)
			return ErrForeign
		}

		fingerprint.Write(a.value[:headerBytes])
		req.tokenVersions[i] = keyVersion{key, versionOf(a.value)}
	}

	req.prefix = prefixOf(fingerprint.Sum64())
	return nil
}
