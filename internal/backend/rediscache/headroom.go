package rediscache

import (
	_ "embed"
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
//
//go:embed headroom.lua
var headroomSource string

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
		if 100*(estimate.used+bytes) > singlePercentMax*estimate.limit {
			c.short = nil
		}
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
		c.short = nil
	}
	return calls
}

func (t *redisTarget) MayEvict() bool { return t.config.WhenFull == WhenFullEvict }
