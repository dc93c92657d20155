-- Returns {'hit', value}, {'wait'} while another reader loads, or {'lease', time} if the caller is to load.
local key, guard = KEYS[1], KEYS[2]
local id, watermark = ARGV[1], tonumber(ARGV[2])
local MAX_STALE_MS, LEASE_MS = 5000, 10000

local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local holder, heldUntil, loadedAt = unpack(redis.call('HMGET', guard, 'l', 'x', 'f'))

-- A value has every change from before its load, and every change from before the watermark.
local value = redis.call('GET', key)
local currentAt = math.max(watermark, tonumber(loadedAt) or 0)
if value and now - currentAt < MAX_STALE_MS then return {'hit', value} end

if holder and (tonumber(heldUntil) or 0) > now then return {'wait'} end
redis.call('HSET', guard, 'l', id, 'x', string.format('%d', now + LEASE_MS))
if redis.call('PTTL', guard) < 2 * LEASE_MS then redis.call('PEXPIRE', guard, 2 * LEASE_MS) end
return {'lease', string.format('%d', now)}
