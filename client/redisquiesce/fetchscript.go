package redisquiesce

import (
	_ "embed"

	"github.com/redis/go-redis/v9"
)

//go:embed lease.lua
var leaseTypedSource string

// The scripts of a Cache take the key and its guard, which is the cluster's: a hash with t the token of the last write,
// b the server's milliseconds at the last invalidate, l and x a reader's lease (its id, and its end on the server's
// clock). Every write of the cluster and every invalidate clears l and x. Only the server's clock is used, and tokens
// are compared as text, first by length: Lua's numbers lose integers above 2^53.
//
// No script shortens the life of a guard, because the guard may remember a change that a delayed write must not undo.
const (
	prelude = `
local key, guard = KEYS[1], KEYS[2]

local function failed(answer)
  if type(answer) ~= 'table' or not answer.err then return nil end
  if string.find(answer.err, 'WRONGTYPE', 1, true) then return {'foreign'} end
  return answer
end

local function now()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

local function keep(ttl)
  if redis.call('PTTL', guard) < ttl then redis.call('PEXPIRE', guard, ttl) end
end
`
	// ARGV has the lease's id, its duration, and a token that the value must not be older than, or 0. The script
	// returns hit with the value; behind, if the value may be older than the token; wait, if another reader has the
	// lease; or lease, with 1 if the guard remembers a change. A value that is loaded after that is not older than the
	// token, because its commit came before the token.
	//
	// Nodes recognize readers by the digests of these two scripts, so their text must not change.
	leaseSource = leaseHead + `if value then` + leaseTail
	// ARGV also has an empty prefix, and a time. A value whose load began earlier counts as missing, and a hit comes with the time of
	// its load.
	leaseRecentSource = leaseHead + `
local prefix, loaded = ARGV[4], tonumber(redis.call('HGET', guard, 'f')) or 0
if state[3] and string.sub(state[3], 1, #prefix) ~= prefix then state[3] = false end
if value and string.sub(value, 1, #prefix) == prefix and loaded >= tonumber(ARGV[5]) then
  if after == '0' then return {'hit', value, loaded} end` + leaseTail

	leaseHead = prelude + `
local id, length, after = ARGV[1], tonumber(ARGV[2]), ARGV[3]
local state = redis.pcall('HMGET', guard, 't', 'b', 'l', 'x')
local fault = failed(state)
if fault then return fault end
local value = redis.pcall('GET', key)
fault = failed(value)
if fault then return fault end
`
	leaseTail = `
  local seen = state[1]
  if after == '0' or seen and (#seen > #after or #seen == #after and seen >= after) then return {'hit', value} end
  return {'behind'}
end
local at = now()
if state[3] and state[3] ~= id and (tonumber(state[4]) or 0) > at then return {'wait'} end
redis.call('HSET', guard, 'l', id, 'x', string.format('%d', at + length))
keep(2 * length)
return {'lease', (state[1] or state[2]) and 1 or 0}`

	// ARGV has the lease's id, the value and its ttl, and perhaps when its load began and how long to remember that. The write
	// that Redis may refuse when its memory is full comes first, before anything was changed. A reader that shares another's
	// lease names it by its id and its end, because a repeated request can get the same id again after an invalidation.
	fillSource = prelude + `
local state = redis.pcall('HMGET', guard, 'l', 'x')
local fault = failed(state)
if fault then return fault end
if not state[1] or (tonumber(state[2]) or 0) <= now() then return {'refused'} end
if ARGV[1] ~= state[1] and ARGV[1] ~= state[1] .. '@' .. state[2] then return {'refused'} end
local found = redis.call('TYPE', key).ok
if found ~= 'none' and found ~= 'string' then return {'foreign'} end
redis.call('SET', key, ARGV[2], 'PX', ARGV[3])
if ARGV[4] then
  redis.call('HSET', guard, 'f', ARGV[4])
  keep(tonumber(ARGV[5]))
end
redis.call('HDEL', guard, 'l', 'x')
return {'filled'}`

	// ARGV has the lease's id.
	releaseSource = prelude + `
local id = redis.pcall('HGET', guard, 'l')
if id == ARGV[1] then redis.call('HDEL', guard, 'l', 'x') end
return {'released'}`

	// ARGV has the guard's ttl. The script is always safe to run, any number of times. The time of the last
	// invalidation never moves back. A guard of another type is not changed, because the cluster refuses such a key
	// anyway.
	invalidateSource = prelude + `
redis.call('UNLINK', key)
local before = redis.pcall('HGET', guard, 'b')
if type(before) == 'table' then return failed(before) end
redis.call('HSET', guard, 'b', string.format('%d', math.max(now(), tonumber(before or 0) or 0)))
redis.call('HDEL', guard, 'l', 'x')
keep(tonumber(ARGV[1]))
return {'invalidated'}`
)

// Tables, as in script.go.
var (
	lease       = redis.NewScript(leaseSource)
	leaseTyped  = redis.NewScript(prelude + leaseTypedSource)
	leaseRecent = redis.NewScript(leaseRecentSource)
	fill        = redis.NewScript(fillSource)
	release     = redis.NewScript(releaseSource)
	invalidate  = redis.NewScript(invalidateSource)
)

// First words of the scripts' results.
const (
	wordHit         = "hit"
	wordBehind      = "behind"
	wordWait        = "wait"
	wordLease       = "lease"
	wordFilled      = "filled"
	wordRefused     = "refused"
	wordReleased    = "released"
	wordInvalidated = "invalidated"
	wordUnsupported = "unsupported" // no script returns it; see readValue
	wordForeign     = "foreign"
)
