package redisquiesce

import (
	"time"

	"github.com/maypok86/otter/v2"
)

const (
	memoryBytesMin = 4 << 10

	// itemOverheadBytes is what an item takes besides its key and its value.
	itemOverheadBytes = 256
	// largestPart keeps one value from displacing all others.
	largestPart = 8 // limit / largestPart
)

// InMemory keeps copies of hits in the memory of the process, up to a number of bytes. 0 turns that off. All guarantees stay, because each
// read still asks Redis whether its copy is current. Concurrent reads share one pipeline for that, which fetches only the header of a
// large typed value.
//
// It works with any server. Reads share pipelines only on a *redis.Client or a *redis.ClusterClient.
func InMemory(bytes int64) CacheOption { return func(o *cacheOptions) { o.memoryBytes = bytes } }

// memory has the copies of Redis's keys (revalidate.go), and the results that AllowStale remembers (allowstale.go). Nothing invalidates
// an item, so whoever uses one must know that it is recent enough.
type memory struct {
	items *otter.Cache[itemKey, item]
	limit uint64
}

// itemKey has the id of a type for a remembered result, and none for a copy.
type itemKey struct{ key, typeID string }

type item struct {
	value           []byte    // it must not be changed
	at              time.Time // when a copy first arrived, or when a remembered result was current
	size            size      // of a copy
	isKnownByHeader bool      // see revalidate.go
}

// usesMemory is false once a hook of the client has changed the name of a key. The same name may then mean another key for each caller.
func (c *Cache) usesMemory() bool { return c.memory != nil && !c.sawRenamedKey.Load() }

// noteRenamedKey turns the memory off for good, because a hook cannot be removed from a client.
func (c *Cache) noteRenamedKey() {
	if !c.sawRenamedKey.Swap(true) && c.memory != nil {
		c.o.log.Warn("InMemory is off, because " + errRenamed.Error())
	}
}

func (c *Cache) openMemory() {
	limit := uint64(c.o.memoryBytes)
	c.memory = &memory{limit: limit, items: otter.Must(&otter.Options[itemKey, item]{
		MaximumWeight: limit,
		Weigher:       weigh,
		Executor:      func(evict func()) { evict() }, // so that the limit holds at once, and no goroutine is left
	})}

	if app := c.app; app != nil {
		app.Total("cache_memory_hits", "Hits that came from the memory of the process.", c.counts.memoryHits.Load)
		app.Total("cache_memory_resets", "Always 0, because the memory is never emptied.", func() uint64 { return 0 })
		app.Gauge("cache_memory_bytes", "Bytes in the memory of the largest cache.", func() float64 { return float64(c.memory.bytes()) })
	}
}

// weigh counts whole pages for a large value, as Go allocates it. The capacity of a value from go-redis does not show that.
func weigh(k itemKey, i item) uint32 {
	const smallAllocationMax, pageBytes = 32 << 10, 8 << 10
	size := cap(i.value)
	if size > smallAllocationMax {
		size = (size + pageBytes - 1) / pageBytes * pageBytes
	}
	return uint32(itemOverheadBytes + len(k.key) + size)
}

// keep replaces the item of a key. Of a value that is too large, it keeps only the size.
func (m *memory) keep(k itemKey, i item) {
	if uint64(weigh(k, i)) > m.limit/largestPart {
		i = item{size: i.size}
	}
	m.items.Set(k, i)
}

// bytes returns the size of all items, with their overhead. m may be nil.
func (m *memory) bytes() uint64 {
	if m == nil {
		return 0
	}
	return m.items.WeightedSize()
}
