local failed = {}
local function try(command, ...)
  local reply = redis.pcall(command, ...)
  if type(reply) == 'table' and reply.err then
    failed[#failed + 1] = command
    failed[#failed + 1] = reply.err
  end
end

try('TIME')
if #KEYS == 0 then return failed end
try('TYPE', KEYS[1])
try('HGET', KEYS[1], 'f')
try('HMGET', KEYS[1], 'f')
try('HSET', KEYS[1], 'f', 'v', 'without a value')
try('HDEL', KEYS[1], 'f')
try('PEXPIRE', KEYS[1], 1)
try('UNLINK', KEYS[1])
return failed
