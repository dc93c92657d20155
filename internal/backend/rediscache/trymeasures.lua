local failed = {}
local function note(name, reply)
  if type(reply) == 'table' and reply.err then
    failed[#failed + 1] = name
    failed[#failed + 1] = reply.err
  end
end

note('INFO', redis.pcall('INFO', 'memory'))
if #KEYS > 0 then note('MEMORY USAGE', redis.pcall('MEMORY', 'USAGE', KEYS[1])) end
return failed
