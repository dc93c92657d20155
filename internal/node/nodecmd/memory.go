package nodecmd

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
)

// The garbage collector runs when the heap has grown by a percentage of the live data. A node's state is small most of
// the time, and its requests produce much garbage, so with the default of 100 % a busy leader spent a third of its time
// collecting. Therefore a small heap may grow to five times the live data, and a large one to twice, but it never uses
// more than heapSpareBytes more than with the default. The stacks of goroutines count against that room, because a
// fleet of waiting requests has as much in them as in the heap. Large rows get no such room: they would multiply it, and are cheap
// to collect.
const (
	heapSpareBytes    = 224 << 20
	gcPercentMin      = 30
	gcPercentMax      = 400
	gcPercentUsual    = 100
	largeObjectBytes  = 2 << 10 // the average, which is about a hundred bytes for requests and small rows
	gcPercentIsFarOff = 10      // a smaller change is not worth the pause that it causes
)

// tuneGC adjusts that percentage after each collection until ctx ends. It does nothing if GOGC or GOMEMLIMIT is set.
func tuneGC(ctx context.Context, getenv func(string) string) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit := memoryMax("/proc/self/cgroup", "/sys/fs/cgroup"); limit > 0 {
		debug.SetMemoryLimit(limit / 10 * 9) // the rest is for memory outside the heap
	}
	now := 0
	var before heapState
	for {
		collected := nextCollection()
		heap := readHeap()
		if want := heap.percentSince(before); want < now-gcPercentIsFarOff || want > now+gcPercentIsFarOff {
			debug.SetGCPercent(want)
			now = want
		}
		before = heap
		select {
		case <-collected:
		case <-ctx.Done():
			return
		}
	}
}

// nextCollection returns a channel that is closed after the garbage collector has run.
func nextCollection() <-chan struct{} {
	collected := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	return collected
}

// heapState has sizes in bytes, and the number of all objects that were allocated so far.
type heapState struct{ live, stacks, stacksUsed, allocated, objects uint64 }

func readHeap() heapState {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/allocs:objects"}}
	metrics.Read(sample)
	value := func(i int) uint64 { return sample[i].Value.Uint64() }
	return heapState{live: value(0), stacks: value(1), stacksUsed: value(2), allocated: value(3), objects: value(4)}
}

// percentSince returns the percentage for the next collection.
func (h heapState) percentSince(before heapState) int {
	percent := gcPercent(h.live, h.stacks, h.stacksUsed)
	if h.allocated-before.allocated > largeObjectBytes*(h.objects-before.objects) {
		return min(percent, gcPercentUsual)
	}
	return percent
}

// memoryMax returns the lowest memory.max of the control groups (v2) of this process, or 0 if there is none.
func memoryMax(own, root string) int64 {
	b, err := os.ReadFile(own)
	path, found := strings.CutPrefix(strings.TrimSpace(string(b)), "0::")
	if err != nil || !found {
		return 0
	}
	lowest := int64(0)
	for {
		b, err := os.ReadFile(filepath.Join(root, path, "memory.max"))
		if n, bad := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && bad == nil && (lowest == 0 || n < lowest) {
			lowest = n
		}
		if path == "/" || path == "." {
			return lowest
		}
		path = filepath.Dir(path)
	}
}

// gcPercent takes the bytes of the live heap, of the stacks, and of their used parts. The runtime applies the percentage
// to the first and the last together.
func gcPercent(live, stacks, stacksUsed uint64) int {
	headroom := max(live, heapSpareBytes)
	headroom -= min(headroom, stacks)
	return int(min(gcPercentMax, max(gcPercentMin, headroom*100/max(live+stacksUsed, 1))))
}
