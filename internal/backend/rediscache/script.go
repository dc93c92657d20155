package rediscache

import (
	"crypto/sha1"
	"encoding/hex"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// script is a Lua program with its digest, by which Redis identifies it.
type script struct {
	source string
	sha    string
}

func newScript(source string) script {
	digest := sha1.Sum([]byte(source)) // Redis requires SHA-1; it is not used for security
	return script{source: source, sha: hex.EncodeToString(digest[:])}
}

// sharedSource tells whether a hash has a field that is not among some arguments. It uses HGETALL, which every account of such a cache
// may call.
const sharedSource = `
local function isShared(key, first, fields)
  local own, held = {}, redis.call('HGETALL', key)
  for at = first, first + fields - 1 do own[ARGV[at]] = true end
  for at = 1, #held, 2 do
    if not own[held[at]] then return true end
  end
  return false
end
`

// ApplySource writes any number of keys. KEYS is data, guard, data, guard, …, and then the key of the epoch if there is one.
// ARGV begins with the arguments of header.go. Then it has for each key: token, op,
// ttl, the number of values, the number of removed fields, the values, the removed fields. The script returns an outcome for each
// key, or one for all.
//
// In the form "sole", all writes are [Guarded.Sole]. So are those of the form "plain", which is for strings without a TTL:
// ARGV has one token and one op for all keys, and then their values. In the form "removal", ARGV has one token, and the only
// type that is removed or "". These forms use EXISTS and MSET if the account may.
//
// Tokens are compared as decimal text, first by length: Lua's numbers are doubles and lose integers above 2^53. If a
// key or its guard has an unexpected type, only this key returns -4: an error would stop the script between two keys.
// The writes of each key begin with one that Redis refuses if it is out of memory or read-only, before anything is
// changed. Only removals work without free memory. For the same reason an op that replaces a key of another type first
// overwrites it with an empty string. A call that was refused is repeated for a server that is out of memory. It then begins with
// a write that changes nothing, after which Redis allows the others. The script returns -7 for each key that has no room.
//
// Tokens order only the writes of one cluster, so the guard also has its writer. The token of another cluster is ignored.
// A newer token without a writer is that of an earlier release, and may be of any cluster: the write returns -5.
//
// With touch, a superseded write renews the guard's TTL. That is a write of this connection, so that WAIT also covers
// the earlier write that superseded it.
var ApplySource = headerSource + sharedSource + `
local call = redis.call
begin, deadline, notBefore, touch = tonumber(begin), tonumber(deadline), tonumber(notBefore), touch == '1'
local sole, plain, removal = form ~= '', form == 'plain', form == 'removal'
local full = memory == '` + memoryExhausted + `'
local sharedToken, shared = ARGV[body], body + 1 -- in the forms plain and removal; shared is the position of the op or the type
local count = math.floor(#KEYS / 2)
local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if now > deadline or now < notBefore then return -2 end

local present = epoch ~= '' and call('HMGET', KEYS[#KEYS], 'e', 't', 's')
if present and present[1] ~= epoch then return -6 end

local function olderOrSame(token, current)
  return current and (#current > #token or (#current == #token and current >= token))
end

-- finish notes that the epoch's writer is at work, also with an unchanged token. It comes after the writes, so that a server
-- without free memory has refused them.
local function finish(outcomes)
  if not present then return outcomes end
  local highest = olderOrSame(lastToken, present[2]) and present[2] or lastToken
  if highest ~= present[2] or time[1] ~= present[3] then redis.pcall('HSET', KEYS[#KEYS], 't', highest, 's', time[1]) end
  return outcomes
end

-- may avoids entries in the server's log of denied commands, where the server can be asked.
local function may(...)
  if not redis.acl_check_cmd then return true end
  local known, allowed = pcall(redis.acl_check_cmd, ...)
  return known and allowed
end

-- noneExists takes 1 for the data keys, and 0 for their guards.
local function noneExists(back)
  local keys = {}
  for i = 1, count do keys[i] = KEYS[2 * i - back] end
  return may('EXISTS', keys[1]) and redis.pcall('EXISTS', unpack(keys)) == 0
end

local unguarded = sole and noneExists(0)

-- setAll returns false, and changes nothing, unless it can write all keys with one command.
local function setAll(replace)
  local anyType = replace or (call('TYPE', KEYS[1]).ok == 'none' and noneExists(1))
  local items = {}
  for i = 1, count do
    local key = KEYS[2 * i - 1]
    local kind = anyType and 'string' or call('TYPE', key).ok
    if kind ~= 'string' and kind ~= 'none' then return false end
    items[2 * i - 1], items[2 * i] = key, ARGV[shared + i]
  end
  return may('MSET', items[1], '') and redis.pcall('MSET', unpack(items)).ok
end

` + headroomSource + `
if full then redis.pcall('HDEL', KEYS[2], 'no such field') end
if plain and unguarded and not tight and setAll(ARGV[shared] ~= 'set') then return finish(1) end
if removal and unguarded and guardRule ~= 'all' and noneExists(1) then return finish(1) end

local function expire(key, ttl)
  if ttl == '0' then call('PERSIST', key) else call('PEXPIRE', key, ttl) end
end

-- found is the type of a key that may be written as the wanted type, or nil.
local function found(key, wanted, replace)
  local kind = call('TYPE', key).ok
  if kind == 'none' or kind == wanted then return kind end
  return replace and 'foreign' or nil
end

local function clear(key)
  call('SET', key, '')
  call('UNLINK', key)
end

local function put(key, ttl, first)
  if ttl == '0' then call('SET', key, ARGV[first]) else call('SET', key, ARGV[first], 'PX', ttl) end
end

local function fill(key, ttl, first, values, removed)
  if values > 0 then call('HSET', key, unpack(ARGV, first, first + values - 1)) end
  if removed > 0 then call('HDEL', key, unpack(ARGV, first + values, first + values + removed - 1)) end
  expire(key, ttl)
end

local ops = {}

function ops.set(key, replace, ttl, first)
  if not found(key, 'string', replace) then return false end
  put(key, ttl, first)
  return true
end

function ops.set_if_present(key, replace, ttl, first)
  local kind = found(key, 'string', replace)
  if kind and kind ~= 'none' then put(key, ttl, first) end
  return kind
end

function ops.hash(key, replace, ttl, first, values, removed)
  local kind = found(key, 'hash', replace)
  if not kind then return false end
  if kind == 'foreign' then clear(key) end
  fill(key, ttl, first, values, removed)
  return true
end

function ops.hash_if_present(key, replace, ttl, first, values, removed)
  local kind = found(key, 'hash', replace)
  if kind == 'foreign' then clear(key) end
  if kind and kind ~= 'none' then fill(key, ttl, first, values, removed) end
  return kind
end

function ops.del_fields(key, replace, ttl, first, values, removed)
  local kind = found(key, 'hash', replace)
  if kind == 'foreign' then
    call('UNLINK', key)
  elseif kind == 'hash' and removed > 0 then
    call('HDEL', key, unpack(ARGV, first, first + removed - 1))
  end
  return kind
end

-- members replaces a set. An item is a member, or a score and a member. The first one is added before the key is
-- removed, so that a server without memory refuses before anything is lost.
local function members(kind, add, width)
  return function(key, replace, ttl, first, values)
    local was = found(key, kind, replace)
    if not was then return false end
    if was == 'foreign' then clear(key) end
    call(add, key, unpack(ARGV, first, first + width - 1))
    call('UNLINK', key)
    for from = first, first + values - 1, 1000 do
      call(add, key, unpack(ARGV, from, math.min(from + 1000, first + values) - 1))
    end
    if ttl ~= '0' then call('PEXPIRE', key, ttl) end
    return true
  end
end

ops.members, ops.scored_members = members('set', 'SADD', 1), members('zset', 'ZADD', 2)

-- del leaves a key alone that is of another type than the one that is named, if one is: there is nothing of the caller's to remove.
function ops.del(key, replace, ttl, first, values)
  local kind = values > 0 and call('TYPE', key).ok
  if not kind or kind == ARGV[first] then
    call('UNLINK', key)
  elseif kind ~= 'none' then
    return 'spared'
  end
  return true
end

function ops.del_unshared(key, replace, ttl, first, values, removed)
  local kind = found(key, 'hash', replace)
  if not kind then return 'spared' end
  if kind == 'hash' and isShared(key, first, removed) then return 'shared' end
  call('UNLINK', key)
  return true
end

local function write(key, guard, token, op, ttl, first, values, removed)
  local state = unguarded and {} or redis.pcall('HMGET', guard, 't', 'b', 'l', 'x', 'c')
  if state.err then return string.find(state.err, 'WRONGTYPE', 1, true) and -4 or state end
  if state[2] and begin <= tonumber(state[2]) then return -3 end
  if olderOrSame(token, state[1]) and not (sole and state[1] == token) then
    if (state[5] or '') == writer then
      if touch then call('PEXPIRE', guard, guardTTL) end
      return 0
    end
    if not state[5] and state[1] ~= token then return -5 end
  end
  local replace = string.byte(op, -1) == 33
  if replace then op = string.sub(op, 1, -2) end
  local kind = (tight or guardRule == 'cached') and call('TYPE', key).ok
  local absent = kind == 'none'
  local hasGuard = state[1] or state[2] or state[3]
  local leftOut = tight and leavesOut(key, kind, op, first, values, removed)
  local done = leftOut or ops[op](key, replace, ttl, first, values, removed)
  if not done then return -4 end
  if done == 'shared' then return -8 end
  local applied = leftOut and -7 or done == 'spared' and 2 or 1
  -- The guard of a removal also tells a reader of the SDK to load the row from the primary.
  local needsGuard = not sole or op == 'del' or op == 'del_fields' or op == 'del_unshared'
  local noNewGuard = leftOut or guardRule == 'none' or (guardRule == 'cached' and absent)
  if not hasGuard and (noNewGuard or not needsGuard) then return applied end
  local onlyGuard = tight and absent and not adds[op]
  if not hasGuard and onlyGuard and not take(#guard) then return applied end
  if writer == '' and not state[5] then call('HSET', guard, 't', token) else call('HSET', guard, 't', token, 'c', writer) end
  if state[3] or state[4] then call('HDEL', guard, 'l', 'x') end
  if needsGuard then call('PEXPIRE', guard, guardTTL) end
  return applied
end

local outcomes, at = {}, body
for i = 1, count do
  local key, guard, outcome = KEYS[2 * i - 1], KEYS[2 * i], nil
  if plain then
    outcome = write(key, guard, sharedToken, ARGV[shared], '0', shared + i, 1, 0)
  elseif removal then
    outcome = write(key, guard, sharedToken, 'del', '0', shared, ARGV[shared] == '' and 0 or 1, 0)
  else
    local values, removed = tonumber(ARGV[at + 3]), tonumber(ARGV[at + 4])
    outcome = write(key, guard, ARGV[at], ARGV[at + 1], ARGV[at + 2], at + 5, values, removed)
    at = at + 5 + values + removed
  end
  if type(outcome) == 'table' then return outcome end -- the account may not read the guard: nothing is known of this call
  outcomes[i] = outcome
end
return finish(outcomes)
`

// invalidateSource removes data keys and sets the time of the invalidation in their guards. KEYS are as above. ARGV has
// the guard's TTL. Then each key has the only type that is removed, or "" for any, the flag [KeyPair.Whole], and the number and the names
// of the only fields that a hash loses.
//
// It is always safe to run, any number of times, so it needs no token and no deadline. A guard of another type is not
// changed, because apply refuses such a key anyway. The time never moves back, because after a change of the clock a write
// that began before the invalidation could otherwise be accepted.
const invalidateSource = sharedSource + `
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local outcomes = {}
local at = 2
for i = 1, #KEYS, 2 do
  local guard = KEYS[i + 1]
  local only, whole, fields = ARGV[at], ARGV[at + 1] == '1', tonumber(ARGV[at + 2])
  local hasFields = fields > 0 and redis.call('TYPE', KEYS[i]).ok == 'hash'
  if hasFields and whole then
    if not isShared(KEYS[i], at + 3, fields) then redis.call('UNLINK', KEYS[i]) end
  elseif hasFields then
    for field = 1, fields do redis.call('HDEL', KEYS[i], ARGV[at + 2 + field]) end
  elseif only == '' or redis.call('TYPE', KEYS[i]).ok == only then
    redis.call('UNLINK', KEYS[i])
  end
  at = at + 3 + fields
  local fence = redis.pcall('HGET', guard, 'b')
  if type(fence) == 'table' and not string.find(fence.err, 'WRONGTYPE', 1, true) then return fence end
  if type(fence) ~= 'table' then
    redis.call('HSET', guard, 'b', string.format('%d', math.max(now, tonumber(fence or 0) or 0)))
    redis.call('HDEL', guard, 'l', 'x')
    redis.call('PEXPIRE', guard, ARGV[1])
  end
  outcomes[#outcomes + 1] = 1
end
return outcomes
`

// scriptOps has the names of the script's operations.
var scriptOps = [...]string{
	mapping.OpSet:           "set",
	mapping.OpHash:          "hash",
	mapping.OpDel:           "del",
	mapping.OpSetIfPresent:  "set_if_present",
	mapping.OpHashIfPresent: "hash_if_present",
	mapping.OpDelFields:     "del_fields",
	mapping.OpDelUnshared:   "del_unshared",
	mapping.OpMembers:       "members",
	mapping.OpScoredMembers: "scored_members",
}

// scriptReplace is appended to the name of an operation that may replace a key of another type.
const scriptReplace = "!"

// scriptOpArgs and scriptReplaceArgs have the operations as arguments, without and with scriptReplace.
var scriptOpArgs, scriptReplaceArgs = func() (plain, replace [len(scriptOps)]any) {
	for op, name := range scriptOps {
		plain[op], replace[op] = name, name+scriptReplace
	}
	return plain, replace
}()
