local call, key, guard = redis.call, KEYS[1], KEYS[2]
local begin, deadline, notBefore, guardTTL, writer, token, op, detail = unpack(ARGV, 1, 8)

local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if now > deadline + 0 or now < notBefore + 0 then return -2 end

-- A removal has the rule for new guards in place of a value; see guardsFor. A sole write is not superseded by an equal token.
local sole = ARGV[10] == '1'
local guardRule = op == 'del' and ARGV[9]
local state = redis.pcall('HMGET', guard, 't', 'b', 'l', 'x', 'c')
if state.err then return string.find(state.err, 'WRONGTYPE', 1, true) and -4 or state end
local last = state[1]
if state[2] and begin + 0 <= tonumber(state[2]) then return -3 end
if last and (#last > #token or (#last == #token and last >= token)) and not (sole and last == token) then
  if (state[5] or '') == writer then return 0 end
  if not state[5] and last ~= token then return -5 end
end

-- detail is the TTL of a value, or the only type that a removal concerns.
local applied, kind = 1, op == 'set!' and 'none' or call('TYPE', key).ok
if op == 'set' or op == 'set!' then
  if kind ~= 'none' and kind ~= 'string' then return -4 end
  if detail == '0' then call('SET', key, ARGV[9]) else call('SET', key, ARGV[9], 'PX', detail) end
elseif detail == '' or kind == detail then
  call('UNLINK', key)
elseif kind ~= 'none' then
  applied = 2
end

local hasGuard = last or state[2] or state[3]
local needsGuard = not sole or op == 'del'
if not hasGuard and (not needsGuard or guardRule == 'none' or (guardRule == 'cached' and kind == 'none')) then return applied end
if writer == '' and not state[5] or state[5] == writer then call('HSET', guard, 't', token) else call('HSET', guard, 't', token, 'c', writer) end
if state[3] or state[4] then call('HDEL', guard, 'l', 'x') end
if needsGuard then call('PEXPIRE', guard, guardTTL) end
return applied
