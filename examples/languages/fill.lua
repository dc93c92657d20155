-- Ends a lease, and stores the value if one is given. An invalidation deletes the lease, so a value from before it is refused.
local key, guard = KEYS[1], KEYS[2]
local id, loadedAt, value, seconds = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
if redis.call('HGET', guard, 'l') ~= id then return 0 end

if value then
  redis.call('SET', key, value, 'EX', seconds)
  redis.call('HSET', guard, 'f', loadedAt)
end
return redis.call('HDEL', guard, 'l', 'x')
