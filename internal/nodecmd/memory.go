package nodecmd

import (
	"context"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"
)

// The garbage collector runs when the heap has grown by a percentage of the live data. A node's state is small most of
// the time, and its requests produce much garbage, so with the default of 100 % a busy leader spent a third of its time
// collecting. Therefore a small heap may grow to five times the live data, and a large one to twice, but it never uses
// more than heapSpareBytes more than with the default. The stacks of goroutines count against that room, because a
// fleet of waiting requests has as much in them as in the heap.
const (
	heapSpareBytes    = 224 << 20
	gcPercentMin      = 30
	gcPercentMax      = 400
	gcTuneInterval    = time.Second
	gcPercentIsFarOff = 10 // a smaller change is not worth the pause that it causes
)

// tuneGC adjusts that percentage until ctx ends. It does nothing if GOGC or GOMEMLIMIT is set.
func tuneGC(ctx context.Context, getenv func(string) string) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit := memoryMax("/proc/self/cgroup", "/sys/fs/cgroup"); limit > 0 {
		debug.SetMemoryLimit(limit / 10 * 9) // the rest is for memory outside the heap
	}
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	now := 0
	ticker := time.NewTicker(gcTuneInterval)
	defer ticker.Stop()
	for {
		metrics.Read(sample)
		if want := gcPercent(sample[0].Value.Uint64(), sample[1].Value.Uint64(), sample[2].Value.Uint64()); want < now-gcPercentIsFarOff || want > now+gcPercentIsFarOff {
			debug.SetGCPercent(want)
			now = want
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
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
	room := max(live, heapSpareBytes)
	room -= min(room, stacks)
	return int(min(gcPercentMax, max(gcPercentMin, room*100/max(live+stacksUsed, 1))))
}
