package rediscache

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"time"
)

// claimsKey is a hash that all clusters share: see package claim. It has the text of all claims with a random version, and for each
// owner of claims the server's time in seconds at which it last renewed them. It needs no right that markers do not.
const claimsKey = markerPrefix + "claims"

// readClaims takes the version that the caller knows, and owners. It returns the time, the version, the text if that is not
// known, and the time of each owner.
var readClaims = newScript(`
local version = redis.call('HGET', KEYS[1], 'version') or ''
local text = version ~= ARGV[1] and redis.call('HGET', KEYS[1], 'claims') or ''
local answer = {redis.call('TIME')[1], version, text}
for i = 2, #ARGV do answer[i + 2] = redis.call('HGET', KEYS[1], 'renewed:' .. ARGV[i]) or '0' end
return answer
`)

// writeClaims takes the version that was read, the new one, the new text, the owner that renews, and owners that are gone. After
// its first HDEL, a server without free memory accepts HSET.
var writeClaims = newScript(`
if (redis.call('HGET', KEYS[1], 'version') or '') ~= ARGV[1] then return 0 end
if ARGV[2] == '' then redis.call('UNLINK', KEYS[1]) return 1 end
redis.call('HDEL', KEYS[1], 'renewed:' .. ARGV[4])
if ARGV[2] ~= ARGV[1] then redis.call('HSET', KEYS[1], 'version', ARGV[2], 'claims', ARGV[3]) end
redis.call('HSET', KEYS[1], 'renewed:' .. ARGV[4], redis.call('TIME')[1])
for i = 5, #ARGV do redis.call('HDEL', KEYS[1], 'renewed:' .. ARGV[i]) end
return 1
`)

// Claims is the hash of the claims as it was read.
type Claims struct {
	Version, Text string // both are empty if there is no hash
	Now           time.Time
	Renewed       map[string]time.Time // by the owners that were asked for; like Now, by the server's clock
}

func (t *redisTarget) ReadClaims(ctx context.Context, known Claims, owners []string) (Claims, error) {
	answer, err := t.runOnClaims(ctx, readClaims, append([]string{known.Version}, owners...))
	if err != nil {
		return Claims{}, err
	}
	texts, _ := answer.([]any)
	if len(texts) != 3+len(owners) {
		return Claims{}, fmt.Errorf("redis target %q: claims: %w", t.config.Name, ErrUnexpected)
	}

	text := func(i int) string { return fmt.Sprint(texts[i]) }
	moment := func(i int) time.Time {
		seconds, _ := strconv.ParseInt(text(i), 10, 64) // otherwise it is long ago
		return time.Unix(seconds, 0)
	}

	read := Claims{Now: moment(0), Version: text(1), Text: text(2), Renewed: map[string]time.Time{}}
	if read.Version == known.Version {
		read.Text = known.Text
	}
	for i, owner := range owners {
		read.Renewed[owner] = moment(3 + i)
	}
	return read, nil
}

func (t *redisTarget) WriteClaims(ctx context.Context, read Claims, text, owner string, gone []string) (bool, error) {
	version := rand.Text()
	switch text {
	case "":
		version = ""
	case read.Text:
		version = read.Version
		text = ""
	}
	answer, err := t.runOnClaims(ctx, writeClaims, append([]string{read.Version, version, text, owner}, gone...))
	return answer == int64(1), err
}

func (t *redisTarget) runOnClaims(ctx context.Context, s script, args []string) (any, error) {
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, "claims", err)
	}
	at, err := l.nodeOf(slotOf(claimsKey))
	if err != nil {
		return nil, t.fail(ctx, "claims", err)
	}
	pipe := l.nodes[at].client.Pipeline()
	pipe.ScriptLoad(ctx, s.source)
	answer := pipe.EvalSha(ctx, s.sha, []string{claimsKey}, args)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, t.fail(ctx, "claims", err)
	}
	return answer.Val(), nil
}
