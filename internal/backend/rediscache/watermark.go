package rediscache

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// swapWatermarks also takes the hash of the watermarks, a field, the digest of the text that the field should have, and its new text.
// It returns the field's text if that is another one. A new hash says that no earlier write is confirmed, because it may replace a
// hash that was evicted.
var swapWatermarks = newScript(unlessMarkerChanged + `
local hash, field, unconfirmed = KEYS[2], ARGV[3], '` + api.UnconfirmedField + `'
if ARGV[5] == '' then redis.call('HDEL', hash, field, unconfirmed, '` + api.UnconfirmedCachesField + `') return 1 end
local stored = redis.call('HMGET', hash, field, unconfirmed)
if redis.sha1hex(stored[1] or '') ~= ARGV[4] then return stored[1] or '' end
redis.call('HDEL', hash, 'no such field')
redis.call('HSET', hash, field, ARGV[5])
if not stored[2] then
  local time = redis.call('TIME')
  redis.call('HSET', hash, unconfirmed, string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000)))
end
return 1
`)

// WatermarksKey returns the key of the watermarks in the slot of a marker. For a target's first marker, that is [api.WatermarksKey].
func (m Marker) WatermarksKey() string {
	tagged, _, _ := strings.Cut(m.Key, "}")
	return tagged + "}watermarks"
}

func (t *redisTarget) SwapWatermarks(ctx context.Context, id Identity, m Marker, field, old, text string) (string, error) {
	digest := sha1.Sum([]byte(old)) // the only digest that scripts have; it is not used for security
	call := markerCall{script: swapWatermarks, marker: m, keys: []string{m.WatermarksKey()}, args: []any{field, hex.EncodeToString(digest[:]), text}}
	answer, err := t.runAtMarker(ctx, id, call)
	if err != nil {
		return old, t.fail(ctx, "write watermarks", err)
	}
	if other, differs := answer.(string); differs {
		return other, nil
	}
	if answer == int64(1) {
		return text, nil
	}
	return old, nil
}
