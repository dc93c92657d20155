-- Requests the lease for a typed value. It follows the prelude of fetchscript.go. Nodes recognize readers by the digest of this
-- script, so its text must not change.
--
-- The reader has judged the stored value already, and passes its header. If another value has arrived since, the reader looks again.
-- The id of a lease begins with the prefix of its value, which changes with the tokens, and the id of its type.
local id, length, seenHeader, mayTakeOver = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4] == '1'
local PREFIX_END, TYPE_END, HEADER_BYTES = 10, 18, 18

local function prefixOf(lease) return string.sub(lease, 1, PREFIX_END) end
local function typeOf(lease) return string.sub(lease, PREFIX_END + 1, TYPE_END) end

local state = redis.pcall('HMGET', guard, 't', 'b', 'l', 'x', 'o')
local value = redis.pcall('GET', key)
local fault = failed(state) or failed(value)
if fault then return fault end
if value and string.sub(value, 1, HEADER_BYTES) ~= seenHeader then return {'behind'} end

-- A load with other tokens will store nothing of use, so its lease is taken over. Its prefix is remembered as outdated, or readers
-- who still have those tokens would take the lease back.
local holder, heldUntil, outdated, at = state[3], tonumber(state[4]) or 0, state[5], now()
if holder and holder ~= id and heldUntil > at then
  local hasOtherTokens = typeOf(holder) == typeOf(id) and prefixOf(holder) ~= prefixOf(id)
  if not mayTakeOver or not hasOtherTokens or prefixOf(id) == outdated then return {'wait'} end
  redis.call('HSET', guard, 'o', prefixOf(holder))
end

redis.call('HSET', guard, 'l', id, 'x', string.format('%d', at + length))
keep(2 * length)
return {'lease', (state[1] or state[2]) and 1 or 0}
