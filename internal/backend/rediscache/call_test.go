package rediscache

import (
	"fmt"
	"testing"
)

// A delivery writes a hundred thousand keys per second. For each key, only the value is converted to an interface, and
// nothing is copied.
func TestApplyCalls_TakeOneAllocationAKey(t *testing.T) {
	const keys = scriptKeysMax
	var writes []Guarded
	for i := range keys {
		writes = append(writes, set(fmt.Sprint("key:", i), uint64(i+1_000), "value"))
	}
	p := &part{target: &redisTarget{}}
	if n := testing.AllocsPerRun(20, func() { p.applyCalls(writes, share{n: keys}, "all") }); n > keys+20 {
		t.Errorf("%d keys take %v allocations", keys, n)
	}
}
