local overhead = 250 -- of a key and its guard, in bytes
local headroom, reserve, tight = 0, 0, full

local function bytesOf(first, last)
  local bytes = 0
  for i = first, last do bytes = bytes + #ARGV[i] + 8 end
  return bytes
end

local used, limit = string.match(memory, '^(%d+)/(%d+)$')
if limit then
  local info = may('INFO', 'memory') and redis.pcall('INFO', 'memory')
  local now = type(info) == 'string' and string.match(info, 'used_memory:(%d+)')
  if now then used = now - (string.match(info, 'mem_not_counted_for_evict:(%d+)') or 0) end
  headroom, reserve = limit * 0.92 - used, limit * 0.95 - used
  local needed = 1.25 * bytesOf(body, #ARGV)
  for i = 1, #KEYS do needed = needed + #KEYS[i] + overhead end
  tight = needed > headroom
end

-- take returns false if there is no room for a new key of some bytes, which the allocator may round up by a quarter.
local function take(bytes)
  bytes = 1.25 * bytes + overhead
  if bytes > headroom then return false end
  headroom, reserve = headroom - bytes, reserve - bytes
  return true
end

-- measure returns the number that a command answers, or false if the server refuses it.
local function measure(...)
  local bytes = may(...) and redis.pcall(...)
  return type(bytes) == 'number' and bytes
end

local function outgrows(key, kind, bytes)
  reserve = reserve - 1.25 * bytes
  if reserve > 0 then return false end
  local usage = measure('MEMORY', 'USAGE', key)
  if not usage and kind == 'string' then usage = measure('STRLEN', key) end
  return not usage or bytes > usage
end

local adds = {set = true, hash = true, members = true, scored_members = true}
local kinds = {set = 'string', set_if_present = 'string', hash = 'hash', hash_if_present = 'hash', members = 'set', scored_members = 'zset'}

-- leavesOut returns true if a write has no room. It has then removed the former value, but not the fields of other programs.
local function leavesOut(key, kind, op, first, values, removed)
  local last = first + values - 1
  if kind == 'none' then return adds[op] and not take(2 * #key + bytesOf(first, last)) end
  if kind ~= kinds[op] or not outgrows(key, kind, bytesOf(first, last) - 8 * values) then return false end
  if kind ~= 'hash' then return call('UNLINK', key) end
  for i = first, last, 2 do call('HDEL', key, ARGV[i]) end
  for i = last + 1, last + removed do call('HDEL', key, ARGV[i]) end
  return true
end
