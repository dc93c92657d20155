package rediscache

import (
	"strconv"
	"sync/atomic"
)

// Redis makes room by evicting the keys of other programs, or refuses their writes, so Quiesce leaves the last part of maxmemory
// alone. Only the server itself knows how full it is at the moment of a write, so the apply script asks it. The script's limits lie
// a little above that of [Identity.Room], at which reconciliations stop. So whenever the script has left a key out, the leader also
// sees a full server, and does not try to add that key again at once.

// Values of [Config].WhenFull.
const (
	WhenFullSkip  = "skip"  // a changed row gets no new key
	WhenFullEvict = "evict" // it gets one for as long as the server accepts it
)

// The script's argument on memory is one of these, or else "USED/MAX" in bytes: see [part.estimateMemory].
const (
	memoryUnlimited = "0"
	memoryExhausted = "1" // the server has refused the call
)

// callsInMemory limits the size of a call by the server's maxmemory, because its arguments take memory too.
const callsInMemory = 100

// headroomSource is the part of [ApplySource] that measures the memory. It defines tight, which is false if the whole call has room.
//
// A new key may take memory up to 92 % of maxmemory. A key that exists may grow up to 95 %. Beyond that it is removed instead, so
// that it is absent and not stale. If the server refuses MEMORY USAGE, a string is measured with STRLEN. A key that cannot be measured
// counts as growing. If the server refuses INFO, the script relies on the estimate in its argument.
const headroomSource = `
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
`

// memory is that of a server at the Begin of a batch. It is zero if the script need not look at it.
type memory struct{ used, limit int64 }

func (m memory) argument() string {
	if m.limit == 0 {
		return memoryUnlimited
	}
	return strconv.FormatInt(max(m.used, 0), 10) + "/" + strconv.FormatInt(m.limit, 10)
}

// callBytes returns the size of the values in one call of the script.
func (m memory) callBytes() int {
	if m.limit == 0 {
		return scriptBytesMax
	}
	return int(min(m.limit/callsInMemory, scriptBytesMax))
}

// growth adds up how many bytes the calls of the apply script may have taken on one server. Both sums only rise.
type growth struct{ sent, ended atomic.Int64 }

// estimateMemory tells each call how much memory may be used when it runs, for a server that refuses INFO in scripts. That is the
// memory at Begin, plus all earlier calls of any batch that had not ended by then. It returns what it has added to the sent bytes.
func (p *part) estimateMemory(calls []*call) (total int64) {
	if p.memory.limit == 0 {
		return 0
	}
	for _, c := range calls {
		bytes := c.growthMax()
		sent := p.node.growth.sent.Add(bytes)
		estimate := p.memory
		estimate.used += sent - bytes - p.endedAtBegin
		c.values[argMemory] = estimate.argument()
		total += bytes
	}
	return total
}

// growthMax returns the memory that a call takes if all its keys are new, with the same allowances as in the script.
func (c *call) growthMax() int64 {
	const keyOverhead, valueOverhead = 250, 8
	bytes := c.bytes + valueOverhead*len(c.values)
	return int64(bytes + bytes/4 + keyOverhead*c.keys)
}

// forFullServer makes calls of the apply script write to a server that is out of memory.
func forFullServer(calls []*call) []*call {
	for _, c := range calls {
		c.values[argMemory] = memoryExhausted
	}
	return calls
}

// MayEvict reports whether the user has chosen that changes add keys to a full server.
func (t *Target) MayEvict() bool { return t.config.WhenFull == WhenFullEvict }
