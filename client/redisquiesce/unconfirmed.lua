-- Notes that a write was answered without a barrier. KEYS[1] is the hash of the watermarks. ARGV has the names of its two fields for
-- such notes, and then the caches that are behind, or none if any cache may be.
local hash, lastField, cachesField = KEYS[1], ARGV[1], ARGV[2]
local ALL, MERGED_AFTER_MS = '*', 60000

local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local last = #ARGV > 2 and redis.pcall('HGET', hash, lastField)

-- After the HDEL, a full Redis accepts the HSET. A missing field is not added: strict readers trust nothing without it, and the
-- leader adds it with the present time.
if redis.call('HDEL', hash, lastField) == 0 then return 0 end
if type(last) ~= 'string' then
  redis.call('HSET', hash, lastField, string.format('%d', now))
  return 1
end

-- Keep the earlier notes. An old one counts for all caches, so that the names of removed caches do not pile up.
local times = {[ALL] = tonumber(last) or now}
local earlier = string.sub(last, 1, 1) == '0' and redis.call('HGET', hash, cachesField)
if earlier then
  times[ALL] = 0
  for name, text in string.gmatch(earlier, '(%S+) (%d+)') do
    local at = tonumber(text)
    local cache = at < now - MERGED_AFTER_MS and ALL or name
    times[cache] = math.max(times[cache] or 0, at)
  end
end
for i = 3, #ARGV do times[ARGV[i]] = now end

local notes = {}
for cache, at in pairs(times) do notes[#notes + 1] = string.format('%s %d', cache, at) end
redis.call('HSET', hash, lastField, string.format('0%d', now), cachesField, table.concat(notes, ' '))
return 1
