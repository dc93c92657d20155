package keyscan

import (
	"fmt"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

func requestOf(cache int, after time.Time) Request {
	return Request{Cache: fmt.Sprint(cache), Prefixes: []string{fmt.Sprintf("c%d:", cache)}, After: after}
}

// passesFor returns passes that expect all caches since a time.
func (r *rig) passesFor(since time.Time) *Passes {
	return &Passes{Target: r.target, Expected: func() (all []Request) {
		for cache := range caches {
			all = append(all, requestOf(cache, since))
		}
		return all
	}}
}

// expectKeys takes all batches of a member, and counts the different keys since the last change of the target's life.
func (r *rig) expectKeys(m *Member, want int) {
	r.t.Helper()
	defer m.Leave()

	keys, life := map[string]bool{}, ""
	err := m.Run(r.t.Context(), func(batch rediscache.Scanned) bool {
		if batch.Life != life {
			keys, life = map[string]bool{}, batch.Life
		}
		for _, key := range batch.Keys {
			keys[key] = true
		}
		return true
	})
	if err != nil || len(keys) != want {
		r.t.Errorf("the member for %s has got %d keys and the error %v, want %d", m.prefixes, len(keys), err, want)
	}
}

// expectPassesAtMost has no lower bound, because a busy server seems distant, and then gets fewer and longer calls.
func (r *rig) expectPassesAtMost(most int) {
	r.t.Helper()
	if got := (r.redis.Calls("scan") + callsInPass/2) / callsInPass; got > most {
		r.t.Errorf("Redis has had %d passes, want at most %d", got, most)
	}
}

func TestPasses_ServeAllCachesThatWereExpected(t *testing.T) {
	t.Parallel()
	r, cause := newRig(t), time.Now()
	passes := r.passesFor(cause)
	for cache := range caches {
		r.expectKeys(passes.Join(requestOf(cache, cause), 0, ""), keysOfCache)
	}
	r.expectPassesAtMost(1)
}

func TestPasses_ServeNoCauseThatCameAfterTheirBeginning(t *testing.T) {
	t.Parallel()
	r, cause := newRig(t), time.Now()
	passes := r.passesFor(cause)
	r.expectKeys(passes.Join(requestOf(0, cause), 0, ""), keysOfCache)

	r.redis.Do("SET", "c1:late", "")
	r.expectKeys(passes.Join(requestOf(1, time.Now()), 0, ""), keysOfCache+1)
	r.expectPassesAtMost(2)
}

func TestPasses_MemberThatStandsStillHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	r, cause := newRig(t), time.Now()
	passes := r.passesFor(cause)

	first := passes.Join(requestOf(0, cause), 0, "")
	if err := first.Peek(t.Context(), func(rediscache.Scanned) bool { return false }); err != nil {
		t.Fatal(err)
	}
	r.expectKeys(passes.Join(requestOf(1, cause), 0, ""), keysOfCache)
	r.expectKeys(first, keysOfCache)
	r.expectPassesAtMost(1)
}

func TestPasses_MemberWithTooManyKeysGoesOnAlone(t *testing.T) {
	t.Parallel()
	const further = 2 * waitingKeysMax
	r, cause := newRig(t), time.Now()
	r.redis.Do("EVAL", "for n = 1, ARGV[1] do redis.call('SET', 'c1:x' .. n, '') end return 0", 0, further)
	passes := r.passesFor(cause)

	r.expectKeys(passes.Join(requestOf(0, cause), 0, ""), keysOfCache)
	large := passes.Join(requestOf(1, cause), 0, "")
	if most := waitingKeysMax + 2*rediscache.SweepKeysMax; large.keys > most {
		t.Errorf("%d keys wait in memory, want at most %d", large.keys, most)
	}
	r.expectKeys(large, keysOfCache+further)
}

func TestPasses_BeginAgainForAllAfterARestart(t *testing.T) {
	t.Parallel()
	r, cause := newRig(t), time.Now()
	passes := r.passesFor(cause)

	first := passes.Join(requestOf(0, cause), 0, "")
	if err := first.Run(t.Context(), func(rediscache.Scanned) bool { return false }); err != nil {
		t.Fatal(err)
	}
	r.redis.Do("SAVE")
	r.redis.Kill()
	r.redis.Start()
	harness.Eventually(t, time.Minute, "a connection to the new server", func() error {
		return first.Peek(t.Context(), func(rediscache.Scanned) bool { return true })
	})

	r.expectKeys(first, keysOfCache)
	r.expectKeys(passes.Join(requestOf(1, cause), 0, ""), keysOfCache)
}
