package nodecmd

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestGCPercent_SpendsABoundedPartOfMemory(t *testing.T) {
	t.Parallel()
	for live, want := range map[uint64]int{0: 400, 1 << 20: 400, 56 << 20: 400, 112 << 20: 200, 256 << 20: 100, 8 << 30: 100} {
		if got := gcPercent(live, 0, 0); got != want {
			t.Errorf("%d MiB live: %d %%, want %d", live>>20, got, want)
		}
	}
	for live := uint64(1 << 20); live < 16<<30; live *= 2 {
		if beyond := live*uint64(gcPercent(live, 0, 0))/100 - min(live, live*uint64(gcPercent(live, 0, 0))/100); beyond > heapSpareBytes {
			t.Errorf("%d MiB live: the heap may grow %d MiB more than by the usual setting", live>>20, beyond>>20)
		}
	}
}

func TestGCPercent_StacksCountAgainstTheRoom(t *testing.T) {
	t.Parallel()
	if got := gcPercent(192<<20, 96<<20, 64<<20); got != 50 {
		t.Errorf("%d %%, want 50: 128 MiB are left for 256 MiB that the collector reads", got)
	}
	if got := gcPercent(192<<20, 1<<30, 1<<29); got != gcPercentMin {
		t.Errorf("%d %% without any room, want %d", got, gcPercentMin)
	}
}

func TestGCPercent_LargeRowsGetNoMoreThanTheUsualRoom(t *testing.T) {
	t.Parallel()
	before := heapState{allocated: 1 << 30, objects: 1e7}
	for objectBytes, want := range map[uint64]int{100: 400, 1 << 20: 100} {
		after := heapState{live: 40 << 20, allocated: before.allocated + 1000*objectBytes, objects: before.objects + 1000}
		if got := after.percentSince(before); got != want {
			t.Errorf("after objects of %d bytes: %d %%, want %d", objectBytes, got, want)
		}
	}
}

func TestNextCollection_EndsWithOne(t *testing.T) {
	t.Parallel()
	collected := nextCollection()
	runtime.GC()
	select {
	case <-collected:
	case <-time.After(time.Minute):
		t.Error("the collection was not noticed")
	}
}

func TestMemoryMax_IsTheLowestOnTheWayUp(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	own := filepath.Join(root, "own")
	write := func(path, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(own, "0::/system.slice/quiesce.service\n")
	if got := memoryMax(own, root); got != 0 {
		t.Errorf("without any limit: %d", got)
	}
	write(filepath.Join(root, "system.slice/quiesce.service/memory.max"), "max\n")
	write(filepath.Join(root, "system.slice/memory.max"), "1000\n")
	write(filepath.Join(root, "memory.max"), "2000\n")
	if got := memoryMax(own, root); got != 1000 {
		t.Errorf("got %d, want 1000", got)
	}
}
