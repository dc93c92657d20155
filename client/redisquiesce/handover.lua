-- Keeps the queue that handover.go describes. It is a hash with the last ticket, a value, and the last ticket that this value serves.
-- It also has the ticket that got the latest turn (turn.go), until that load ends.
local guard, queue, action, ticket = KEYS[2], KEYS[3], ARGV[1], ARGV[2]
local ID_BYTES, LIFE_MS = 8, 1000

local function numberOf(t) return tonumber(string.sub(t, ID_BYTES + 1)) end
local function covers(later)
  return later and string.sub(later, 1, ID_BYTES) == string.sub(ticket, 1, ID_BYTES) and numberOf(later) >= numberOf(ticket)
end

local last, served, turn = unpack(redis.call('HMGET', queue, 'last', 'served', 'turn'))
if action == 'end' then
  if turn == ticket then redis.call('HDEL', queue, 'turn') end
  return {}
end

if action == 'serve' then
  -- A slow load must not replace the result of a later one, which serves more waiters.
  if covers(last) and not covers(served) then redis.call('HSET', queue, 'served', ticket, 'value', ARGV[3]) end
  return {}
end

if covers(served) then return {'', '', served, redis.call('HGET', queue, 'value'), ''} end

local holder, heldUntil = unpack(redis.call('HMGET', guard, 'l', 'x'))
local ownLease, newID, turnEveryMicros, sharedLease = ARGV[3], ARGV[4], tonumber(ARGV[5]), ''
if holder and holder ~= ownLease then
  -- The time keeps the numbers rising if a failover has lost the last ones.
  local time = redis.call('TIME')
  local number = math.max(time[1] * 1000000 + time[2], last and numberOf(last) + 1 or 0)
  last = string.sub(last or newID, 1, ID_BYTES) .. string.format('%017.0f', number)
  redis.call('HSET', queue, 'last', last)
  redis.call('PEXPIRE', queue, LIFE_MS)

  local asksForTurn = turnEveryMicros >= 0 and heldUntil
  if asksForTurn and (not turn or number - numberOf(turn) >= turnEveryMicros) then
    redis.call('HSET', queue, 'turn', last)
    sharedLease = holder .. '@' .. heldUntil
  end
end
return {holder or '', last or '', '', '', sharedLease}
