package pool

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func newPool(t *testing.T, slots string) {
	t.Setenv(envFolder, t.TempDir())
	t.Setenv(envSlots, slots)
}

// mostAtOnce runs subtests that enter the pool, and returns the largest number that were inside together.
func mostAtOnce(t *testing.T) (most int64) {
	var inside atomic.Int64
	var mu sync.Mutex
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			t.Run("guest", func(t *testing.T) {
				Enter(t)
				Enter(t)
				mu.Lock()
				most = max(most, inside.Add(1))
				mu.Unlock()
				time.Sleep(retryEvery + 20*time.Millisecond)
				inside.Add(-1)
			})
		})
	}
	all.Wait()
	return most
}

func TestEnter_AdmitsNoMoreTestsThanThereAreSlots(t *testing.T) {
	newPool(t, "2")
	if most := mostAtOnce(t); most > 2 {
		t.Errorf("%d tests were inside at once", most)
	}
}

func TestEnter_SubtestsTakeTurnsInTheSlotOfTheirParent(t *testing.T) {
	newPool(t, "1")
	Enter(t)
	if most := mostAtOnce(t); most != 1 {
		t.Errorf("%d subtests were inside at once", most)
	}
}

func TestLease_GivesAPathToOneHolderAtATime(t *testing.T) {
	newPool(t, "1")
	first, release, err := Lease("pair")
	if first == "" || err != nil {
		t.Fatalf("the first lease is %q: %v", first, err)
	}
	if second, _, err := Lease("pair"); second != "" || err != nil {
		t.Errorf("a full pool leases %q: %v", second, err)
	}
	release()
	again, release, err := Lease("pair")
	if again != first || err != nil {
		t.Fatalf("after the release of %q, the lease is %q: %v", first, again, err)
	}
	release()
}

func TestEnter_AdmitsOneHeavyTestAtATime(t *testing.T) {
	newPool(t, "8")
	t.Setenv(EnvWeights, "*=1 "+t.Name()+"=100000")
	if most := mostAtOnce(t); most != 1 {
		t.Errorf("got %d tests inside at once, want 1", most)
	}
}

func TestAdmission_LightTestDoesNotOvertakeAHeavyOne(t *testing.T) {
	newPool(t, "8")
	running, heavy, light := admission{}, admission{}, admission{}
	defer light.releaseAll()
	step := func(name string, a admission, shares int, want bool) {
		t.Helper()
		if got, err := a.advance(shares); got != want || err != nil {
			t.Fatalf("the %s test is admitted: got %t and the error %v, want %t", name, got, err, want)
		}
	}

	step("first", running, 1, true)
	step("heavy", heavy, sharesOffered(), false)

	running.releaseAll()
	step("light", light, 1, false)
	step("heavy", heavy, sharesOffered(), true)

	heavy.releaseAll()
	step("light", light, 1, true)
}
